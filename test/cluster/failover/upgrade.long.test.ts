// The nodes behind HAProxy are upgraded one after the other under load. FORMER names the executable of the former
// release.
import { assert } from "@effect/vitest"
import * as fs from "node:fs"
import { eventually } from "../../support/eventually.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { failoverCase, sharing } from "./failoverCase.ts"
import type { Service, Setup } from "./Service.ts"
import type { Site } from "./Site.ts"

const executable = process.env["FORMER"] ?? ""
const missingFormer = fs.existsSync(executable)
  ? undefined
  : "the former release is missing: FORMER=/path/to/its/emqttd"

const versionOn = async (node: Service) =>
  JSON.parse(await node.ctlWith({ executable: undefined }, ["cluster", "status", "--json"])).version

const hasRisen = async ({ nodes }: Site): Promise<void> => {
  for (const node of nodes) await eventually("the version rises", async () => (await versionOn(node)).number === 3)
}

/** Once two nodes are upgraded, a new node is killed, and then the last old one. */
const upgradeWithKills = async (site: Site, setup: Setup): Promise<void> => {
  await site.begin({ ...setup, executable })
  const upgraded = async () => {
    const versions = await Promise.all(site.nodes.map(versionOn))
    return site.nodes.filter((_, at) => versions[at] !== undefined)
  }
  const afterEach = async () => {
    const young = await upgraded()
    if (young.length !== 2) return
    const old = site.nodes.find((node) => !young.includes(node))
    await site.crash(young[0], setup)
    await site.crash(old, { ...setup, executable }, async () => {
      // Its recovery broker has the new release, and leaves the cluster.
      if (setup.ownership === "database") await site.noticed(old, "cluster: member has left")
    })
    for (const node of young) {
      assert.deepStrictEqual(await versionOn(node), { number: 2, held_back_by: [`${old.name}@test`] })
    }
  }
  await site.roll(setup, { afterEach })
  await hasRisen(site)
}

failoverCase({
  name: "killed-sqlite-upgrade",
  title: "a rolling upgrade with SQLite, in which a new and an old node are killed",
  missing: missingFormer,
  play: ({ site }) => upgradeWithKills(site, {})
})

failoverCase({
  name: "killed-database-upgrade",
  title: "a rolling upgrade with ownership in the database, in which a new and an old node are killed",
  missing: missingFormer ?? missingPostgres,
  play: ({ site }) => upgradeWithKills(site, sharing(PostgresDatabase.create()))
})

failoverCase({
  name: "upgrade",
  title: "a rolling upgrade with PostgreSQL, after which the database owns the sessions",
  missing: missingFormer ?? missingPostgres,
  play: async (run) => {
    const database = PostgresDatabase.create()
    const storeUrl = (node: string) => database.url(`node_${node}`)
    await run.site.begin({ storeUrl, executable })
    await run.site.roll({ storeUrl })
    await hasRisen(run.site)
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
    await hasRisen(site)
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
          await node.ctl("config", "set", `zones.${zones.at(-1)}.session.max_inflight=7`)
        }
      }
      await site.begin({ ...setup, executable })
      await changeSettings()
      await site.roll(setup, { afterEach: changeSettings })
      await hasRisen(site)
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
