// The parts of a running node, as the handlers of all resources get them. app/Broker.ts has these fields. The list
// stands here because the broker starts the management API, so the handlers cannot import the broker.
// Invariant: a request that only reads takes plain values and never waits for an actor. A change is a message.
import type { Effect } from "effect"
import type { RulesInvalid } from "../../access/rules/loadRules.ts"
import type { BuiltInAccess } from "../../app/access/loadBuiltInAccess.ts"
import type { ClusteredNode } from "../../app/cluster/ClusteredNode.ts"
import type { Extensions } from "../../app/extensions.ts"
import type { HttpAddress } from "../../app/http/HttpListeners.ts"
import type { CatchUp } from "../../app/settings/CatchUp.ts"
import type { NodeSettings } from "../../app/settings/NodeSettings.ts"
import type { SettingsPeers } from "../../app/settings/SettingsPeers.ts"
import type { Settings } from "../../config/Settings.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import type { TableExpiry } from "../../listener/expiring.ts"
import type { Listeners } from "../../listener/Listeners.ts"
import type { Overload } from "../../listener/Overload.ts"
import type { TreeNode } from "../../otp/ChildSpec.ts"
import { inSlices, type Work } from "../../otp/inSlices.ts"
import type { Sessions } from "../../session/Sessions.ts"
import type { Engine } from "../../store/Engine.ts"
import type { Losses } from "../../store/Losses.ts"
import type { NodeState } from "../../store/StoredState.ts"
import type { LoginLinks } from "../../web/loginLinks.ts"
import type { Refused } from "../errors.ts"
import type { Reloaded } from "../node/api.ts"
import type { PrincipalRole } from "../Principal.ts"
import type { HostProgram } from "./HostProgram.ts"

export interface ManagedNode {
  readonly services: ConnectionServices
  readonly sessions: Sessions
  readonly listeners: Listeners
  readonly overload: Overload
  readonly builtIn: BuiltInAccess
  readonly extensions: Extensions["all"]
  readonly bridges: Extensions["bridges"]
  readonly messageRules: Extensions["messageRules"]
  readonly plugins: Extensions["plugins"]
  /** Undefined if the node is in no cluster. */
  readonly clusteredNode: ClusteredNode | undefined
  /** Undefined if nothing survives a restart. */
  readonly engine: Engine | undefined
  readonly state: NodeState
  readonly losses: Losses
  /** The open event streams. The broker ends them when it stops. */
  readonly streams: Set<{ readonly end: (reason: string) => void }>
  readonly loginLinks: LoginLinks
  readonly program: HostProgram
  /** The settings in force, including the changes of reloads. */
  readonly currentSettings: Settings
  /** The stored settings, and the same on the other nodes. */
  readonly nodeSettings: NodeSettings
  readonly settingsPeers: SettingsPeers
  readonly catchUp: CatchUp
  readonly httpAddresses: ReadonlyArray<HttpAddress>
  /** The expiry of the certificates and revocation lists of the HTTP listeners. */
  readonly httpExpiries: ReadonlyArray<TableExpiry>
  readonly isClosing: boolean
  /** Reads the settings again from the same sources. */
  readonly reloadSettings: Effect.Effect<Reloaded, Refused>
  readonly reloadRules: () => Effect.Effect<void, RulesInvalid>
  readonly tree: (limit: number) => TreeNode
}

export const nodeName = ({ services }: ManagedNode): string => services.settings.node.name

/** True if this role may read the payloads of all topics. */
export const showsPayloads = ({ currentSettings }: ManagedNode, role: PrincipalRole): boolean =>
  role === "administrator" || (role === "viewer" && currentSettings.http.viewerPayloads)

/** Runs the long work of a request without holding the event loop. */
export const runInSlices = <A>({ services }: ManagedNode, work: () => Work<A>): Effect.Effect<A> =>
  inSlices(services.scheduler, work)

/**
 * Makes state of a resource at its first use. The admin socket, the HTTP listeners and the requests of other nodes each
 * have their own handlers, and all of them get the same state.
 */
export const oncePerNode = <A extends object>(make: (node: ManagedNode) => A): (node: ManagedNode) => A => {
  const made = new WeakMap<ManagedNode, A>()
  return (node) => {
    const state = made.get(node) ?? make(node)
    made.set(node, state)
    return state
  }
}
