// With ownership in the database, a node refuses to open a session whose owner is down. A bridge has to ask again.
import { assert, it } from "@effect/vitest"
import { nothing } from "../../cluster/History.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { BridgedCluster } from "./BridgedCluster.ts"

it("a lazy bridge asks for its session until the former node is back", async ({ onTestFinished, skip }) => {
  if (missingPostgres !== undefined) return skip(missingPostgres)
  const database = PostgresDatabase.create()
  const args = [
    "store.engine=postgres",
    `store.url=${database.url("emqttd")}`,
    "cluster.ownership=database",
    "cluster.adopt_after=never",
    "cluster.claim_timeout=500ms"
  ].flatMap((setting) => ["--set", setting])
  const cluster = await BridgedCluster.start(2, { start: "lazy", args })
  onTestFinished(() => cluster.close())
  await cluster.connect()
  await cluster.publish(20)
  const former = await cluster.runner()
  assert.deepStrictEqual(await cluster.findings(), nothing)

  await former.kill()
  await cluster.nodes.find((node) => node !== former)?.logged("bridge: no session yet", "")
  await cluster.publish(20, cluster.living)
  await cluster.restart(former)
  assert.deepStrictEqual(await cluster.findings(), nothing)
})
