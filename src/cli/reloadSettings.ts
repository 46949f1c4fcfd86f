// Reads the settings again and applies them to the running broker. start.ts uses it for SIGHUP and `emqttd ctl reload`.
// No failure, not even a crash in this code, stops the broker or prevents the next reload.
import { Cause, Effect, Queue, Semaphore } from "effect"
import { onHangUp } from "../base/platform/Signals.ts"
import { type LoadedSettings, lostSettings, SettingsInvalid } from "../config/loadSettings.ts"
import type { Reloaded, ReloadPreview } from "../manage/node/api.ts"
import type { Systemd } from "./systemd.ts"

/**
 * Collects SIGHUP signals until the scope ends, and returns an effect that waits for one. So a signal during the start
 * causes a reload after the start, instead of ending the process. Several waiting signals cause one reload.
 */
export const collectHangUps = Effect.gen(function* () {
  const hangUps = yield* Queue.sliding<void>(1)
  yield* Effect.acquireRelease(
    Effect.sync(() => onHangUp(() => void Queue.offerUnsafe(hangUps, undefined))),
    (stopListening) => Effect.sync(stopListening)
  )
  return { hangUp: Queue.take(hangUps) }
})

/**
 * Returns the effect that reloads. `first` has the settings that the broker started with; `again` reads them from the
 * same sources. Reloads run one after the other.
 */
export const reloadSettings = <R>(
  reload: (next: LoadedSettings) => Effect.Effect<Reloaded, SettingsInvalid>,
  manager: Systemd,
  first: LoadedSettings,
  again: Effect.Effect<LoadedSettings, SettingsInvalid, R>
): Effect.Effect<Reloaded, never, R> => {
  let inForce = first
  const read = Effect.gen(function* () {
    const next = yield* readAfter(inForce, again)
    const reloaded = yield* reload(next)
    inForce = next
    return reloaded
  }).pipe(
    Effect.catchTag("SettingsInvalid", ({ errors }) => notChanged(errors)),
    Effect.catchCause((cause) =>
      Cause.hasInterruptsOnly(cause)
        ? Effect.failCause(cause)
        : Effect.as(Effect.logError("reading the settings again failed", cause), {
          faults: [`reading the settings again failed: ${String(Cause.squash(cause))}`],
          need_restart: []
        })
    )
  )
  const announced = manager.reloading.pipe(
    Effect.andThen(read),
    Effect.tap(({ faults }) => manager.ready(faults.length === 0 ? "settings read again" : "settings have errors"))
  )
  return Semaphore.makeUnsafe(1).withPermits(1)(announced)
}

export const previewReload = <R>(
  preview: (next: LoadedSettings) => Effect.Effect<ReloadPreview, SettingsInvalid>,
  inForce: LoadedSettings,
  again: Effect.Effect<LoadedSettings, SettingsInvalid, R>
): Effect.Effect<ReloadPreview, never, R> =>
  Effect.catch(
    Effect.flatMap(readAfter(inForce, again), preview),
    ({ errors }) =>
      Effect.succeed({ effects: [], closes: [], costs: [], disconnects: 0, need_restart: [], faults: errors })
  )

const readAfter = <R>(inForce: LoadedSettings, again: Effect.Effect<LoadedSettings, SettingsInvalid, R>) =>
  Effect.tap(again, (next) => {
    const lost = lostSettings(inForce, next)
    return lost === undefined ? Effect.void : new SettingsInvalid({ errors: [lost] })
  })

const notChanged = (errors: ReadonlyArray<string>): Effect.Effect<Reloaded> => {
  const lines = errors.map((error) => `settings not changed: ${error}`)
  return Effect.as(Effect.forEach(lines, (line) => Effect.logError(line)), { faults: lines, need_restart: [] })
}
