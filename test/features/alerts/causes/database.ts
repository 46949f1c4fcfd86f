// The alerts about PostgreSQL as a store.
import type { Settings } from "../../../../src/config/Settings.ts"
import { commitsLost } from "../../../../src/store/alerts.ts"
import { missingPostgres, PostgresDatabase } from "../../../support/PostgresServer.ts"
import type { Cause } from "../Cause.ts"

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
}]
