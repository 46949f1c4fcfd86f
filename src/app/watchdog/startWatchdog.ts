// Starts the watchdog. The event loop counts beats in shared memory, and a thread ends the process when they stop. Then
// systemd, the container's runtime or the parent of the workers starts the broker again.
import { Effect, type Scope } from "effect"
import { clearTimeout, setTimeout } from "node:timers"
import { quietMillis, untilBeat } from "../../base/otp/beats.ts"
import { threads } from "../../base/platform/threads.ts"
import { serviceEnvironment } from "../../config/environment.ts"
import { upkeepFailed } from "../../metrics/generalAlerts.ts"
import type { Foundation } from "../start/makeFoundation.ts"

/** The data of the thread. */
export interface Watch {
  readonly beats: Int32Array
  /** 1 ends the thread. */
  readonly isOver: Int32Array
  /** The memory of `RunningTask`. */
  readonly runningTask: Uint8Array
  readonly checkMillis: number
  readonly limitMillis: number
  /** The setting from which `limitMillis` comes. */
  readonly limit: "node.watchdog" | "WatchdogSec"
  readonly isJson: boolean
}

const checksPerLimit = 10

export const startWatchdog = Effect.fnUntraced(function* (
  { log, scheduler, settings }: Pick<Foundation, "log" | "scheduler" | "settings">
): Effect.fn.Return<void, never, Scope.Scope> {
  const { watchdogMillis } = settings.node
  if (watchdogMillis === Infinity) return
  // systemd cannot name the actor, so this watchdog has to come first. When a hang begins, up to a third of systemd's
  // time has passed (cli/systemd.ts).
  const limitMillis = Math.min(watchdogMillis, (serviceEnvironment().watchdogMillis ?? Infinity) / 2)
  const watch: Watch = {
    beats: new Int32Array(new SharedArrayBuffer(4)),
    isOver: new Int32Array(new SharedArrayBuffer(4)),
    runningTask: scheduler.runningTask.memory,
    checkMillis: limitMillis / checksPerLimit,
    limitMillis,
    limit: limitMillis < watchdogMillis ? "WatchdogSec" : "node.watchdog",
    isJson: settings.log.format === "json"
  }
  const thread = threads.startLean(import.meta.url, "./watchdogThread.ts", watch)
  thread.unref()
  thread.on("error", (error) => log.error("the watchdog has failed", { reason: String(error) }, upkeepFailed))
  // On a quiet beat the event loop is awake anyway.
  const beatMillis = Math.min(watch.checkMillis, quietMillis)
  const beat = (): void => {
    Atomics.add(watch.beats, 0, 1)
    timer = setTimeout(beat, untilBeat(scheduler.clock.now(), beatMillis))
  }
  let timer = setTimeout(beat, 0)
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      clearTimeout(timer)
      Atomics.store(watch.isOver, 0, 1)
      Atomics.notify(watch.isOver, 0)
      void thread.terminate()
    })
  )
})
