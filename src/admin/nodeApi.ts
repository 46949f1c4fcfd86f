// Defines the requests and answers of the management API. webHandler.ts serves them on the admin socket, and `emqttd
// ctl` sends them. This file has no server code, so that ctl stays small. Names are snake_case as in the settings.
// Times are milliseconds since 1970.
// Invariant: the request limits the length of the answer, however many clients the node has.
import { about } from "./about.ts"
import { missing } from "../manage/combining.ts"
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup } from "effect/http-api"
import { Refused } from "../manage/faults.ts"
import { ListenerStatus } from "../manage/listeners/api.ts"

/** A limit that is reached. The node refuses new clients because of it. */
export const ReachedLimit = Schema.Struct({
  /** The key of the setting. */
  setting: Schema.String,
  since: Schema.Finite,
  refused: Schema.Int
})

export const Status = Schema.Struct({
  version: Schema.String,
  node: Schema.String,
  runtime: Schema.String,
  process: Schema.Int,
  uptime_seconds: Schema.Finite,
  health: Schema.Struct({ ok: Schema.Boolean, reasons: Schema.Array(Schema.String) }),
  connections: Schema.Int,
  sessions: Schema.Int,
  subscriptions: Schema.Int,
  retained: Schema.Struct({ messages: Schema.Int, bytes: Schema.Finite }),
  memory: Schema.Struct({ resident_bytes: Schema.Finite, limit_bytes: Schema.Finite }),
  /** Connections that have no CONNACK yet. */
  handshakes: Schema.Int,
  event_loop_lag_ms: Schema.Int,
  overload: Schema.Array(ReachedLimit),
  /**
   * `failure` says why the store cannot write, and is empty if it can. `pending_bytes` wait to be written. Neither
   * makes `health.ok` false, because a restart would not help.
   */
  store: Schema.Struct({ failure: Schema.String, pending_bytes: Schema.Finite }),
  listeners: Schema.Array(ListenerStatus)
})

/** Over HTTP, in a cluster or with workers, the figures are those of all nodes together. `nodes` has each of them. */
export const JointStatus = Schema.Struct({ ...Status.fields, nodes: Schema.optional(Schema.Array(Status)), missing })

export interface TreePart {
  readonly name: string
  readonly kind: "worker" | "supervisor"
  readonly restart: "permanent" | "transient" | "temporary"
  readonly status: "running" | "restarting" | "stopping" | "ended"
  readonly restarts: number
  readonly children: ReadonlyArray<TreePart>
  /** The number of children that the limit leaves out. */
  readonly omitted?: number | undefined
}

export const TreePart: Schema.Codec<TreePart> = Schema.Struct({
  name: Schema.String,
  kind: Schema.Literals(["worker", "supervisor"]),
  restart: Schema.Literals(["permanent", "transient", "temporary"]),
  status: Schema.Literals(["running", "restarting", "stopping", "ended"]),
  restarts: Schema.Int,
  children: Schema.Array(Schema.suspend((): Schema.Codec<TreePart> => TreePart)),
  omitted: Schema.optional(Schema.Int)
}).annotate({ identifier: "TreePart" })

export const Counts = Schema.Record(Schema.String, Schema.Finite)

export type ReachedLimit = typeof ReachedLimit.Type
export type Status = typeof Status.Type
export type JointStatus = typeof JointStatus.Type
export type Counts = typeof Counts.Type

const limit = Schema.optional(Schema.FiniteFromString)

/** The result of a reload. */
export const Reloaded = Schema.Struct({
  /**
   * One line for each fault. A part with a fault keeps its former settings. If the settings themselves have a fault,
   * nothing changes.
   */
  faults: Schema.Array(Schema.String),
  /** Changed settings that need a restart. */
  need_restart: Schema.Array(Schema.String)
})
export type Reloaded = typeof Reloaded.Type

export class NodeApi extends HttpApiGroup.make("node").add(
  HttpApiEndpoint.get("status", "/status", { success: JointStatus }).annotateMerge(
    about(
      "Show the state of the node",
      "Answers with version, health, clients, sessions, memory, reached limits and listeners. The status is 200 even if health.ok is false."
    )
  ),
  HttpApiEndpoint.get("tree", "/tree", { query: { limit }, success: TreePart }).annotateMerge(
    about(
      "Show the running parts of the node",
      "Answers with the supervision tree and the number of restarts of each part. limit is the number of children of each part, 10 by default."
    )
  ),
  HttpApiEndpoint.get("counters", "/counters", { success: Counts }).annotateMerge(
    about("Show all counters", "The counters start at 0 when the node starts.")
  ),
  HttpApiEndpoint.post("reload", "/reload", { success: Reloaded, error: Refused }).annotateMerge(
    about(
      "Read the settings again",
      "Reads settings, access rules and certificates from their files, like SIGHUP. A part with a fault keeps its former settings."
    )
  )
).prefix("/api/v1").annotateMerge(about("Node", "The state of the node and its settings.")) {}
