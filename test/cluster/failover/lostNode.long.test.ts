// A node behind HAProxy is killed or frozen under load. With ownership in the database, no device misses anything.
import { assert } from "@effect/vitest"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { failoverCase, type Run, sharing } from "./failoverCase.ts"
import type { Service } from "./Service.ts"

/** With an odd seed, the node that runs the bridge fails. */
const victimOf = ({ seed, site: { bridgeNode, nodes } }: Run): Service =>
  (seed % 2 === 1 ? undefined : nodes.filter((node) => node !== bridgeNode)[seed / 2 % 2]) ?? bridgeNode

failoverCase({
  name: "killed",
  title: "a node is killed and never returns",
  isSample: true,
  missing: missingPostgres,
  play: async (run) => {
    const { seed, site } = run
    await site.begin(sharing(PostgresDatabase.create()))
    const victim = victimOf(run)
    await site.fail(victim, "SIGKILL")
    // The absent devices wake during the adoption or after it.
    if (seed % 4 > 1) await site.noticed(victim, "cluster: member adopted")
  }
})

failoverCase({
  name: "frozen",
  title: "a node freezes, and thaws before or after the others have taken its sessions",
  missing: missingPostgres,
  play: async (run) => {
    const { seed, site } = run
    await site.begin(sharing(PostgresDatabase.create()))
    const victim = victimOf(run)
    await site.fail(victim, "SIGSTOP")
    if (seed % 3 === 0) await site.noticed(victim, "cluster: member is dead")
    else await site.fleet.served()
    site.thaw(victim)
    await site.healthy()
  }
})

failoverCase({
  name: "gossip",
  title: "the checker finds the sessions and messages that a killed node with SQLite takes with it",
  play: async (run) => {
    await run.site.begin({})
    await run.site.fail(victimOf(run), "SIGKILL")
  },
  expect: ({ lost, withoutSession }) => {
    assert.isNotEmpty(withoutSession)
    assert.isNotEmpty(lost)
  }
})
