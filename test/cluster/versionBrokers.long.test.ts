// The version of a cluster of whole brokers in this process. A node that is not upgraded speaks only the lower version.
import { assert, it, onTestFinished } from "vitest"
import { catalog } from "../../src/app/settings/catalog.ts"
import { unknownSettings } from "../../src/app/upgrade/unknownSettings.ts"
import { settingsOf } from "../../src/config/stored/keys.ts"
import { questionsPath } from "../../src/manage/config/stored/SettingsPeers.ts"
import { jsonOf, requestOf } from "../../src/manage/server/OtherNodes.ts"
import { patch } from "../manage/config/calls.ts"
import { adminCall } from "../support/adminCall.ts"
import { fromToml } from "../support/fromToml.ts"
import { BrokerCluster, type ClusteredBroker, lowerVersion, until } from "./BrokerCluster.ts"

const newSetting = { set: { "authentication.recheck_interval": "1m" } }

/** `peers` has the names that each node dials at its next start. */
const newCluster = (peers: Record<string, string>) => {
  const cluster = new BrokerCluster((settings) => {
    const { cluster: { listen }, node: { name } } = settings
    const addresses = Array.from(peers[name[0]] ?? "", (peer) => listen.replace(name, `${peer}@t`))
    return fromToml(`cluster.peers = ${JSON.stringify(addresses)}`, {
      "node.name": name,
      "cluster.listen": listen,
      "cluster.max_backoff": "200ms",
      "cluster.suspicion_timeout": "500ms",
      "http.enabled": "false"
    })(settings)
  })
  onTestFinished(() => cluster.stop())
  return cluster
}

const statusOf = async (node: ClusteredBroker) => (await adminCall(node, "GET", "/api/v1/cluster")).body
const rises = (...nodes: ReadonlyArray<ClusteredBroker>) =>
  until("the version has risen", () => nodes.every(({ broker }) => broker.clusteredNode.version.isCurrent))

/** Waits until the node has had many chances to raise the version. */
const hasRunLong = ({ broker: { clusteredNode: { version }, services: { scheduler } } }: ClusteredBroker) =>
  until("two seconds of ticks", () => scheduler.now > version.startedAt + 2_000)

it("refuses a new setting until the last member is upgraded, and an old node after that", async () => {
  const cluster = newCluster({ a: "b", c: "a" })
  await cluster.startOne("b@t", lowerVersion)
  const [a] = await cluster.start("a@t")
  assert.deepStrictEqual((await statusOf(a)).version, { number: 2, held_back_by: ["b@t"] })
  for (const dry_run of [true, false]) {
    const { body } = await patch(a, { ...newSetting, dry_run })
    assert.match(body.message, /^authentication.recheck_interval: this value needs version 3.* Upgrade and start b@t\./)
  }
  assert.strictEqual((await patch(a, { set: { "limits.message_rate": 7 } })).status, 200)
  const { otherNodes } = cluster.nodes.get("b@t").broker.clusteredNode
  const question = requestOf({ name: "b@t", role: "administrator" }, "POST", questionsPath, { asks: "latest" })
  assert.strictEqual(jsonOf(await otherNodes.ask("a@t", question)), a.broker.nodeSettings.revisions.latest.id)

  await cluster.kill("b@t")
  const [b] = await cluster.start("b@t")
  await rises(a, b)
  assert.deepInclude(await statusOf(b), {
    version: { number: 3, held_back_by: [] },
    protocol: { lowest: 3, highest: 3 }
  })
  assert.strictEqual((await patch(a, newSetting)).status, 200)

  for (const name of ["a@t", "b@t"]) await cluster.kill(name)
  const alone = await cluster.startOne("a@t")
  assert.isTrue(alone.broker.clusteredNode.version.isCurrent)
  const c = await cluster.startOne("c@t", lowerVersion)
  for (const node of [alone, c]) {
    await until("a refusal", () => node.broker.clusteredNode.guard.refusals.length > 0)
    assert.match((await statusOf(node)).refused[0].reason, /risen to version 3.* Upgrade c/)
  }
})

it("knows an old member from its store, and rises when that is removed", async () => {
  const cluster = newCluster({ a: "b" })
  await cluster.startOne("b@t", lowerVersion)
  const [first] = await cluster.start("a@t")
  await patch(first, { set: { "limits.message_rate": 7 } })
  for (const name of ["b@t", "a@t"]) await cluster.kill(name)
  const a = await cluster.startOne("a@t")
  await hasRunLong(a)
  assert.deepStrictEqual((await statusOf(a)).version, { number: 2, held_back_by: ["b@t"] })
  await adminCall(a, "DELETE", "/api/v1/cluster/members/b@t")
  await rises(a)
})

it("lets empty nodes join an old cluster late, also after a start alone", async () => {
  const peers = { a: "", b: "ac" }
  const cluster = newCluster(peers)
  await hasRunLong(await cluster.startOne("a@t"))
  await cluster.kill("a@t")
  peers.a = "bc"
  const nodes = await cluster.start("a@t", "b@t")
  await hasRunLong(nodes[1])
  await cluster.startOne("c@t", lowerVersion)
  await cluster.settled()
  for (const node of nodes) assert.deepStrictEqual((await statusOf(node)).version, { number: 2, held_back_by: ["c@t"] })
})

it("rises by itself in a new cluster", async () => {
  await rises(...await newCluster({ b: "a" }).start("a@t", "b@t"))
})

it.each(["", "b"])("takes a new setting on the only member, with the peers '%s'", async (peers) => {
  const a = await newCluster({ a: peers }).startOne("a@t")
  assert.strictEqual((await patch(a, newSetting)).status, 200)
  assert.isTrue(a.broker.clusteredNode.version.isCurrent)
})

it("finds the keys and values that the last release does not know", () => {
  const keys = Object.entries(catalog.sections).filter(([, { isFileOnly }]) => isFileOnly !== true).flatMap((
    [table, section]
  ) => settingsOf(section).map(({ key }) => section.example === undefined ? `${table}.${key}` : `${table}.x.${key}`))
  const unknown = unknownSettings(catalog, new Map(keys.map((key) => [key, ""])))
  assert.include(unknown, "authentication.recheck_interval")
  for (const key of ["zones.x.queue.capacity", "http_listeners.x.port"]) assert.notInclude(unknown, key)
  const isUnknown = (format: string) =>
    unknownSettings(catalog, new Map([["auth_http.response_format", format]])).length > 0
  assert.deepStrictEqual(["go_auth", "emqx5"].map(isUnknown), [true, false])
})
