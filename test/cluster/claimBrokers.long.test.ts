// Access rules with claims in a cluster.
import { assert, it, onTestFinished } from "vitest"
import { byMethod, login, renew, siteRule, tokenWith, willAt, withTokens } from "../broker/connection/tokenClients.ts"
import { adminCall } from "../support/adminCall.ts"
import { BrokerCluster, until } from "./BrokerCluster.ts"

const startCluster = () => {
  const cluster = new BrokerCluster((settings) =>
    withTokens()({ ...settings, admin: { ...settings.admin, socket: "emqttd.sock" } })
  )
  onTestFinished(() => cluster.stop())
  return cluster
}

it("another node publishes the will of a dead node's client by its renewed claims", async () => {
  const cluster = startCluster()
  const [a, b] = await cluster.start("a", "b", "c")
  await adminCall(a, "POST", "/api/v1/rules", { rule: siteRule })
  await until("the access rule", () => [...cluster.nodes.values()].every(({ broker }) => broker.builtIn.rules.size > 0))
  const watcher = await b.connect(5, await login("w", { sites: "a" }))
  await watcher.subscribe("a/#")
  const client = await a.connect(5, byMethod(await tokenWith({ sites: "b" }), { will: willAt("a/will") }))
  await renew(client, await tokenWith({ sites: "a" }))
  await client.publish("a/renewed", "", { qos: 1 })
  await watcher.receive("publish", { topic: "a/renewed" })
  await cluster.kill("a")
  await watcher.receive("publish", { topic: "a/will" })
})

it("a cluster with an older node takes no access rule with claims", async () => {
  const cluster = startCluster()
  await cluster.startOne("b", [])
  const a = await cluster.startOne("a")
  await cluster.sees("a", "b", true)
  const plain = await adminCall(a, "POST", "/api/v1/rules", { rule: { effect: "deny" } })
  for (const rule of [siteRule, { effect: "deny", claims: { a: "b" } }]) {
    for (const [method, path] of [["POST", ""], ["PATCH", `/${plain.body.number}`]]) {
      const { body } = await adminCall(a, method, `/api/v1/rules${path}`, { rule })
      assert.include(body.message, "access rules with claims need release 0.4.0 or later on all members")
    }
  }
  const restrictions = a.broker.clusteredNode?.guard?.restrictions
  assert.isUndefined(restrictions?.whyTooOld("d"))
  a.broker.builtIn.rules.add(siteRule, undefined)
  assert.include(restrictions?.whyTooOld("d"), "would ignore access rules with claims")
})
