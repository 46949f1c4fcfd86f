// Announces the starts and ends of this node's alerts to `$SYS`, message rules and the host program. It runs after the
// rounds of the monitor, so it is outside the turn that has raised an alert, and a flapping one costs little.
// Invariant: the start and the end of one alert alternate, and a silence holds back only a start.
import type { AlertRow } from "../../metrics/AlertRow.ts"
import type { Alert } from "../../metrics/Alerts.ts"
import type { Parts } from "../server/NodeParts.ts"
import { alertRow } from "./alertRows.ts"

/** Returns the function for each round. The alerts of an earlier run or of another member were announced there. */
export const announceAlerts = (
  node: Parts<"builtIn" | "currentSettings" | "extensions" | "scheduler" | "services">
): () => void => {
  const { alerts } = node.services.log
  const isOpen = new WeakMap<Alert, boolean>()
  /** The alerts that have ended since the last round. */
  const ended = new Set<Alert>()
  /** The rest of an alert that was acknowledged in part has the times of its past, but is new. */
  const begun = new WeakSet<Alert>()
  alerts.changed.listen((alert) => void (alert.endedAt === undefined ? begun.add(alert) : ended.add(alert)))

  const wasAnnounced = (alert: Alert) => isOpen.get(alert) ?? (alert.restored !== undefined && !begun.has(alert))
  const announce = (alert: Alert, row: AlertRow) => {
    isOpen.set(alert, row.ended_at === null)
    // Otherwise the end of such an alert would reach its subject, fail there, and begin the alert again.
    if (!node.extensions.hooks.some((hooks) => hooks.readsAlerts?.(row.subject))) alerts.announced.emit(row)
  }
  const announceStart = (alert: Alert) => {
    const row = wasAnnounced(alert) ? undefined : alertRow(node, alert)
    if (row?.silenced === false) announce(alert, { ...row, ended_at: null, acknowledged_by: null })
  }
  return () => {
    const due = [...ended].filter(({ endedAt }) => endedAt !== undefined)
    ended.clear()
    for (const alert of due) {
      announceStart(alert)
      if (wasAnnounced(alert)) announce(alert, alertRow(node, alert))
    }
    for (const alert of alerts.active) announceStart(alert)
  }
}
