// The endpoints for alerts. Each node has its own, and the responses cover the cluster.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { alone, merged, missing } from "../../manage/combining.ts"
import { changeOfOne, declared, group } from "../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../manage/errors.ts"
import { pageFields, tenantQuery } from "../../manage/pages.ts"
import { concernKinds, severities } from "../../metrics/AlertKind.ts"
import { type AlertRow, healthStates } from "../../metrics/AlertRow.ts"
import { combinedActive, combinedHistory, type ShownAlert } from "./combineAlerts.ts"

const alertFields = {
  id: Schema.String,
  node: Schema.String,
  kind: Schema.String,
  subject: Schema.String,
  severity: Schema.Literals(severities),
  title: Schema.String,
  message: Schema.String,
  advice: Schema.String,
  manual: Schema.String,
  started_at: Schema.Finite,
  last_at: Schema.Finite,
  ended_at: Schema.NullOr(Schema.Finite),
  count: Schema.Finite,
  needs_acknowledgement: Schema.Boolean,
  acknowledged_by: Schema.NullOr(Schema.String),
  silenced: Schema.Boolean,
  client_id: Schema.optionalKey(Schema.String),
  tenant: Schema.optionalKey(Schema.String),
  affected: Schema.optionalKey(Schema.Array(Schema.Struct({
    subject: Schema.String,
    name: Schema.NullOr(Schema.String),
    state: Schema.String,
    cause: Schema.String,
    reason: Schema.String,
    advice: Schema.String,
    since: Schema.Finite,
    values: Schema.optionalKey(Schema.String),
    sequence: Schema.Finite
  }))),
  outage: Schema.optionalKey(Schema.Struct({
    watch: Schema.String,
    common: Schema.Array(Schema.Struct({ by: Schema.String, value: Schema.String }))
  }))
}

export const Alert: Schema.Codec<AlertRow> = Schema.Struct(alertFields)

const ActiveAlert: Schema.Codec<ShownAlert> = Schema.Struct({
  ...alertFields,
  also_on: Schema.optional(Schema.Array(Schema.String))
})

export const ActiveAlerts = Schema.Struct({
  health: Schema.Literals(healthStates),
  /** The number of active alerts, including those that the list has no room for. */
  total: Schema.Int,
  alerts: Schema.Array(ActiveAlert),
  missing
})
export type ActiveAlerts = typeof ActiveAlerts.Type

const selection = { kind: Schema.optional(Schema.String), subject: Schema.optional(Schema.String) }

const historyQuery = {
  ...tenantQuery,
  ...selection,
  /** Selects the subjects that contain this text. */
  search: Schema.optional(Schema.String),
  limit: Schema.optional(Schema.FiniteFromString),
  after: Schema.optional(Schema.String)
}

export const AlertHistory = Schema.Struct({
  ...pageFields,
  /** The largest number of alerts on this page. */
  limit: Schema.Int,
  alerts: Schema.Array(Alert)
})
export type AlertHistory = typeof AlertHistory.Type

const Cleared = Schema.Struct({ deleted: Schema.Int, missing })

export const AlertKinds = Schema.Struct({
  kinds: Schema.Array(Schema.Struct({
    name: Schema.String,
    severity: Schema.Literals(severities),
    title: Schema.String,
    advice: Schema.String,
    manual: Schema.String,
    needs_acknowledgement: Schema.Boolean,
    /** The kind that its alerts have in /attention. */
    concern: Schema.Literals(concernKinds)
  }))
})
export type AlertKinds = typeof AlertKinds.Type

/** A request has exactly one of these fields. */
export const Acknowledgement = Schema.Struct({
  alerts: Schema.optional(Schema.Array(Schema.Struct({
    id: Schema.String,
    /** The count that the operator has seen. Later losses stay active, as a new alert. */
    count: Schema.optional(Schema.Int.check(Schema.isGreaterThan(0)))
  }))),
  kind: Schema.optional(Schema.String),
  all: Schema.optional(Schema.Literal(true))
})
export type Acknowledgement = typeof Acknowledgement.Type

export const Acknowledged = Schema.Struct({
  acknowledged: Schema.Array(Alert),
  /** The number of alerts that still need an acknowledgement. */
  remaining: Schema.Int,
  missing
})
export type Acknowledged = typeof Acknowledged.Type

export const Silence = Schema.Struct({
  /** Null for all kinds. */
  kind: Schema.NullOr(Schema.String),
  /** Null for all subjects. */
  subject: Schema.NullOr(Schema.String),
  is_pattern: Schema.optionalKey(Schema.Boolean),
  note: Schema.String,
  /** The principal, such as "ctl" or "account alice". */
  by: Schema.String,
  since: Schema.Finite,
  /** Null for a silence without end. */
  until: Schema.NullOr(Schema.Finite)
})
export type Silence = typeof Silence.Type

export const Silences = Schema.Struct({ silences: Schema.Array(Silence) })
export type Silences = typeof Silences.Type

const SilenceMatches = Schema.Struct({ alerts: Schema.Int, devices: Schema.Int, missing })

export const NewSilence = Schema.Struct({
  kind: Schema.optional(Schema.NullOr(Schema.String)),
  subject: Schema.optional(Schema.NullOr(Schema.String)),
  /** True if * in the subject stands for any text. */
  is_pattern: Schema.optional(Schema.Boolean),
  note: Schema.optional(Schema.String),
  /** Null for a silence without end. */
  milliseconds: Schema.NullOr(Schema.Finite)
})
export type NewSilence = typeof NewSilence.Type

export const AlertsApi = group("alerts", {
  prefix: "/api/v1/alerts",
  summary: "Alerts",
  description: "What is lost, refused or at risk."
}, [
  HttpApiEndpoint.get("active", "/", { query: tenantQuery, success: ActiveAlerts, error: NotFound }).pipe(declared({
    summary: "List the active alerts",
    description:
      "Returns at most 1,000 alerts, the most severe first and the silenced ones last. health is ok, degraded or failing. If several nodes have an alert of the same kind and subject, also_on names the further nodes. Alerts about lost messages are listed for each node.",
    forTenants: "Only the alerts about one of the tenant's devices.",
    combining: merged<ActiveAlerts>("members", combinedActive)
  })),
  HttpApiEndpoint.get("history", "/history", { query: historyQuery, success: AlertHistory, error: [Invalid, NotFound] })
    .pipe(
      declared({
        summary: "List the alerts that have ended",
        description:
          "The latest end comes first. Each node keeps 1,000 alerts, also across a restart. kind and subject select alerts, and search finds a part of the subject. limit is 100 by default and at most 1,000. next in the response is the value of after for the next page.",
        forTenants: "Only the alerts about one of the tenant's devices.",
        combining: merged<AlertHistory>("members", combinedHistory)
      })
    ),
  HttpApiEndpoint.delete("clearHistory", "/history", { success: Cleared, error: Refused }).pipe(declared({
    summary: "Delete the alerts that have ended",
    description: "Clears the history of all nodes. Active alerts stay.",
    combining: merged<typeof Cleared.Type>("members", (all) => ({ deleted: sumOf(all, ({ deleted }) => deleted) }))
  })),
  HttpApiEndpoint.get("kinds", "/kinds", { success: AlertKinds }).pipe(declared({
    summary: "List the kinds of alerts",
    description: "Channels and silences select alerts by these names.",
    forTenants: "The kinds are the same on every broker.",
    combining: alone
  })),
  HttpApiEndpoint.post("acknowledge", "/acknowledge", {
    payload: Acknowledgement.annotate({ examples: [{ alerts: [{ id: "3f9c01a7be52", count: 120 }] }] }),
    success: Acknowledged,
    error: [Invalid, Refused]
  }).pipe(declared({
    summary: "Acknowledge alerts about lost messages",
    description:
      "Ends the alerts on whichever node has them, and returns them. Give one of alerts, kind and all. With the count that you have seen in an entry of alerts, later losses stay active as a new alert. An id that is not active or needs no acknowledgement is left out of the response.",
    combining: merged<Acknowledged>("members", (all) => ({
      acknowledged: all.flatMap(({ acknowledged }) => acknowledged),
      remaining: sumOf(all, ({ remaining }) => remaining)
    }))
  })),
  HttpApiEndpoint.get("silences", "/silences", { success: Silences }).pipe(declared({
    summary: "List the silences",
    description: "Returns the silences in force, the oldest first. All nodes have the same ones.",
    combining: alone
  })),
  HttpApiEndpoint.get("matches", "/silences/matches", {
    query: { ...selection, is_pattern: Schema.optional(Schema.Literals(["true", "false"])) },
    success: SilenceMatches
  }).pipe(declared({
    summary: "Count what a silence would match",
    description: "Returns the number of active alerts with this kind and subject, and of devices with this subject.",
    combining: merged<typeof SilenceMatches.Type>("members", (all) => ({
      alerts: sumOf(all, ({ alerts }) => alerts),
      devices: sumOf(all, ({ devices }) => devices)
    }))
  })),
  HttpApiEndpoint.post("silence", "/silences", {
    payload: NewSilence.annotate({ examples: [{ subject: "example-subject", milliseconds: 3_600_000 }] }),
    success: Silence,
    error: [Invalid, Refused]
  })
    .pipe(declared({
      summary: "Silence a kind of alert, a subject, or both",
      description:
        "Silenced alerts are still listed, but reach no channel and do not degrade health. A silence of the same kind and subject is replaced. With is_pattern, * in the subject stands for any text. milliseconds is null for a silence without end.",
      combining: alone
    })),
  HttpApiEndpoint.delete("unsilence", "/silences", { query: selection, ...changeOfOne }).pipe(declared({
    summary: "Remove a silence",
    description: "kind and subject name the silence, as in the list. Leave out the one that is null.",
    combining: alone,
    exampleQuery: { subject: "example-subject" }
  }))
])
