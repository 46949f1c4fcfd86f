// An extension is a part of a feature that runs in the broker: a scoped layer, and the condition under which its code
// is loaded. The layer is built once. It asks for parts with `parts`, and joins in later events with `addHooks`.
// It watches clients and messages with `observe`, and changes what happens to them with `decide`.
import { Context, Data, Effect, Layer } from "effect"
import { invariant } from "../../base/std/invariant.ts"
import type { Settings } from "../../config/Settings.ts"
import type { KeyError } from "../../config/SettingsDeclaration.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import type { Family } from "../../metrics/Family.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import type { HandOvers, NodeState, Receivers } from "../../store/StoredState.ts"
import type { SettingsChange } from "../config/LiveSettings.ts"
import type { Status } from "../node/api.ts"
import type { Sample } from "../overview/Curves.ts"
import type { Sweeping } from "../removal/Sweeping.ts"
import type { ClusterParts, CoreParts, NodeParts, Parts, StoreParts } from "../server/NodeParts.ts"
import { type Part, type PartName, parts } from "./parts.ts"
import type { SetAside } from "./SetAside.ts"

/** The phases of a start in their order, each with the parts that exist by then. */
export interface PartsOfPhase {
  /** The store is open, and has no new commit yet. `currentSettings` are those of the file here, and never change. */
  readonly store: StoreParts
  /** The core runs, and the sessions are not restored yet. */
  readonly core: CoreParts
  /** The sessions are restored. */
  readonly restored: CoreParts
  /** The parts of the cluster exist, and no other node is linked yet. */
  readonly cluster: ClusterParts
  /** Messages can flow, and no client can connect yet. Extensions of earlier phases get their settings now too. */
  readonly joined: ClusterParts
  /** Clients can connect, and the checks for alerts have not run yet. */
  readonly listening: NodeParts
  /** The alerts are up to date, and the API is about to open. */
  readonly ready: NodeParts
}

export type Phase = keyof PartsOfPhase

export interface ExtensionIn<P extends Phase> {
  /** The log calls it so, as in "plugin not changed". */
  readonly noun: string
  readonly phase: P
  /** True if a recovery broker runs it too. Such a broker has no clients, and only hands a dead member's state over. */
  readonly inRecovery?: boolean
  /** Asked in its phase and after each change of settings, until it is true. By default it is always needed. */
  isNeeded?(settings: Settings, node: Omit<PartsOfPhase[P], "services">, context: Context.Context<never>): boolean
  /** Calls `renew` when something other than the settings may have changed what it has to do. */
  follow?(node: Omit<PartsOfPhase[P], "services">, renew: () => void): void
  /** The service by which others can load it on demand. */
  readonly provides?: { readonly key: string }
  /** While it is not loaded, the alerts of these kinds end, and the node has these metrics. */
  readonly whileOff?: { readonly ends: ReadonlyArray<AlertKind>; readonly metrics?: () => ReadonlyArray<Family> }
  readonly load: () => Promise<{
    readonly layer: Layer.Layer<never, StoreFailure, Part<keyof PartsOfPhase[P] & PartName> | OwnHooks>
  }>
}

export type Extension = { readonly [P in Phase]: ExtensionIn<P> }[Phase]

/** The `isNeeded` of an extension that serves other nodes, and takes their state even if its feature is off here. */
export const isInCluster = (_: Settings, { clusteredNode }: Parts<"clusteredNode">): boolean =>
  clusteredNode !== undefined

/** The cluster, for the layer of such an extension. */
export const ownCluster = Effect.map(parts("clusteredNode"), ({ clusteredNode }) => {
  invariant(clusteredNode !== undefined, "the extension is loaded only in a cluster")
  return clusteredNode
})

/** Each error is one line for the operator. The parts without an error have taken the settings. */
export class ExtensionFailed extends Data.TaggedError("ExtensionFailed")<{ readonly errors: ReadonlyArray<string> }> {}

export const failIfAny = (errors: ReadonlyArray<string>): Effect.Effect<void, ExtensionFailed> =>
  errors.length === 0 ? Effect.void : Effect.fail(new ExtensionFailed({ errors }))

export type Change = Pick<SettingsChange, "former" | "isReload">

/** The events of a node in which an extension takes part. */
export interface Hooks {
  /** Takes settings. `change` is undefined at the start and for `renew`. An error ends the start. */
  apply?(settings: Settings, change: Change | undefined): Effect.Effect<void, ExtensionFailed>
  /**
   * The settings that it has taken, but that have no effect. Each one is an alert of a kind of the core. A check of its
   * own cannot report them, because a check ends all alerts of its kinds that it has not found.
   */
  notInForce?(settings: Settings): ReadonlyArray<KeyError>
  /** Runs in the phase "ready", or at a later load. `since` is when that phase began. A recovery broker skips it. */
  onReady?(since: number): Effect.Effect<void>
  /** Why the node is not ready although its listeners are open. Only the feature that orders certificates knows that. */
  missingCertificate?(): string | undefined

  /** The alerts are up to date. This comes within about a second of a change, and at least once a minute. */
  afterChecks?(): void
  /**
   * True if this subject of an alert is a part of the extension that reads the announcements of alerts. The core then
   * announces the alert to nobody, because each way, also `$SYS`, could lead back to its subject.
   */
  readsAlerts?(subject: string): boolean
  /** Runs for each scrape, so its cost must not grow with the clients. */
  metrics?(): ReadonlyArray<Family>
  /** Its fields in the status of the node. */
  status?(settings: Settings): Pick<Status, "backup" | "channels">
  /** The figures for the curves of the overview. */
  samples?(): ReadonlyArray<Sample>
  /** The messages that it has set aside after an error, and that an operator can try again. */
  setAside?(): ReadonlyArray<SetAside>
  /** Reads what `metrics` cannot wait for, such as the ages of stored messages. */
  readonly beforeMetrics?: Effect.Effect<void>

  /** Its state in the store, for sizes and reports of damage. Only the extension can decode that state. */
  readonly state?: Partial<NodeState>
  /** For a leave. One with a kind of the core runs after the core's own. */
  readonly handOvers?: Partial<HandOvers>
  /**
   * Moves records that the hand-overs can add to, and that never keep a node from leaving. The last feature goes first.
   */
  afterHandOvers?(receivers: Receivers): Effect.Effect<void>
  /** Its records that no hand-over moves, so that a leave can name them. */
  leftBehind?(): { readonly record: string; readonly kind: string; readonly reason: string } | undefined

  /**
   * For the removal of a tenant or user: tells `sweep.target` of client ids, before retained messages are searched.
   * `sweep` cannot do that: it deletes these ids, and must come after the search, which a crash can interrupt.
   */
  beforeSweep?(sweep: Sweeping): Effect.Effect<void, StoreFailure>
  /** Counts or deletes what it has of that tenant or user. */
  sweep?(sweep: Sweeping): Effect.Effect<void, StoreFailure>

  /**
   * The first step of a stop, while clients are still connected: brings in no more messages, and sends what waits within
   * a short time. The last feature goes first, so a feature can still use those that it imports.
   */
  readonly beforeStop?: Effect.Effect<void>
  /** The second step: records changes for the last commit. */
  onStop?(): void
}

export class OwnHooks extends Context.Service<OwnHooks, Array<Hooks>>()("emqttd/OwnHooks") {}

/** The hooks are in force when the layer is built. */
export const addHooks = (hooks: Hooks): Effect.Effect<void, never, OwnHooks> =>
  OwnHooks.useSync((own) => void own.push(hooks))
