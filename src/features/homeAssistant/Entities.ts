// The broker's entities in Home Assistant. In each round a node collects the reports of all nodes, and sends the states
// to its own subscribers. The first node by name also maintains the discovery messages. All times are in ms.
import { Cause, Effect, Latch } from "effect"
import { nextQuietBeat } from "../../base/otp/beats.ts"
import { wellFormedJson } from "../../base/std/text.ts"
import type { Route } from "../../broker/router/Route.ts"
import { shownClient } from "../../config/sessionIds.ts"
import { KnownDevices, WatchedDevices } from "../../manage/clients/KnownDevices.ts"
import { absentMembers } from "../../manage/cluster/checks.ts"
import { isOutOfCluster } from "../../manage/cluster/ClusteredNode.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import { defect } from "../../metrics/generalAlerts.ts"
import { announcedIn } from "./announced.ts"
import { brokerConfig, refreshMillis, sensorConfig, sensorStateTopic, stateTopic } from "./discovery.ts"
import { brokerStateOf, devicesOf, type Report, reportOf } from "./report.ts"
import { reportRequest } from "./reportRequest.ts"
import { RetainedConfigs } from "./RetainedConfigs.ts"
import { StateSender } from "./StateSender.ts"

type Needs = Parts<
  | "builtIn"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "extensions"
  | "isClosing"
  | "log"
  | "monitor"
  | "retainer"
  | "rewriter"
  | "router"
  | "scheduler"
  | "startedAt"
>

/** Home Assistant has read all discovery messages this long after it has subscribed to the state. */
const settleMillis = 2_000
/** A crash can lose the entry of a device. It keeps its sensor for this long after a start, so that it can return. */
const graceMillis = 2 * 60_000
/** Joins the changes of alerts that come together. */
const pauseMillis = 50

export class Entities {
  /** True if this node announces the sensors, and some watched devices get none. */
  isFull = false
  private readonly node: Needs
  private readonly configs: RetainedConfigs
  private readonly sender: StateSender
  private readonly due = Latch.makeUnsafe()
  private readonly subscribedAt = new WeakMap<Route, number>()
  /** The last report of each linked node. One that is slow to respond must not make the states flap. */
  private peerReports = new Map<string, Report>()
  /** All members have responded. */
  private isComplete = true
  /** A linked node has never responded, and may be the first one. */
  private hasUnknownPeer = false
  private isFirst = true
  private collectedAt = -Infinity

  constructor(node: Needs) {
    this.node = node
    this.configs = new RetainedConfigs(node)
    this.sender = new StateSender(node)
    node.monitor.afterRound.listen(() => void this.due.openUnsafe())
  }

  /** Ends when discovery is off and all entities are removed. */
  readonly run: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { log, retainer, scheduler } = this.node
    this.collectedAt = -Infinity
    while (this.settings.discovery || announcedIn(retainer).length > 0) {
      this.due.closeUnsafe()
      yield* Effect.catchDefect(
        this.round,
        (error) =>
          Effect.sync(() =>
            log.error("entities of Home Assistant not updated", { defect: Cause.pretty(Cause.die(error)) }, defect)
          )
      )
      yield* Effect.race(nextQuietBeat(scheduler), Effect.andThen(this.due.await, Effect.sleep(pauseMillis)))
    }
  })

  report(): Report {
    const { retainer } = this.node
    const discovered = announcedIn(retainer).map(({ id }) => id).filter((id) => this.isDiscovered(id))
    return reportOf(this.node, this.configs.withSensor(this.settings), discovered)
  }

  get settings() {
    return this.node.currentSettings.home_assistant
  }

  private readonly round: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { node, node: { scheduler } } = this
    const now = scheduler.refresh()
    if (node.isClosing || isOutOfCluster(node.clusteredNode)) return
    const hasReceivers = this.settings.discovery && this.sender.hasReceivers(stateTopic(this.settings.id))
    if (!hasReceivers && !this.isFirst && now - this.collectedAt < refreshMillis) return
    this.collectedAt = now
    yield* this.askPeers
    const reports = [this.report(), ...this.peerReports.values()]
    // While the nodes disagree, the entities stay. Once it is off on all of them, each may remove them.
    const [first = nodeName(node)] = reports.filter(({ isOn }) => isOn).map((report) => report.node).sort()
    this.isFirst = first === nodeName(node)
    yield* Effect.callback<void>((resume) =>
      scheduler.enqueue({
        run: () => {
          try {
            if (!this.isFirst) this.setFull(false)
            else if (!this.hasUnknownPeer) this.announce(reports)
            if (hasReceivers) this.sender.send(this.statesOf(reports))
            resume(Effect.void)
          } catch (error) {
            resume(Effect.die(error))
          }
        }
      })
    )
  })

  private readonly askPeers: Effect.Effect<void> = Effect.promise(async (signal) => {
    const { clusteredNode } = this.node
    if (clusteredNode === undefined) return
    const reports = new Map<string, Report>()
    let isComplete = absentMembers(this.node).length === 0
    let hasUnknownPeer = false
    await Promise.all(Array.from(clusteredNode.links.peers.keys(), async (name) => {
      const result = await clusteredNode.requests.ask(reportRequest, name, undefined, { signal })
      const report = "response" in result ? result.response : this.peerReports.get(name)
      if (report !== undefined) reports.set(name, "response" in result ? report : { ...report, discovered: [] })
      else hasUnknownPeer ||= "error" in result && result.error !== "unsupported"
      isComplete &&= "response" in result
    }))
    if (signal.aborted) return
    this.peerReports = reports
    this.isComplete = isComplete
    this.hasUnknownPeer = hasUnknownPeer
  })

  /** Only a client that has read the discovery message subscribes to exactly this topic. */
  private isDiscovered(id: string): boolean {
    const { router, scheduler: { now } } = this.node
    const route = router.useOf(stateTopic(id), false)?.first
    if (route?.subscriber.connected !== true) return false
    const since = this.subscribedAt.get(route) ?? now
    this.subscribedAt.set(route, since)
    return now - since >= settleMillis
  }

  private announce(reports: ReadonlyArray<Report>): void {
    const { settings } = this
    const discovered = new Set(reports.flatMap((report) => report.discovered))
    if (!settings.discovery) return this.configs.update(undefined, new Map(), discovered)
    const sensors = this.chooseSensors(reports).map((id) => sensorConfig(settings, id, this.nameOf(id)))
    this.configs.update(settings, new Map([brokerConfig(settings), ...sensors]), discovered)
  }

  /** A device that has a sensor keeps it, also while its node is absent. */
  private chooseSensors(reports: ReadonlyArray<Report>): ReadonlyArray<string> {
    const { node, settings, settings: { maxDevices } } = this
    const { scheduler, startedAt } = node
    const known = devicesOf(reports)
    const knowsAll = this.isComplete && scheduler.now - startedAt >= graceMillis
    const kept = this.configs.withSensor(settings).filter((clientId) => !knowsAll || known.has(clientId))
    const watches = node.extensions.get(WatchedDevices)?.devices
    const watched = [...new Set([...kept.sort(), ...[...known.keys()].sort()])]
      .filter((clientId) => watches !== undefined && watches.covering(clientId).length > 0)
    this.setFull(maxDevices > 0 && watched.length > maxDevices)
    return watched.slice(0, maxDevices)
  }

  private setFull(isFull: boolean): void {
    if (this.isFull !== isFull) this.node.monitor.soon()
    this.isFull = isFull
  }

  /** A device that no node has seen gets no state until it is late. */
  private statesOf(reports: ReadonlyArray<Report>): ReadonlyMap<string, string> {
    const { settings } = this
    const devices = devicesOf(reports)
    const states = new Map([[stateTopic(settings.id), wellFormedJson(brokerStateOf(reports, (id) => this.nameOf(id)))]])
    for (const clientId of this.configs.withSensor(settings)) {
      const state = devices.get(clientId)
      if (state === undefined || state === "expected") continue
      states.set(sensorStateTopic(settings.id, clientId), state === "late" ? "OFF" : "ON")
    }
    return states
  }

  private nameOf(clientId: string): string {
    return this.node.extensions.get(KnownDevices)?.labels.find(clientId)?.display_name || shownClient(clientId)
  }
}
