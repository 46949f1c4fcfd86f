// Tells the service manager (systemd, by sd_notify) that the broker is ready, reloads, stops or is alive. Used by
// start.ts, reloadSettings.ts and workers/runWorkers.ts. Without NOTIFY_SOCKET nothing is sent. If systemd cannot be
// reached, the broker logs a warning and runs on.
import { Effect, type Scope } from "effect"
import type { ServiceEnvironment } from "../config/environment.ts"
import { notifySocket } from "../platform/notifySocket.ts"

export interface Systemd {
  /** The broker listens, so systemd may start the units that are ordered after it. Also ends `reloading`. */
  readonly ready: (status: string) => Effect.Effect<void>
  /** The broker reads its settings again. The caller has to call `ready` afterwards. */
  readonly reloading: Effect.Effect<void>
  readonly stopping: Effect.Effect<void>
}

const silent: Systemd = { ready: () => Effect.void, reloading: Effect.void, stopping: Effect.void }

/**
 * Until the scope ends, this also reports twice per `watchdogMillis` that the event loop still runs. systemd restarts a
 * silent service.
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
    const alive = Effect.andThen(tell("WATCHDOG=1"), Effect.sleep(watchdogMillis / 2))
    yield* Effect.forkScoped(Effect.forever(alive))
  }
  return {
    ready: (status) => tell(`READY=1\nSTATUS=${status}`),
    reloading: tell("RELOADING=1\nSTATUS=reading the settings again"),
    stopping: tell("STOPPING=1\nSTATUS=stopping")
  }
})
