// The parts of a running node, as the handlers of all resources get them. app/Broker.ts has these fields. The list
// stands here because the broker starts the management API, so the handlers cannot import the broker.
// A request that only reads takes plain values and never waits for an actor. A change is a message.
import { Effect } from "effect"
import type { Account } from "../../access/accounts/Account.ts"
import type { Logins } from "../../access/accounts/Logins.ts"
import type { PersonLogins } from "../../features/sso/PersonLogins.ts"
import type { PasswordChecks } from "../../access/authentication/passwords/PasswordChecks.ts"
import type { ClientCertificates } from "../../access/certificates/ClientCertificates.ts"
import type { ApiKeys } from "../../access/keys/ApiKeys.ts"
import type { LoginLinks } from "../../access/keys/LoginLinks.ts"
import type { Removals } from "../../access/removal/Removals.ts"
import type { RulesInvalid } from "../../access/rules/loadRules.ts"
import type { RuleDatabase } from "../../access/rules/RuleDatabase.ts"
import type { Scram } from "../../access/scram/Scram.ts"
import type { Tenants } from "../../access/tenants/Tenants.ts"
import type { KeptKeys } from "../../access/tokens/KeptKeys.ts"
import type { Uploads } from "../../access/uploads/Uploads.ts"
import type { UserDatabase } from "../../access/users/UserDatabase.ts"
import type { Bridges } from "../../features/bridges/Bridges.ts"
import type { KafkaSources } from "../../features/kafka/source/KafkaSources.ts"
import type { LogLevel, Settings } from "../../config/Settings.ts"
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import type { LazyExtension } from "../feature/Extension.ts"
import type { Listeners } from "../../broker/listener/Listeners.ts"
import type { Overload } from "../../broker/listener/Overload.ts"
import type { MessageRules } from "../../features/messageRules/MessageRules.ts"
import type { Notifier } from "../../features/alerts/channels/Notifier.ts"
import { inSlices, type Work } from "../../base/otp/inSlices.ts"
import type { TreeNode } from "../../base/otp/Supervisor.ts"
import type { Plugins } from "../../features/plugins/Plugins.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import type { Engine } from "../../store/Engine.ts"
import type { Losses } from "../../store/Losses.ts"
import type { NamedRecords, NodeRecords } from "../../store/ReplicatedRecords.ts"
import type { NodeState, StoredState } from "../../store/StoredState.ts"
import type { ClusteredNode } from "../cluster/ClusteredNode.ts"
import type { NodeSettings } from "../config/stored/NodeSettings.ts"
import type { SettingsPeers } from "../config/stored/SettingsPeers.ts"
import type { Devices } from "../../features/devices/Devices.ts"
import { refuse, type Refused } from "../errors.ts"
import type { Reloaded, ReloadPreview } from "../node/api.ts"
import type { PrincipalRole } from "../Principal.ts"
import { LogTail } from "../support/LogTail.ts"
import type { HttpAddress } from "./localUrl.ts"
import type { NodeApi } from "./NodeApi.ts"

/**
 * The interface between the management API and the program that started the broker. cli/start.ts implements it, because
 * only the program knows where the settings come from, and it owns the logger.
 */
export interface HostProgram {
  readonly logTail: LogTail
  /** Reads the settings again, and says what a reload would do. */
  readonly previewReload: Effect.Effect<ReloadPreview, Refused>
  readonly changeLogLevel: (level: LogLevel) => void
  /** True once all workers of this node have started. */
  readonly hasAllWorkers: () => boolean
  /** Stops the broker in order and starts it again, with all workers. Only the command `emqttd` can do that. */
  readonly restart?: () => void
}

/** The default for brokers that a test or another program starts from settings alone. */
export const noProgram: HostProgram = {
  logTail: new LogTail(),
  previewReload: Effect.fail(refuse("this broker cannot reload its settings")),
  changeLogLevel: () => {},
  hasAllWorkers: () => false
}

export interface BuiltInAccess {
  readonly tenants: Tenants
  readonly users: UserDatabase
  readonly removals: Removals
  readonly scram: Scram
  /** The keys of identity providers. */
  readonly tokenKeys: KeptKeys
  readonly rules: RuleDatabase
  readonly keys: ApiKeys
  readonly accounts: NamedRecords<Account>
  readonly logins: Logins
  readonly people: PersonLogins
  /** The queue that all checks of passwords share. */
  readonly passwords: PasswordChecks
  /** The certificates and keys that stored settings name. */
  readonly uploads: Uploads
  readonly clientCertificates: ClientCertificates
  /** These records, and those of the kinds in manage/recordKinds.ts that have no class of their own. */
  readonly records: NodeRecords
  readonly state: StoredState
  /** Returns the settings in force. */
  readonly settings: () => Settings
  /** Called at each reload. It is also called at the start, once all parts that listen for changes exist. */
  readonly change: (settings: Settings) => void
}

export interface ManagedNode {
  readonly services: ConnectionServices
  readonly sessions: Sessions
  readonly devices: Devices
  readonly listeners: Listeners
  readonly overload: Overload
  readonly builtIn: BuiltInAccess
  readonly extensions: ReadonlyArray<LazyExtension>
  readonly bridges: LazyExtension<Bridges>
  readonly kafkaSources: LazyExtension<KafkaSources>
  readonly messageRules: LazyExtension<MessageRules>
  readonly plugins: LazyExtension<Plugins>
  /** `current.list()` has the state of the channels. */
  readonly notifier: LazyExtension<Notifier>
  /** Undefined if the node is in no cluster. */
  readonly clusteredNode: ClusteredNode | undefined
  /** Undefined if nothing survives a restart. */
  readonly engine: Engine | undefined
  readonly state: NodeState
  readonly losses: Losses
  /** The open event streams. The broker ends them when it stops. */
  readonly streams: Set<{ readonly end: (reason: string) => void }>
  readonly api: NodeApi
  readonly loginLinks: LoginLinks
  readonly program: HostProgram
  /** The settings in force, including the changes of reloads. */
  readonly currentSettings: Settings
  /** The stored settings, and the same on the other nodes. */
  readonly nodeSettings: NodeSettings
  readonly settingsPeers: SettingsPeers
  /** `closedBecause` is set while the node waits for the records of its peers, or their release is too old. */
  readonly catchUp: { readonly closedBecause: string | undefined }
  readonly httpAddresses: ReadonlyArray<HttpAddress>
  /** Returns undefined without `[acme]`. */
  readonly acmeStatus: () => AcmeStatus | undefined
  /** The certificates of the own CA that are due and could not be renewed. */
  readonly renewalFailures: () => ReadonlyArray<RenewalFailure>
  /** Returns undefined without scheduled backups, and in all workers but the first one. */
  readonly backupStatus: () => BackupStatus | undefined
  readonly isClosing: boolean
  /** Reads the settings again from the same sources. */
  readonly reloadSettings: Effect.Effect<Reloaded, Refused>
  readonly reloadRules: () => Effect.Effect<void, RulesInvalid>
  readonly tree: (limit: number) => TreeNode
}

/** The times are in ms since 1970. */
export interface BackupStatus {
  /** When the last verified backup began. Undefined if there is none. */
  readonly lastAt: number | undefined
  /** Why the last attempt has failed. */
  readonly failure: { readonly reason: string; readonly since: number } | undefined
}

export interface RenewalFailure {
  readonly file: string
  readonly reason: string
}

/** The times are in ms since 1970. */
export interface AcmeStatus {
  /** Undefined while there is no certificate for the settings. */
  readonly renewsAt: number | undefined
  /** True while the CA may soon send a challenge. */
  readonly expectsChallenge: boolean
  /** Why the last order has failed, or why this node cannot order. */
  readonly failure:
    | { readonly code: string; readonly reason: string; readonly since?: number; readonly retryAt?: number }
    | undefined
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

export const selectInSlices = <A>(node: ManagedNode, all: Iterable<A>, isWanted: (one: A) => boolean) =>
  runInSlices(node, function* () {
    const found: Array<A> = []
    for (const one of all) {
      if (isWanted(one)) found.push(one)
      yield 1
    }
    return found
  })
