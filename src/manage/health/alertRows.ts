// Turns the alerts of this node into rows.
import { shownClient, shownId, shownTenant } from "../../config/sessionIds.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { type AlertRow, othersInRow } from "../../metrics/AlertRow.ts"
import { type Alert, thisNode } from "../../metrics/Alerts.ts"
import { otherSubjects, shownSubject } from "../../metrics/AlertSlots.ts"
import { systemTimesOf } from "../../metrics/systemTimesOf.ts"
import type { Scope } from "../Scope.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { silenceKind, silenceOf } from "./Silence.ts"

const subjectOf = (node: Parts<"currentSettings">, { subject }: Pick<Alert, "subject">): string =>
  subject === thisNode ? nodeName(node) : subject === otherSubjects ? othersInRow : shownSubject(subject)

/** In ms since 1970. */
export const systemNow = ({ scheduler: { clock } }: Parts<"scheduler">): number => clock.toSystemTime(clock.now())

/** The name of a node with workers stands for all of them. */
export const isSilenced = (
  node: Parts<"builtIn" | "currentSettings" | "scheduler">,
  alert: Pick<Alert, "kind" | "subject">
): boolean => {
  const silences = node.builtIn.records.of(silenceKind)
  if (silences.size === 0) return false
  const subject = subjectOf(node, alert)
  const subjects = [null, subject, alert.subject === thisNode ? nodeOfWorker(subject) : null]
  return subjects.some((one) => silenceOf(silences, alert.kind.name, one ?? null, systemNow(node)) !== undefined)
}

export const alertRow = (node: Parts<"builtIn" | "currentSettings" | "scheduler">, alert: Alert): AlertRow => {
  const { count, detail, kind } = alert
  return {
    id: alert.id,
    node: alert.node ?? nodeName(node),
    kind: kind.name,
    subject: subjectOf(node, alert),
    severity: kind.severity,
    title: kind.title,
    message: kind.describe?.(count, detail) ?? detail,
    advice: kind.advice,
    manual: kind.manual,
    ...alert.own,
    ...systemTimesOf(alert, node.scheduler.clock),
    count,
    needs_acknowledgement: kind.ends === "acknowledgement",
    acknowledged_by: alert.acknowledgedBy ?? null,
    silenced: alert.own?.silenced === true || isSilenced(node, alert),
    ...alert.clientId === undefined
      ? {}
      : { ...alert.own?.outage === undefined && { client_id: shownId(alert.clientId) }, ...shownTenant(alert.clientId) }
  }
}

export const activeRows = (node: Parts<"builtIn" | "currentSettings" | "log" | "scheduler">): ReadonlyArray<AlertRow> =>
  node.log.alerts.active.map((alert) => alertRow(node, alert))

/** A tenant gets the alerts whose subject is one of its clients. Those about several clients may name others. */
export const rowsIn = (
  node: Parts<"builtIn" | "currentSettings" | "scheduler">,
  scope: Scope,
  alerts: ReadonlyArray<Alert>
): ReadonlyArray<AlertRow> =>
  alerts.flatMap((alert) => {
    const { clientId = "", subject } = alert
    if (!scope.has(clientId)) return []
    if (!scope.isConfined) return alertRow(node, alert)
    if (shownSubject(subject) !== shownClient(clientId)) return []
    const { tenant: _, ...row } = alertRow(node, alert)
    const { adviceForTenant = String } = alert.kind
    return {
      ...row,
      subject: shownId(clientId),
      advice: adviceForTenant(row.advice),
      ...row.affected && { affected: row.affected.map((one) => ({ ...one, advice: adviceForTenant(one.advice) })) },
      acknowledged_by: row.acknowledged_by && "the operator"
    }
  })
