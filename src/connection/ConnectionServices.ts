// The parts of the broker that connections use: the services of sessions, and access control. The app makes this record
// once, and each listener gets a copy with the settings of its zone.
import type { AuthenticationInForce } from "../access/authentication/Authentication.ts"
import type { Bans } from "../access/bans/Bans.ts"
import type { Scram } from "../access/scram/Scram.ts"
import type { Settings } from "../config/Settings.ts"
import { zonedSettings } from "../config/zonedSettings.ts"
import type { PublishLimits } from "../mqtt/PublishDecoder.ts"
import type { DelayedMessages } from "../publish/delayed/DelayedMessages.ts"
import type { TopicRewriter } from "../publish/TopicRewriter.ts"
import { type Arena, Outlet, type OutletSocket } from "../session/outgoing/Outlet.ts"
import type { Presence } from "../session/Presence.ts"
import type { SessionServices } from "../session/SessionServices.ts"
import type { SpaceBudget } from "../store/SpaceBudget.ts"
import type { ClientHooks } from "./ClientHooks.ts"
import type { OwnerRates } from "./publish/OwnerRates.ts"

export interface ConnectionServices extends SessionServices {
  readonly authentication: AuthenticationInForce
  readonly scram: Scram
  readonly ownerRates: OwnerRates
  readonly bans: Bans
  readonly budget: SpaceBudget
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
  maximumTopicAlias: connection.topicAliasMaximum,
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
  { arena, counters, memory, scheduler, settings }: ConnectionServices
): Outlet => new Outlet(socket, scheduler, arena, counters, settings.connection.writeHighWatermarkBytes, memory)
