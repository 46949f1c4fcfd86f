// The active alerts of all nodes, and the health that follows from them.
import { isOpen } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { inTenant } from "../../../dashboard/state/tenants.ts"
import type { JointStatus } from "../../../manage/node/api.ts"
import type { HealthState } from "../../../metrics/AlertRow.ts"
import type { ActiveAlerts } from "../api.ts"

export type ActiveAlert = ActiveAlerts["alerts"][number]

/** True if the alert leaves health ok. */
export const isQuiet = ({ severity, silenced }: ActiveAlert): boolean =>
  severity === "info" || (silenced && severity !== "critical")

/** The broker lists silenced alerts last, but a critical one is the reason for failing health. */
const urgencyOf = ({ severity }: ActiveAlert): number => Number(severity === "critical")

export const useActiveAlerts = (tenant?: string) => {
  const { error, value } = useLive<ActiveAlerts>(inTenant("alerts", tenant))
  const { error: statusError, value: status } = useLive<JointStatus>("status")
  const absent = [...value?.missing ?? [], ...status?.missing ?? []]
  const missing = [...new Map(absent.map((one) => [one.node, one])).values()]
  const isFailing = value?.health === "failing" || status?.health.ok === false
  const isOk = value?.health === "ok" && missing.length === 0
  const health: HealthState | undefined = value && (status || !isOpen("status"))
    ? (isFailing ? "failing" : isOk ? "ok" : "degraded")
    : undefined
  return {
    status,
    error: error ?? statusError,
    health,
    missing,
    /** The most severe comes first. Undefined until the response is there. */
    alerts: value && [...value.alerts].sort((one, other) => urgencyOf(other) - urgencyOf(one)),
    unlisted: value === undefined ? 0 : value.total - value.alerts.length
  }
}
