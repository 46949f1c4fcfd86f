// The loop of the scheduled backups. It sleeps until one is due or the settings change.
import { Effect, Latch, Layer } from "effect"
import { addHooks } from "../../../manage/feature/Extension.ts"
import { parts, withParts } from "../../../manage/feature/parts.ts"
import { checks } from "../checks.ts"
import { backupGauges } from "../metrics.ts"
import { BackupSchedule } from "./BackupSchedule.ts"
import { ScheduledBackups } from "./BackupStatus.ts"
import { hasLostSchedule } from "./lostSchedule.ts"

/** A timer cannot wait for more than 24 days. */
const maxSleepMillis = 86_400_000

export const layer = Layer.effect(ScheduledBackups)(Effect.gen(function* () {
  const node = yield* parts(
    "currentSettings",
    "engine",
    "journal",
    "live",
    "log",
    "monitor",
    "nodeSettings",
    "scheduler"
  )
  const { currentSettings: settings, engine, journal, live, log, monitor, nodeSettings, scheduler } = node
  const { clock } = scheduler
  const loaded = () => nodeSettings.inForce.base
  const schedule = new BackupSchedule({ clock, loaded, log, settings }, { engine, journal })
  const changed = Latch.makeUnsafe()
  live.onChange((_, { isReload }) => {
    if (!isReload) return
    schedule.retryNow()
    changed.openUnsafe()
  })
  const isOn = () => live.current.backup.directory !== ""
  yield* Effect.forkScoped(Effect.forever(Effect.gen(function* () {
    yield* changed.close
    if (!isOn()) return yield* changed.await
    const waitMillis = yield* schedule.step(live.current.backup)
    yield* Effect.timeoutOption(changed.await, Math.min(waitMillis, maxSleepMillis))
  })))
  const status = () => isOn() || hasLostSchedule(loaded()) ? schedule.status(live.current.backup) : undefined
  const countIn = (directory: string) => schedule.catalog.within(directory).length
  monitor.add(withParts(node, { status }), checks)
  yield* addHooks({
    metrics: () => backupGauges(status()),
    status: () => {
      const found = status()
      if (found === undefined) return {}
      const { failure, isScheduled, lastAt } = found
      const now = clock.toSystemTime(clock.now())
      const state = !isScheduled ? "unscheduled" : failure === undefined ? "ok" : "failing"
      return {
        backup: { state, age_seconds: lastAt === undefined ? null : Math.max(0, Math.floor((now - lastAt) / 1000)) }
      }
    }
  })
  return {
    status,
    countIn,
    describe: Effect.suspend(() => isOn() ? schedule.describe(live.current.backup) : Effect.undefined),
    takeNow: () => {
      if (!isOn()) return false
      schedule.takeNow()
      changed.openUnsafe()
      return true
    }
  }
}))
