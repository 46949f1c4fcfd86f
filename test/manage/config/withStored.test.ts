// Stored values beneath the other sources, the order of revisions, and the protection against a lock-out.
import { assert, describe, it } from "@effect/vitest"
import { Effect, FileSystem, Result } from "effect"
import { catalog, loadSettings } from "../../../src/app/settings/catalog.ts"
import { defaultWebSocketListener } from "../../../src/config/Settings.ts"
import { changeValues } from "../../../src/config/stored/changeValues.ts"
import { noRevision, recordOf, type Revision, revisionAfter } from "../../../src/config/stored/Revision.ts"
import { withStored } from "../../../src/config/stored/withStored.ts"
import { lockOutErrors } from "../../../src/manage/config/changeSettings.ts"
import { describeSettings, exportToml } from "../../../src/manage/config/handlers.ts"
import { maxRevisions, Revisions } from "../../../src/manage/config/stored/Revisions.ts"

const baseOf = (toml: string) =>
  Effect.runSync(Effect.provide(
    loadSettings({ file: "a.toml", environment: {} }),
    FileSystem.layerNoop({ readFile: () => Effect.succeed(Buffer.from(toml)) })
  ))
const valuesOf = (set: Record<string, unknown>) => Result.getOrThrow(changeValues(catalog, new Map(), { set })).values
const settingsOf = (toml: string, set: Record<string, unknown> = {}) =>
  Result.getOrThrow(withStored(baseOf(toml), valuesOf(set))).settings

describe("a stored listener", () => {
  const set = { "listeners.inner.port": 1884 }

  it("leaves the default WebSocket listener open, also after an export into a file", () => {
    assert.include(settingsOf("", set).listeners, defaultWebSocketListener)
    const exported = exportToml(baseOf(""), { ...noRevision, values: valuesOf(set) })
    assert.sameDeepMembers([...settingsOf(exported).listeners], [...settingsOf("", set).listeners])
  })

  it("does not open it if the file has closed it", () => {
    const names = settingsOf("[listeners.tcp]\nport = 1885", set).listeners.map(({ name }) => name)
    assert.deepStrictEqual(names, ["tcp", "inner"])
  })
})

describe("values", () => {
  it("may be texts, as on a command line", () => {
    assert.deepStrictEqual(
      Object.fromEntries(valuesOf({
        "listeners.a": `{ port = "1884", allow = "10.0.0.0/8, ::1" }`,
        "bridges.a.topics": `[{"filter": "a/#"}]`,
        "message_rules.a.template": `{"a": 1}`,
        "sinks.a.password": "[1]"
      })),
      {
        "listeners.a.port": 1884,
        "listeners.a.allow": ["10.0.0.0/8", "::1"],
        "bridges.a.topics": [{ filter: "a/#" }],
        "message_rules.a.template": `{"a": 1}`,
        "sinks.a.password": "[1]"
      }
    )
  })

  it("can be stored for each key that the schema describes, with its default", () => {
    const set = describeSettings(catalog, undefined).flatMap(({ name, named, settings }) =>
      settings.map(({ default: value, key }) => [`${name}${named ? ".a" : ""}.${key}`, value] as const)
    )
    assert.deepStrictEqual([...valuesOf(Object.fromEntries(set))], set)
  })
})

describe("revisions", () => {
  const journal = { putRecord: () => 0, deleteRecord: () => 0 }
  const after = (parent: Revision, time: number) =>
    revisionAfter(parent, {
      author: "ann",
      node: "a",
      time,
      settles: [],
      values: new Map([["limits.message_rate", time]])
    })

  it("have the same winner and the same other side, in whatever order they arrive", () => {
    const first = after(noRevision, 1)
    const [early, late] = [after(first, 2), after(first, 3)]
    const longer = after(late, 4)
    const all = [first, early, late, longer]
    for (const order of [all, all.toReversed(), [early, longer, first, late]]) {
      const revisions = new Revisions(catalog, journal, [])
      for (const one of order) revisions.take(one.id, recordOf(one))
      assert.deepStrictEqual([revisions.latest, revisions.unmerged], [longer, [early]])
    }
    assert.strictEqual(new Revisions(catalog, journal, [first, late, early]).latest, early)
  })

  it("are limited, and a node that was away keeps its latest one until it has a later one", () => {
    const revisions = new Revisions(catalog, journal, [])
    for (let time = 0; time < 2 * maxRevisions; time++) revisions.add(after(revisions.latest, time))
    assert.lengthOf(revisions.all, maxRevisions + 1)
    assert.isFalse(revisions.take(revisions.latest.id, null))
    assert.isFalse(revisions.take("201-0", Buffer.from("damaged")))
    assert.strictEqual(revisions.latest.number, 2 * maxRevisions)
  })
})

describe("a lock-out", () => {
  const outer = { "http_listeners.outer": { address: "0.0.0.0", port: 18084 } }
  const keysOf = (before: Record<string, unknown>, after: Record<string, unknown>, address: string) =>
    lockOutErrors(settingsOf("", before), settingsOf("", after), address).map(({ key }) => key)

  it("depends on the listeners that the HTTP client can reach", () => {
    assert.deepStrictEqual(keysOf(outer, {}, "127.0.0.1"), [])
    assert.deepStrictEqual(keysOf(outer, {}, "192.0.2.1"), ["http_listeners.outer.enabled"])
    assert.deepStrictEqual(keysOf({}, { "http.address": "0.0.0.0" }, "127.0.0.1"), [])
    assert.deepStrictEqual(keysOf({ "http.address": "0.0.0.0" }, {}, "192.0.2.1"), ["http.address"])
  })

  it("is assumed if the address of the HTTP client is not known", () => {
    assert.deepStrictEqual(keysOf({}, { "http.deny": "10.0.0.0/8" }, ""), ["http.deny"])
    assert.deepStrictEqual(keysOf({ "http.hosts": "a.example" }, {}, "127.0.0.1"), ["http.hosts"])
  })
})
