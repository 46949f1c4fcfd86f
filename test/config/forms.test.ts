// What the declarations of the settings give to a form: labels, sentences, conditions and the separators of lists.
import { assert, describe, it } from "@effect/vitest"
import { catalog } from "../../src/app/settings/catalog.ts"
import { findSetting, textOf, valueOf } from "../../src/dashboard/forms/draft.ts"
import { describeSettings } from "../../src/manage/config/handlers.ts"

const tables = describeSettings(catalog, undefined)
const all = tables.flatMap(({ name, settings }) =>
  settings.flatMap((one) => [one, ...one.fields ?? []]).map((one) => ({ ...one, key: `${name}.${one.key}` }))
)

describe("each setting", () => {
  it("has a plain sentence without the shorthand of the file", () => {
    const isPlain = (text: string) =>
      /^[A-Z]\S*(?: \S+){2,32}\.$/.test(text) &&
      !/["`[\]]| = |[a-z]_[a-z]|\{range|^(?:As|The same|True|False|For) /.test(text)
    assert.deepStrictEqual(
      all.filter(({ summary }) => !isPlain(summary)).map((one) => `${one.key}: ${one.summary}`),
      []
    )
  })

  it("has a short label that no other setting of its table has", () => {
    assert.deepStrictEqual(all.map(({ label }) => label).filter((label) => !/^[A-Z][^_"]{1,39}$/.test(label)), [])
    for (const { name, settings } of tables.filter(({ name }) => name !== "zones")) {
      assert.strictEqual(new Set(settings.map(({ label }) => label)).size, settings.length, name)
    }
  })
})

describe("a list in a form", () => {
  const read = (key: string, text: string) => valueOf(findSetting(tables, key)!.declaration, text)

  it("takes commas and lines", () => {
    assert.deepStrictEqual(read("outbound.allow", "10.0.0.0/8,::1 , ::2,\n\n::3"), ["10.0.0.0/8", "::1", "::2", "::3"])
    assert.deepStrictEqual(read("streams.a.filters", "a/x, b/#,c/#\nd"), ["a/x", "b/#", "c/#", "d"])
  })

  it("does not cut an item that may have a comma", () => {
    assert.deepStrictEqual(read("streams.a.filters", 'geo/52,13/#, "a, b"'), ["geo/52,13/#", "a, b"])
    assert.deepStrictEqual(read("sinks.a.headers", "Accept: a, b\nX: 1"), ["Accept: a, b", "X: 1"])
  })

  it("reads stored items back unchanged", () => {
    const items = ["a, b", "c,", '"d"', 'e", "f', "[1]", "g\\h", "i\nj"]
    for (const key of ["outbound.allow", "streams.a.filters", "sinks.a.headers"]) {
      assert.deepStrictEqual(read(key, textOf(items)), items, key)
    }
  })
})
