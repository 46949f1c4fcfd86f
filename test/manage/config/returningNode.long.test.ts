// A node that returns to its cluster follows the changes that it has missed, whenever they arrive during its start.
import { Effect } from "effect"
import { assert, it, onTestFinished, vi } from "vitest"
import { Listeners } from "../../../src/broker/listener/Listeners.ts"
import { checks } from "../../../src/manage/config/checks.ts"
import { Revisions } from "../../../src/manage/config/stored/Revisions.ts"
import { BrokerCluster, type ClusteredBroker, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { anonymousGets, patch } from "./calls.ts"

const startPair = async (tomlOfB = "") => {
  const cluster = new BrokerCluster((settings) =>
    fromToml(settings.node.name === "b@t" ? tomlOfB : "", {
      "node.name": settings.node.name,
      "cluster.listen": settings.cluster.listen,
      "cluster.peers": settings.cluster.peers.map((peer) => peer.replace(".sock", "@t.sock")).join(),
      "cluster.max_backoff": "200ms",
      "listeners.ws.enabled": "false",
      "http.enabled": "false"
    })(settings)
  )
  onTestFinished(() => {
    vi.restoreAllMocks()
    return cluster.stop()
  })
  const [a, b] = await cluster.start("a@t", "b@t") as [ClusteredBroker, ClusteredBroker]
  return { a, b, cluster }
}

const replicaOf = ({ broker }: ClusteredBroker) => broker.clusteredNode?.records ?? assert.fail("no cluster")

it("applies a revision that arrives between its first link and its listeners", async () => {
  const { a, cluster } = await startPair()
  await cluster.kill("b@t")
  await patch(a, { set: { "access.anonymous": "nowhere" } })
  const take = vi.spyOn(Revisions.prototype, "take")
  const arrival = Effect.promise(() => until("the revision arrives", () => take.mock.calls.length > 0))
  const { make } = Listeners
  vi.spyOn(Listeners, "make").mockImplementation((parts) => Effect.andThen(arrival, make(parts)))

  const { broker } = await cluster.startOne("b@t")
  assert.strictEqual(broker.nodeSettings.state.revision, 1)
  assert.strictEqual(await anonymousGets(broker.addresses[0]?.port ?? 0), 0x87)
})

it("has the users, access rules, keys and bans of a slow peer before it lets clients in", async () => {
  const { a, b, cluster } = await startPair()
  await adminCall(a, "POST", "/api/v1/users", { name: "ann", password: "secret" })
  await adminCall(a, "POST", "/api/v1/keys", { name: "shop" })
  await until("b has them", () => b.broker.builtIn.keys.size === 1)
  const { journal } = b.broker.services
  const batch = journal.barrier()
  await until("they are on its disk", () => journal.committed >= batch)
  await cluster.kill("b@t")
  await adminCall(a, "DELETE", "/api/v1/users/ann")
  await adminCall(a, "DELETE", "/api/v1/keys/shop")
  await adminCall(a, "POST", "/api/v1/rules", { rule: { effect: "deny", topics: ["door"] } })
  await adminCall(a, "POST", "/api/v1/bans", { kind: "client_id", value: "thief", reason: "", milliseconds: null })
  // The records stay back, as on a congested link, until the returning node has heard that some are missing.
  const replica = replicaOf(a)
  const hasSentAll = vi.spyOn(replica, "hasSentAll")
  const sendPending = replica["sendPending"].bind(replica)
  replica["sendPending"] = (peer: string) => hasSentAll.mock.calls.length >= 2 && sendPending(peer)

  const { builtIn: { keys, rules, users }, services: { bans } } = (await cluster.startOne("b@t")).broker
  assert.deepStrictEqual([users.size, keys.size, rules.size, bans.size], [0, 0, 1, 1])
})

it("reports the records that it refuses, until it has them or their deletion", async () => {
  const { a, b } = await startPair("auth_users.max_users = 1")
  const lags = () => replicaOf(b).lags.map(({ cause, records }) => `${records.kind.name}: ${cause}`)
  await adminCall(a, "POST", "/api/v1/users/generate", { names: ["ann", "bob"] })
  await until("b refuses bob", () => lags().join() === "user: content")
  assert.isEmpty(replicaOf(a).lags)
  await adminCall(a, "DELETE", "/api/v1/users/bob")
  await until("b has caught up", () => lags().length === 0)
})

it("reports a revision that is neither in force nor refused", async () => {
  const { a, b } = await startPair()
  const findings = () => checks.flatMap((check) => "find" in check ? [...check.find(b.broker)] : [])
  const notApplied = () => findings().filter(({ kind }) => kind.name === "settings_not_applied")
  const turn = b.broker.nodeSettings["turn"]
  await Effect.runPromise(turn.take(1))
  const change = patch(a, { set: { "limits.message_rate": 7 } })
  await until("b has the revision", () => b.broker.nodeSettings.revisions.latest.number === 1)
  const whileStuck = notApplied()
  await Effect.runPromise(turn.release(1))
  await change
  assert.match(whileStuck[0]?.message ?? "", /^It has not applied revision 1: the attempt has not ended/)
  await until("b has applied it", () => notApplied().length === 0)
})
