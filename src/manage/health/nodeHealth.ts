// The health of this node, as its active alerts show it: for /status, systemd and the metrics.
import { severities, type Severity } from "../../metrics/AlertKind.ts"
import { type AlertRow, healthOf, type HealthState } from "../../metrics/AlertRow.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { activeRows } from "./alertRows.ts"

export interface AlertHealth {
  readonly state: HealthState
  /** One line for each kind of alert that makes the state worse than ok, the most severe first. */
  readonly causes: ReadonlyArray<string>
  /** The number of active alerts that are not silenced. */
  readonly alerts: Readonly<Record<Severity, number>>
}

/** Health without subjects. So it has no text of a client, and changes rarely. */
export interface BriefHealth {
  readonly state: HealthState
  readonly titles: ReadonlyArray<string>
}

export type HealthListener = (health: BriefHealth) => void

/** The alerts that count for health, by their titles. */
const byTitle = (rows: ReadonlyArray<AlertRow>): ReadonlyMap<string, ReadonlyArray<AlertRow>> =>
  Map.groupBy(
    rows.filter((row) => healthOf([row]) !== "ok")
      .sort((one, other) => severities.indexOf(other.severity) - severities.indexOf(one.severity)),
    ({ title }) => title
  )

export const alertHealth = (node: Parts<"builtIn" | "currentSettings" | "log" | "scheduler">): AlertHealth => {
  const rows = activeRows(node)
  const countOf = (severity: Severity) => rows.filter((row) => !row.silenced && row.severity === severity).length
  return {
    state: healthOf(rows),
    causes: Array.from(
      byTitle(rows),
      ([title, all]) =>
        `${title}: ${all[0]?.subject}${all.length > 1 ? ` and ${all.length - 1} more on ${nodeName(node)}` : ""}`
    ),
    alerts: {
      critical: countOf("critical"),
      error: countOf("error"),
      warning: countOf("warning"),
      info: countOf("info")
    }
  }
}

/** Calls the listener now, and after each change. */
export const followHealth = (
  node: Parts<"builtIn" | "currentSettings" | "log" | "monitor" | "scheduler">,
  listener: HealthListener
): void => {
  let told: string | undefined
  const tell = () => {
    const rows = activeRows(node)
    const health = { state: healthOf(rows), titles: [...byTitle(rows).keys()] }
    const text = JSON.stringify(health)
    if (text !== told) listener(health)
    told = text
  }
  node.monitor.afterRound.listen(tell)
  tell()
}
