// The nodes behind HAProxy are upgraded one after the other under load. FORMER names the executable of the former
// release. That release gives a client a new session while its node is down, so its nodes leave before they stop.
import * as fs from "node:fs"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { failoverCase } from "./failoverCase.ts"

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
    await run.site.roll({ storeUrl }, { leavesFirst: true })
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
    await site.roll({}, { leavesFirst: true })
  }
})
