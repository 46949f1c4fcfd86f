// Access rules with claims in a cluster.
import { it, onTestFinished } from "vitest"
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
