// The rule for features that an older node would ignore. Such a node starts here without the declarations.
import { afterEach, assert, beforeEach, it } from "@effect/vitest"
import { Effect } from "effect"
import { userKind } from "../../../src/access/users/User.ts"
import type { Restriction } from "../../../src/cluster/membership/Restrictions.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { BrokerCluster, type ClusteredBroker, until } from "../../cluster/BrokerCluster.ts"
import { get, patch } from "../../manage/config/calls.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { sampleOf } from "./samples.ts"

const inSettings: Restriction = {
  name: "rate",
  title: "rates",
  since: "9.0.0",
  isOn: ({ limits }) => limits.messageRate > 0
}
const inRecords: Restriction = {
  name: "user",
  title: "sample users",
  since: "9.0.0",
  isOn: (_, records) => records.of(userKind).find("sample") !== undefined
}

let cluster: BrokerCluster
const loaded = (toml: string) => (settings) =>
  fromToml(toml, {
    "node.name": settings.node.name,
    "http.enabled": "false",
    "cluster.listen": settings.cluster.listen
  })(
    settings
  )
beforeEach(() => void (cluster = new BrokerCluster(loaded(""))))
afterEach(() => cluster.stop())

const stop = async (name: string) => {
  const node = cluster.nodes.get(name)
  if (node === undefined) return
  const { journal } = node.broker.services
  await Effect.runPromise(awaitBatch(journal, journal.barrier()))
  await node.end()
  cluster.nodes.delete(name)
}

const start = async (name: string, release: "old" | "new") => {
  await stop(name)
  return cluster.startOne(name, release === "new" ? [inSettings, inRecords] : [])
}

/** Returns the error, or "" once both nodes have stored the other one as a member. */
const link = async (from: ClusteredBroker, to: ClusteredBroker): Promise<string> => {
  const address = to.broker.currentSettings.cluster.listen
  const { message = "" } = (await adminCall(from, "POST", "/api/v1/cluster/join", { address })).body
  await until("a member", () => message !== "" || to.broker.clusteredNode?.membership.status(from.name) === "alive")
  return message
}

const switchOn = async (node: ClusteredBroker): Promise<string> =>
  (await patch(node, { set: { "limits.message_rate": 5 } })).body.message ?? ""

it("a restriction cannot be switched on while a member lacks it, also one that is down", async () => {
  let a = await start("a@t", "new")
  await link(await start("b@t", "old"), a)
  const refusal = "rates need release 9.0.0 or later on all members. Upgrade and start b@t."
  assert.include(await switchOn(a), refusal)
  const file = loaded("[limits]\nmessage_rate = 5")(a.broker.services.settings)
  assert.include((await Effect.runPromise(Effect.flip(a.broker.nodeSettings.reload(file)))).errors.join(), refusal)
  assert.include(a.broker.clusteredNode?.guard?.restrictions.obstacleTo(inRecords), "sample users need release 9.0.0")
  await stop("b@t")
  assert.include(await switchOn(a), refusal)
  a = await start("a@t", "new")
  assert.include(await switchOn(a), refusal)
  assert.strictEqual(a.broker.currentSettings.limits.messageRate, 0)

  await link(await start("b@t", "new"), a)
  await stop("b@t")
  assert.strictEqual(await switchOn(await start("a@t", "new")), "")
})

it("a node that lacks a restriction cannot join while it is on", async () => {
  const a = await start("a@t", "new")
  assert.strictEqual(await switchOn(a), "")
  const b = await start("b@t", "old")
  const refusal = "b@t would ignore rates, which this cluster uses. Upgrade it to 9.0.0 or later"
  for (const [from, to] of [[b, a], [a, b]] as const) {
    assert.include(await link(from, to), refusal)
    assert.include(JSON.stringify(await get(from, "attention")), refusal)
  }
  await patch(a, { unset: ["limits.message_rate"] })
  assert.strictEqual(await link(b, a), "")
})

it("tenants and their sources wait for the upgrade of all members", async () => {
  const a = await cluster.startOne("a@t")
  await link(await start("b@t", "old"), a)
  const refusals = [
    await adminCall(a, "POST", "/api/v1/tenants/", { name: "acme" }),
    await adminCall(a, "POST", "/api/v1/rules/", { rule: { effect: "deny", tenant: "acme" } }),
    await patch(a, { set: { "auth_jwt.claim_tenant": "org" } })
  ]
  for (const { body } of refusals) assert.include(body.message, "tenants need release 0.4.0 or later on all members")
})

it("a linked node that lacks a restriction loses its link when the restriction arrives from elsewhere", async () => {
  const [a, b] = [await start("a@t", "new"), await start("b@t", "old")]
  await link(b, a)
  const { key, value } = sampleOf(userKind)
  a.broker.builtIn.users.take(key, value)
  await until("b is told", () => /ignore sample users/.test(b.broker.clusteredNode?.guard?.refusals[0]?.reason ?? ""))
  assert.strictEqual(a.broker.clusteredNode?.links.peers.size, 0)
})
