// Follows the events of clients for the checks in checks.ts: who is refused, who is denied, and who keeps reconnecting.
// Invariant: all parts are bounded, and refusals cannot displace the lost connections.
import { withoutPort } from "../../base/platform/hostPort.ts"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { copyText } from "../../base/std/text.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { ClientEvents, EventInfo } from "../../metrics/ClientEvents.ts"
import { Denials } from "./Denials.ts"
import type { KnownDevices } from "./KnownDevices.ts"
import { Lockouts } from "./Lockouts.ts"

export class ClientTroubles {
  readonly lockouts: Lockouts
  readonly denials: Denials
  /** Connections that were refused. */
  readonly refused = new RecentEvents()
  /** Connections that have ended without DISCONNECT, and other events with advice. */
  readonly lost = new RecentEvents()

  constructor(
    history: ClientEvents,
    sessions: Sessions,
    devices: Pick<KnownDevices["Service"], "hasComeFrom"> | undefined
  ) {
    this.lockouts = new Lockouts(history, sessions, devices)
    this.denials = new Denials(sessions)
  }

  /** `address` is "" if it is only in `info.peer`. */
  onEvent(clientId: string, address: string, info: EventInfo, now: number): void {
    const { advice, event, peer = "" } = info
    if (event === "connected") this.lockouts.onConnected(clientId, info.address ?? withoutPort(peer), now)
    else if (event === "refused" || info.isEarly === true) {
      // A port check closes its socket before it has sent a CONNECT.
      if (info.mayBeProbe === true || (info.isEarly === true && clientId === "")) return
      const from = address || withoutPort(peer)
      this.lockouts.onRefused(clientId, from, info, now)
      ;(event === "refused" ? this.refused : this.lost).add(clientId, from, info, now)
    } else if (event === "disconnected") {
      this.lockouts.onDisconnected(info.address ?? withoutPort(peer))
      if (info.reason !== undefined || advice !== undefined) this.lost.add(clientId, "", info, now)
    } else if (advice !== undefined) this.lost.add(clientId, "", info, now)
    else if (event === "publish_denied" || event === "subscription_denied") this.denials.add(clientId, info, now)
  }
}

export interface RecentEvent {
  readonly at: number
  /** "" if the client has sent none, or a very long one. */
  readonly clientId: string
  /** "" for an accepted client. */
  readonly address: string
  readonly info: EventInfo
  readonly tenant: string | undefined
}

const capacity = 1_000
const longestClientId = 256
const recentMillis = 5 * 60_000

/** Keeps the latest events. It stores no long client id. */
export class RecentEvents {
  private readonly events = new BoundedMap<number, RecentEvent>(capacity, (_, { tenant }) => tenant)
  private next = 0

  add(clientId: string, address: string, info: EventInfo, at: number): void {
    const kept = clientId.length > longestClientId ? "" : clientId
    const tenant = tenantOfSession(clientId)
    this.events.set(this.next++, { at, clientId: kept, address, info, tenant: tenant && copyText(tenant) })
  }

  /** The oldest comes first. */
  get all(): ReadonlyArray<RecentEvent> {
    return [...this.events.values()]
  }

  /** Returns those of the last five minutes. */
  recent(now: number): ReadonlyArray<RecentEvent> {
    return this.all.filter(({ at }) => now - at <= recentMillis)
  }
}
