// An alert as the store and a hand-over have it. Its times are those of the system clock, so they mean the same on
// another node, and after a downtime that the broker's clock has not counted.
import { Schema } from "effect"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { type AlertKind, fiveMinutes, severities } from "../../metrics/AlertKind.ts"
import { type Alert, severityOf } from "../../metrics/Alerts.ts"
import { systemTimesOf } from "../../metrics/systemTimesOf.ts"
import { jsonCodec } from "../../store/RecordKind.ts"

const AlertRecord = Schema.Struct({
  id: Schema.String,
  kind: Schema.String,
  subject: Schema.String,
  started_at: Schema.Finite,
  last_at: Schema.Finite,
  ended_at: Schema.NullOr(Schema.Finite),
  count: Schema.Finite,
  detail: Schema.String,
  client_id: Schema.optionalKey(Schema.String),
  acknowledged_by: Schema.optionalKey(Schema.String),
  node: Schema.optionalKey(Schema.String),
  // A release that does not know the kind shows these.
  severity: Schema.Literals(severities),
  title: Schema.String,
  is_loss: Schema.Boolean
})
export type AlertRecord = typeof AlertRecord.Type

export const alertCodec = jsonCodec(AlertRecord)

type Clock = Pick<SteadyClock, "fromSystemTime" | "isSystemSet" | "now" | "toSystemTime">

export const recordOfAlert = (alert: Alert, clock: Clock): AlertRecord => {
  const { acknowledgedBy, clientId, count, detail, id, kind, node, subject } = alert
  return {
    id,
    kind: kind.name,
    subject,
    ...systemTimesOf(alert, clock),
    count,
    detail,
    ...clientId === undefined ? {} : { client_id: clientId },
    ...acknowledgedBy === undefined ? {} : { acknowledged_by: acknowledgedBy },
    ...node === undefined ? {} : { node },
    severity: severityOf(alert),
    title: kind.title,
    is_loss: kind.ends === "acknowledgement"
  }
}

export const alertOfRecord = (record: AlertRecord, clock: Clock, alertKinds: ReadonlyMap<string, AlertKind>): Alert => {
  const { count, detail, ended_at, id, last_at, node, started_at, subject } = record
  const at = clock.now()
  const past = (time: number) => Math.min(at - 1, clock.fromSystemTime(time))
  const kind = alertKinds.get(record.kind) ?? getOrInsert(laterKinds, record.kind, () => laterKind(record))
  return {
    id,
    kind,
    ...record.severity === kind.severity ? {} : { own: { severity: record.severity } },
    subject,
    startedAt: past(started_at),
    lastAt: past(last_at),
    endedAt: ended_at === null ? undefined : past(ended_at),
    count,
    detail,
    clientId: record.client_id,
    acknowledgedBy: record.acknowledged_by,
    node,
    restored: { at, started_at, last_at, ended_at }
  }
}

/** The kinds of other releases, by their names. */
const laterKinds = new Map<string, AlertKind>()

const laterKind = ({ is_loss, kind: name, severity, title }: AlertRecord): AlertKind => ({
  name,
  severity,
  title,
  advice: "Another release has raised this alert. Its manual says what to do.",
  manual: "docs/reference/alerts.md",
  ends: is_loss ? "acknowledgement" : fiveMinutes,
  concern: is_loss ? "dropped" : "store",
  describe: (count, detail) => `${detail} (count: ${count})`
})
