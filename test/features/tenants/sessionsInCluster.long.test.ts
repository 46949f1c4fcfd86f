// Two tenants and the operator have the same client id in a cluster, with either kind of ownership.
import { assert, describe, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { publishesOf } from "../../support/bridgedBrokers.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { addTenant, loginOf, password } from "./support.ts"

const logins = {
  "tenants/acme/": loginOf("acme", "dev"),
  "tenants/bolt/": loginOf("bolt", "dev"),
  "": { username: "dev", password: Buffer.from(password) }
}

describe("the sessions of tenants in a cluster", () => {
  for (const ownership of ["gossip", "database"] as const) {
    it.skipIf(ownership === "database" && missingPostgres)(
      `each follows its own client, with ${ownership}`,
      async () => {
        const database = ownership === "database" ? PostgresDatabase.create() : undefined
        const cluster = new BrokerCluster((settings) => ({
          ...settings,
          authentication: { ...settings.authentication, links: ["users"] },
          admin: defaultSettings.admin,
          ...database && {
            store: { ...settings.store, engine: "postgres", url: database.url(settings.node.name) },
            cluster: { ...settings.cluster, ownership }
          }
        }))
        onTestFinished(() => cluster.stop())
        const [a, b] = await cluster.start("a", "b")
        if (a === undefined || b === undefined) throw new Error("a node is missing")
        await until(
          "the nodes take clients",
          () => [a, b].every(({ broker }) => broker.catchUp.closedBecause === undefined)
        )
        for (const tenant of ["acme", "bolt"]) {
          await addTenant(a, tenant, ["dev"])
        }
        await adminCall(a, "POST", "/api/v1/users/", { name: "dev", password })
        await until("b knows the users", () => b.broker.builtIn.users.size === 3)

        for (const login of Object.values(logins)) {
          const meter = await a.durable("meter", login)
          assert.isFalse(meter.connack.sessionPresent)
          await meter.subscribe("command", 1)
          await meter.disconnect()
        }
        const service = await a.connect(5, { clientId: "service", ...logins[""] })
        for (const prefix of Object.keys(logins)) await service.publish(`${prefix}command`, `for ${prefix}`, { qos: 1 })
        const moved = []
        for (const [prefix, login] of Object.entries(logins)) {
          const meter = await b.durable("meter", login)
          await meter.acknowledge(await meter.receive("publish", { topic: "command", payload: `for ${prefix}` }))
          moved.push(meter)
        }

        // The wildcard of a group on another node does not match "$" either.
        const member = await b.connect(5, { clientId: "member", ...logins["tenants/acme/"] })
        await member.subscribe("$share/g/#", 1)
        await cluster.settled()
        const publisher = await a.connect(5, { clientId: "publisher", ...logins["tenants/acme/"] })
        for (const topic of ["$app/x", "plain"]) await publisher.publish(topic, "", { qos: 1 })
        await member.receive("publish", { topic: "plain" })
        for (const meter of moved) assert.isEmpty(await publishesOf(meter))
      }
    )
  }
})
