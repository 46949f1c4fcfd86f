// `emqttd --workers N`: the parent process of N workers, which share the same ports and form a cluster. It starts and
// restarts them, forwards signals, and ends after them. It has no clients and no state.
// Invariant: if a worker fails during the first start, the node ends with that worker's exit code. A later crash only
// disconnects the clients of that worker.
import { Deferred, Effect, Queue } from "effect"
import * as fs from "node:fs"
import { serviceEnvironment } from "../../config/environment.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { workersError, workersFile } from "../../config/workerSettings.ts"
import { replaceDataFile } from "../../platform/dataFiles.ts"
import { errorCode } from "../../std/errors.ts"
import { ExitCode, exitWith } from "../../terminal/Exit.ts"
import { claimDataDirectory } from "../dataDirectory.ts"
import { logLayer } from "../logLayer.ts"
import { systemd } from "../systemd.ts"
import { fitStoresToWorkers } from "./fitStoresToWorkers.ts"
import { Restarts } from "./Restarts.ts"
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
    const error = workersError(settings)
    if (error !== undefined) return yield* exitWith(ExitCode.Configuration, [`emqttd: ${error}`])
    yield* claimDataDirectory(dataDir)
    const withData = yield* fitStoresToWorkers(loaded)
    // A new worker does not know that the others have sessions. It would not wait until they have read their stores.
    const numbers = Array.from({ length: workers }, (_, index) => index + 1)
    const newWorkers = withData.length === 0 ? [] : numbers.filter((worker) => !withData.includes(worker))
    const manager = yield* systemd(serviceEnvironment())
    const pool = new Map<number, WorkerProcess>()
    const endings = yield* Queue.unbounded<Ending>()
    const allReady = yield* Deferred.make<void>()
    const restartAll = yield* Deferred.make<void>()
    const restarts = new Restarts()
    let isStopping = false
    /** All workers have been ready at the same time. A later crash does not change this. */
    let isComplete = false

    const start = (worker: number) => {
      restarts.started(worker, performance.now())
      const one = new WorkerProcess(worker, workers, args, {
        ready: () => {
          if (!isStopping && [...pool.values()].every(({ isReady }) => isReady)) newWorkers.splice(0).forEach(start)
          const all = [...pool.values()]
          if (all.length === workers && all.every(({ isReady }) => isReady)) {
            isComplete = true
            Deferred.doneUnsafe(allReady, Effect.void)
          }
          if (isComplete) { for (const each of all) each.tellAllReady() }
        },
        asksToRestart: () => Deferred.doneUnsafe(restartAll, Effect.void),
        ended: (how) => {
          if (pool.get(worker) === one) pool.delete(worker)
          Queue.offerUnsafe(endings, { worker, ...how })
        }
      })
      pool.set(worker, one)
    }

    /** Restarts the worker after a pause. Ends the node if all workers crash again and again. */
    const onEnding = Effect.fnUntraced(function* ({ code, signal, worker }: Ending) {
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
      yield* Effect.logError("worker ended and will be restarted", { ...fields, in_milliseconds: pauseMillis })
      const startAgain = Effect.sync(() => {
        if (!isStopping) start(worker)
      })
      yield* Effect.forkScoped(Effect.andThen(Effect.sleep(pauseMillis), startAgain))
    })

    /** Stops all workers and waits for their end. */
    const stopWorkers = Effect.gen(function* () {
      isStopping = true
      for (const one of pool.values()) one.signal("SIGTERM")
      const gone = Effect.gen(function* () {
        while (pool.size > 0) yield* Queue.take(endings)
      })
      const patience = shutdownDelayMillis + shutdownTimeoutMillis + graceMillis
      const done = yield* Effect.interruptible(gone).pipe(Effect.timeoutOption(patience))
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
      for (const worker of numbers) if (!newWorkers.includes(worker)) start(worker)
      yield* Effect.forkScoped(Effect.forever(Effect.map(hangUp, () => pool.forEach((one) => one.hangUp()))))
      const failed = yield* Effect.raceFirst(
        Effect.as(Deferred.await(allReady), undefined),
        Queue.take(endings)
      )
      if (failed !== undefined) {
        yield* stopWorkers
        return yield* exitWith(failed.code ?? ExitCode.Crash, [])
      }
      yield* manager.ready(`${workers} workers listen`)
      yield* Effect.logInfo("all workers are ready", { workers, milliseconds: Math.round(performance.now()) })
      onReady()
      yield* Effect.raceFirst(Effect.forever(Effect.flatMap(Queue.take(endings), onEnding)), Deferred.await(restartAll))
      yield* manager.reloading
      yield* stopWorkers
    }).pipe(Effect.onInterrupt(() => stop))
  }).pipe(Effect.scoped, Effect.provide(logLayer(loaded.settings.log)))
