// The nodes behind HAProxy move from SQLite to PostgreSQL under load, and each is killed on its way.
import { eventually } from "../../support/eventually.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { failoverCase } from "./failoverCase.ts"

const kills = [[/store: copying/, /store: copied/], [/store: moved/], [/new member in the database/]]

failoverCase({
  name: "move",
  title: "a move from SQLite to PostgreSQL with kills, after which a node is lost",
  missing: missingPostgres,
  hasAllKinds: true,
  play: async ({ seed, site }) => {
    const { sharedUrl } = PostgresDatabase.create()
    await site.begin({})
    for (const [at, node] of site.nodes.entries()) {
      await site.move(node, { storeUrl: () => sharedUrl }, kills[(seed + at) % kills.length])
    }
    await eventually("the database decides", () => site.nodes.every(({ log }) => log.includes("the database decides")))
    await site.fail(site.bridgeNode, "SIGKILL")
  }
})
