// The merge of stored settings after a split, with nodes that exchange their records by hand.
import { assert, describe, it } from "@effect/vitest"
import { Effect, FileSystem, Result } from "effect"
import { catalog, loadSettings } from "../../../src/app/settings/catalog.ts"
import { changeValues } from "../../../src/config/stored/changeValues.ts"
import {
  changedKeys,
  type Revision,
  revisionAfter,
  revisionOf,
  type StoredValues
} from "../../../src/config/stored/Revision.ts"
import { nodeErrors } from "../../../src/manage/config/stored/nodeErrors.ts"
import { Revisions } from "../../../src/manage/config/stored/Revisions.ts"
import { mergeValidator } from "../../../src/manage/config/stored/usableSettings.ts"
import { currentRecord } from "../../../src/store/migration/records/currentRecord.ts"
import { hasManySeeds } from "../../support/manySeeds.ts"

const base = Effect.runSync(Effect.provide(
  loadSettings({ file: "a.toml", environment: {} }),
  FileSystem.layerNoop({ readFile: () => Effect.succeed(Buffer.from("")) })
))
const validator = mergeValidator(base, nodeErrors)
const allValid = () => Effect.succeed(() => Effect.succeed(true))
let clock = 1_000_000

const withoutPast = (revision: Revision): Revision => {
  const value = Buffer.from(JSON.stringify({ ...revision, values: [...revision.values], lineage: undefined }))
  return revisionOf(revision.id, currentRecord({ kind: "settings_revision", key: revision.id, value })!.value)!
}

class Node {
  readonly records = new Map<string, Uint8Array | null>()
  revisions = this.restart()
  /** A late build of 0.2.0 writes no lineage and does not merge. Its revisions are migrated at once. */
  isOld = false
  skew = 0

  restart(): Revisions {
    const putRecord = (_: string, id: string, record: Uint8Array | null = null) => this.records.set(id, record).size
    const stored = [...this.records].flatMap(([id, record]) => (record && revisionOf(id, record)) ?? [])
    return this.revisions = new Revisions(catalog, { putRecord, deleteRecord: putRecord }, stored)
  }

  get values() {
    return Object.fromEntries(this.revisions.latest.values)
  }

  get lostKeys() {
    return [...this.revisions.unsettled.values()].flat().sort()
  }

  store(values: StoredValues): void {
    const { revisions } = this
    const made = { author: "ann", node: "n", time: clock++ + this.skew, settles: revisions.toSettle, values }
    const revision = revisionAfter(revisions.latest, made)
    revisions.add(this.isOld ? withoutPast(revision) : revision)
  }

  change(set: Record<string, unknown>, ...unset: Array<string>): void {
    this.store(Result.getOrThrow(changeValues(catalog, this.revisions.latest.values, { set, unset })).values)
  }

  async receive(records: Iterable<[string, Uint8Array | null]>, validate = validator): Promise<void> {
    for (const [id, record] of records) if (record === null || !this.records.has(id)) this.revisions.take(id, record)
    if (!this.isOld) {
      for (const one of await Effect.runPromise(this.revisions.merged(validate))) this.revisions.add(one)
    }
  }
}

/** All nodes merge at the same time, and then exchange their merges. */
const heal = async (nodes: ReadonlyArray<Node>, validate = validator) => {
  for (let round = 0; round < 2; round++) {
    const records = nodes.flatMap((node) => [...node.records])
    for (const node of nodes) await node.receive(records, validate)
  }
  for (const { revisions } of nodes) {
    assert.deepStrictEqual([revisions.latest, revisions.unmerged], [nodes[0]?.revisions.latest, []])
  }
}

const splitAfter = async (set: Record<string, unknown>, isOld = false) => {
  const nodes = [new Node(), new Node()] as const
  nodes[0].isOld = isOld
  nodes[0].change(set)
  await heal(nodes)
  return nodes
}

const [rate, capacity, inflight] = ["limits.message_rate", "queue.capacity", "session.max_inflight"] as const

describe("a merge of stored settings", () => {
  it("keeps the changes and the loser of a side that is further behind than the history is long", async () => {
    const [a, b] = await splitAfter({ [inflight]: 5 })
    b.change({ [capacity]: 7, [rate]: 999 }, inflight)
    const loser = b.revisions.latest.id
    for (let count = 1; count <= 110; count++) a.change({ [rate]: count })
    await heal([a, b])
    a.restart()
    assert.deepStrictEqual([a.values, a.lostKeys], [{ [capacity]: 7, [rate]: 110 }, [rate]])
    assert.deepStrictEqual(a.revisions.lost.map(({ id }) => id), [loser])
    a.change({ [rate]: 1 })
    assert.deepStrictEqual([a.lostKeys, a.revisions.all.length], [[], 101])
  })

  it.each([false, true])("brings nothing back from a node that was only away (earlier release: %s)", async (isOld) => {
    const [a, b] = await splitAfter({ [inflight]: 5, [capacity]: 7 }, isOld)
    a.change({ [capacity]: 8 }, inflight)
    for (let count = 1; count < 110; count++) a.change({ [rate]: count })
    a.restart()
    a.isOld = false
    a.change({ [rate]: 110 })
    await heal([a, b])
    assert.deepStrictEqual([b.values, b.lostKeys], [{ [capacity]: 8, [rate]: 110 }, []])
  })

  it("leaves the loser of a split before the upgrade alone", async () => {
    const [a, b] = await splitAfter({}, true)
    b.isOld = true
    a.change({ [rate]: 1 })
    b.change({ [capacity]: 7 })
    a.isOld = b.isOld = false
    await heal([a, b])
    a.change({ [rate]: 2 })
    await heal([a, b])
    assert.deepStrictEqual(b.values, { [rate]: 2 })
  })

  it("never leaves half of a removed table", async () => {
    const [a, b] = await splitAfter({ "listeners.lab": { address: "127.0.0.1", port: 1884 } })
    b.change({ "listeners.lab.port": 1885 })
    a.change({}, "listeners.lab")
    const { values } = b
    await heal([a, b])
    assert.deepStrictEqual([a.values, a.lostKeys], [values, Object.keys(values)])
  })

  const sink = { "sinks.s": { type: "http", url: "http://one.example/" } }
  it.each([
    ["two limits", { "connection.receive_maximum": 10 }, { "connection.receive_maximum": 50 }, {
      "session.max_awaiting_pubrel": 20
    }],
    ["one port", {}, { "listeners.a.port": 1884 }, { "listeners.b.port": 1884 }],
    ["a secret and a new address", sink, { "sinks.s.url": "http://two.example/" }, { "sinks.s.headers": "x-key: 1" }]
  ])("drops only the invalid part of a combination: %s", async (_, common, first, second) => {
    const [a, b] = await splitAfter(common)
    a.change(first)
    b.change({ ...second, [inflight]: 5 })
    const { values } = a
    await heal([a, b])
    assert.deepStrictEqual([b.values, b.lostKeys], [{ ...values, [inflight]: 5 }, Object.keys(second)])
  })

  it("keeps the sink of a message rule that the other side has added", async () => {
    const [a, b] = await splitAfter(sink)
    a.change({ "message_rules.r": { sql: 'SELECT * FROM "a"', sink: "s" } })
    b.change({}, "sinks.s")
    await heal([a, b])
    assert.deepStrictEqual(b.lostKeys, ["sinks.s.type", "sinks.s.url"])
  })

  it("converges on a value for each key that no author has seen and replaced", async () => {
    for (let seed = 1; seed <= (hasManySeeds ? 1_000 : 30); seed++) {
      let state = seed * 7919
      const below = (limit: number) => (state = state * 48_271 % 2_147_483_647) % limit
      const nodes = [new Node(), new Node(), new Node(), new Node()] as const
      for (const node of nodes) node.skew = below(240_000)
      // The model has the values of each key that are not replaced yet. A removal has the value undefined.
      const candidates = new Map<string, Array<{ id: string; value: unknown }>>()
      const change = (node: Node, values: StoredValues) => {
        const parent = node.revisions.latest
        node.store(values)
        for (const key of changedKeys(parent.values, values)) {
          const unseen = (candidates.get(key) ?? []).filter(({ id }) => !parent.lineage.includes.includes(id))
          candidates.set(key, [...unseen, { id: node.revisions.latest.id, value: values.get(key) }])
        }
      }
      for (let step = 0; step < 40; step++) {
        const [node = nodes[0], peer = nodes[0]] = [nodes[below(4)], nodes[below(4)]]
        const { all, latest } = node.revisions
        const [action, key] = [below(10), `limits.k${below(12)}`]
        if (action < 3) change(node, new Map(latest.values).set(key, step))
        else if (action === 3) change(node, new Map([...latest.values].slice(1)))
        else if (action === 4) change(node, all[below(all.length + 1)]?.values ?? new Map())
        else if (action === 5) node.restart()
        // A link breaks in the middle of an exchange.
        else await node.receive([...peer.records].filter(() => below(4) > 0).reverse(), allValid)
        for (let count = 0; seed % 30 === 1 && step % 20 === 10 && count < 110; count++) {
          change(node, new Map(node.revisions.latest.values).set(key, -count - 1))
        }
      }
      await heal(nodes, allValid)
      for (const [key, all] of candidates) {
        assert.include(all.map(({ value }) => value), nodes[0].values[key], `seed ${seed}, ${key}`)
      }
    }
  })
})
