// A broker that cannot continue tells its host program, and leaves the process alone.
import { assert, it } from "@effect/vitest"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { connect, failureOf, start, temporaryFolder } from "./withBroker.ts"

it.skipIf(missingPostgres !== undefined)("a broker that loses its store closes itself and says why", async () => {
  const server = PostgresDatabase.create()
  const store = { engine: "postgres", url: server.url("lost") } as const
  const broker = await start({ store, node: { data_dir: temporaryFolder() } })
  const client = await connect(broker.url)
  const isClosed = new Promise<void>((resolve) => client.once("close", () => resolve()))
  await broker.publish("t", "stored", { qos: 1, retain: true })
  server.query("DELETE FROM lost.record")
  const unstored = await failureOf(broker.publish("t", "lost", { qos: 1, retain: true }))
  assert.oneOf(unstored.code, ["refused", "closed"])
  const crash = await failureOf(broker.closed)
  assert.strictEqual(crash.code, "crashed")
  assert.include(crash.message, "the database has gone back in time")
  assert.include(broker.errors.all, crash)
  await Promise.all([isClosed, broker.close()])
})
