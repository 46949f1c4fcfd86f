// The nodes behind HAProxy are upgraded one after the other under load. FORMER names the executable of the former
// release.
import { assert } from "@effect/vitest"
import * as fs from "node:fs"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { failoverCase, sharing } from "./failoverCase.ts"

const executable = process.env["FORMER"] ?? ""
const missingFormer = fs.existsSync(executable)
  ? undefined
  : "the former release is missing: FORMER=/path/to/its/emqttd"

failoverCase({
  name: "upgrade",
  title: "a rolling upgrade with PostgreSQL, and then a rolling change to ownership in the database",
  missing: missingFormer ?? missingPostgres,
  play: async (run) => {
    const database = PostgresDatabase.create()
    const storeUrl = (node: string) => database.url(`node_${node}`)
    await run.site.begin({ storeUrl, executable })
    await run.site.roll({ storeUrl })
    await run.site.roll({ storeUrl, ownership: "database" })
    // Only the new mode survives this.
    await run.site.fail(run.site.bridgeNode, "SIGKILL")
  }
})

failoverCase({
  name: "sqlite-upgrade",
  title: "a rolling upgrade with SQLite",
  missing: missingFormer,
  play: async ({ site }) => {
    await site.begin({ executable })
    await site.roll({})
  }
})

const modes = {
  "state-sqlite": () => ({}),
  "state-gossip": (database = PostgresDatabase.create()) => ({ storeUrl: (node) => database.url(`node_${node}`) }),
  "state-database": () => sharing(PostgresDatabase.create())
}

for (const [name, makeSetup] of Object.entries(modes)) {
  failoverCase({
    name,
    title: "a rolling upgrade keeps streams, delayed messages, group queues and stored settings, and so does a leave",
    missing: missingFormer ?? missingPostgres,
    hasAllKinds: true,
    play: async ({ site }) => {
      const setup = makeSetup()
      const zones: Array<string> = []
      const changeSettings = async () => {
        for (const node of site.nodes) {
          zones.push(`zone${zones.length}of${node.name}`)
          // The ctl of 0.4.0 gives a busy node only 10 s, so this release asks.
          await node.ctlWith({ executable: undefined }, [
            "config",
            "set",
            `zones.${zones.at(-1)}.session.max_inflight=7`
          ])
        }
      }
      await site.begin({ ...setup, executable })
      await changeSettings()
      await site.roll(setup, { afterEach: changeSettings })
      const [leaving, ...staying] = site.nodes
      await leaving.ctl("cluster", "leave")
      await leaving.stop("SIGTERM")
      for (const node of staying) {
        const stored = await node.ctl("config", "export")
        assert.deepStrictEqual(zones.filter((zone) => !stored.includes(zone)), [])
      }
    }
  })
}
