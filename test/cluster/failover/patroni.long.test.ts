// Patroni moves the primary of PostgreSQL under load. Each case prints the time from the promotion until all clients are
// served. That time decides nothing, because it depends on the machine.
import { assert } from "@effect/vitest"
import { missingPatroni, Patroni } from "../../support/Patroni.ts"
import { failoverCase, type Run } from "./failoverCase.ts"
import type { Site } from "./Site.ts"
import { isBridged } from "./verify.ts"

const begin = async ({ atEnd, site }: Run, options?: Parameters<typeof Patroni.start>[0]): Promise<Patroni> => {
  const patroni = await Patroni.start(options)
  atEnd(() => patroni.stop())
  await site.begin({ storeUrl: () => patroni.url })
  site.fleet.sleep()
  await site.fleet.served()
  return patroni
}

const servedAfterPromotion = async (site: Site, patroni: Patroni, goal?: string): Promise<void> => {
  const promotedAt = await patroni.promotion()
  site.tell(`STEP the standby was promoted at ${new Date(promotedAt).toISOString()}`)
  await site.fleet.served({ isUrgent: true })
  const seconds = ((Date.now() - promotedAt) / 1000).toFixed(1)
  site.note(`all served ${seconds} s after the promotion${goal === undefined ? "" : ` (goal: ${goal})`}`)
  await site.healthy()
}

const expectUndisturbed = async (site: Site): Promise<void> => {
  assert.deepStrictEqual(site.fleet.refused, [])
  assert.deepStrictEqual(site.fleet.disconnected, [])
  for (const node of site.nodes) assert.notInclude(await node.ctl("alerts", "list"), "commits_lost")
}

failoverCase({
  name: "patroni-switchover",
  title: "a switchover of the database loses nothing, refuses nothing and disconnects nobody",
  missing: missingPatroni,
  play: async (run) => {
    const { site } = run
    const patroni = await begin(run)
    site.tell("STEP the switchover begins")
    await Promise.all([patroni.switchOver(), site.fleet.wake(), servedAfterPromotion(site, patroni, "3 s")])
    await patroni.replicating()
    await expectUndisturbed(site)
  }
})

failoverCase({
  name: "patroni-killed",
  title: "so does the loss of the primary",
  missing: missingPatroni,
  play: async (run) => {
    const { site } = run
    const patroni = await begin(run)
    site.tell("STEP the primary is killed")
    await patroni.killPrimary()
    await site.fleet.wake()
    await servedAfterPromotion(site, patroni, "3 s")
    await expectUndisturbed(site)
  }
})

failoverCase({
  name: "patroni-frozen",
  title: "so does a primary that freezes, and wakes after the promotion",
  missing: missingPatroni,
  play: async (run) => {
    const { site } = run
    const patroni = await begin(run)
    site.tell("STEP the primary freezes")
    patroni.freezePrimary()
    await site.fleet.wake()
    await servedAfterPromotion(site, patroni, "3 s")
    site.tell("STEP the former primary thaws")
    patroni.thaw()
    await patroni.replicating()
    await site.fleet.served()
    await expectUndisturbed(site)
  }
})

failoverCase({
  name: "patroni-node",
  title: "nothing is lost or refused if a node is lost together with the primary",
  missing: missingPatroni,
  play: async (run) => {
    const { seed, site } = run
    const patroni = await begin(run)
    // With an odd seed, the node that runs the bridge fails.
    const victim = (seed % 2 === 1 ? undefined : site.nodes.find((one) => one !== site.bridgeNode)) ?? site.bridgeNode
    await site.fail(victim, "SIGKILL", () => patroni.killPrimary())
    await servedAfterPromotion(site, patroni, "10 s")
    await site.noticed(victim, "cluster: member adopted")
    assert.deepStrictEqual(site.fleet.refused, [])
  }
})

failoverCase({
  name: "patroni-lagging",
  title: "a lagging standby loses only the commits of its lag, and an alert names their time",
  missing: missingPatroni,
  play: async (run) => {
    const { site, site: { fleet } } = run
    const patroni = await begin(run, { isSynchronous: false })
    const bridgedFrom = performance.now()
    // These messages wait for the sleepers, whose sessions then move during the lag.
    await fleet.served()
    const from = performance.now()
    await patroni.stopReplication()
    site.tell("STEP the standby gets no more commits")
    await fleet.wake()
    await fleet.served()
    site.tell("STEP the primary is killed")
    await patroni.killPrimary()
    site.lag = { from, bridgedFrom, until: performance.now() }
    await servedAfterPromotion(site, patroni)
  },
  afterwards: async (site) => {
    const { missing, nodes } = site
    assert.isNotEmpty(missing)
    const alerts = await nodes[0]?.ctl("alerts", "list") ?? ""
    const spans = [...alerts.matchAll(/acknowledged from (\S+) until (\S+) may be lost/g)]
    assert.isNotEmpty(spans, alerts)
    for (const message of missing) {
      const { payload, wait } = message
      const sentAt = performance.timeOrigin + wait.from
      // The clients do not see when the bridge has acknowledged a message.
      const acknowledgedAt = isBridged(message) ? Infinity : performance.timeOrigin + wait.to
      const isNamed = spans.some(([, from, until]) => Date.parse(from) <= acknowledgedAt && sentAt <= Date.parse(until))
      assert(isNamed, `${payload} of ${new Date(sentAt).toISOString()} is lost, but the alerts say: ${alerts}`)
    }
    site.note(`${missing.length} messages of the lag lost`)
  }
})
