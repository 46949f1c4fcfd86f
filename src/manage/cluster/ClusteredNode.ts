// The interfaces through which the broker and its administrator use the cluster. app/cluster/prepareNode.ts returns the
// first one, before the core exists. app/cluster/makeClusteredNode.ts returns the second one, after the recovery.
import { Context, type Effect, type Scope } from "effect"
import type { ClientTls } from "../../base/platform/outbound/connect.ts"
import type { Tcp } from "../../base/platform/Tcp.ts"
import type { SetOnce, Signal } from "../../base/std/hooks.ts"
import type { Examination } from "../../broker/listener/certificates/TlsSetup.ts"
import type { BridgePlacement } from "../../cluster/BridgePlacement.ts"
import type { Cluster } from "../../cluster/Cluster.ts"
import type { ClusterFailed } from "../../cluster/ClusterFailed.ts"
import type { BacklogMerge } from "../../cluster/forward/BacklogMerge.ts"
import type { HybridClock } from "../../cluster/HybridClock.ts"
import type { Introductions, NodeDetails } from "../../cluster/Introductions.ts"
import type { Target } from "../../cluster/links/Dialer.ts"
import type { LinkGate } from "../../cluster/links/Link.ts"
import type { Links } from "../../cluster/links/Links.ts"
import type { ClusterVersion } from "../../cluster/membership/ClusterVersion.ts"
import type { JoinGuard } from "../../cluster/membership/JoinGuard.ts"
import type { Membership } from "../../cluster/membership/Membership.ts"
import type { PeerClocks } from "../../cluster/PeerClocks.ts"
import type { ClusterTime } from "../../cluster/replicas/ClusterTime.ts"
import type { RecordReplica } from "../../cluster/replicas/RecordReplica.ts"
import type { RetainedReplica } from "../../cluster/replicas/RetainedReplica.ts"
import type { Timestamps } from "../../cluster/replicas/Timestamps.ts"
import type { ApiRequests } from "../../cluster/requests/ApiRequests.ts"
import type { PeerRequests } from "../../cluster/requests/PeerRequests.ts"
import type { ClusterRoutes } from "../../cluster/routes/ClusterRoutes.ts"
import type { RouteBarrier } from "../../cluster/routes/RouteBarrier.ts"
import type { ClusterReconciler } from "../../cluster/sessions/reconcile/ClusterReconciler.ts"
import type { Takeover } from "../../cluster/sessions/Takeover.ts"
import type { StoreReplicas } from "../../cluster/storeReplicas/StoreReplicas.ts"
import type { ClusterSettings, NodeAddress } from "../../config/sections/cluster.ts"
import type { Settings } from "../../config/Settings.ts"
import type { RecordKind } from "../../store/RecordKind.ts"
import type { HandOver, StateKind, StoredState } from "../../store/StoredState.ts"
import type { StartedMember } from "../../store/workers/storedMember.ts"
import type { ApiHandler } from "../Principal.ts"
import type { OtherNodes } from "../server/OtherNodes.ts"
import type { Adopter, Adoption, Consent, Proposal } from "./Adoption.ts"
import type { FormerRelease } from "./FormerRelease.ts"

/** Set for a recovery broker. It introduces itself with these details from its first link on. */
export const RecoveryDetails = Context.Reference<Partial<NodeDetails> | undefined>("emqttd/RecoveryDetails", {
  defaultValue: () => undefined
})

/** Set for a recovery broker: the node in whose process it runs. */
export const RecoveryHost = Context.Reference<ClusteredNode | undefined>("emqttd/RecoveryHost", {
  defaultValue: () => undefined
})

/** True if the program starts an adopter when the broker has started (app/startNode.ts). */
export const AdoptsStores = Context.Reference<boolean>("emqttd/AdoptsStores", { defaultValue: () => false })

export const leavingReason = "this node leaves its cluster"

/** True while the node leaves, and afterwards. A message that it took then would never reach the other nodes. */
export const isOutOfCluster = (node: ClusteredNode | undefined): boolean =>
  node !== undefined && node.state !== "member"

/** A node that has restarted during a split knows the other side only from its store. */
export const isInMinority = ({ membership, routes }: Pick<ClusteredNode, "membership" | "routes">): boolean => {
  const { absent, running } = membership.machines.count([membership.self, ...membership.present], routes.others())
  return !membership.seesMajority || running <= absent
}

export interface LeaveOptions {
  /** Members that get nothing, such as other workers of this node. */
  readonly notTo: ReadonlyArray<string>
  /** The node leaves even if some state has not moved. */
  readonly force?: boolean | undefined
  /** A recovery broker's extra condition. It has no clients to spare, so it moves what it can despite obstacles. */
  readonly mayLeave?: () => boolean
}

/** The sessions, messages or records of one kind on a node, and the reason if they cannot move. */
export interface HeldState {
  readonly kind: StateKind | "replicas"
  readonly count: number
  readonly reason: string | undefined
}

export const describeHeld = (held: ReadonlyArray<HeldState>): string =>
  held.map(({ count, kind, reason }) => `${kind}: ${count} (${reason})`).join(", ")

export interface ClusterTransport {
  /** Accepts the connections of other nodes. */
  readonly tcp: Tcp
  /** The certificates with which this node connects to other nodes. Undefined means no TLS. */
  readonly tls: ClientTls | undefined
  /** Changes the certificates for incoming connections from then on. If it fails, the former certificates stay. */
  readonly exchange: (tls: ClientTls, files: ClusterSettings) => Effect.Effect<void, ClusterFailed>
  /** What is wrong with the certificates in force, and when they expire. */
  readonly examined: () => Examination
}

export interface Lifecycle {
  /** A node that has left takes no part until `join`. */
  state: "member" | "leaving" | "left"
  /** True from `prepareStop` on. */
  isStopping: boolean
  /** The dead members whose recovery brokers run in this process. */
  readonly recoveries: Set<string>
}

export interface PreparedNode {
  readonly lifecycle: Lifecycle
  readonly cluster: Cluster
  readonly links: Links
  /** Undefined if the cluster consists of the workers of one node. */
  readonly guard: JoinGuard | undefined
  readonly version: ClusterVersion
  readonly former: FormerRelease
  /** The guard reads them, and `records` changes them. */
  readonly recordTimestamps: Timestamps
  /** The record that this start writes. */
  readonly storedMember: StartedMember
  readonly membership: Membership
  readonly transport: ClusterTransport
  /** The router asks this for subscriptions on other nodes. */
  readonly routes: ClusterRoutes
  readonly merge: BacklogMerge
  /** The versions and descriptions of the other nodes. */
  readonly introductions: Introductions
  /** Which node runs a bridge. */
  readonly bridges: BridgePlacement
  /** Makes the tokens under which nodes hold sessions and bridges, and the timestamps of replicated changes. */
  readonly tokens: HybridClock
  readonly time: ClusterTime
  /** Nodes ask each other through this. */
  readonly requests: PeerRequests
  readonly clocks: PeerClocks
  /** Passes requests of the management API on to the other nodes, and responds to theirs. */
  readonly apiRequests: ApiRequests
  /** Responds to requests of other nodes from now on. */
  readonly serveApi: (api: ApiHandler) => void
  /** Tells the other nodes that this one stops, so they do not wait until they count it as dead. */
  readonly goAway: Effect.Effect<void>
  /** Reads the secret and the certificates again. If one of the files has an error, nothing changes. */
  readonly reload: (next: ClusterSettings) => Effect.Effect<void, ClusterFailed>
  /** Tells the other nodes the settings that should be the same on all nodes. `emqttd ctl cluster status` compares them. */
  readonly shareSettings: (settings: Settings) => void
  /** The management API asks the other nodes through this. */
  readonly otherNodes: OtherNodes
}

/** A node with the parts that move sessions and replicate state. */
export interface RestoredNode extends PreparedNode {
  readonly takeover: Takeover
  readonly reconciler: ClusterReconciler
  readonly retained: RetainedReplica
  readonly records: RecordReplica
  /** Undefined for a recovery broker, and if the cluster consists of the workers of one node. */
  readonly storeReplicas: StoreReplicas | undefined
}

export interface ClusteredNode extends RestoredNode {
  readonly state: Lifecycle["state"]
  /** app/cluster/adoption/StoreGate.ts describes these. */
  readonly gate: LinkGate & {
    readonly closedBecause: string | undefined
    readonly returning: {
      readonly onDue: Signal<[member: string]>
      unadopted(): ReadonlyArray<string>
      isUnheard(name: string): boolean
    }
    isUnderWay(adoption: Adoption): boolean
    consent(proposal: Proposal, host: string): Consent
  }
  /** Fails when this process may get no link any more, unless the program restarts the node by itself. */
  readonly whenExpelled: Effect.Effect<never, ClusterFailed>
  /** Undefined without `AdoptsStores`. It is set at the end of the start. */
  readonly adopter: SetOnce<Adopter> | undefined
  readonly outboxes: StoredState
  readonly routeBarrier: RouteBarrier
  /** Verifies that another member has committed the records of a kind with `isExpendable`. */
  readonly handOverOfRecords: (kind: Pick<RecordKind, "name">) => HandOver
  /** Listens for other nodes and connects to them, until the scope ends. */
  readonly connect: Effect.Effect<void, ClusterFailed, Scope.Scope>
  /** app/cluster/handOver/Leaving.ts describes these. */
  readonly leaving: {
    readonly leftovers: ReadonlyArray<HeldState>
    plan(options: LeaveOptions): ReadonlyArray<HeldState>
    held(options: LeaveOptions): ReadonlyArray<HeldState>
  }
  /** Has to be called in the turn of the cluster's actor. */
  readonly join: (address: NodeAddress) => Target
  /** Returns the state that has not moved. */
  readonly leave: (
    notTo: ReadonlyArray<string>,
    options?: Omit<LeaveOptions, "notTo">
  ) => Effect.Effect<ReadonlyArray<HeldState>>
  /**
   * Called before the broker disconnects its clients to stop. The returned effect waits until the sessions have
   * followed their clients to other nodes, or until the time limit.
   */
  readonly prepareStop: () => Effect.Effect<void>
}
