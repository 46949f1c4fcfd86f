// Stored settings in a cluster of three brokers in this process.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { BrokerCluster, type ClusteredBroker, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { anonymousGets, concerns, get, patch } from "./calls.ts"

let minority: "refuse" | "serve"
let cluster: BrokerCluster
let a: ClusteredBroker, b: ClusteredBroker, c: ClusteredBroker

beforeEach(async () => {
  minority = "serve"
  cluster = new BrokerCluster((settings) =>
    fromToml(settings.node.name === "c@t" ? "[limits]\nbyte_rate = 5000" : "", {
      "node.name": settings.node.name,
      "cluster.listen": settings.cluster.listen,
      "cluster.peers": settings.cluster.peers.map((peer) => peer.replace(".sock", "@t.sock")).join(),
      "cluster.max_backoff": "200ms",
      "cluster.minority": minority,
      "http.enabled": "false"
    })(settings)
  )
  const started = await cluster.start("a@t", "b@t", "c@t")
  ;[a, b, c] = started as [ClusteredBroker, ClusteredBroker, ClusteredBroker]
})
afterEach(() => cluster.stop())

const rateOf = ({ broker }: ClusteredBroker): number => broker.currentSettings.limits.messageRate
const setRate = (node: ClusteredBroker, rate: number, revision?: number) =>
  patch(node, { revision, set: { "limits.message_rate": rate } })
const statesOf = ({ body }: { body: { nodes: Array<Record<string, string>> } }) =>
  body.nodes.map(({ node, state }) => `${node} ${state}`)

describe("stored settings in a cluster", () => {
  it("apply on all nodes before the response, except for a key of a node's own file", async () => {
    const set = { "limits.message_rate": 7, "limits.byte_rate": 9000 }
    const tried = await patch(b, { set, dry_run: true })
    assert.deepStrictEqual(statesOf(tried), ["b@t would_apply", "a@t would_apply", "c@t would_apply"])
    assert.deepStrictEqual([a, b, c].map(rateOf), [0, 0, 0])
    const changed = await patch(b, { set })
    assert.deepStrictEqual(statesOf(changed), ["b@t applied", "a@t applied", "c@t applied"])
    assert.deepStrictEqual([a, b, c].map(rateOf), [7, 7, 7])
    assert.include(changed.body.nodes[2].effects, "keeps limits.byte_rate of emqttd.toml:2")
    assert.deepStrictEqual((await get(c, "config")).nodes.map(({ revision }: { revision: number }) => revision), [
      1,
      1,
      1
    ])
  })

  it("are in force on a node that was away or is new when it opens, and on all after a restart", async () => {
    await cluster.kill("c@t")
    const changed = await patch(a, { set: { "access.anonymous": "nowhere" } })
    assert.deepStrictEqual(statesOf(changed), ["a@t applied", "b@t applied", "c@t pending"])
    const refuses = async ({ broker }: ClusteredBroker) =>
      assert.strictEqual(await anonymousGets(broker.addresses[0]?.port ?? 0), 0x87)
    for (const name of ["c@t", "d@t"]) await refuses(await cluster.startOne(name))

    const journals = [...cluster.nodes.values()].map(({ broker }) => broker.services.journal)
    const batches = journals.map((journal) => journal.barrier())
    await until("all is on disk", () => journals.every(({ committed }, at) => committed >= (batches[at] ?? 0)))
    for (const name of [...cluster.nodes.keys()]) await cluster.kill(name)
    await refuses(await cluster.startOne("d@t"))
  })

  it("are undone through another node than the one that has made the change", async () => {
    await setRate(b, 5)
    const undo = (await setRate(a, 6)).body.revision
    await patch(c, { set: { "queue.capacity": 9 } })
    await cluster.kill("a@t")
    assert.deepStrictEqual((await patch(b, { undo })).body.difference, [
      { key: "limits.message_rate", before: 6, after: 5 }
    ])
    a = await cluster.startOne("a@t")
    assert.deepStrictEqual([a, b, c].map(rateOf), [5, 5, 5])
    assert.strictEqual(a.broker.currentSettings.queue.capacity, 9)
  })

  it("take one of the changes that nodes make to the same revision at the same time", async () => {
    const responses = await Promise.all([a, b, c].map((node, at) => setRate(node, at + 1, 0)))
    assert.deepStrictEqual(responses.map(({ status }) => status).sort(), [200, 409, 409])
    const winner = responses.findIndex(({ status }) => status === 200) + 1
    assert.deepStrictEqual([a, b, c].map(rateOf), [winner, winner, winner])
    await Promise.all([a, b, c].map((node, at) => patch(node, { set: { [`zones.z${at}.queue.capacity`]: 5 } })))
    const { revisions } = await get(a, "config/history")
    assert.deepStrictEqual(revisions.map(({ state }: { state: string }) => state), [
      "current",
      "earlier",
      "earlier",
      "earlier"
    ])
    assert.lengthOf(a.broker.currentSettings.zones, 3)
  })

  it("merge by key after a split, and show the loser of a conflict until somebody chooses", async () => {
    const heals = [await cluster.part("a@t", "c@t"), await cluster.part("b@t", "c@t")]
    await setRate(c, 3)
    await patch(c, { set: { "queue.capacity": 77 } })
    await setRate(a, 1)
    await setRate(a, 2)
    for (const heal of heals) await heal()
    await until("one winner", () => rateOf(c) === 2 && a.broker.nodeSettings.revisions.lost.length > 0)
    await until("the merge", () => [a, b, c].every(({ broker }) => broker.currentSettings.queue.capacity === 77))
    const lost = (await get(a, "config/history")).revisions.find(({ state }: { state: string }) => state === "lost")
    assert.deepInclude(lost, { node: "c@t", difference: [{ key: "limits.message_rate", after: 3 }] })
    assert.match((await concerns(a)).join(), new RegExp(`^revision ${lost.id}: .* differ in limits.message_rate`))

    await patch(a, { restore: lost.id })
    assert.deepStrictEqual([a, b, c].map(rateOf), [3, 3, 3])
    assert.deepStrictEqual(await concerns(a), [])
  })

  it("and other shared records take no change on a refusing minority, also after its restart", async () => {
    minority = "refuse"
    await setRate(c, 1)
    for (const name of ["c@t", "a@t", "b@t"]) await cluster.kill(name)
    c = await cluster.startOne("c@t")
    for (
      const [method, path, body] of [
        ["PATCH", "config", { set: { "queue.capacity": 5 } }],
        ["POST", "users", { name: "ann", password: "secret" }],
        ["PUT", "users/ann/password", { password: "secret" }],
        ["POST", "rules", { rule: {} }],
        ["POST", "keys", { name: "k" }],
        ["POST", "bans", { kind: "client_id", value: "x", reason: "", milliseconds: null }],
        ["POST", "files", { name: "a.pem", content: "" }],
        ["POST", "certificates", { hosts: [] }],
        ["POST", "certificates/clients", { name: "x" }],
        ["POST", "bridges/x/stop"],
        ...["users/x", "rules/1", "keys/x", "files/x", "bridges/x", "bans?kind=client_id&value=x"].map((one) =>
          ["DELETE", one] as const
        )
      ] as const
    ) assert.match((await adminCall(c, method, `/api/v1/${path}`, body)).body.message, /sees no majority/, path)
    assert.isFalse((await get(c, "config")).writable)
    assert.strictEqual(await anonymousGets(c.broker.addresses[0].port), 0x88)
    await cluster.startOne("a@t")
    await until("a majority", () => c.broker.clusteredNode?.membership.present.includes("a@t") === true)
    assert.strictEqual((await setRate(c, 2)).status, 200)
  })

  it("stay as they were on a node that cannot apply a revision, until the cause is gone", async () => {
    const addFile = ({ folder }: ClusteredBroker) => {
      mkdirSync(join(folder, "files"), { recursive: true })
      writeFileSync(join(folder, "files/acl"), "topic read a/#\n")
    }
    for (const node of [a, b]) addFile(node)
    const changed = await patch(a, { set: { "authorization.sources": "mosquitto:acl", "limits.message_rate": 7 } })
    assert.deepStrictEqual(statesOf(changed), ["a@t applied", "b@t applied", "c@t failed"])
    assert.match(changed.body.nodes[2].faults[0], /no such file/)
    assert.deepStrictEqual([a, b, c].map(rateOf), [7, 7, 0])
    assert.match((await concerns(c)).join(), /^c@t: It has not applied revision 1: .* keeps revision 0/)

    // A new node has no settings to keep, so it lets nobody in.
    assert.deepStrictEqual((await cluster.startOne("d@t")).broker.addresses, [])

    addFile(c)
    await Effect.runPromise(c.broker.nodeSettings.applyLatest())
    assert.deepStrictEqual([rateOf(c), await concerns(c)], [7, []])
  })
})
