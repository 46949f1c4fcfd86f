// Makes the parts that all others need: settings, clock, log, counters, the run queue of the actors and the table of
// topic names.
import { Effect, type Scope } from "effect"
import type { Settings } from "../config/Settings.ts"
import { Ledger } from "../ledger/Ledger.ts"
import { Overload } from "../listener/Overload.ts"
import { Counters } from "../metrics/Counters.ts"
import { EventLog, type LogSink } from "../metrics/EventLog.ts"
import { TopicTable } from "../mqtt/TopicTable.ts"
import { Scheduler } from "../otp/Scheduler.ts"
import { SteadyClock } from "../otp/SteadyClock.ts"
import type { CrashReport } from "../otp/Supervisor.ts"
import { collectGarbage } from "../platform/collectGarbage.ts"
import { memoryGuard, ownMemory } from "../session/memoryGuard.ts"
import { SlowActors, slowMillis } from "./SlowActors.ts"

export interface Foundation {
  readonly settings: Settings
  readonly clock: SteadyClock
  readonly log: EventLog
  readonly sink: LogSink
  readonly counters: Counters
  readonly ledger: Ledger
  readonly scheduler: Scheduler
  readonly slowActors: SlowActors
  readonly overload: Overload
  readonly topics: TopicTable
  /** Every supervisor reports the crashes of its children here. */
  readonly onCrash: (report: CrashReport) => void
}

export const makeFoundation = (settings: Settings): Effect.Effect<Foundation, never, Scope.Scope> =>
  Effect.gen(function* () {
    const clock = new SteadyClock()
    const sink = yield* logSink
    const { history, log: { level, repeatIntervalMillis } } = settings
    const log = new EventLog(sink, clock.now, repeatIntervalMillis, level, history)
    const counters = new Counters()
    const slowActors = new SlowActors(counters, log)
    const scheduler = new Scheduler({
      clock,
      onDefect: (defect) => log.error("defect", { defect: String(defect) }),
      slowMillis,
      onSlow: (task, millis) => slowActors.report(task, millis)
    })
    const memory = { limit: ownMemory(settings.node), rss: () => process.memoryUsage.rss(), collect: collectGarbage }
    const memoryIsHigh = memoryGuard(settings.node.memoryHighWatermark, memory)
    const overload = new Overload({ settings, counters, log, memoryIsHigh })
    yield* Effect.addFinalizer(() => Effect.sync(() => scheduler.close()))
    return {
      settings,
      clock,
      log,
      sink,
      counters,
      ledger: new Ledger(settings),
      scheduler,
      slowActors,
      overload,
      topics: topicTable(settings),
      onCrash: ({ action, cause, child, restarts, supervisor }) =>
        log.error("crashed", { supervisor, child, action, restarts, cause })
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

const writers = {
  debug: Effect.logDebug,
  info: Effect.logInfo,
  warning: Effect.logWarning,
  error: Effect.logError
} as const

/** Connects the log of plain code to the loggers of Effect, in the context of the program that starts the broker. */
export const logSink: Effect.Effect<LogSink> = Effect.map(Effect.context<never>(), (context): LogSink => {
  const fork = Effect.runForkWith(context)
  return (level, message, fields) => {
    const known = Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined))
    fork(Effect.annotateLogs(writers[level](message), known))
  }
})
