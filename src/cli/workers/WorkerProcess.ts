// Both ends of the channel between a worker process and its parent (runWorkers.ts). The worker reports over this
// channel that it has read its store, and that it listens. When the channel closes, the worker stops, even during its
// start, so a killed parent leaves no workers running. `ended` is called exactly once.
import { Effect, Predicate } from "effect"
import { type ChildProcess, spawn } from "node:child_process"
import { availableParallelism } from "node:os"
import { until } from "../../base/otp/until.ts"
import { compilerEnvironment } from "../../base/platform/compiler.ts"
import { memoryEnvironment } from "../../base/platform/memoryEnvironment.ts"
import { selfCommand } from "../../base/platform/selfCommand.ts"
import { workerEnvironment } from "../../config/environment.ts"
import type { Settings } from "../../config/Settings.ts"
import type { BriefHealth } from "../../manage/health/nodeHealth.ts"

export const readyMessage = "emqttd: ready"
const loadedMessage = "emqttd: the store is read"
const allReadyMessage = "emqttd: all workers are ready"
const migratingMessage = "emqttd: the store is being migrated"
const restartMessage = "emqttd: restart all workers"

export interface WorkerEvents {
  readonly loaded: () => void
  readonly ready: () => void
  readonly migrating: () => void
  readonly asksToRestart: () => void
  readonly reportedMemory: () => void
  readonly reportedHealth: () => void
  readonly ended: (how: { readonly code: number | undefined; readonly signal: string | undefined }) => void
}

export class WorkerProcess {
  /** True once the worker has read its store. */
  isLoaded = false
  isReady = false
  residentBytes: number | undefined
  /** Undefined until the first report. */
  health: BriefHealth | undefined
  /** True if a SIGHUP arrived before the worker could handle one. */
  private isHangUpPending = false
  private isOver = false
  private readonly child: ChildProcess

  /** `worker` is its number, from 1 to `workers`. `args` are the parent's command line arguments. */
  constructor(worker: number, workers: number, args: ReadonlyArray<string>, events: WorkerEvents) {
    const self = selfCommand()
    const cores = availableParallelism()
    this.child = spawn(self.program, [...self.args, ...args, "--set", `node.worker=${worker}`], {
      stdio: ["ignore", "inherit", "inherit", "ipc"],
      env: {
        ...compilerEnvironment(workers, cores),
        ...memoryEnvironment(worker, workers, cores),
        ...workerEnvironment()
      }
    })
    const ended = (code: number | undefined, signal: string | undefined) => {
      if (this.isOver) return
      this.isOver = true
      events.ended({ code, signal })
    }
    this.child.on("message", (message) => {
      if (Predicate.hasProperty(message, "resident_bytes")) {
        this.residentBytes = Number(message.resident_bytes)
        return events.reportedMemory()
      }
      if (Predicate.hasProperty(message, "health")) {
        this.health = message.health as BriefHealth
        return events.reportedHealth()
      }
      if (message === migratingMessage) return events.migrating()
      if (message === restartMessage) return events.asksToRestart()
      if (!this.isLoaded && message === loadedMessage) {
        this.isLoaded = true
        events.loaded()
      }
      if (message !== readyMessage || this.isReady) return
      this.isReady = true
      if (this.isHangUpPending) this.signal("SIGHUP")
      events.ready()
    })
    this.child.once("exit", (code, signal) => ended(code ?? undefined, signal ?? undefined))
    this.child.once("error", () => ended(undefined, undefined))
  }

  /**
   * Makes the worker reload its settings. During its start, SIGHUP could end it, so the signal waits until the worker
   * listens.
   */
  hangUp(): void {
    if (this.isReady) this.signal("SIGHUP")
    else this.isHangUpPending = true
  }

  tellAllReady(): void {
    this.send(allReadyMessage)
  }

  /** Names the workers that still read their stores. */
  tellLoading(workers: ReadonlyArray<number>): void {
    this.send({ loading: workers.join(", ") })
  }

  tellMemory(isHigh: boolean): void {
    this.send({ memory_is_high: isHigh })
  }

  tellFailing(isFailing: boolean): void {
    this.send({ is_failing: isFailing })
  }

  private send(message: string | object): void {
    // Without a callback, a failed send would be reported as the worker's end. That end is reported later anyway.
    if (!this.isOver) this.child.send(message, () => {})
  }

  /** Does not use child.kill: on Deno that also closes the channel, and then the worker stops. */
  signal(signal: "SIGTERM" | "SIGHUP" | "SIGKILL"): void {
    const { pid } = this.child
    if (pid === undefined || this.isOver) return
    try {
      process.kill(pid, signal)
    } catch {
      // The worker has just ended. Its exit event follows.
    }
  }
}

const parentCheckMillis = 1_000

/** Runs in the worker, before its first message. Stops it when its parent has ended. */
export const endWithParent = (): void => {
  if (process.send === undefined) return
  const { ppid } = process
  // A parent that ends with unread messages resets the channel, and Deno has no event for that.
  const check = setInterval(() => process.ppid !== ppid && end(), parentCheckMillis).unref()
  const end = () => {
    clearInterval(check)
    process.kill(process.pid, "SIGTERM")
  }
  process.once("disconnect", end)
  if (!process.connected) end()
}

/** Runs in the worker. Returns a function that says whether the parent has reported the start of all workers. */
export const hearOfAllWorkers = (): () => boolean => {
  let areReady = false
  process.on("message", (message) => {
    if (message === allReadyMessage) areReady = true
  })
  return () => areReady
}

/** Runs in the worker. Returns a function that says whether the health of any worker is failing. */
export const hearOfFailures = (): () => boolean => {
  let isFailing = false
  process.on("message", (message) => {
    if (Predicate.hasProperty(message, "is_failing")) isFailing = message.is_failing === true
  })
  return () => isFailing
}

/** A frozen parent must not keep the workers from starting. In ms. */
const responseMillis = 3_000
const reminderMillis = 10_000

/** Runs in the worker when it has read its store. Waits for the others, up to `cluster.restart_timeout`. */
export const awaitOtherWorkers = Effect.fnUntraced(function* ({ cluster }: Settings) {
  if (process.send === undefined) return
  let loading: string | undefined
  process.on("message", (message) => {
    if (Predicate.hasProperty(message, "loading")) loading = String(message.loading)
  })
  // Without a callback, a closed channel would crash the worker.
  process.send(loadedMessage, () => {})
  yield* Effect.timeoutOption(until(() => loading !== undefined), responseMillis)
  const remind = Effect.suspend(() => Effect.logWarning("waiting for other workers to start", { workers: loading }))
  const waiting = Effect.raceFirst(until(() => !loading), Effect.forever(Effect.delay(remind, reminderMillis)))
  yield* Effect.timeoutOption(waiting, cluster.restartTimeoutMillis)
  if (!loading) return
  yield* Effect.logError("other workers have not started in time, and their clients are refused", {
    workers: loading,
    limit: "cluster.restart_timeout"
  })
})

/** Runs in the worker. */
export const askParentToRestart = (): void => {
  process.send?.(restartMessage)
}

/** Runs in the worker. */
export const tellParentOfHealth = (health: BriefHealth): void => {
  process.send?.({ health }, () => {})
}

/** Runs in the worker. */
export const tellParentOfMigration = (): void => {
  process.send?.(migratingMessage, () => {})
}

/** Runs in the worker. Reports that it listens. */
export const tellParent = (): void => {
  process.send?.(readyMessage)
}
