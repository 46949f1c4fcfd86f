// Sends the notifications of this node. Each round compares the alerts of the cluster with what the channels have been
// told, and each notification has its own fiber, so a channel that hangs delays no other. A round runs when something
// is due or has changed, so an idle broker does not wake for it.
// Invariant: no notification waits for the store. The store only keeps a restart from repeating or losing one.
import { Cause, Effect, Equal, Exit, FiberSet, Latch, Scope } from "effect"
import { createHash } from "node:crypto"
import { quietMillis, untilBeat } from "../../../base/otp/beats.ts"
import type { Supervisor } from "../../../base/otp/Supervisor.ts"
import { until } from "../../../base/otp/until.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import type { Signal } from "../../../base/std/hooks.ts"
import type { Settings } from "../../../config/Settings.ts"
import { failIfAny } from "../../../manage/feature/Extension.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { isAtLeast } from "../../../metrics/AlertKind.ts"
import type { AlertRow } from "../../../metrics/AlertRow.ts"
import type { Alert, Finding } from "../../../metrics/Alerts.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import type { ChannelSettings } from "../settings/channels.ts"
import { channelFailing } from "./alerts.ts"
import { type Channel, ChannelFailed } from "./Channel.ts"
import type { ChannelStatus } from "./ChannelStatus.ts"
import { OwnAlerts, type Sighting } from "./OwnAlerts.ts"
import { type Peers, PeerViews } from "./PeerViews.ts"
import type { RuleResults } from "./RuleResults.ts"
import { type Attempt, type Rival, Sender } from "./Sender.ts"
import { StoredLogs } from "./StoredLogs.ts"
import { openChannel } from "./types/openChannel.ts"
import type { NodeView } from "./viewRequest.ts"

/** The parts of a node that has started. */
interface StartedNode {
  /** A time of the broker's clock. */
  readonly startedAt: number
  readonly rowOf: (alert: Alert) => AlertRow
  /** Comes within about a second of a change of the alerts, and at least once a minute. */
  readonly afterChecks: Signal
  readonly peers: Peers | undefined
}

interface Outlet {
  readonly sender: Sender
  readonly channel: Channel
  readonly scope: Scope.Closeable
  /** Why the channel could not be opened. */
  readonly error: string | undefined
}

/** An alert from before a restart may return within this time. */
export const settlingMillis = 60_000
/** The shortest pause between two rounds. */
const pauseMillis = 100
/** For a channel whose own time limit fails. */
const hangMillis = 10 * 60_000
const lastAttemptMillis = 3_000

const wantedBy = ({ kinds, minSeverity, name }: ChannelSettings) => ({ kind, severity, subject }: AlertRow): boolean =>
  isAtLeast(severity, minSeverity) && (kinds.length === 0 || kinds.includes(kind)) &&
  (kind !== channelFailing.name || subject !== name)

export class Notifier {
  /** The broker's clock. */
  clock: () => number
  private readonly core: Parts<"counters" | "currentSettings" | "log" | "publish" | "scheduler">
  private readonly stored: StoredLogs
  private readonly outlets = new Map<string, Outlet>()
  private readonly results = new Map<string, Set<RuleResults>>()
  private readonly woken = Latch.makeUnsafe()
  private settings: Settings
  /** Undefined until the node has started. A recovery broker never gets there. */
  private running: { readonly node: StartedNode; readonly own: OwnAlerts; readonly peers?: PeerViews } | undefined
  private isStopping = false

  static readonly prepare = Effect.fnUntraced(
    function* (
      host:
        & Notifier["core"]
        & Parts<"counters" | "currentSettings" | "engine" | "journal" | "log" | "publish" | "scheduler">
    ) {
      const made = new Notifier(host, yield* StoredLogs.load(host))
      yield* Effect.addFinalizer(() =>
        Effect.forEach(made.outlets.values(), ({ scope }) => Scope.close(scope, Exit.void))
      )
      // A broker that exits because of a failure has no shutdown.
      yield* Effect.addFinalizer(() => Effect.interruptible(made.stop))
      return made
    }
  )

  private constructor(core: Notifier["core"], stored: StoredLogs) {
    this.clock = core.scheduler.clock.now
    this.core = core
    this.settings = core.currentSettings
    this.stored = stored
  }

  start(supervisor: Supervisor, node: StartedNode): void {
    this.follow(node)
    supervisor.startChild({ id: "notifier", kind: "worker", restart: "permanent", start: this.run })
  }

  /** A channel with an error keeps its former settings. Without such, it fails until a reload. */
  readonly apply = Effect.fnUntraced({ self: this }, function* (this: Notifier, settings: Settings) {
    const before = new Map(this.settings.channels.map((one) => [one.name, one]))
    this.settings = settings
    const errors: Array<string> = []
    for (const [name, { scope }] of this.outlets) {
      if (settings.channels.some((one) => one.name === name)) continue
      this.outlets.delete(name)
      yield* Scope.close(scope, Exit.void)
    }
    for (const one of settings.channels) {
      const error = yield* this.open(one)
      if (error === undefined) continue
      // A missing file of an unchanged channel must not undo a change of other settings.
      if (!Equal.equals(one, before.get(one.name))) errors.push(error)
      else this.core.log.error("channel not loaded", { fault: error }, upkeepFailed)
    }
    this.stored.keepOnly(this.outlets)
    this.wake()
    yield* failIfAny(errors)
  })

  readonly wake = (): void => void this.woken.openUnsafe()

  /** Each message rule adds its results here. They wait while there is no such channel. */
  resultsFor(channel: string): Set<RuleResults> {
    return getOrInsert(this.results, channel, () => new Set())
  }

  /** Ends the back-off of a channel, as after a test that it has passed. */
  retryNow(channel: string): void {
    this.outlets.get(channel)?.sender.retryNow()
    this.wake()
  }

  list(): ReadonlyArray<ChannelStatus> {
    const { timeOf } = this
    return [...this.outlets].map(([name, { error, sender: { failed, failure, log, sent, waiting } }]) => ({
      name,
      error: error ?? failure?.reason ?? null,
      failing_since: failure === undefined ? null : timeOf(failure.since),
      retry_at: failure === undefined ? null : timeOf(Math.max(failure.retryAt, this.now)),
      last_sent_at: log.sentAt === 0 ? null : timeOf(log.sentAt),
      waiting,
      sent,
      failed
    }))
  }

  /** Responds to another node. */
  exchange(peer: string, view: NodeView): NodeView {
    this.running?.peers?.take(peer, view)
    return this.view
  }

  /** Tries once to send what waits, and leaves the rest to the other nodes. */
  readonly stop: Effect.Effect<void> = Effect.suspend(() => {
    if (this.running === undefined || this.isStopping) return Effect.void
    this.compare()
    this.isStopping = true
    this.compare()
    const sendLast = (outlet: Outlet, name: string) =>
      Effect.andThen(until(() => outlet.sender.readiness !== "sending"), () => this.sendDue(name, outlet))
    const limit = Math.min(lastAttemptMillis, this.core.currentSettings.node.shutdownTimeoutMillis / 4)
    return Effect.forEach(this.outlets, ([name, outlet]) => sendLast(outlet, name), { concurrency: "unbounded" }).pipe(
      Effect.timeoutOption(limit),
      Effect.andThen(Effect.sync(() => this.stored.save(this.outlets))),
      Effect.andThen(Effect.timeoutOption(this.tellPeers(false), limit / 3)),
      Effect.asVoid
    )
  })

  private readonly timeOf = (time: number): number => Math.round(this.core.scheduler.clock.toSystemTime(time))

  private get now(): number {
    return this.clock()
  }

  private follow(node: StartedNode): void {
    const { alerts } = this.core.log
    const own = new OwnAlerts(alerts, node.rowOf, node.startedAt)
    const peers = node.peers && new PeerViews(node.peers, (view, isNew) => this.takeView(view, isNew))
    this.running = { node, own, ...peers && { peers } }
    alerts.changed.listen((alert) => own.note(alert, this.now))
    node.afterChecks.listen(this.wake)
  }

  /** Returns the error, if there is one. */
  private readonly open = Effect.fnUntraced({ self: this }, function* (this: Notifier, one: ChannelSettings) {
    const former = this.outlets.get(one.name)
    const scope = Scope.makeUnsafe()
    const host = { currentSettings: this.settings, core: this.core, former: former?.channel }
    const { channel, error } = yield* Effect.match(Scope.provide(openChannel(one, host), scope), {
      onSuccess: (channel) => ({ channel, error: undefined }),
      onFailure: (failure) => ({ channel: { send: () => Effect.fail(failure) } as Channel, error: failure.message })
    })
    if (error !== undefined && former !== undefined && former.error === undefined) {
      yield* Scope.close(scope, Exit.void)
      return error
    }
    const sender = former?.sender ??
      new Sender(one.name, this.core.currentSettings.node.name, this.resultsFor(one.name))
    if (former === undefined) this.stored.restore(one.name, sender.log, this.now)
    sender.isWanted = wantedBy(one)
    sender.refreshMillis = channel.refreshMillis ?? Infinity
    sender.retryNow()
    this.outlets.set(one.name, { sender, channel, scope, error })
    if (former !== undefined) yield* Scope.close(former.scope, Exit.void)
    return error
  })

  private readonly run = Effect.gen({ self: this }, function* () {
    const fork = yield* FiberSet.makeRuntime<never, void, never>()
    while (true) {
      this.woken.closeUnsafe()
      if (this.isStopping) return yield* Effect.never
      this.compare()
      yield* this.tellPeers([...this.outlets.values()].some(({ sender }) => sender.dueAt <= this.now))
      if (this.isStopping) continue
      for (const [name, outlet] of this.outlets) fork(this.sendDue(name, outlet))
      this.stored.save(this.outlets)
      this.core.log.alerts.update([channelFailing], this.failures())
      const began = this.now
      const millis = this.sleepMillis(began)
      yield* millis === Infinity ? this.woken.await : Effect.timeoutOption(this.woken.await, millis)
      if (this.now - began < pauseMillis) yield* Effect.sleep(pauseMillis)
    }
  })

  /** A node that waits for nothing sleeps until the next checks. A node in a cluster is awake anyway. */
  private sleepMillis(now: number): number {
    const times = [...this.outlets.values()].map(({ sender }) => sender.dueAt)
    const looksAgain = this.running?.peers !== undefined || times.some((dueAt) => dueAt <= now) ||
      this.sightings.some(({ isRipe, row }) => !isRipe || row.ended_at !== null)
    const untilDue = times.filter((dueAt) => dueAt > now).map((dueAt) => dueAt - now + 1)
    return Math.min(looksAgain ? untilBeat(now, quietMillis) : Infinity, ...untilDue)
  }

  /** A node that stops holds no end back. */
  private get sightings(): ReadonlyArray<Sighting> {
    const all = this.running?.own.sightings(this.now) ?? []
    return this.isStopping ? all.filter(({ row }) => row.ended_at === null) : all
  }

  private get isSettled(): boolean {
    return this.now - (this.running?.node.startedAt ?? Infinity) >= settlingMillis
  }

  private compare(): void {
    const { isSettled, now } = this
    this.running?.own.beginHolds(now)
    if (this.outlets.size === 0) return
    const peers = this.running?.peers
    const sightings = [...this.sightings, ...[...peers?.views.values() ?? []].flatMap((view) => view.sightings)]
    const isUnknown = (node: string) => !isSettled || peers?.isUnknown(node) === true
    for (const { sender } of this.outlets.values()) {
      sender.log.compare({ sightings, isUnknown }, sender.isWanted, now)
      sender.settle(now)
    }
  }

  private get view(): NodeView {
    const { isSettled, isStopping, now, sightings } = this
    const senders = [...this.outlets].map(([name, { sender }]) => ({
      name,
      readiness: isStopping ? "stopping" as const : sender.readiness,
      log: sender.log
    }))
    const essence = [
      isSettled,
      senders.map(({ log, name, readiness }) => [name, readiness, log.version, log.sentAt]),
      // Reminders need to know that losses go on.
      sightings.map(({ isRipe, row }) => [
        row.id,
        isRipe,
        row.ended_at === null,
        row.silenced,
        row.affected && [row.count, row.severity, row.affected[0]?.sequence, row.affected[0]?.state],
        row.flapping,
        row.needs_acknowledgement && Math.floor(row.last_at / 60_000)
      ])
    ]
    const digest = createHash("sha256").update(JSON.stringify(essence)).digest("base64")
    return { now, digest, isSettled, sightings, channels: senders.map((one) => ({ ...one, log: one.log.state })) }
  }

  private takeView(view: NodeView, isNew: boolean): void {
    const { now } = this
    for (const { log, name } of view.channels) this.outlets.get(name)?.sender.log.merge(log, now - view.now, now)
    if (!isNew) return
    // The node may be gone by the next round.
    if (view.channels.some(({ readiness }) => readiness === "stopping")) this.compare()
    this.wake()
  }

  private tellPeers(all: boolean): Effect.Effect<void> {
    return Effect.suspend(() => {
      const peers = this.running?.peers
      if (peers === undefined) return Effect.void
      return Effect.map(Effect.promise(() => peers.exchange(this.view, all)), () => this.compare())
    })
  }

  private rivalsFor(channel: string): ReadonlyArray<Rival> {
    return [...this.running?.peers?.views ?? []].flatMap(([node, { channels }]) =>
      channels.filter(({ name }) => name === channel).map(({ readiness }) => ({ node, readiness }))
    )
  }

  private sendDue(name: string, { channel, sender }: Outlet): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { isStopping, now } = this
      const attempt = sender.begin(this.rivalsFor(name), now, this.timeOf(now), isStopping)
      if (attempt === undefined) return Effect.void
      const failure = (message: string) => new ChannelFailed({ message, isPermanent: false })
      return Effect.suspend(() => channel.send(attempt.notification)).pipe(
        Effect.timeoutOrElse({ duration: hangMillis, orElse: () => Effect.fail(failure("it does not respond")) }),
        // The text of a defect may quote a secret.
        Effect.catchDefect((defect) =>
          Effect.fail(failure(`it has failed with a defect (${defect instanceof Error ? defect.name : "unknown"})`))
        ),
        Effect.onExit((exit) =>
          Effect.sync(() => {
            const cause = Exit.isFailure(exit) ? Cause.squash(exit.cause) : undefined
            const error = cause === undefined || cause instanceof ChannelFailed ? cause : failure("the broker stops")
            this.ended(name, sender, attempt, error)
          })
        ),
        Effect.ignore
      )
    })
  }

  private ended(channel: string, sender: Sender, attempt: Attempt, error: ChannelFailed | undefined): void {
    const { log } = this.core
    const hasFailed = sender.failure !== undefined
    sender.end(attempt, error, this.now, Math.random())
    if (error !== undefined && !hasFailed) {
      log.warning("channel: a notification has failed and waits", { channel, reason: error.message }, channelFailing)
    } else if (error === undefined && hasFailed) log.info("channel: it takes notifications again", { channel })
    this.stored.save(this.outlets)
    this.wake()
  }

  /** One failed attempt is no alert, unless a retry cannot help. */
  private *failures(): Iterable<Finding> {
    for (const [subject, { error, sender: { failure } }] of this.outlets) {
      const reason = error ?? (failure && (failure.isPermanent || failure.attempts > 1) ? failure.reason : undefined)
      if (reason === undefined) continue
      const message = `The channel ${subject} takes no notification: ${reason}`
      yield { kind: channelFailing, subject, message, since: failure?.since, count: failure?.attempts }
    }
  }
}
