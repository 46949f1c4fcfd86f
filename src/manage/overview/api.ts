// The endpoints that say how the broker is doing: its load, and what needs attention.
import { Record, Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { concernKinds, severities } from "../../metrics/AlertKind.ts"
import { type All, merged, missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { curveNames, curveRanges, joinValues, rounded } from "./curveNames.ts"

export const Load = Schema.Struct({
  clients: Schema.Finite,
  in_per_second: Schema.Finite,
  out_per_second: Schema.Finite,
  /** A message counts once for each subscriber or node that did not get it. */
  dropped_per_second: Schema.Finite
})

/** `connects` is the number of accepted connections since the start. */
export const CurrentLoad = Schema.Struct({ ...Load.fields, connects: Schema.Finite, missing })

const Series = Schema.Array(Schema.Finite)

/** Each list has one value for each step. The last one is for the step that has ended at `until`. */
export const LoadHistory = Schema.Struct({
  until: Schema.Finite,
  step_seconds: Schema.Int,
  clients: Series,
  in_per_second: Series,
  out_per_second: Series,
  dropped_per_second: Series,
  missing
})

export const CurvesResponse = Schema.Struct({
  /** The end of the last step. That step may still be running. */
  until: Schema.Finite,
  step_seconds: Schema.Int,
  /** Each curve has the mean of each step, the oldest first. Null: the broker was down, or does not know the figure. */
  curves: Schema.Record(Schema.String, Schema.Array(Schema.NullOr(Schema.Finite))),
  /** The number of bridges, message rules and streams that have no curves, because there are too many. */
  left_out: Schema.Int,
  missing
})

const curvesQuery = {
  range: Schema.optional(Schema.Literals(Record.keys(curveRanges))),
  kind: Schema.optional(Schema.Literals(Record.keys(curveNames))),
  /** The name of the bridge, message rule or stream. */
  name: Schema.optional(Schema.String)
}

export const Concern = Schema.Struct({
  node: Schema.String,
  kind: Schema.Literals(concernKinds),
  /** The name of the affected part, such as a setting, a bridge, a client id or an address. */
  subject: Schema.String,
  /** The problem, in words. */
  message: Schema.String,
  /** Null if the node does not know when it began. */
  since: Schema.NullOr(Schema.Finite),
  /** The events of this client have the details. */
  client_id: Schema.optional(Schema.String),
  /** The tenant of that client. */
  tenant: Schema.optional(Schema.String),
  /** These fields are those of the alert. A few refusals raise none, so their rows have no id. */
  alert_id: Schema.optional(Schema.String),
  alert_kind: Schema.String,
  severity: Schema.Literals(severities),
  advice: Schema.String,
  manual: Schema.String
})

export const Attention = Schema.Struct({ concerns: Schema.Array(Concern), missing })

export type Load = typeof Load.Type
export type CurrentLoad = typeof CurrentLoad.Type
export type LoadHistory = typeof LoadHistory.Type
export type CurvesResponse = typeof CurvesResponse.Type
export type Concern = typeof Concern.Type
export type Attention = typeof Attention.Type

const maxRows = 200

const eachFigure = <A>(of: (name: keyof Load) => A): Record<keyof Load, A> => ({
  clients: of("clients"),
  in_per_second: of("in_per_second"),
  out_per_second: of("out_per_second"),
  dropped_per_second: of("dropped_per_second")
})

export const combinedLoad = (all: All<CurrentLoad>): CurrentLoad => ({
  ...eachFigure((name) => sumOf(all, (load) => load[name])),
  connects: sumOf(all, ({ connects }) => connects)
})

/** The lists are aligned at their last values and then added up. So the clocks of the nodes need not agree. */
export const combinedHistory = (all: All<LoadHistory>): LoadHistory => {
  const length = Math.max(...all.map(({ clients }) => clients.length))
  return {
    ...all[0],
    ...eachFigure((name) => Array.from({ length }, (_, at) => sumOf(all, (one) => one[name].at(at - length) ?? 0)))
  }
}

/**
 * A node can be one step ahead of another, so the result ends with the last step that all have. A larger distance means
 * that the clocks differ. Such curves are aligned at their last values.
 */
const combinedCurves = (all: All<CurvesResponse>): CurvesResponse => {
  const [{ curves, step_seconds, until }] = all
  const leads = all.map((one) => Math.round((one.until - until) / step_seconds / 1000))
    .map((lead) => Math.abs(lead) > 1 ? 0 : lead)
  const least = Math.min(...leads)
  return {
    until: until + least * step_seconds * 1000,
    step_seconds,
    curves: Record.map(curves, (own, name) =>
      own.map((_, step) => {
        const values = all.flatMap((one, node) => one.curves[name]?.[step + least - (leads[node] ?? 0)] ?? [])
        return values.length === 0 ? null : rounded(joinValues(name, values))
      })),
    left_out: Math.max(...all.map(({ left_out }) => left_out))
  }
}

/** If several nodes report the same subject, the reports of the first node count. */
export const combinedAttention = (all: All<Attention>): Attention => {
  const reports = Map.groupBy(all.flatMap(({ concerns }) => concerns), ({ kind, subject }) => `${kind} ${subject}`)
  return {
    concerns: [...reports.values()].flatMap((same) => same.filter(({ node }) => node === same[0]?.node))
      .sort((one, other) => concernKinds.indexOf(one.kind) - concernKinds.indexOf(other.kind)).slice(0, maxRows)
  }
}

export const OverviewApi = group("overview", {
  prefix: "/api/v1",
  summary: "Overview",
  description: "The load of the broker, and what needs attention."
}, [
  HttpApiEndpoint.get("load", "/load", { success: CurrentLoad }).pipe(declared({
    summary: "Show the load",
    description: "Returns the number of clients, and the rates of messages in the last five seconds.",
    combining: merged("members", combinedLoad)
  })),
  HttpApiEndpoint.get("history", "/load/history", { success: LoadHistory }).pipe(declared({
    summary: "Show the load of the last hour",
    description: "Returns a value for every ten seconds, the oldest first.",
    combining: merged("members", combinedHistory)
  })),
  HttpApiEndpoint.get("curves", "/load/curves", { query: curvesQuery, success: CurvesResponse }).pipe(declared({
    summary: "Show the curves of the last hour, day or week",
    description:
      "Returns the curves of the broker, or with kind and name those of a bridge, a message rule or a stream. They survive restarts. The default range is hour. An unknown name has no values.",
    combining: merged("members", combinedCurves)
  })),
  HttpApiEndpoint.get("attention", "/attention", { success: Attention }).pipe(declared({
    summary: "List what needs attention",
    description:
      "Returns the active alerts that are not silenced, in short. Each node names at most five of a kind. /api/v1/alerts has all of them.",
    combining: merged("members", combinedAttention)
  }))
])
