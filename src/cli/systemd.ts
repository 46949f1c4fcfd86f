// Tells the service manager (systemd, by sd_notify) that the broker is ready, reloads, stops or is alive, and its
// health. Used by start.ts, reloadSettings.ts and workers/runWorkers.ts. Without NOTIFY_SOCKET nothing is sent. If
// systemd cannot be reached, the broker logs a warning and runs on.
import { Effect, FiberSet, type Scope } from "effect"
import { notifySocket } from "../base/platform/notifySocket.ts"
import type { ServiceEnvironment } from "../config/environment.ts"
import type { BriefHealth } from "../manage/health/nodeHealth.ts"

export interface Systemd {
  /** The broker listens, so systemd may start the units that are ordered after it. Also ends `reloading`. */
  readonly ready: (status: string) => Effect.Effect<void>
  /** The broker reads its settings again. The caller has to call `ready` afterwards. */
  readonly reloading: Effect.Effect<void>
  readonly stopping: Effect.Effect<void>
  /** Adds the health to the status line, now if the broker is ready, and else with the next `ready`. */
  readonly showHealth: (health: BriefHealth) => void
}

const silent: Systemd = {
  ready: () => Effect.void,
  reloading: Effect.void,
  stopping: Effect.void,
  showHealth: () => {}
}

/** As long as `TimeoutStartSec` of the packaged unit. */
const extensionMicros = 10 * 60 * 1e6

/** Returns a function that asks for more time to start. `systemd` reports it later if the manager cannot be reached. */
export const extendingStart = ({ notifySocket: target }: ServiceEnvironment): () => void => {
  let notify: ReturnType<typeof notifySocket>
  return () =>
    void (target !== undefined && (notify ??= notifySocket(target))?.(`EXTEND_TIMEOUT_USEC=${extensionMicros}`))
}

/**
 * Until the scope ends, this also reports three times per `watchdogMillis` that the event loop still runs. systemd
 * restarts a silent service.
 */
export const systemd = Effect.fnUntraced(function* (
  { notifySocket: target, watchdogMillis }: ServiceEnvironment
): Effect.fn.Return<Systemd, never, Scope.Scope> {
  if (target === undefined) return silent
  const notify = notifySocket(target)
  if (notify === undefined) {
    yield* Effect.logWarning(
      "cannot notify the service manager: NOTIFY_SOCKET is invalid, or this runtime cannot send to it",
      { notify_socket: target }
    )
    return silent
  }
  const tell = (text: string) =>
    Effect.flatMap(
      Effect.sync(() => notify(text)),
      (taken) =>
        taken
          ? Effect.void
          : Effect.logWarning("cannot notify the service manager: sending failed", { notify_socket: target, text })
    )
  if (watchdogMillis !== undefined) {
    const alive = Effect.andThen(tell("WATCHDOG=1"), Effect.sleep(watchdogMillis / 3))
    yield* Effect.forkScoped(Effect.forever(alive))
  }
  const fork = yield* FiberSet.makeRuntime()
  let health = "ok"
  /** Set while the broker is ready. */
  let status: string | undefined
  const statusLine = () => `STATUS=${status}, health ${health}`
  const enter = (text: () => string, next?: string) =>
    Effect.suspend(() => {
      status = next
      return tell(text())
    })
  return {
    ready: (text) => enter(() => `READY=1\n${statusLine()}`, text),
    reloading: enter(() => "RELOADING=1\nSTATUS=reading the settings again"),
    stopping: enter(() => "STOPPING=1\nSTATUS=stopping"),
    showHealth: ({ state, titles }) => {
      const former = health
      health = titles.length === 0 ? state : `${state}: ${titles.join("; ")}`
      if (status !== undefined && health !== former) fork(tell(statusLine()))
    }
  }
})
