// Lists the active alerts of this node in short, for `/api/v1/attention`.
import { strangersRefused } from "../../access/alerts.ts"
import { clientLoop, clientsReconnecting } from "../../broker/connection/alerts.ts"
import { concernKinds, severities } from "../../metrics/AlertKind.ts"
import { type Alert, type Finding, severityOf } from "../../metrics/Alerts.ts"
import { reconnectingClients, refusedAddresses } from "../clients/checks.ts"
import { alertRow } from "../health/alertRows.ts"
import { wholeBroker } from "../Scope.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import type { Concern } from "./api.ts"

const maxOfKind = 5

const rankOf = (alert: Alert): number => severities.indexOf(severityOf(alert))

/** Within a kind of concern, the most severe alerts come first, and then those with the largest counts. */
export const concernsOf = (
  node: Parts<"builtIn" | "currentSettings" | "recorders" | "scheduler" | "services">
): ReadonlyArray<Concern> => {
  const ofAlerts = node.services.log.alerts.active
    .filter(({ kind }) => !summing.includes(kind))
    .toSorted((one, other) => rankOf(other) - rankOf(one) || other.count - one.count)
    .flatMap((alert): ReadonlyArray<Concern> => {
      const row = alertRow(node, alert)
      const { advice, client_id, manual, message, severity, subject, tenant } = row
      return row.silenced ? [] : [{
        node: nodeName(node),
        kind: alert.kind.concern,
        subject,
        message,
        since: row.started_at,
        client_id,
        ...tenant !== undefined && { tenant },
        alert_id: row.id,
        alert_kind: row.kind,
        severity,
        advice,
        manual
      }]
    })
  const all = ofAlerts.concat(detailsOf(node))
  return concernKinds.flatMap((kind) => all.filter((one) => one.kind === kind).slice(0, maxOfKind))
}

/** Such an alert sums up many addresses or clients, and this list has a row for each instead. */
const summing = [strangersRefused, clientsReconnecting]

/** A row names the alert that covers it. A few refusals have none. */
const detailsOf = (
  node: Parts<"builtIn" | "currentSettings" | "recorders" | "scheduler" | "services">
): ReadonlyArray<Concern> => {
  const { log: { alerts: { active } }, scheduler: { clock, now } } = node.services
  const reconnecting = [...reconnectingClients(node)].filter(({ kind }) => kind !== clientLoop).slice(0, maxOfKind)
  const rowsOf = (kind: Concern["kind"], findings: ReadonlyArray<Finding>) =>
    findings.flatMap(({ clientId, kind: alertKind, message, since = now, subject }): ReadonlyArray<Concern> => {
      const alert = active.find((one) => one.kind === alertKind)
      const row = alert && alertRow(node, alert)
      if (row?.silenced === true) return []
      const { advice, manual, name, severity } = alertKind
      return [{
        node: nodeName(node),
        kind,
        subject,
        message,
        since: Math.round(clock.toSystemTime(since)),
        ...clientId !== undefined && wholeBroker.client(clientId),
        alert_id: row?.id,
        alert_kind: name,
        severity,
        advice,
        manual
      }]
    })
  return [...rowsOf("reconnecting", reconnecting), ...rowsOf("refused", refusedAddresses(node))]
}
