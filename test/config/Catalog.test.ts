// The catalog with fewer features, and the two ways to read a table.
import { assert, it } from "@effect/vitest"
import { Option, Result, Schema } from "effect"
import { catalog } from "../../src/app/settings/catalog.ts"
import { Catalog, catalogOf } from "../../src/config/Catalog.ts"
import { decodeSettings } from "../../src/config/decodeSettings.ts"
import { settingsTree } from "../../src/config/renderSettings.ts"
import type { Tree } from "../../src/config/SettingsSource.ts"
import { settingsWarnings } from "../../src/config/settingsWarnings.ts"

const decode = (one: Catalog, tree: Tree) => decodeSettings(one, [{ tree, originOf: () => undefined }])
const errorsOf = (one: Catalog, tree: Tree) => Result.getOrThrow(Result.flip(decode(one, tree))).map(({ path }) => path)

it("the core decodes, checks and writes its settings without any feature", () => {
  const core = new Catalog([])
  const settings = Result.getOrThrow(decode(core, { node: { name: "a@host" }, zones: { z: {} } }))
  assert.strictEqual(settings.node.name, "a@host")
  assert.strictEqual(catalogOf({ ...settings }), core)
  assert.isEmpty(settingsWarnings(settings))
  assert.notProperty(settingsTree(settings), "bridges")
  assert.deepStrictEqual(errorsOf(core, { bridges: {} }), ["bridges"])
})

it("a type of sink exists only with the feature that declares it", () => {
  const fewer = new Catalog(catalog.declarations.filter(({ sinkTypes }) => sinkTypes === undefined))
  const tree = { sinks: { k: { type: "kafka", topic: "t" } } }
  assert.isTrue(Result.isSuccess(decode(catalog, tree)))
  assert.sameMembers(errorsOf(fewer, tree), ["sinks.k.type", "sinks.k.topic"])
})

it("the order of the tables does not depend on that of the features", () => {
  const { sections } = new Catalog(catalog.declarations.toReversed())
  assert.deepStrictEqual(Object.keys(sections), Object.keys(catalog.sections))
})

it("refuses a table that is declared twice", () => {
  assert.throws(() => new Catalog([...catalog.declarations, ...catalog.declarations]), /declared twice/)
})

it.each(Object.entries(catalog.sections))("reading %s gives only what its schema decodes", (_, section) => {
  const values = [null, undefined, true, -1, 5, "", "x", "5s", "https://a:b@c/", [], ["a"], {}, new Date(0)]
  const tables = Object.values(section.fields).flatMap(({ codec, default: usual, key }) =>
    [Schema.encodeSync(codec.schema())(usual), ...values].map((value) => ({ [key]: value }))
  )
  const bySchema = Schema.decodeUnknownOption(section.schema(), { onExcessProperty: "error" })
  for (const input of [...tables, ...values, { unknown: 1 }].flatMap((one) => [one, { a: one }])) {
    const read = section.read?.(input)
    if (read !== undefined) assert.deepStrictEqual(read, Option.getOrUndefined(bySchema(input)), JSON.stringify(input))
  }
})

it("a wrong URL of a sink is an error, also if the name has a dot", () => {
  const sink = { type: "postgres", url: "foo://localhost" }
  assert.deepStrictEqual(errorsOf(catalog, { sinks: { a: sink } }), ["sinks.a.url"])
  assert.deepStrictEqual(errorsOf(catalog, { sinks: { "a.b": sink } }), ["sinks.a.b.url"])
})
