// Runs the watches of a node: scans its devices and topics, asks the other nodes, and keeps the result. It has no timer:
// the alert monitor runs it on the quiet beats. All times are in ms on the broker's clock.
// Invariant: one scan runs at a time.
import { Effect, Fiber, Semaphore } from "effect"
import { atOnce, countingSteps, type Work } from "../../../base/otp/inSlices.ts"
import { formatDuration } from "../../../base/std/Quantity.ts"
import { truncated } from "../../../base/std/text.ts"
import type { RequestKind } from "../../../cluster/requests/RequestKind.ts"
import { tenantOfTopic } from "../../../config/tenantNames.ts"
import { isSilenced } from "../../../manage/health/alertRows.ts"
import { nodeName, type Parts, runInSlices } from "../../../manage/server/NodeParts.ts"
import type { Finding } from "../../../metrics/Alerts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import type { Device } from "../Device.ts"
import type { DeviceWatcher } from "../Devices.ts"
import { devicesOn } from "../DevicesService.ts"
import { judgeSensors, recordSensors } from "../gateways/judgeSensors.ts"
import { Sensors } from "../gateways/Sensors.ts"
import type { WatchSettings } from "../settings/watches.ts"
import { topicSilent, valueAlarm, watchFull, watchUnreadable } from "./alerts.ts"
import { addAges, DeviceWatches } from "./DeviceWatches.ts"
import { Failures, summaryKeyOf } from "./Failures.ts"
import { nameOfKey, prefixOfKey } from "./keys.ts"
import { Lateness, type Moment, timeText } from "./Lateness.ts"
import { coveredRequest, devicesRequest, saveRequest, topicsRequest } from "./peerRequests.ts"
import { RosterSync } from "./RosterSync.ts"
import { StoredWatches } from "./StoredWatches.ts"
import { Uptime } from "./Uptime.ts"
import type { CompileCondition, OnUnreadable } from "./values/MessageCondition.ts"
import { ValueWatches } from "./values/ValueWatches.ts"
import { isBreached, type TopicRow, topicRow, type WatchedTopic, WatchedTopics } from "./WatchedTopics.ts"

type Needs = Parts<
  | "builtIn"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "engine"
  | "extensions"
  | "journal"
  | "log"
  | "losses"
  | "retainer"
  | "scheduler"
  | "sessions"
  | "startedAt"
  | "tenants"
>

/** The pause after a scan, for each of its steps. A million devices are scanned every few minutes. */
const pausePerStep = 0.05
/** A request gets a new scan if the last one had fewer steps. */
const shortScanSteps = 10_000
const lookMillis = 2_000
const longestShownTopic = 200
const rowsPerRequest = 500
const stepsPerRow = 4
/** For this long, nothing new is late while a linked node does not respond. */
const patienceMillis = 60_000

export class Watcher implements DeviceWatcher {
  readonly topics: WatchedTopics
  readonly sensors: Sensors
  readonly devices: DeviceWatches
  readonly values: ValueWatches
  readonly rosterSync: RosterSync
  lateDevices = new Lateness()
  lateTopics = new Lateness()
  valuesInAlarm = new Lateness()
  /** What the other nodes have last reported: their devices by the name of the watch. */
  readonly coveredBy = new Map<
    string,
    ReadonlyMap<string, { readonly covered: number; readonly notInstalled: number }>
  >()
  private readonly failedTopics = new Failures(topicSilent, "topic")
  private readonly failedValues = new Failures(valueAlarm, "topic")
  private readonly node: Needs
  /** The removed devices whose failures may still be reported. */
  private readonly removed = new Set<string>()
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
    const { counters, journal, log, scheduler, startedAt } = node
    this.node = node
    this.topics = new WatchedTopics(scheduler, (watch, reason) => {
      counters.watched_topics_refused_total++
      log.alerts.report(watchFull, watch, `The watch ${watch} leaves out topics: ${reason}.`)
    }, (name) => node.builtIn.tenants.keyOf(name) !== undefined)
    const onUnreadable: OnUnreadable = (watch, { topic }, reason) => {
      counters.watched_messages_unreadable_total++
      const detail = `The watch ${watch} cannot read a message on ${truncated(topic, longestShownTopic)}: ${reason}.`
      log.alerts.report(watchUnreadable, watch, detail)
    }
    this.sensors = new Sensors(this.topics, node, onUnreadable)
    this.values = new ValueWatches(this.topics, node, onUnreadable)
    this.devices = new DeviceWatches(node, this.sensors)
    this.rosterSync = new RosterSync(node, this.devices.roster)
    this.stored = new StoredWatches(journal, this.topics, scheduler.now)
    this.uptime = new Uptime([], startedAt, scheduler.now)
  }

  /** Without its records it still works, as on a new node. */
  static readonly restore = Effect.fnUntraced(function* (node: Needs, onFailure: (reason: string) => void) {
    const watcher = new Watcher(node)
    const { scheduler, startedAt } = node
    watcher.topics.configure(node.currentSettings.watches)
    const { devices, failedTopics, failedValues, lateDevices, lateTopics } = watcher
    // Alerts are stored more often than the lists, so the lists may lack a failure that has an alert of its own.
    for (const { clientId, kind, subject } of node.log.alerts.active) {
      const failures = [devices.failures, failedTopics, failedValues].find((one) => one.kind === kind)
      failures?.placements.set(clientId ?? subject, { isInSummary: false, sequence: startedAt })
    }
    const restore = watcher.stored.restore(node, (part) => {
      if (part.runs.length > 0) watcher.uptime = new Uptime(part.runs, startedAt, scheduler.now)
      for (const row of part.expected) devices.expected.set(...row)
      for (const row of part.late_devices) lateDevices.foundAt.set(...row)
      for (const row of part.late_topics) lateTopics.foundAt.set(...row)
      for (const row of part.failed_devices) devices.failures.placements.set(...row)
      for (const row of part.failed_topics) failedTopics.placements.set(...row)
      for (const row of part.failed_values ?? []) failedValues.placements.set(...row)
      for (const row of part.roster) devices.roster.restore(...row)
    })
    yield* Effect.catch(restore, ({ message }) => Effect.sync(() => onFailure(message)))
    return watcher
  })

  configure(watches: ReadonlyArray<WatchSettings>, compile: CompileCondition): void {
    if (JSON.stringify(watches) === JSON.stringify(this.watches)) return
    this.endUnreadable(watches)
    this.watches = watches
    this.topics.configure(watches)
    this.devices.configure(watches)
    this.sensors.configure(watches, compile)
    this.values.configure(compile)
    this.needsSeed = this.sharesAll = true
    this.steps = 0
  }

  /** The operator has corrected or removed the watch. */
  private endUnreadable(next: ReadonlyArray<WatchSettings>): void {
    const { node: { log: { alerts } }, watches = next } = this
    const textOf = (all: ReadonlyArray<WatchSettings>, name: string) =>
      JSON.stringify(all.find((one) => one.name === name))
    for (const { name } of watches) {
      if (textOf(watches, name) !== textOf(next, name)) alerts.resolve(watchUnreadable, name)
    }
  }

  /** On the packet path. */
  count(message: Message): void {
    this.topics.count(message)
    this.sensors.count(message)
    this.values.count(message)
  }

  isWatched({ clientId }: Device): boolean {
    return this.devices.covering(clientId).length > 0
  }

  isSilent({ clientId, messageAt }: Device): boolean {
    return messageAt < (this.lateDevices.foundAt.get(clientId) ?? -Infinity) &&
      this.devices.covering(clientId).some(({ silentMillis }) => messageAt <= this.now - silentMillis)
  }

  isOverdue({ clientId, lastSeenAt }: Device): boolean {
    return lastSeenAt < (this.lateDevices.foundAt.get(clientId) ?? -Infinity)
  }

  summaryOf({ clientId }: Device): string | undefined {
    const failure = this.lateDevices.failures.get(clientId)
    return failure && this.devices.failures.placements.get(clientId)?.isInSummary ? summaryKeyOf(failure) : undefined
  }

  forget(clientId: string): void {
    if (this.lateDevices.failures.has(clientId)) this.removed.add(clientId)
    if (this.node.clusteredNode?.state !== "leaving") this.devices.roster.remove(clientId)
  }

  /** One node reports for all. */
  get isFirstNode(): boolean {
    return this.links.every(({ name }) => nodeName(this.node) < name)
  }

  /** Returns true if a scan is due. */
  onBeat(): boolean {
    this.uptime.beat(this.now)
    return this.node.currentSettings.watches.length > 0 && this.isRested
  }

  readonly findings: Effect.Effect<ReadonlyArray<Finding>> = Effect.map(Effect.suspend(() => this.refresh), () => [
    ...this.devices.failures.findings,
    ...this.failedTopics.findings,
    ...this.failedValues.findings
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
          if (event === "forgotten" || !selector.test(nameOfKey(topic))) continue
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
    return rows.flatMap(([topic, event, age, detail]) => {
      const known = topics.merge(topic, event, now - age, detail) ? undefined : topics.all.get(topic)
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
    const { journal } = this.node
    atOnce(this.save())
    return Effect.isSuccess(awaitBatch(journal, journal.barrier()))
  })

  saveAtStop(): void {
    this.uptime.beat(this.now)
    if (this.node.currentSettings.watches.length > 0) atOnce(this.save())
  }

  private get now(): number {
    return this.node.scheduler.now
  }

  private get isRested(): boolean {
    return this.now - this.scannedAt >= this.steps * pausePerStep
  }

  private get messages(): number {
    const { counters } = this.node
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
    const now = node.scheduler.refresh()
    this.scans++
    this.steps = 0
    uptime.beat(now)
    this.followLinks()
    if (this.needsSeed) {
      this.needsSeed = false
      yield* this.inSlices(topics.seed(node.retainer))
      yield* this.inSlices(this.sensors.seed())
      yield* this.inSlices(this.values.seed())
    }
    const [lateDevices, lateTopics] = [new Lateness(this.lateDevices.foundAt), new Lateness(this.lateTopics.foundAt)]
    const { isFirstNode } = this
    yield* this.inSlices(this.rosterSync.follow(this.links))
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
    const moment: Moment = { now, isSure, cutoff: (limit) => isSure ? uptime.cutoff(limit) : -Infinity }
    const expected = devices.expected.size
    yield* this.inSlices(devices.judge(suspects.values(), lateDevices, moment, isFirstNode))
    yield* this.inSlices(this.sensors.settle())
    yield* this.inSlices(judgeSensors(this.sensors, devices, lateDevices, moment))
    yield* this.inSlices(this.judgeTopics(lateTopics, moment))
    const valuesInAlarm = new Lateness()
    yield* this.inSlices(this.values.judge(valuesInAlarm, moment))
    this.stored.isStateUnsaved ||= lateDevices.hasChanged || lateTopics.hasChanged || devices.expected.size > expected
    this.lateDevices = lateDevices
    this.lateTopics = lateTopics
    this.valuesInAlarm = valuesInAlarm
    yield* this.inSlices(recordSensors(this.sensors, devicesOn(node)))
    yield* this.inSlices(this.report(devices.failures, lateDevices))
    yield* this.inSlices(this.report(this.failedTopics, lateTopics))
    yield* this.inSlices(this.report(this.failedValues, valuesInAlarm))
    this.detachUnwatched()
    yield* this.inSlices(devices.updateRoster(lateDevices))
    const { unsaved } = devices.roster
    this.stored.isStateUnsaved ||= unsaved !== "nothing"
    if (this.stored.isDue(now, devices.isUsed && this.messages !== this.messagesAtSave, unsaved === "removal")) {
      yield* this.inSlices(this.save())
    }
    yield* this.rosterSync.send
    yield* this.tellCounts()
    this.scannedAt = this.now
  })

  /** If this node dies, the others can say how many devices they do not see. */
  private tellCounts(): Effect.Effect<unknown> {
    const counts = (this.watches ?? []).filter(({ devices, tags }) => devices.length + tags.length > 0).map(
      ({ name }) => {
        const { covered = 0, notInstalled = 0 } = this.lateDevices.counts.get(name) ?? {}
        return [name, covered, notInstalled] as const
      }
    )
    const text = JSON.stringify(counts)
    if (counts.length === 0 || text === this.toldCounts) return Effect.void
    const tell = this.askAll(coveredRequest, [[nodeName(this.node), counts] as const], () => {})
    return Effect.map(tell, (isTold) => this.toldCounts = isTold ? text : "")
  }

  private *report(failures: Failures, found: Lateness): Work<void> {
    const { node, now } = this
    const hasChanged = yield* failures.update(found.failures.values(), {
      now,
      isSilenced: (subject) => isSilenced(node, { kind: failures.kind, subject }),
      toSystemTime: (time) => node.scheduler.clock.toSystemTime(time)
    })
    this.stored.isStateUnsaved ||= hasChanged
  }

  /** An alert that ends with `affected` is told as "is back". That is wrong for one that is only no longer watched. */
  private detachUnwatched(): void {
    const { devices, lateDevices, removed, topics } = this
    for (const alert of this.node.log.alerts.active) {
      const { clientId, kind, own: { affected: [one] = [], ...rest } = {} } = alert
      if (one === undefined || rest.outage !== undefined) continue
      const isUnwatched = kind === valueAlarm
        ? !this.values.covers(one.subject)
        : kind === topicSilent
        ? (topics.all.get(one.subject)?.event ?? "forgotten") === "forgotten"
        : clientId !== undefined && (removed.has(clientId) || devices.covering(clientId).length === 0)
      if (isUnwatched) alert.own = rest
    }
    for (const clientId of removed) if (!lateDevices.failures.has(clientId)) removed.delete(clientId)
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
          const isDue = one.reading !== undefined ? isBreached(one) : one.event !== "forgotten" &&
            topics.covering(one.topic).some(({ settings }) => one.at <= now - settings.silentMillis)
          if (sharesAll || one.isNews || isDue) due.push(one)
          one.isNews = false
          yield 1
        }
      }())
      const merge = ([topic, event, age, detail]: TopicRow) => void topics.merge(topic, event, this.now - age, detail)
      const isShared = yield* this.askAll(topicsRequest, this.rowsOf(due), merge)
      this.sharesAll ||= !isShared
      return isShared
    })
  }

  /** Each age is taken when its request leaves. */
  private *rowsOf(topics: Iterable<WatchedTopic>): Iterable<TopicRow> {
    for (const one of topics) yield rowOf(one, this.now)
  }

  /** Returns false if a linked node has not responded. A build without devices knows nothing. */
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
      for (
        const { settings: watch } of event === "forgotten" || prefixOfKey(topic) !== ""
          ? []
          : this.topics.covering(topic)
      ) {
        const isLate = found.isLate(topic, moment, watch.silentMillis, at)
        found.count(watch, isLate)
        if (!isLate) continue
        found.add(topic, moment.now)
        found.fail({
          key: topic,
          tenant: this.node.builtIn.tenants.keyOf(tenantOfTopic(topic) ?? ""),
          watch,
          state: "silent",
          cause: "no_message",
          since: at,
          // The operator has typed such a topic.
          name: watch.topics.includes(topic) ? topic : null,
          traits: () => [],
          message: () =>
            `The topic ${topic} has had no message since ${timeText(this.node, at)}. ` +
            `The watch ${watch.name} allows ${formatDuration(watch.silentMillis)}.`
        })
      }
    }
  }

  private save(): Work<void> {
    this.messagesAtSave = this.messages
    const { expected, failures, roster } = this.devices
    roster.unsaved = "nothing"
    return this.stored.save(this.uptime.runs, {
      late_devices: [this.lateDevices.foundAt],
      late_topics: [this.lateTopics.foundAt],
      expected: [expected],
      failed_devices: [failures.placements],
      failed_topics: [this.failedTopics.placements],
      failed_values: [this.failedValues.placements],
      roster: [roster.others, roster.own]
    }, this.now)
  }

  private inSlices<A>(work: Work<A>): Effect.Effect<A> {
    return runInSlices(this.node, () => countingSteps(work, (steps) => this.steps += steps))
  }
}

const rowOf = (one: WatchedTopic, now: number): TopicRow => topicRow(one, now - one.at)
