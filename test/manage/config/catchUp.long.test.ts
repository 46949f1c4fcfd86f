// With database ownership, a new node lets nobody in before it has the settings and users of its cluster.
import { expect, it, onTestFinished } from "vitest"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { anonymousGets, patch } from "./calls.ts"

it.skipIf(missingPostgres !== undefined)(
  "new nodes stay closed until the member with the settings is back",
  async () => {
    const database = PostgresDatabase.create()
    const cluster = new BrokerCluster((settings) =>
      fromToml("", {
        "node.name": settings.node.name,
        "cluster.listen": settings.cluster.listen,
        "cluster.peers": settings.cluster.peers.map((peer) => peer.replace(".sock", "@t.sock")).join(),
        "cluster.max_backoff": "200ms",
        "cluster.ownership": "database",
        "store.engine": "postgres",
        "store.url": database.sharedUrl,
        "http.port": "0"
      })(settings)
    )
    onTestFinished(() => cluster.stop())
    const first = await cluster.startOne("c@t")
    await patch(first, { set: { "access.anonymous": "nowhere" } })
    await adminCall(first, "POST", "/api/v1/users", { name: "ann", password: "secret" })
    await cluster.kill("c@t")

    // The two new nodes reach each other, but that is not enough.
    await cluster.startOne("a@t")
    const { broker } = await cluster.startOne("b@t")
    const http = (path: string) => fetch(`http://127.0.0.1:${broker.httpAddresses[0]?.port}${path}`)
    expect(await anonymousGets(broker.addresses[0]?.port ?? 0)).toBe(0x88)
    expect((await http("/api/v1/status")).status).toBe(503)
    expect(await (await http("/readyz")).text()).toMatch(/waits for the settings/)

    await cluster.startOne("c@t")
    await until("the node opens", () => broker.catchUp.closedBecause === undefined)
    expect(broker.builtIn.users.find("ann")).toBeDefined()
    expect(await anonymousGets(broker.addresses[0]?.port ?? 0)).toBe(0x87)
  },
  120_000
)
