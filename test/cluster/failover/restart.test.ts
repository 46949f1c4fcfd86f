// The nodes behind HAProxy are restarted one after the other under load. No device misses anything, with either store.
import { missingPostgres } from "../../support/PostgresServer.ts"
import { failoverCase, sharing, startPostgres } from "./failoverCase.ts"

failoverCase({
  name: "restart",
  title: "a rolling restart with ownership in the database",
  missing: missingPostgres,
  play: async (run) => {
    const setup = sharing(startPostgres(run))
    await run.site.begin(setup)
    await run.site.roll(setup)
  }
})

failoverCase({
  name: "sqlite-restart",
  title: "a rolling restart with SQLite",
  always: true,
  play: async ({ site }) => {
    await site.begin({})
    await site.roll({})
  }
})
