// The parts of the broker that connections use: the services of sessions, access control, and the interfaces of
// plugins, listeners and `$SYS`. The app makes this record once, and each listener gets a copy with the settings of its
// zone.
import type { AuthenticationInForce } from "../../access/authentication/Authentication.ts"
import type { Bans } from "../../access/bans/Bans.ts"
import type { ClientCertificates } from "../../access/certificates/ClientCertificates.ts"
import type { Subject } from "../../access/rules/Rule.ts"
import type { Scram } from "../../access/scram/Scram.ts"
import type { ClientTrust } from "../../base/platform/ClientTrust.ts"
import { acceptedTopicAliases } from "../../config/sections/connection.ts"
import type { LimitsSettings, ListenerSettings, Settings } from "../../config/Settings.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import { zonedSettings } from "../../config/zonedSettings.ts"
import type { FollowedClient } from "../../metrics/Observers.ts"
import type { ProtocolVersion } from "../../mqtt/Packet.ts"
import type { PublishLimits } from "../../mqtt/PublishDecoder.ts"
import type { MqttRefusal } from "../../mqtt/ReasonCode.ts"
import type { DelayedMessages } from "../publish/delayed/DelayedMessages.ts"
import type { TopicRewriter } from "../publish/TopicRewriter.ts"
import type { ClientConnection } from "../session/ClientConnection.ts"
import { type Arena, Outlet, type OutletSocket } from "../session/outgoing/Outlet.ts"
import type { Sessions } from "../session/Sessions.ts"
import type { SessionServices, SubscribingHook } from "../session/SessionServices.ts"
import type { OwnerRates } from "./publish/PublishRate.ts"

export interface ConnectionServices extends SessionServices {
  readonly authentication: AuthenticationInForce
  readonly scram: Scram
  readonly ownerRates: OwnerRates
  readonly bans: Bans
  readonly clientCertificates: Pick<ClientCertificates, "isRevoked" | "noteUse">
  readonly arena: Arena
  readonly publishLimits: PublishLimits
  /** Rewrites topics, and finds the messages for `delayed`. */
  readonly rewriter: TopicRewriter
  readonly delayed: DelayedMessages
  /** Called when clients connect and disconnect. Null: `sys.presence` is off. */
  readonly presence: Presence | null
  /** The plugins of this node put their hooks here. */
  readonly clientHooks: ClientHooks
}

export const publishLimitsOf = ({ connection }: Settings): PublishLimits => ({
  maximumTopicAlias: acceptedTopicAliases(connection),
  maximumTopicLevels: connection.maxTopicLevels,
  maximumTopicLength: connection.maxTopicLength,
  refusesControl: connection.refusesControl
})

/** `settings` are the settings of the node. */
export const zonedConnectionServices = (
  services: ConnectionServices,
  settings: Settings,
  zone: string
): ConnectionServices => {
  const zoned = zonedSettings(settings, zone)
  return {
    ...services,
    zone,
    settings: zoned,
    publishLimits: publishLimitsOf(zoned),
    drops: services.zoneDrops.of(zone)
  }
}

export const outletFor = (
  socket: OutletSocket,
  { arena, counters, memory, scheduler, settings }: ConnectionServices,
  client?: FollowedClient
): Outlet => new Outlet(socket, scheduler, arena, counters, settings.connection.writeHighWatermarkBytes, memory, client)

/**
 * A connection calls these hooks before it accepts a client or grants subscriptions. The plugins of this node implement
 * them (features/plugins/Plugins.ts).
 */
export interface ClientHooks {
  /**
   * Calls `done` once, now or later. The returned function takes a client out of the queue, if it still waits there.
   * `tenant` is the name that a plugin has returned. Null: no plugin has this hook.
   */
  connecting:
    | ((client: Subject, done: (refusal: MqttRefusal | undefined, tenant?: string) => void) => () => void)
    | null
  /** Null: no plugin has this hook. */
  subscribing: SubscribingHook | null
}

export type DeviceConnection =
  & Pick<
    ClientConnection,
    "accepting" | "connectedAt" | "hasEnded" | "lastMessage" | "subject" | "takeTraffic" | "version"
  >
  & { readonly socket?: { readonly peerCertificate?: { readonly expiresAt: number } | undefined } }

declare module "../../metrics/Observers.ts" {
  interface ObservedConnection extends DeviceConnection {}
}

/** A listener as its connections see it. */
export interface ListenerHandle<Connection> {
  readonly sessions: Sessions
  readonly settings: ListenerSettings
  readonly limits: LimitsSettings
  /** Undefined if clients are not asked for certificates. */
  readonly trust: ClientTrust | undefined
  /** The client has got its CONNACK. Its handshake is over. */
  admitted(connection: Connection): void
  /** The connection is over. Another client can have its slot, although its socket may still be open. */
  left(connection: Connection): void
  /** The socket is closed too. */
  closed(connection: Connection): void
}

export interface PresentClient {
  readonly clientId: string
  readonly tenant?: TenantKey | undefined
  /** "(a token)" if the client sends a token as its user name. */
  readonly userName: string | undefined
  /** "address:port" */
  readonly remoteAddress: string
  readonly version: ProtocolVersion
}

export interface PresentTerms {
  readonly cleanStart: boolean
  readonly keepAliveSeconds: number
  readonly expiryMillis: number
}

/**
 * Reports clients that connect and disconnect. `$SYS` implements it, and a connection calls it after CONNACK and when
 * the connection has ended.
 * Each client that was reported as connected is reported once as disconnected, and before its next
 * connection is reported.
 */
export interface Presence {
  /** False: nobody subscribes to these messages, so the caller need not make them, except for a tenant. */
  readonly isWanted: boolean
  connected(client: PresentClient, terms: PresentTerms): void
  /** `reason` is one word, as in EMQX: normal, closed, keepalive_timeout, conflict, kick and so on. */
  disconnected(client: PresentClient, reason: string): void
}
