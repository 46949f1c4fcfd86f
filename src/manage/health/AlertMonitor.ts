// Runs the checks of a node whether or not somebody looks, and ends the alerts whose events have stopped. It rides on
// the quiet beats of the timer wheel, so it never wakes an idle broker. It needs no store. All times are in ms.
// Invariant: a check runs at most once at a time, and one that throws or hangs delays no other.
import { Cause, Effect, Fiber, FiberSet, type Scope } from "effect"
import { nextBeat, quietMillis } from "../../base/otp/beats.ts"
import { countingSteps, inSlices } from "../../base/otp/inSlices.ts"
import type { Timed, Timer } from "../../base/otp/TimerWheel.ts"
import { Signal } from "../../base/std/hooks.ts"
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import { defect } from "../../metrics/generalAlerts.ts"
import type { Engine } from "../../store/Engine.ts"
import { noticeDisplacedFiles } from "../../store/noticeDisplacedFiles.ts"
import { type AlertCheck, boundTo, type PlainCheck, type Probe, type Scan } from "./AlertCheck.ts"

const idleMillis = 60_000
/** While the node has traffic, or an alert that can end by itself. */
const busyMillis = 10_000
/** The shortest pause between two rounds, however many alerts begin. */
const soonMillis = 1_000
/** The pause after a scan, for each of its steps. A million sessions are scanned every ten minutes. */
const pausePerStep = 0.6
/** The same while somebody looks. Scans then take a few percent of the time at most. */
const lookPausePerStep = 0.03
/** A scan with fewer steps is repeated for each request. */
const shortScanSteps = 10_000
/** A request gets the former result of a probe or a long scan that takes longer. */
const lookMillis = 1_000
const hangMillis = 5 * 60_000

/** The state of a check that runs in a fiber. */
interface SlowCheck {
  readonly check: Scan<void> | Probe<void>
  fiber: Fiber.Fiber<void> | undefined
  beganAt: number
  /** The steps of the last scan, or of the running one if it has more. */
  steps: number
}

interface Monitored {
  readonly services: ConnectionServices
  readonly engine: Engine | undefined
  readonly isClosing: boolean
  readonly extensions: { readonly uncheckedKinds: ReadonlyArray<AlertKind> }
}

const isPlain = (check: AlertCheck): check is PlainCheck<void> => "find" in check

export class AlertMonitor implements Timed {
  /** The alerts are up to date. This comes within about a second of a change, and at least once a minute. */
  readonly afterRound = new Signal()
  neededAt = Infinity
  private readonly node: Monitored
  private plain: ReadonlyArray<PlainCheck<void>> = []
  private critical: ReadonlyArray<PlainCheck<void>> = []
  private slow: ReadonlyArray<SlowCheck> = []
  /** Set while the monitor runs. */
  private running:
    | { readonly timer: Timer<Timed>; readonly fork: (work: Effect.Effect<void>) => Fiber.Fiber<void> }
    | undefined
  private roundAt = -Infinity
  private trafficAtRound = 0
  private canAlertsEnd = false

  constructor(node: Monitored) {
    this.node = node
  }

  /** The checks run from the next round on. */
  add<Subject>(subject: Subject, checks: ReadonlyArray<AlertCheck<Subject>>): void {
    for (const check of checks.map((one) => boundTo(subject, one))) {
      if (isPlain(check)) this.plain = [...this.plain, check]
      else this.slow = [...this.slow, { check, fiber: undefined, beganAt: -Infinity, steps: 0 }]
    }
    this.critical = this.plain.filter(({ kinds }) => kinds.some(({ severity }) => severity === "critical"))
  }

  /** Runs the first round at once. The monitor ends with the scope. A recovery broker never starts it. */
  start(): Effect.Effect<void, never, Scope.Scope> {
    return Effect.gen({ self: this }, function* () {
      const { log: { alerts }, scheduler, wheel } = this.node.services
      const fork = yield* FiberSet.makeRuntime<never, void, never>()
      const timer = wheel.schedule(nextBeat(scheduler.now, quietMillis), this)
      this.running = { timer, fork }
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => {
          this.running = undefined
          wheel.cancel(timer)
        })
      )
      alerts.changed.listen(this.soon)
      alerts.suspected.listen(this.soon)
      this.onTimer()
    })
  }

  /** Asks for a round within about a second. A repeat costs one comparison. */
  readonly soon = (): void => {
    if (this.neededAt === 0 || this.running === undefined) return
    this.neededAt = 0
    this.node.services.wheel.reschedule(this.running.timer, this.roundAt + soonMillis)
  }

  /** Runs the plain checks now, and tells the listeners. */
  round(): void {
    const { isClosing, services: { log: { alerts }, scheduler } } = this.node
    // A broker that stops closes its own links and listeners.
    if (this.running === undefined || isClosing) return
    this.roundAt = scheduler.now
    this.trafficAtRound = this.traffic
    for (const check of this.plain) this.runPlain(check)
    alerts.update(this.node.extensions.uncheckedKinds, [])
    alerts.settle()
    this.canAlertsEnd = alerts.active.some(({ kind }) => kind.ends !== "acknowledgement" && kind.severity !== "info")
    this.neededAt = Infinity
    try {
      this.afterRound.emit()
    } catch (error) {
      // The timer wheel runs this, and the time-outs of all clients depend on it.
      this.failed({ kinds: [] }, Cause.pretty(Cause.die(error)))
    }
  }

  /** Brings the alerts up to date, for a request. */
  readonly look: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { engine, services: { journal, scheduler } } = this.node
    yield* noticeDisplacedFiles(engine, journal)
    const refreshing = this.slow.flatMap((one) => {
      const { beganAt, check, steps } = one
      if ("scan" in check && steps < shortScanSteps) return [this.refresh(one)]
      return scheduler.now - beganAt < steps * lookPausePerStep
        ? []
        : [Effect.timeoutOption(this.refresh(one), lookMillis)]
    })
    yield* Effect.all(refreshing, { concurrency: "unbounded", discard: true })
    this.round()
  })

  onTimer(): void {
    const { isClosing, services: { scheduler: { now }, wheel } } = this.node
    if (this.running === undefined || isClosing) return
    const pause = this.canAlertsEnd || this.traffic !== this.trafficAtRound ? busyMillis : idleMillis
    // A beat can be a little late, and the next one on time.
    const hasPassed = (since: number, millis: number) => now - since > millis - soonMillis
    const isDue = this.neededAt === 0 || hasPassed(this.roundAt, pause)
    this.neededAt = Infinity
    wheel.reschedule(this.running.timer, nextBeat(now, quietMillis))
    for (const one of this.slow) {
      const isEarly = "probe" in one.check && one.check.isDue?.() === true
      const isRested = hasPassed(one.beganAt, Math.max(idleMillis, one.steps * pausePerStep))
      if (one.fiber === undefined && (isEarly || isRested)) {
        this.begin(one)
      } else if (one.fiber !== undefined && hasPassed(one.beganAt, hangMillis)) {
        this.failed(one.check, "it does not end")
      }
    }
    if (isDue) this.round()
    else for (const check of this.critical) this.runPlain(check)
  }

  /** Changes with each message and each connection of a client. */
  private get traffic(): number {
    const { counters } = this.node.services
    return counters.messagesReceived + counters.clients_connected_total + counters.clients_disconnected_total
  }

  private runPlain(check: PlainCheck<void>): void {
    try {
      this.node.services.log.alerts.update(check.kinds, check.find())
    } catch (error) {
      this.failed(check, Cause.pretty(Cause.die(error)))
    }
  }

  /** A run that has begun earlier may have missed what the request looks for. */
  private refresh(one: SlowCheck): Effect.Effect<void> {
    const ended = Effect.suspend(() => one.fiber === undefined ? Effect.void : Effect.asVoid(Fiber.await(one.fiber)))
    return ended.pipe(Effect.andThen(Effect.sync(() => one.fiber ?? this.begin(one))), Effect.andThen(ended))
  }

  private begin(one: SlowCheck): void {
    const { log, scheduler } = this.node.services
    const { check } = one
    one.beganAt = scheduler.now
    let steps = 0
    const count = (more: number) => one.steps = Math.max(one.steps, steps += more)
    const find = "scan" in check
      ? inSlices(scheduler, () => countingSteps(check.scan(), count))
      : Effect.suspend(() => check.probe())
    // The fiber must not end before it is noted.
    one.fiber = this.running?.fork(Effect.yieldNow.pipe(
      Effect.andThen(find),
      Effect.map((findings) => {
        one.steps = steps
        log.alerts.update(check.kinds, findings)
      }),
      Effect.catchDefect((error) => Effect.sync(() => this.failed(check, Cause.pretty(Cause.die(error))))),
      Effect.ensuring(Effect.sync(() => one.fiber = undefined))
    ))
  }

  private failed({ kinds }: Pick<AlertCheck, "kinds">, reason: string): void {
    this.node.services.log.error("a check for alerts has failed", {
      kinds: kinds.map(({ name }) => name).join(", ") || undefined,
      defect: reason
    }, defect)
  }
}
