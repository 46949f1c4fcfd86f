// Makes the parts that all others need: settings, clock, log, counters, the run queue of the actors and the table of
// topic names.
import { Effect } from "effect"
import { Actor } from "../../base/otp/Actor.ts"
import { Scheduler, type Task } from "../../base/otp/Scheduler.ts"
import { Naps } from "../../base/otp/Naps.ts"
import { slowdownOf } from "../../config/crowding.ts"
import { SteadyClock } from "../../base/otp/SteadyClock.ts"
import type { CrashReport } from "../../base/otp/Supervisor.ts"
import { Connection } from "../../broker/connection/Connection.ts"
import { Overload } from "../../broker/listener/Overload.ts"
import { memoryGuard, processMemory, SumCheck } from "../../broker/session/memoryGuard.ts"
import { Session } from "../../broker/session/Session.ts"
import type { Settings } from "../../config/Settings.ts"
import { shortDelay } from "../../manage/node/alerts.ts"
import { Counters } from "../../metrics/Counters.ts"
import { EventLog, type LogFields } from "../../metrics/EventLog.ts"
import { defect as defectAlert } from "../../metrics/generalAlerts.ts"
import { Ledger } from "../../metrics/ledger/Ledger.ts"
import { logSink } from "../../metrics/logSink.ts"
import { Observers } from "../../metrics/Observers.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { TopicTable } from "../../mqtt/TopicTable.ts"

export type Foundation = Readonly<Effect.Success<ReturnType<typeof makeFoundation>>>

export const makeFoundation = Effect.fnUntraced(function* (settings: Settings) {
  const clock = new SteadyClock()
  const sink = yield* logSink
  const { history, log: { level, repeatIntervalMillis } } = settings
  const observers = new Observers()
  const log = new EventLog(sink, clock.now, repeatIntervalMillis, level, history, observers)
  yield* Effect.addFinalizer(() => Effect.sync(() => log.flush()))
  const counters = new Counters()
  const slowActors = new SlowActors(counters, log)
  const scheduler = new Scheduler({
    clock,
    onDefect: (defect) => log.error("defect", { defect: String(defect) }, defectAlert),
    slowMillis,
    naps: slowdownOf(settings) > 1 ? new Naps() : undefined,
    onSlow: (task, millis) => slowActors.report(task, millis)
  })
  const memoryLevel = memoryGuard(settings.node.memoryHighWatermark, processMemory(settings.node), yield* SumCheck)
  const overload = new Overload({ settings, counters, log, memoryLevel })
  yield* Effect.addFinalizer(() => Effect.sync(() => scheduler.close()))
  return {
    settings,
    clock,
    log,
    sink,
    counters,
    observers,
    ledger: new Ledger(settings),
    scheduler,
    slowActors,
    overload,
    /** Queues of logins report each refusal here, with the setting that limits them. */
    onOverload: (limit: string): void => void overload.refuse(clock.now(), limit, ReasonCode.ServerBusy),
    topics: topicTable(settings),
    /** Every supervisor reports the crashes of its children here. */
    onCrash: ({ action, cause, child, restarts, supervisor }: CrashReport) =>
      log.error("crashed", { supervisor, child, action, restarts, cause }, defectAlert)
  }
})

const topicTable = ({ router }: Settings) => new TopicTable({ slots: router.topicCache, maximumBytes: 256 })

/** The foundation is made before the store is open. This gives it the stored settings, before any client connects. */
export const withSettings = (foundation: Foundation, settings: Settings): Foundation => {
  foundation.log.changeLevel(settings.log.level)
  foundation.overload.change(settings)
  foundation.ledger.change(settings)
  return { ...foundation, settings, topics: topicTable(settings) }
}

/**
 * An actor's run is reported if it takes longer than this, in ms. A shorter delay may only mean that other programs had
 * the processor.
 */
const slowMillis = 100
const pauseMillis = 10_000

/**
 * Reports the actor that blocked all others for the longest time. The scheduler reports each long run, and the clock's
 * tick writes one line for several seconds, so a slow machine does not fill the log.
 */
export class SlowActors {
  private readonly counters: Counters
  private readonly log: EventLog
  private longest: { readonly fields: LogFields; readonly millis: number } | undefined
  private runs = 0
  private quietUntil = 0

  constructor(counters: Counters, log: EventLog) {
    this.counters = counters
    this.log = log
  }

  report(task: Task, millis: number): void {
    this.counters.actors_slow_total++
    this.runs++
    if (millis > (this.longest?.millis ?? 0)) this.longest = { fields: fieldsOf(task), millis }
  }

  tick(now: number): void {
    const { longest, runs } = this
    if (longest === undefined || now < this.quietUntil) return
    const milliseconds = Math.round(longest.millis)
    this.log.warning(
      "one actor kept all others waiting",
      { ...longest.fields, milliseconds, slow_runs: runs },
      shortDelay
    )
    this.quietUntil = now + pauseMillis
    this.longest = undefined
    this.runs = 0
  }
}

/** Names a session or a connection by its client. */
const fieldsOf = (task: Task): LogFields => {
  if (task instanceof Connection) return { actor: task.name, client_id: task.sessionId }
  if (task instanceof Session) return { actor: "session", client_id: task.clientId }
  return { actor: task instanceof Actor ? task.name : task.constructor.name }
}
