// The endpoints for the state of the node and its settings.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import type { Severity } from "../../metrics/AlertKind.ts"
import { healthStates } from "../../metrics/AlertRow.ts"
import { type All, merged, missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Refused } from "../errors.ts"
import { combinedListeners, ListenerStatus } from "../listeners/api.ts"
import { Cost, preview } from "../preview/schemas.ts"
import { previewOf, previewOfNodes } from "../preview/Preview.ts"
import { settingsWait } from "../timeLimits.ts"
import { backupStates } from "./backupText.ts"

/** A limit that is reached. The node refuses new clients because of it. */
export const ReachedLimit = Schema.Struct({
  /** The key of the setting. */
  setting: Schema.String,
  since: Schema.Finite,
  refused: Schema.Int
})

const Health = Schema.Struct({
  /** False if the node does not do all its work. The exit code of `emqttd ctl status` follows it. */
  ok: Schema.Boolean,
  reasons: Schema.Array(Schema.String),
  /** It follows from the active alerts, and is "failing" if `ok` is false. */
  state: Schema.Literals(healthStates),
  /** One line for each kind of alert that makes the state worse than ok. */
  causes: Schema.Array(Schema.String),
  /** The number of active alerts that are not silenced. */
  alerts: Schema.Struct({ critical: Schema.Int, error: Schema.Int, warning: Schema.Int, info: Schema.Int })
})

const LastBackup = Schema.Struct({ state: Schema.Literals(backupStates), age_seconds: Schema.NullOr(Schema.Finite) })

/** The most alarming comes first. */
const standbys = ["asynchronous", "none", "synchronous"] as const

export const Status = Schema.Struct({
  version: Schema.String,
  node: Schema.String,
  runtime: Schema.String,
  process: Schema.Int,
  uptime_seconds: Schema.Finite,
  health: Health,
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
   * `failure` says why the store cannot write, and is empty if it can. `pending_bytes` wait to be written. While it is
   * `full`, it refuses new messages. With PostgreSQL, `standby` says whether commits wait for a standby.
   */
  store: Schema.Struct({
    failure: Schema.String,
    full: Schema.Boolean,
    pending_bytes: Schema.Finite,
    standby: Schema.optionalKey(Schema.Literals(standbys))
  }),
  /** The last scheduled backup. Missing unless the node has a schedule, or has lost it. */
  backup: Schema.optionalKey(LastBackup),
  /** The number of channels for alerts. */
  channels: Schema.optionalKey(Schema.Int),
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

export type Status = typeof Status.Type
export type JointStatus = typeof JointStatus.Type
export type Counts = typeof Counts.Type

const limit = Schema.optional(Schema.FiniteFromString)

export const Reloaded = Schema.Struct({
  /**
   * One line for each error. A part with an error keeps its former settings. If the settings themselves are invalid,
   * nothing changes.
   */
  faults: Schema.Array(Schema.String),
  /** Changed settings that need a restart. */
  need_restart: Schema.Array(Schema.String),
  /** What the reload has cost. It is missing if nothing has changed. */
  preview
})
export type Reloaded = typeof Reloaded.Type

/** The effects that other settings have on a node, or would have. */
export const Foreseen = Schema.Struct({
  /** Such as "closes listener ws". */
  effects: Schema.Array(Schema.String),
  /** The names of the listeners that close. */
  closes: Schema.Array(Schema.String),
  /** The number of clients that lose their connection. */
  disconnects: Schema.Int,
  /** This node's part of the preview. Missing if the node cannot count the costs. */
  costs: Schema.optional(Schema.Array(Cost)),
  need_restart: Reloaded.fields.need_restart
})
export type Foreseen = typeof Foreseen.Type

export const ReloadPreview = Schema.Struct({ ...Foreseen.fields, faults: Reloaded.fields.faults })
export type ReloadPreview = typeof ReloadPreview.Type

/** `nodes` has an entry for each worker of the node. */
export const ReloadPreviews = Schema.Struct({
  nodes: Schema.Array(Schema.Struct({ node: Schema.String, ...ReloadPreview.fields })),
  preview,
  missing
})
export type ReloadPreviews = typeof ReloadPreviews.Type

const combinedHealth = (all: All<Status>): Status["health"] => {
  const countOf = (severity: Severity) => sumOf(all, ({ health }) => health.alerts[severity])
  return {
    ok: all.every(({ health }) => health.ok),
    reasons: all.flatMap(({ health, node }) => health.reasons.map((reason) => `${node}: ${reason}`)),
    state: healthStates.findLast((state) => all.some(({ health }) => health.state === state)) ?? "ok",
    causes: [...new Set(all.flatMap(({ health }) => health.causes))],
    alerts: {
      critical: countOf("critical"),
      error: countOf("error"),
      warning: countOf("warning"),
      info: countOf("info")
    }
  }
}

/** Takes the worst state and the highest age. */
const combinedBackup = (all: All<Status>): Pick<Status, "backup"> => {
  const backups = all.flatMap(({ backup }) => backup ?? [])
  const state = backupStates.findLast((state) => backups.some((one) => one.state === state))
  const age = Math.max(...backups.map(({ age_seconds }) => age_seconds ?? Infinity))
  return state === undefined ? {} : { backup: { state, age_seconds: age === Infinity ? null : age } }
}

const worstStandby = (all: ReadonlyArray<Status>): Pick<Status["store"], "standby"> => {
  const standby = standbys.find((one) => all.some(({ store }) => store.standby === one))
  return standby === undefined ? {} : { standby }
}

/** The figures are added up. A value that is the same on all nodes comes from the first response. */
export const combinedStatus = (all: All<Status>): Status => ({
  ...all[0],
  health: combinedHealth(all),
  connections: sumOf(all, ({ connections }) => connections),
  sessions: sumOf(all, ({ sessions }) => sessions),
  subscriptions: sumOf(all, ({ subscriptions }) => subscriptions),
  memory: {
    resident_bytes: sumOf(all, ({ memory }) => memory.resident_bytes),
    limit_bytes: all[0].memory.limit_bytes
  },
  handshakes: sumOf(all, ({ handshakes }) => handshakes),
  event_loop_lag_ms: Math.max(...all.map(({ event_loop_lag_ms }) => event_loop_lag_ms)),
  overload: all.flatMap(({ overload }) => overload),
  store: {
    failure: all.map(({ store }) => store.failure).find((failure) => failure !== "") ?? "",
    full: all.some(({ store }) => store.full),
    pending_bytes: sumOf(all, ({ store }) => store.pending_bytes),
    ...worstStandby(all)
  },
  ...combinedBackup(all),
  listeners: combinedListeners([all[0].listeners, ...all.slice(1).map(({ listeners }) => listeners)])
})

export const combinedCounts = (all: All<Counts>): Counts =>
  Object.fromEntries(Object.keys(all[0]).map((name) => [name, sumOf(all, (counts) => counts[name] ?? 0)]))

/** All workers read the same files, so equal errors count once. */
export const combinedReloads = (all: All<Reloaded>): Reloaded => ({
  faults: [...new Set(all.flatMap(({ faults }) => faults))],
  need_restart: [...new Set(all.flatMap(({ need_restart }) => need_restart))],
  preview: previewOf(all.flatMap(({ preview }) => preview?.costs ?? []))
})

/** Each worker becomes a branch with its number or name. */
export const combinedTree = (all: ReadonlyArray<readonly [worker: number | string, tree: TreePart]>): TreePart => ({
  name: "workers",
  kind: "supervisor",
  restart: "permanent",
  status: "running",
  restarts: 0,
  children: all.map(([worker, tree]) => ({ ...tree, name: `worker ${worker}` }))
})

export const NodeApi = group("node", {
  prefix: "/api/v1",
  summary: "Node",
  description: "The state of the node and its settings."
}, [
  HttpApiEndpoint.get("status", "/status", { success: JointStatus }).pipe(declared({
    summary: "Show the state of the node",
    description:
      "Returns version, health, clients, sessions, memory, reached limits and listeners. health.state is ok, degraded or failing, and health.causes says why. The status is 200 even if health.ok is false.",
    combining: merged<JointStatus>("members", (nodes) => ({ ...combinedStatus(nodes), nodes }))
  })),
  HttpApiEndpoint.get("tree", "/tree", { query: { limit }, success: TreePart }).pipe(declared({
    summary: "Show the running parts of the node",
    description:
      "Returns the supervision tree and the number of restarts of each part. limit is the number of children of each part, 10 by default.",
    combining: merged<TreePart>(
      "workers",
      (all, byNode) => all.length === 1 ? all[0] : combinedTree(byNode.map(({ response, node }) => [node, response])),
      { addsMissing: false }
    )
  })),
  HttpApiEndpoint.get("counters", "/counters", { success: Counts }).pipe(declared({
    summary: "Show all counters",
    description: "The counters start at 0 when the node starts.",
    combining: merged("members", combinedCounts, { addsMissing: false })
  })),
  HttpApiEndpoint.post("reload", "/reload", { success: Reloaded, error: Refused }).pipe(declared({
    summary: "Read the settings again",
    description:
      "Reads settings, access rules and certificates from their files, like SIGHUP. A part with an error keeps its former settings.",
    waits: settingsWait,
    combining: merged("workers", combinedReloads)
  })),
  HttpApiEndpoint.post("previewReload", "/reload/dry-run", { success: ReloadPreviews, error: Refused }).pipe(declared({
    summary: "Say what a reload would do",
    description:
      "Reads the files and changes nothing. Returns their errors, the listeners that would close, and the preview of the costs.",
    unaudited: "it changes nothing",
    waits: { ...settingsWait, for: "the check of the settings", isTest: true },
    combining: merged<ReloadPreviews>("workers", (all) => {
      const nodes = all.flatMap(({ nodes }) => nodes)
      return { nodes, preview: previewOfNodes(nodes) }
    })
  }))
])
