// The loop of the scheduled backups. It sleeps until one is due or the settings change. The code of the schedule is
// loaded only if `backup.directory` is set.
import { Effect, Latch } from "effect"
import type { BackupStatus } from "../../../manage/server/ManagedNode.ts"
import type { LiveSettings } from "../../../manage/config/LiveSettings.ts"
import type { Foundation } from "../../../app/makeFoundation.ts"
import type { DurableStore } from "../../../app/store/openStore.ts"
import type { BackupSchedule } from "./BackupSchedule.ts"

/** A timer cannot wait for more than 24 days. */
const maxSleepMillis = 86_400_000

export interface Backups {
  /** Undefined without scheduled backups. */
  readonly status: () => BackupStatus | undefined
  readonly run: Effect.Effect<never>
}

export const makeBackups = (foundation: Foundation, store: DurableStore, live: LiveSettings): Backups => {
  const changed = Latch.makeUnsafe()
  let schedule: BackupSchedule | undefined
  live.onChange((_, { isReload }) => {
    if (!isReload) return
    schedule?.retryNow()
    changed.openUnsafe()
  })
  const isOn = () => live.current.backup.directory !== ""
  const step = Effect.gen(function* () {
    yield* changed.close
    if (!isOn()) return yield* changed.await
    schedule ??= new (yield* Effect.promise(() => import("./BackupSchedule.ts"))).BackupSchedule(foundation, store)
    const waitMillis = yield* schedule.step(live.current.backup)
    yield* Effect.timeoutOption(changed.await, Math.min(waitMillis, maxSleepMillis))
  })
  return { status: () => isOn() ? schedule?.status(live.current.backup) : undefined, run: Effect.forever(step) }
}
