// Runs the watches of a node: scans its devices and topics, asks the other nodes, and keeps the result. It has no timer:
// the alert monitor runs it on the quiet beats. All times are in ms on the broker's clock.
// Invariant: one scan runs at a time.
import { Effect, Fiber, Semaphore } from "effect"
import { atOnce, countingSteps, type Work } from "../../../base/otp/inSlices.ts"
import { formatDuration } from "../../../base/std/Quantity.ts"
import { counted } from "../../../base/std/text.ts"
import type { RequestKind } from "../../../cluster/requests/RequestKind.ts"
import { nodeName, type Parts, runInSlices } from "../../../manage/server/NodeParts.ts"
import type { AlertKind } from "../../../metrics/AlertKind.ts"
import type { Finding } from "../../../metrics/Alerts.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import type { Device } from "../Device.ts"
import type { DeviceWatcher } from "../Devices.ts"
import type { WatchSettings } from "../settings/watches.ts"
import { deviceMissing, topicSilent, watchFull } from "./alerts.ts"
import { addAges, DeviceWatches } from "./DeviceWatches.ts"
import { Lateness, type Moment, timeText } from "./Lateness.ts"
import { coveredRequest, devicesRequest, saveRequest, topicsRequest } from "./peerRequests.ts"
import { isPattern } from "./selection.ts"
import { maxStored, StoredWatches } from "./StoredWatches.ts"
import { Uptime } from "./Uptime.ts"
import { type TopicRow, type WatchedTopic, WatchedTopics } from "./WatchedTopics.ts"

type Needs = Parts<"builtIn" | "clusteredNode" | "currentSettings" | "engine" | "extensions" | "losses" | "services">

/** The pause after a scan, for each of its steps. A million devices are scanned every few minutes. */
const pausePerStep = 0.05
/** A request gets a new scan if the last one had fewer steps. */
const shortScanSteps = 10_000
const lookMillis = 2_000
const rowsPerRequest = 500
const stepsPerRow = 4
/** For this long, nothing new is late while a linked node does not respond. */
const patienceMillis = 60_000

export class Watcher implements DeviceWatcher {
  readonly topics: WatchedTopics
  readonly devices: DeviceWatches
  lateDevices = new Lateness(deviceMissing, new Map(), [])
  lateTopics = new Lateness(topicSilent, new Map(), [])
  /** What the other nodes have last reported: their devices by the name of the watch. */
  readonly coveredBy = new Map<string, ReadonlyMap<string, number>>()
  private readonly node: Needs
  private readonly stored: StoredWatches
  private readonly turn = Semaphore.makeUnsafe(1)
  private uptime: Uptime
  private watches: ReadonlyArray<WatchSettings> | undefined
  /** The links at the last scan. A node that returns has a new one. */
  private links: ReadonlyArray<{ readonly name: string }> = []
  /** The counts that all linked nodes have, as JSON. */
  private toldCounts = ""
  private needsSeed = false
  private sharesAll = false
  private unansweredSince: number | undefined
  private scannedAt = -Infinity
  private scans = 0
  private steps = 0
  private messagesAtSave = 0

  private constructor(node: Needs) {
    const { counters, journal, log, scheduler, startedAt } = node.services
    this.node = node
    this.topics = new WatchedTopics(scheduler, (watch, reason) => {
      counters.watched_topics_refused_total++
      log.alerts.report(watchFull, watch, `The watch ${watch} leaves out topics: ${reason}.`)
    }, (name) => node.builtIn.tenants.keyOf(name) !== undefined)
    this.devices = new DeviceWatches(node)
    this.stored = new StoredWatches(journal, this.topics, scheduler.now)
    this.uptime = new Uptime([], startedAt, scheduler.now)
  }

  /** Without its records it still works, as on a new node. */
  static readonly restore = Effect.fnUntraced(function* (node: Needs, onFailure: (reason: string) => void) {
    const watcher = new Watcher(node)
    const { services: { scheduler, startedAt } } = node
    watcher.topics.configure(node.currentSettings.watches)
    yield* Effect.catch(watcher.stored.restore(node), ({ message }) => Effect.sync(() => onFailure(message)))
    const { expected, late_devices, late_topics, runs } = watcher.stored.state
    watcher.uptime = new Uptime(runs, startedAt, scheduler.now)
    watcher.devices.expected = new Map(expected)
    for (const [clientId, at] of late_devices) watcher.lateDevices.foundAt.set(clientId, at)
    for (const [topic, at] of late_topics) watcher.lateTopics.foundAt.set(topic, at)
    return watcher
  })

  configure(watches: ReadonlyArray<WatchSettings>): void {
    if (JSON.stringify(watches) === JSON.stringify(this.watches)) return
    this.watches = watches
    this.topics.configure(watches)
    this.devices.configure(watches)
    this.node.services.publish.hooks.watched = this.topics.watches.length > 0 ? this.topics : null
    this.needsSeed = this.sharesAll = true
    this.steps = 0
  }

  isWatched({ clientId }: Device): boolean {
    return this.devices.covering(clientId).length > 0
  }

  isSilent({ clientId, messageAt }: Device): boolean {
    return messageAt < (this.lateDevices.foundAt.get(clientId) ?? -Infinity) &&
      this.devices.covering(clientId).some(({ silentMillis }) => messageAt <= this.now - silentMillis)
  }

  /** Returns true if a scan is due. */
  onBeat(): boolean {
    this.uptime.beat(this.now)
    return this.node.currentSettings.watches.length > 0 && this.isRested
  }

  readonly findings: Effect.Effect<ReadonlyArray<Finding>> = Effect.map(Effect.suspend(() => this.refresh), () => [
    ...this.lateDevices.findings((count) => `${counted(count, "further device")} did not report in time.`),
    ...this.lateTopics.findings((count) => `${counted(count, "further topic")} did not get a message in time.`)
  ])

  /** For a request, which does not wait for a long scan. With `needsTimes` it gets the last messages of other nodes. */
  look(needsTimes = false): Effect.Effect<void> {
    this.sharesAll ||= needsTimes
    return this.steps >= shortScanSteps ? Effect.void : Effect.flatMap(
      Effect.forkDetach(this.refresh),
      (scan) => Effect.asVoid(Effect.timeoutOption(Fiber.await(scan), lookMillis))
    )
  }

  /** Returns their number. */
  forgetTopics(selector: RegExp): Effect.Effect<number> {
    return Effect.gen({ self: this }, function* () {
      const { topics } = this
      let count = 0
      yield* this.inSlices(function* () {
        for (const { event, topic } of topics.all.values()) {
          yield 2
          if (event === "forgotten" || !selector.test(topic)) continue
          topics.forget(topic)
          count++
        }
      }())
      yield* this.scan
      yield* this.inSlices(this.save())
      return count
    }).pipe(this.turn.withPermit)
  }

  /** Responds to another node. */
  exchangeTopics(rows: ReadonlyArray<TopicRow>): ReadonlyArray<TopicRow> {
    const { now, topics } = this
    return rows.flatMap(([topic, event, age]) => {
      const known = topics.merge(topic, event, now - age) ? undefined : topics.all.get(topic)
      return known === undefined ? [] : [rowOf(known, now)]
    })
  }

  /** Ends when one of these nodes has committed all topics. */
  handOver(receivers: ReadonlyArray<string>): Effect.Effect<void, { readonly message: string }> {
    return Effect.gen({ self: this }, function* () {
      const requests = this.node.clusteredNode?.requests
      this.followLinks()
      this.sharesAll = true
      for (const name of (yield* this.shareTopics(this.now)) ? receivers : []) {
        const result = requests && (yield* Effect.promise(() => requests.ask(saveRequest, name, undefined)))
        if (result !== undefined && "response" in result && result.response) return
      }
      return yield* Effect.fail({ message: "no member confirms that it has stored them" })
    }).pipe(this.turn.withPermit)
  }

  /** Returns false if the store fails. It takes no turn, because two nodes that leave could wait for each other. */
  readonly saveNow: Effect.Effect<boolean> = Effect.suspend(() => {
    const { journal } = this.node.services
    atOnce(this.save())
    return Effect.isSuccess(awaitBatch(journal, journal.barrier()))
  })

  saveAtStop(): void {
    this.uptime.beat(this.now)
    if (this.node.currentSettings.watches.length > 0) atOnce(this.save())
  }

  private get now(): number {
    return this.node.services.scheduler.now
  }

  private get isRested(): boolean {
    return this.now - this.scannedAt >= this.steps * pausePerStep
  }

  private get messages(): number {
    const { counters } = this.node.services
    return counters.messagesReceived
  }

  /** Scans, unless a long scan has just run. Callers that wait share the next one. */
  private readonly refresh = Effect.suspend(() => {
    const { scans } = this
    const isNeeded = () => this.scans === scans && (this.steps < shortScanSteps || this.isRested)
    return this.turn.withPermit(Effect.suspend(() => isNeeded() ? this.scan : Effect.void))
  })

  private readonly scan: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { devices, node, topics, uptime } = this
    const now = node.services.scheduler.refresh()
    this.scans++
    this.steps = 0
    uptime.beat(now)
    this.followLinks()
    if (this.needsSeed) {
      this.needsSeed = false
      yield* this.inSlices(topics.seed(node.services.retainer))
    }
    const [lateDevices, lateTopics] = [this.next(deviceMissing), this.next(topicSilent)]
    const isFirstNode = this.links.every(({ name }) => nodeName(node) < name)
    const suspects = yield* this.inSlices(devices.suspects(lateDevices, now, isFirstNode))
    const knowsDevices = yield* this.askAll(devicesRequest, suspects.keys(), (ages) => {
      const suspect = suspects.get(ages[0])
      if (suspect !== undefined) addAges(suspect, ages, this.now)
    })
    const knowsTopics = yield* this.shareTopics(now)
    this.unansweredSince = knowsDevices && knowsTopics ? undefined : this.unansweredSince ?? now
    const isSure = this.unansweredSince === undefined || now - this.unansweredSince >= patienceMillis
    // A node may have been lost meanwhile.
    this.followLinks()
    const moment: Moment = { now, cutoff: (limit) => isSure ? uptime.cutoff(limit) : -Infinity }
    const expected = devices.expected.size
    yield* this.inSlices(devices.judge(suspects.values(), lateDevices, moment))
    yield* this.inSlices(this.judgeTopics(lateTopics, moment))
    this.stored.isStateUnsaved ||= lateDevices.hasChanged || lateTopics.hasChanged || devices.expected.size > expected
    this.lateDevices = lateDevices
    this.lateTopics = lateTopics
    if (this.stored.isDue(now, devices.isUsed && this.messages !== this.messagesAtSave)) {
      yield* this.inSlices(this.save())
    }
    yield* this.tellCounts()
    this.scannedAt = this.now
  })

  /** If this node dies, the others can say how many devices they do not see. */
  private tellCounts(): Effect.Effect<unknown> {
    const counts = (this.watches ?? []).filter(({ devices }) => devices.some(isPattern))
      .map(({ name }) => [name, this.lateDevices.counts.get(name)?.covered ?? 0] as const)
    const text = JSON.stringify(counts)
    if (counts.length === 0 || text === this.toldCounts) return Effect.void
    const tell = this.askAll(coveredRequest, [[nodeName(this.node), counts] as const], () => {})
    return Effect.map(tell, (isTold) => this.toldCounts = isTold ? text : "")
  }

  private next(kind: AlertKind): Lateness {
    const alerted = this.node.services.log.alerts.active.filter((alert) => alert.kind === kind)
    return new Lateness(kind, (kind === topicSilent ? this.lateTopics : this.lateDevices).foundAt, alerted)
  }

  private followLinks(): void {
    const links: typeof this.links = [...this.node.clusteredNode?.links.peers.values() ?? []]
    if (this.links.some((link) => !links.includes(link))) this.uptime.beginGrace()
    if (links.some((link) => !this.links.includes(link))) {
      this.sharesAll = true
      this.toldCounts = ""
    }
    this.links = links
  }

  private shareTopics(now: number): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      const { sharesAll, topics } = this
      if (this.links.length === 0) return true
      this.sharesAll = false
      const due: Array<WatchedTopic> = []
      yield* this.inSlices(function* () {
        for (const one of topics.all.values()) {
          const isDue = one.event !== "forgotten" &&
            topics.covering(one.topic).some(({ settings }) => one.at <= now - settings.silentMillis)
          if (sharesAll || one.isNews || isDue) due.push(one)
          one.isNews = false
          yield 1
        }
      }())
      const merge = ([topic, event, age]: TopicRow) => void topics.merge(topic, event, this.now - age)
      const isShared = yield* this.askAll(topicsRequest, this.rowsOf(due), merge)
      this.sharesAll ||= !isShared
      return isShared
    })
  }

  /** Each age is taken when its request leaves. */
  private *rowsOf(topics: Iterable<WatchedTopic>): Iterable<TopicRow> {
    for (const one of topics) yield rowOf(one, this.now)
  }

  /** Returns false if a linked node has not responded. A node of an earlier release knows nothing. */
  private askAll<Item, Row>(
    kind: RequestKind<ReadonlyArray<Item>, ReadonlyArray<Row>>,
    items: Iterable<Item>,
    take: (row: Row) => void
  ): Effect.Effect<boolean> {
    const { links, node: { clusteredNode } } = this
    if (clusteredNode === undefined || links.length === 0) return Effect.succeed(true)
    return Effect.promise(async (signal) => {
      const failed = new Set<string>()
      const ask = (batch: ReadonlyArray<Item>) =>
        Promise.all(
          links.filter(({ name }) => !failed.has(name)).map(async ({ name }) => {
            this.steps += batch.length * stepsPerRow
            const result = await clusteredNode.requests.ask(kind, name, batch, { signal })
            if ("response" in result) result.response.forEach(take)
            else if (result.error !== "unsupported") failed.add(name)
          })
        )
      let batch: Array<Item> = []
      for (const item of items) {
        if (batch.push(item) < rowsPerRequest) continue
        await ask(batch)
        if (signal.aborted || failed.size === links.length) return false
        batch = []
      }
      if (batch.length > 0) await ask(batch)
      return failed.size === 0
    })
  }

  private *judgeTopics(found: Lateness, moment: Moment): Work<void> {
    for (const { at, event, topic } of this.topics.all.values()) {
      yield 2
      for (const { settings: watch } of event === "forgotten" ? [] : this.topics.covering(topic)) {
        const isLate = found.isLate(topic, moment, watch.silentMillis, at)
        found.count(watch, isLate)
        if (!isLate) continue
        found.add(topic, moment.now, () => ({
          since: at,
          message: `The topic ${topic} has had no message since ${timeText(this.node, at)}. ` +
            `The watch ${watch.name} allows ${formatDuration(watch.silentMillis)}.`
        }))
      }
    }
  }

  private save(): Work<void> {
    this.messagesAtSave = this.messages
    return this.stored.save({
      runs: this.uptime.runs,
      late_devices: firstOf(this.lateDevices.foundAt),
      late_topics: firstOf(this.lateTopics.foundAt),
      expected: firstOf(this.devices.expected)
    }, this.now)
  }

  private inSlices<A>(work: Work<A>): Effect.Effect<A> {
    return runInSlices(this.node, () => countingSteps(work, (steps) => this.steps += steps))
  }
}

const rowOf = ({ at, event, topic }: WatchedTopic, now: number): TopicRow => [topic, event, now - at]

const firstOf = (times: ReadonlyMap<string, number>) => {
  const first: Array<readonly [string, number]> = []
  for (const entry of times) if (first.push(entry) === maxStored) break
  return first
}
