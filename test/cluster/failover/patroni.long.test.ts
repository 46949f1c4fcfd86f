// The primary of PostgreSQL is killed under load, and Patroni promotes its synchronous standby.
import { assert } from "@effect/vitest"
import { missingPatroni, Patroni } from "../../support/Patroni.ts"
import { failoverCase, sharing } from "./failoverCase.ts"

failoverCase({
  name: "patroni",
  title: "a failover of the database loses nothing and disconnects nobody",
  missing: missingPatroni,
  play: async ({ atEnd, site }) => {
    const patroni = await Patroni.start()
    atEnd(() => patroni.stop())
    await site.begin(sharing(patroni))
    site.fleet.sleep()
    await site.fleet.served()
    site.tell("STEP the primary is killed")
    const former = await patroni.killPrimary()
    await site.fleet.wake()
    await patroni.promotedAfter(former)
    site.tell("STEP the standby is promoted")
    await site.healthy()
    await site.fleet.served()
    assert.deepStrictEqual(site.fleet.disconnected, [])
  }
})
