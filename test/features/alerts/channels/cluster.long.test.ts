// The notifiers of three real nodes, with a real webhook. Only their own clocks are moved, so the links stay up.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { renameSync } from "node:fs"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import type { Settings } from "../../../../src/config/Settings.ts"
import { defect } from "../../../../src/metrics/generalAlerts.ts"
import { queueFull } from "../../../../src/broker/session/alerts.ts"
import { BrokerCluster } from "../../../cluster/BrokerCluster.ts"
import { onlyIf } from "../../../support/applicable.ts"
import { eventually } from "../../../support/eventually.ts"
import { canMount, SmallDisk } from "../../../support/SmallDisk.ts"
import { openInbox } from "./Inbox.ts"
import { NotifierService } from "../../../../src/features/alerts/channels/NotifierService.ts"

const kinds = ["defect", "queue_full", "member_down", "member_stopped"]

const startCluster = async (change = (same: Settings) => same) => {
  const inbox = await openInbox()
  const cluster = new BrokerCluster((settings) =>
    change({
      ...settings,
      // A busy machine must not cut a link.
      cluster: { ...settings.cluster, suspicionTimeoutMillis: 30_000 },
      channels: [inbox.channel("ops", { kinds })]
    })
  )
  onTestFinished(() => cluster.stop())
  await cluster.start("a", "b", "c")
  const brokerOf = (name: string) => cluster.nodes.get(name)?.broker ?? assert.fail(`no node ${name}`)
  const alertsOf = (name: string) => brokerOf(name).services.log.alerts
  let skipped = 0
  const skip = (millis: number) => {
    skipped += millis
    for (const { broker } of cluster.nodes.values()) {
      const notifier = broker.extensions.get(NotifierService)
      if (notifier !== undefined) notifier.clock = () => broker.services.scheduler.clock.now() + skipped
      broker.monitor.round()
    }
  }
  /** Skips less than the time after which a node takes over from a slow one. */
  const hurry = (what: string, holds: () => boolean, mostMillis = 70_000) => {
    const end = skipped + mostMillis
    return eventually(what, () => holds() || (skip(skipped < end ? 500 : 0), false))
  }
  const isQuiet = () =>
    [...cluster.nodes.values()].every(({ broker }) => !broker.extensions.get(NotifierService)?.list()[0]?.waiting)
  const told = async (count: number) => {
    await hurry(`${count} notifications`, () => inbox.received.length >= count)
    await hurry("all nodes know it", isQuiet, 0)
  }
  const reports = (name: string, kind: string) =>
    hurry(`${name} has ${kind}`, () => alertsOf(name).active.some((one) => one.kind.name === kind), 0)
  /** All notifications, once a later alert has shown that no further one was on its way. */
  const allLines = async (from: string) => {
    skip(5 * 60_000)
    alertsOf(from).report(defect, "last", "a crash")
    await hurry("the last one", () => inbox.lines().join().includes("+defect last"))
    return inbox.lines().filter((line) => line !== "+defect last")
  }
  await hurry(
    "each has a notifier",
    () => ["a", "b", "c"].every((name) => brokerOf(name).extensions.get(NotifierService)),
    0
  )
  skip(0)
  return { alertsOf, allLines, brokerOf, cluster, hurry, inbox, reports, skip, told }
}

describe("the notifiers of a cluster", () => {
  for (const [lost, sender, other] of [["c", "a", "b"], ["a", "b", "c"]] as const) {
    it(`tell once of the lost node ${lost}, whose alerts do not end`, async () => {
      const { alertsOf, allLines, cluster, inbox, reports, told } = await startCluster()
      alertsOf(lost).report(defect, "part", "a crash")
      await told(1)
      await cluster.kill(lost)
      for (const name of [sender, other]) await reports(name, "member_down")
      await told(2)
      assert.deepStrictEqual(await allLines(other), ["+defect part", `+member_down ${lost}`])
      assert.deepStrictEqual(inbox.received.map(({ node }) => node), ["a", sender, sender])
    })
  }

  it("tell once of a store that cannot write, also if its node has no channel", async () => {
    const { allLines, brokerOf, reports, told } = await startCluster((settings) =>
      settings.node.name === "a"
        ? {
          ...settings,
          channels: [],
          store: { ...settings.store, retryIntervalMillis: 100, refuseAfterMillis: 1_000 }
        }
        : { ...settings, channels: settings.channels.map((one) => ({ ...one, kinds: ["defect", "store_failing"] })) }
    )
    const file = join(brokerOf("a").currentSettings.node.dataDir, "store.sqlite")
    renameSync(file, `${file}.moved`)
    brokerOf("a").services.journal.putRecord("probe", "key", new Uint8Array(1))
    await Effect.runPromise(brokerOf("a").monitor.look)
    await reports("a", "store_failing")
    await told(1)
    assert.deepStrictEqual(await allLines("c"), ["+store_failing a"])
    renameSync(`${file}.moved`, file)
  })

  it("tell once of a full disk", onlyIf(canMount), async () => {
    const disk = new SmallDisk(32 * 2 ** 20)
    onTestFinished(() => disk.remove())
    const kinds = ["defect", "store_failing", "store_full"]
    const { alertsOf, allLines, brokerOf, cluster, hurry, told } = await startCluster((settings) => ({
      ...settings,
      node: settings.node.name === "b" ? { ...settings.node, dataDir: disk.directory } : settings.node,
      channels: settings.channels.map((one) => ({ ...one, kinds }))
    }))
    const publisher = await cluster.nodes.get("b")?.connect(5)
    disk.keepFull()
    const payload = "x".repeat(100_000)
    let messageId = 0
    await hurry("the store is full", () => {
      publisher?.send({
        cmd: "publish",
        topic: `t/${++messageId}`,
        payload,
        qos: 1,
        retain: true,
        dup: false,
        messageId
      })
      return brokerOf("b").services.journal.admission.isOverQuota &&
        alertsOf("b").active.some(({ kind }) => kind.name === "store_full")
    }, 0)
    await told(1)
    assert.deepStrictEqual(await allLines("c"), ["+store_full b"])
    disk.free()
  })

  it("tell nothing of a rolling restart", async () => {
    const { alertsOf, allLines, brokerOf, cluster, skip, told } = await startCluster()
    const report = () => alertsOf("b").report(defect, "part", "a crash")
    report()
    await told(1)
    for (const name of ["a", "b", "c"]) {
      await Effect.runPromise(brokerOf(name).shutdown)
      await cluster.nodes.get(name)?.end()
      cluster.nodes.delete(name)
      skip(10_000)
      await cluster.start(name)
      report()
      skip(0)
    }
    assert.deepStrictEqual(await allLines("c"), ["+defect part"])
  })

  it("tell no end of a loss that moves away from a node that leaves", async () => {
    const { alertsOf, allLines, brokerOf, skip, told } = await startCluster()
    alertsOf("a").report(queueFull, "meter", "a limit")
    await told(1)
    skip(60_000)
    await Effect.runPromise(brokerOf("a").clusteredNode?.leave([]) ?? Effect.void)
    assert.isFalse(alertsOf("a").active.some(({ kind }) => kind === queueFull))
    assert.deepStrictEqual(await allLines("c"), ["+queue_full meter"])
  })

  it("let another node send what the first one cannot", async () => {
    const broken = await openInbox()
    broken.status = 502
    const { alertsOf, allLines, inbox, told } = await startCluster((settings) =>
      settings.node.name === "a" ? { ...settings, channels: [broken.channel("ops", { kinds })] } : settings
    )
    for (const name of ["a", "b", "c"]) alertsOf(name).report(defect, "part", "a crash")
    await told(1)
    assert.deepStrictEqual(await allLines("c"), ["+defect part"])
    assert.deepStrictEqual([broken.attempts > 0, inbox.received[0]?.node], [true, "b"])
  })

  it("tell the view of each side of a split, and its end once", async () => {
    const { alertsOf, allLines, cluster, hurry, inbox, reports, told } = await startCluster()
    const heals = [await cluster.part("a", "b"), await cluster.part("a", "c")]
    for (const name of ["a", "b", "c"]) await reports(name, "member_down")
    await told(2)
    assert.sameMembers(inbox.received.map(({ node }) => node), ["a", "b"])
    for (const heal of heals) await heal()
    const isDown = (name: string) => alertsOf(name).active.some(({ kind }) => kind.name === "member_down")
    await hurry("no member is down", () => !["a", "b", "c"].some(isDown), 0)
    const ends = () => inbox.received.flatMap(({ ended }) => ended.map(({ subject }) => subject))
    await hurry("the ends", () => ends().length >= 3)
    // If minutes passed before the webhook's response, the other nodes would take over.
    await told(inbox.received.length)
    await allLines("c")
    assert.sameMembers(ends(), ["a", "b", "c"])
  })
})
