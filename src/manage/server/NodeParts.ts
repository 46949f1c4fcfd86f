// The parts of a node, by the phase of the start that makes them. Code names the few that it needs: plain code takes
// `Parts<"router" | "sessions">`, and the layer of a feature asks for them with `parts`.
// A part that is itself made of parts adds its name to these interfaces in its own file.
// A request that only reads takes plain values and never waits for an actor. A change is a message.
import { Effect, Scope } from "effect"
import type { Account } from "../../access/accounts/Account.ts"
import type { Logins } from "../../access/accounts/Logins.ts"
import type { PasswordChecks } from "../../access/authentication/passwords/PasswordChecks.ts"
import type { ClientCertificates } from "../../access/certificates/ClientCertificates.ts"
import type { ApiKeys } from "../../access/keys/ApiKeys.ts"
import type { LoginLinks } from "../../access/keys/LoginLinks.ts"
import type { Leaks } from "../../access/leaks/Leaks.ts"
import type { Removals } from "../../access/removal/Removals.ts"
import type { InForce } from "../../access/rules/Authorization.ts"
import type { RulesInvalid } from "../../access/rules/loadRules.ts"
import type { RuleDatabase } from "../../access/rules/RuleDatabase.ts"
import type { Scram } from "../../access/scram/Scram.ts"
import type { ClientCas } from "../../access/tenants/ClientCas.ts"
import type { Tenants } from "../../access/tenants/Tenants.ts"
import type { KeptKeys } from "../../access/tokens/KeptKeys.ts"
import type { Uploads } from "../../access/uploads/Uploads.ts"
import type { UserDatabase } from "../../access/users/UserDatabase.ts"
import type { UserDeletions } from "../../access/users/UserDeletions.ts"
import { inSlices, type Work } from "../../base/otp/inSlices.ts"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import type { Supervisor, TreeNode } from "../../base/otp/Supervisor.ts"
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import type { Zone } from "../../broker/consumer/Zone.ts"
import type { Listeners } from "../../broker/listener/Listeners.ts"
import type { Overload } from "../../broker/listener/Overload.ts"
import type { RuleSessions } from "../../broker/session/rules/RuleSession.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import type { Sys } from "../../broker/sys/Sys.ts"
import type { Settings } from "../../config/Settings.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Observers } from "../../metrics/Observers.ts"
import type { Engine } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import type { Losses } from "../../store/Losses.ts"
import type { RecordKind } from "../../store/RecordKind.ts"
import type { NamedRecords, NodeRecords } from "../../store/ReplicatedRecords.ts"
import type { NodeState, StoredState } from "../../store/StoredState.ts"
import type { ClusteredNode } from "../cluster/ClusteredNode.ts"
import type { Placement } from "../cluster/Placement.ts"
import type { LiveSettings } from "../config/LiveSettings.ts"
import type { HostProgram } from "../feature/HostProgram.ts"
import type { AlertMonitor } from "../health/AlertMonitor.ts"
import type { PrincipalRole } from "../Principal.ts"
import type { TrafficWatch } from "../topicTree/TrafficWatch.ts"
import type { HttpAddress } from "./localUrl.ts"
import type { NodeApi } from "./NodeApi.ts"
import type { RequestLimits } from "./RequestLimits.ts"

export interface BuiltInAccess {
  readonly tenants: Tenants
  readonly users: UserDatabase
  readonly removals: Removals
  readonly deletions: UserDeletions
  readonly leaks: Leaks
  readonly scram: Scram
  /** The keys of identity providers. */
  readonly tokenKeys: KeptKeys
  readonly rules: RuleDatabase
  readonly keys: ApiKeys
  readonly accounts: NamedRecords<Account>
  readonly logins: Logins
  /** The queue that all checks of passwords share. */
  readonly passwords: PasswordChecks
  /** The certificates and keys that stored settings name. */
  readonly uploads: Uploads
  readonly clientCertificates: ClientCertificates
  readonly clientCas: ClientCas
  /** These records, and those of the kinds in app/recordKinds.ts that have no class of their own. */
  readonly records: NodeRecords
  readonly state: StoredState
  /** Returns the settings in force. */
  readonly settings: () => Settings
  /** Called at each reload. It is also called at the start, once all parts that listen for changes exist. */
  readonly change: (settings: Settings) => void
}

/** These exist as soon as the store is open. */
export interface StoreParts {
  readonly log: EventLog
  readonly clock: SteadyClock
  readonly journal: Journal
  /** Undefined if nothing survives a restart. */
  readonly engine: Engine | undefined
  /** By their names. */
  readonly alertKinds: ReadonlyMap<string, AlertKind>
  readonly recordKinds: ReadonlyArray<RecordKind>
  readonly losses: Losses
  /** The settings in force, including the changes of reloads. */
  readonly currentSettings: Settings
}

/** The members of `services` that are also parts of their own. */
export const brokerParts = [
  "arena",
  "authentication",
  "bans",
  "budget",
  "clientHooks",
  "counters",
  "delayed",
  "groups",
  "isStillSuperuser",
  "leaks",
  "ledger",
  "memory",
  "ownerRates",
  "publish",
  "reads",
  "removals",
  "retainer",
  "rewriter",
  "router",
  "rules",
  "scheduler",
  "startedAt",
  "streams",
  "tallies",
  "tenants",
  "topics",
  "wheel",
  "zoneDrops"
] as const

/** These exist before the sessions are restored. */
export interface CoreParts extends StoreParts, Pick<ConnectionServices, typeof brokerParts[number]> {
  /** All that connections and sessions use. It is for the core: a feature names the parts that it needs of it. */
  readonly services: ConnectionServices
  /** The zone for a client within the broker. `settings` are those of the node. */
  readonly zoneOf: (settings: Settings, name: string) => Zone
  readonly sessions: Sessions
  readonly ruleSessions: RuleSessions
  readonly overload: Overload
  readonly builtIn: BuiltInAccess
  /** When the last run ended, by the broker's clock. */
  readonly stoppedAt: number
  readonly live: LiveSettings
  /** For the code that causes an event. An extension gets the events with `observe`. */
  readonly observers: Observers
  /** Adds a supervisor with this name to the broker's tree. */
  readonly supervise: (name: string) => Effect.Effect<Supervisor, never, Scope.Scope>
  /** Lists at most `limit` children of each supervisor below the root. */
  readonly tree: (limit?: number) => TreeNode
  readonly monitor: AlertMonitor
  readonly program: HostProgram
  readonly isClosing: boolean
  /** The open event streams. The broker ends them when it stops. */
  readonly eventStreams: Set<{ readonly end: (reason: string) => void }>
}

/** These exist before the first link to another node. */
export interface ClusterParts extends CoreParts {
  /** Undefined if the node is in no cluster. */
  readonly clusteredNode: ClusteredNode | undefined
  /** Undefined if the node is in no cluster. The names of all users must differ. */
  readonly placement: ((user: string) => Placement) | undefined
  /** The name of this broker or cluster at its remote brokers. */
  readonly identity: () => string
  readonly sys: Pick<Sys, "bridgeChanged">
  /** `closedBecause` is set while the node waits for the records of its peers. */
  readonly catchUp: { readonly closedBecause: string | undefined }
}

/** Only the start and the hosts of features take all parts. */
export interface NodeParts extends ClusterParts {
  readonly listeners: Listeners
  readonly httpAddresses: ReadonlyArray<HttpAddress>
  /** Makes the listeners of MQTT and HTTP look at their certificates. */
  readonly reloadCertificates: Effect.Effect<void>
  /** Reads the access rules again, and applies them to connected clients too. */
  readonly reloadRules: () => Effect.Effect<void, RulesInvalid>
  /** Reads the access rules of these settings, without putting them in force. */
  readonly tryOutRules: (settings: Settings) => Effect.Effect<InForce, RulesInvalid, Scope.Scope>
  readonly state: NodeState
  readonly api: NodeApi
  readonly requestLimits: RequestLimits
  readonly trafficWatch: TrafficWatch
  /** One-time links that log browsers in. `emqttd ctl dashboard` makes them. */
  readonly loginLinks: LoginLinks
}

/** All parts that a feature can get. */
export type FeatureParts = Omit<NodeParts, "services">

/** Some parts are getters, such as `currentSettings`. So keep this object, and do not spread it. */
export type Parts<Name extends keyof NodeParts> = Pick<NodeParts, Name>

export const nodeName = ({ currentSettings }: Parts<"currentSettings">): string => currentSettings.node.name

/** True if this role may read the payloads of all topics. */
export const showsPayloads = ({ currentSettings }: Parts<"currentSettings">, role: PrincipalRole): boolean =>
  role === "administrator" || (role === "viewer" && currentSettings.http.viewerPayloads)

/** Runs the long work of a request without holding the event loop. */
export const runInSlices = <A>({ scheduler }: Parts<"scheduler">, work: () => Work<A>): Effect.Effect<A> =>
  inSlices(scheduler, work)

export const selectInSlices = <A>(node: Parts<"scheduler">, all: Iterable<A>, isWanted: (one: A) => boolean) =>
  runInSlices(node, function* () {
    const found: Array<A> = []
    for (const one of all) {
      if (isWanted(one)) found.push(one)
      yield 1
    }
    return found
  })
