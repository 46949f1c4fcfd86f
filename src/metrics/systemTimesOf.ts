// The times of an alert by the system clock, for the API and the store.
import type { SteadyClock } from "../base/otp/SteadyClock.ts"
import type { Alert, SystemTimes } from "./Alerts.ts"

/** While the system clock is not set, the broker's clock is the better estimate. */
export const systemTimesOf = (
  { endedAt, lastAt, restored, startedAt }: Alert,
  clock: Pick<SteadyClock, "isSystemSet" | "toSystemTime">
): SystemTimes => {
  const timeOf = (time: number, known: number | null | undefined): number =>
    restored !== undefined && time < restored.at && typeof known === "number"
      ? known
      : Math.round(clock.isSystemSet ? clock.toSystemTime(time) : time)
  const started_at = timeOf(startedAt, restored?.started_at)
  const last_at = Math.max(started_at, timeOf(lastAt, restored?.last_at))
  const ended_at = endedAt === undefined ? null : Math.max(last_at, timeOf(endedAt, restored?.ended_at))
  return { started_at, last_at, ended_at }
}
