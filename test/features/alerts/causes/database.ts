// The alerts about PostgreSQL as a store.
import { assert } from "@effect/vitest"
import { onTestFinished } from "vitest"
import type { Settings } from "../../../../src/config/Settings.ts"
import { commitsLost, noSynchronousStandby } from "../../../../src/store/alerts.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { eventually } from "../../../support/eventually.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../../../support/PostgresServer.ts"
import type { Cause } from "../Cause.ts"
import { withToml } from "../losing.ts"

const applies = missingPostgres === undefined

const storedIn = (url: string) => (settings: Settings): Settings => ({
  ...settings,
  store: { ...settings.store, engine: "postgres", url }
})

export const causes: ReadonlyArray<Cause> = [{
  kind: commitsLost,
  name: "a restore while the broker is stopped",
  applies,
  cause: async (scene) => {
    const database = PostgresDatabase.create()
    const inDatabase = storedIn(database.url("s"))
    const former = await scene.startOther(inDatabase)
    const { dataDir } = former.broker.currentSettings.node
    const publisher = await former.connect(5)
    await publisher.publish("t", "kept", { qos: 1, retain: true })
    const dump = database.dump("s")
    await publisher.publish("t", "lost", { qos: 1, retain: true })
    await former.end()
    database.load(`DROP SCHEMA s CASCADE; ${dump}`)
    const start = (settings: Settings) => inDatabase({ ...settings, node: { ...settings.node, dataDir } })
    // The alert outlasts the start that has raised it.
    await (await scene.startOther(start)).end()
    await scene.start(start)
    return { count: 1, message: /acknowledged from \S+Z until \S+Z may be lost/ }
  }
}, {
  kind: noSynchronousStandby,
  applies,
  cause: async ({ start }) => {
    const primary = PostgresServer.start()
    onTestFinished(() => primary.stop())
    const inCluster = withToml(`cluster = { listen = "127.0.0.1:0", secret = "the secret of this cluster of one" }`)
    const node = await start((settings) => storedIn(primary.url("s"))(inCluster(settings)))
    const status = async () => (await adminCall(node, "GET", "/api/v1/status")).body
    const alone = await status()
    assert.deepStrictEqual([alone.store.standby, alone.health.state], ["none", "ok"])
    const standby = primary.startStandby()
    onTestFinished(() => standby.stop())
    await eventually("the broker sees the standby", async () => (await status()).store.standby === "asynchronous")
    assert.strictEqual((await status()).health.state, "degraded")
    const end = () => {
      primary.query("ALTER SYSTEM SET synchronous_standby_names = '*'")
      primary.query("SELECT pg_reload_conf()")
    }
    return { subject: "database", message: /failover can lose/, end }
  }
}]
