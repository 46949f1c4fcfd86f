// The part of the management API that says how the broker is doing: its load, and what needs attention. Api.ts includes
// it.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup } from "effect/http-api"
import { about } from "./about.ts"
import { missing } from "../manage/combining.ts"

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

/** The most urgent kind comes first. */
export const concernKinds = [
  "store",
  "limit",
  "member",
  "bridge",
  "message_rule",
  "plugin",
  "certificate",
  "dropped",
  "queue",
  "reconnecting",
  "refused"
] as const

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
  client_id: Schema.optional(Schema.String)
})

export const Attention = Schema.Struct({ concerns: Schema.Array(Concern), missing })

export type Load = typeof Load.Type
export type CurrentLoad = typeof CurrentLoad.Type
export type LoadHistory = typeof LoadHistory.Type
export type Concern = typeof Concern.Type
export type Attention = typeof Attention.Type

export class OverviewApi extends HttpApiGroup.make("overview").add(
  HttpApiEndpoint.get("load", "/load", { success: CurrentLoad }).annotateMerge(
    about("Show the load", "Answers with the number of clients, and the rates of messages in the last five seconds.")
  ),
  HttpApiEndpoint.get("history", "/load/history", { success: LoadHistory }).annotateMerge(
    about("Show the load of the last hour", "Answers with a value for every ten seconds, the oldest first.")
  ),
  HttpApiEndpoint.get("attention", "/attention", { success: Attention }).annotateMerge(
    about(
      "List what needs attention",
      "Answers with reached limits, faults of the store, members, bridges, rules and plugins, certificates that expire within 30 days, dropped messages, long queues, clients that keep reconnecting, and refused addresses. Each node names at most five of a kind."
    )
  )
).prefix("/api/v1").annotateMerge(about("Overview", "The load of the broker, and what needs attention.")) {}
