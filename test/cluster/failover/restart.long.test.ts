// The nodes behind HAProxy are restarted one after the other under load. No device misses anything, with either store.
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { failoverCase, sharing } from "./failoverCase.ts"

failoverCase({
  name: "restart",
  title: "a rolling restart with ownership in the database",
  missing: missingPostgres,
  play: async (run) => {
    const setup = sharing(PostgresDatabase.create())
    await run.site.begin(setup)
    await run.site.roll(setup)
  }
})

failoverCase({
  name: "sqlite-restart",
  title: "a rolling restart with SQLite",
  play: async ({ site }) => {
    await site.begin({})
    await site.roll({})
  }
})
