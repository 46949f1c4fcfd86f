// `emqttd --workers N`: the parent process and supervisor of N workers, which share the same ports and form a cluster.
// It starts and restarts them, forwards signals, and ends after them. It has no clients and no state. If a worker fails
// during the first start, the node ends with that worker's exit code. A later crash only disconnects the clients of
// that worker.
import { Deferred, Effect, Queue } from "effect"
import * as fs from "node:fs"
import { replaceDataFile } from "../../base/platform/dataFiles.ts"
import { backoffMillis } from "../../base/std/backoff.ts"
import { errorCode } from "../../base/std/errors.ts"
import { claimDataDirectory } from "../../base/terminal/dataDirectory.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { watermarkShare } from "../../broker/session/memoryGuard.ts"
import { serviceEnvironment } from "../../config/environment.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { LogSettings } from "../../config/Settings.ts"
import { workersFile } from "../../config/workerSettings.ts"
import type { BriefHealth } from "../../manage/health/nodeHealth.ts"
import type { NoAlert } from "../../metrics/AlertKind.ts"
import { healthStates } from "../../metrics/AlertRow.ts"
import { EventLog, type LogFields } from "../../metrics/EventLog.ts"
import { logSink } from "../../metrics/logSink.ts"
import { logLayer } from "../logLayer.ts"
import { extendingStart, systemd } from "../systemd.ts"
import { fitStoresToWorkers } from "./fitStoresToWorkers.ts"
import { memorySum } from "./memorySum.ts"
import { WorkerProcess } from "./WorkerProcess.ts"

/** The parent kills workers that still run this long after node.shutdown_timeout. */
const graceMillis = 2_000

const writeWorkersFile = (dataDir: string, workers: number): void => {
  try {
    replaceDataFile(workersFile(dataDir), `${workers}\n`)
  } catch (error) {
    if (errorCode(error) !== "ENOSPC") throw error
    // A full disk takes an empty file. `emqttd ctl` counts the sockets then.
    replaceDataFile(workersFile(dataDir), "")
  }
}

interface Ending {
  readonly worker: number
  readonly code: number | undefined
  readonly signal: string | undefined
}

const workersRaiseIt: NoAlert = { because: "The parent has no alerts. The other workers report the missing one." }

/** Returns a function that logs the end of a worker. A crash loop is condensed like any lasting condition. */
const endingLog = Effect.fnUntraced(function* ({ repeatIntervalMillis }: LogSettings) {
  const log = new EventLog(yield* logSink, () => performance.now(), repeatIntervalMillis)
  let timer: ReturnType<typeof setTimeout> | undefined
  const settle = (): void => {
    clearTimeout(timer)
    log.settle()
    if (log.dueAt < Infinity) timer = setTimeout(settle, Math.max(1, log.dueAt - performance.now()))
  }
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      clearTimeout(timer)
      log.flush()
    })
  )
  return ({ code, signal, worker }: Ending, fields: LogFields): void => {
    log.about(`${worker} ${code} ${signal}`, "error", "worker ended and will be restarted", fields, workersRaiseIt)
    settle()
  }
})

/** The worst health of the workers. One that does not listen may have no peer left to report that. */
const healthOfWorkers = (pool: ReadonlyArray<WorkerProcess>, workers: number): BriefHealth => {
  const ready = pool.filter(({ isReady }) => isReady)
  const all = ready.flatMap(({ health }) => health ?? [])
  if (ready.length < workers) {
    all.push({ state: ready.length === 0 ? "failing" : "degraded", titles: ["A worker does not run"] })
  }
  return {
    state: healthStates.findLast((state) => all.some((one) => one.state === state)) ?? "ok",
    titles: [...new Set(all.flatMap(({ titles }) => titles))]
  }
}

/** `hangUp` waits for a SIGHUP. Succeeds when the workers have stopped for a restart. */
export const runWorkers = (
  loaded: LoadedSettings,
  args: ReadonlyArray<string>,
  hangUp: Effect.Effect<void>,
  onReady: () => void
) =>
  Effect.gen(function* () {
    const { settings } = loaded
    const { dataDir, shutdownDelayMillis, shutdownTimeoutMillis, workers } = settings.node
    yield* claimDataDirectory(dataDir)
    yield* fitStoresToWorkers(loaded)
    const manager = yield* systemd(serviceEnvironment())
    const migrating = extendingStart(serviceEnvironment())
    const pool = new Map<number, WorkerProcess>()
    const reviewMemory = memorySum(pool, workers, watermarkShare(settings.node))
    const endings = yield* Queue.unbounded<Ending>()
    const allReady = yield* Deferred.make<void>()
    const restartAll = yield* Deferred.make<void>()
    const restarts = new Restarts()
    const logEnding = yield* endingLog(settings.log)
    let isStopping = false
    /** All workers have been ready at the same time. A later crash does not change this. */
    let isComplete = false

    /** A worker in its back-off is not awaited, because it may never start. */
    const tellLoading = () => {
      const loading = [...pool].flatMap(([worker, { isLoaded }]) => isLoaded ? [] : [worker])
      for (const one of pool.values()) if (one.isLoaded && !one.isReady) one.tellLoading(loading)
    }

    const showHealth = () => {
      const health = healthOfWorkers([...pool.values()], workers)
      manager.showHealth(health)
      // The first worker sends the heartbeat.
      const first = pool.get(1)
      if (first?.isReady === true) first.tellFailing(health.state === "failing")
    }

    const start = (worker: number) => {
      restarts.started(worker, performance.now())
      const one: WorkerProcess = new WorkerProcess(worker, workers, args, {
        loaded: tellLoading,
        migrating,
        ready: () => {
          showHealth()
          const all = [...pool.values()]
          if (all.length === workers && all.every(({ isReady }) => isReady)) {
            isComplete = true
            Deferred.doneUnsafe(allReady, Effect.void)
          }
          if (isComplete) { for (const each of all) each.tellAllReady() }
        },
        asksToRestart: () => Deferred.doneUnsafe(restartAll, Effect.void),
        reportedMemory: () => reviewMemory(one),
        reportedHealth: showHealth,
        ended: (how) => {
          if (pool.get(worker) === one) pool.delete(worker)
          reviewMemory()
          showHealth()
          if (isComplete && !isStopping) tellLoading()
          Queue.offerUnsafe(endings, { worker, ...how })
        }
      })
      pool.set(worker, one)
    }

    /** Restarts the worker after a back-off. Ends the node if all workers crash again and again. */
    const onEnding = Effect.fnUntraced(function* (ending: Ending) {
      const { code, signal, worker } = ending
      const now = performance.now()
      const { pauseMillis, times } = restarts.ended(worker, now)
      const fields = {
        worker,
        ...(code === undefined ? {} : { code }),
        ...(signal === undefined ? {} : { signal }),
        ...(times === 1 ? {} : { times_in_a_row: times })
      }
      if (restarts.isPointless(now)) {
        yield* Effect.logFatal("worker ended; all workers crash again and again, so the node stops", fields)
        yield* stop
        return yield* exitWith(code === undefined || code === 0 ? ExitCode.Crash : code, [])
      }
      logEnding(ending, { ...fields, in_milliseconds: pauseMillis })
      const startAgain = Effect.sync(() => {
        if (!isStopping) start(worker)
      })
      yield* Effect.forkScoped(Effect.andThen(Effect.sleep(pauseMillis), startAgain))
    })

    const stopWorkers = Effect.gen(function* () {
      isStopping = true
      for (const one of pool.values()) one.signal("SIGTERM")
      const gone = Effect.gen(function* () {
        while (pool.size > 0) yield* Queue.take(endings)
      })
      const timeout = shutdownDelayMillis + shutdownTimeoutMillis + graceMillis
      const done = yield* Effect.interruptible(gone).pipe(Effect.timeoutOption(timeout))
      if (done._tag === "None") {
        const late = [...pool.keys()].join(", ")
        yield* Effect.logWarning("killing workers that did not stop within node.shutdown_timeout", {
          workers: late
        })
        for (const one of pool.values()) one.signal("SIGKILL")
      }
      fs.rmSync(workersFile(dataDir), { force: true })
    })
    const stop = Effect.andThen(manager.stopping, stopWorkers)

    return yield* Effect.gen(function* () {
      writeWorkersFile(dataDir, workers)
      for (let worker = 1; worker <= workers; worker++) start(worker)
      yield* Effect.forkScoped(Effect.forever(Effect.map(hangUp, () => pool.forEach((one) => one.hangUp()))))
      const failed = yield* Effect.raceFirst(
        Effect.as(Effect.raceFirst(Deferred.await(allReady), Deferred.await(restartAll)), undefined),
        Queue.take(endings)
      )
      if (failed !== undefined) {
        yield* stopWorkers
        return yield* exitWith(failed.code ?? ExitCode.Crash, [])
      }
      if (!isComplete) return yield* stopWorkers
      yield* manager.ready(`${workers} workers listen`)
      yield* Effect.logInfo("all workers are ready", { workers, milliseconds: Math.round(performance.now()) })
      onReady()
      yield* Effect.raceFirst(Effect.forever(Effect.flatMap(Queue.take(endings), onEnding)), Deferred.await(restartAll))
      yield* manager.reloading
      yield* stopWorkers
    }).pipe(Effect.onInterrupt(() => stop))
  }).pipe(Effect.scoped, Effect.provide(logLayer(loaded.settings.log)))

const firstBackoffMillis = 500
const maxBackoffMillis = 30_000
/** After a run of this length, the next back-off is the shortest one again. */
const soundAfterMillis = 60_000
/** The node stops when every worker has crashed this many times in a row. That takes about a minute. */
const maxInARow = 8

interface Course {
  /** Crashes in a row. A long run resets it. */
  times: number
  /** Start of the present run, in milliseconds. Undefined while the worker does not run. */
  runsSince: number | undefined
}

/**
 * A worker that crashes again and again restarts for ever, with exponential back-off, because the other workers still
 * serve clients. The node stops only if all its workers are in such a crash loop.
 */
export class Restarts {
  private readonly courses = new Map<number, Course>()

  started(worker: number, now: number): void {
    const { times = 0 } = this.courses.get(worker) ?? {}
    this.courses.set(worker, { times, runsSince: now })
  }

  /** Returns the number of crashes in a row, and the back-off before the next start. */
  ended(worker: number, now: number): { readonly times: number; readonly pauseMillis: number } {
    const course = this.courses.get(worker) ?? { times: 0, runsSince: undefined }
    const times = isSound(course, now) ? 1 : course.times + 1
    this.courses.set(worker, { times, runsSince: undefined })
    return { times, pauseMillis: backoffMillis(firstBackoffMillis, maxBackoffMillis, times - 1) }
  }

  isPointless(now: number): boolean {
    const all = [...this.courses.values()]
    return all.length > 0 && all.every((course) => course.times >= maxInARow && !isSound(course, now))
  }
}

const isSound = ({ runsSince }: Course, now: number): boolean =>
  runsSince !== undefined && now - runsSince > soundAfterMillis
