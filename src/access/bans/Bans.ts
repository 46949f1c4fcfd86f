// The bans of this node. They are checked when a socket is accepted and at CONNECT. The administrator and the detection
// of flapping change them, and the store keeps them. Invariants: each change of the active bans is also given to the
// store. Their number is bounded. `onBanned` disconnects the clients that a new ban covers, and no others.
import type { Downtimes } from "../../base/otp/Downtimes.ts"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { Signal } from "../../base/std/hooks.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { BansSettings } from "../../config/Settings.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { clientLimit, harmlessLimit } from "../../metrics/generalAlerts.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Journal } from "../../store/Journal.ts"
import { mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import { ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { type Ban, banKey, type BanKind, banKinds, bannedId, decodeBan, encodeBan, shownBan } from "./Ban.ts"
import { BanList, type Banned } from "./BanList.ts"

export const banKind = {
  name: "ban",
  title: "bans",
  codec: { decode: (_key, value) => decodeBan(value), encode: encodeBan },
  limit: ({ bans }: { readonly bans: BansSettings }) => bans.maxBans,
  share: { by: "broker", rule: "Flapping gets a tenth of the bans for one tenant, and half for all tenants." },
  join: mergeByKey,
  // Clients can cause any number of bans for flapping, and a ban that comes back gives nobody a right.
  deletion: "expires",
  damage: "lock",
  backup: "whole"
} satisfies RecordKind<Ban>

export interface BansParts {
  readonly journal: Journal
  readonly counters: Counters
  readonly log: EventLog
  /** Milliseconds since 1970, by the system clock. */
  readonly now: () => number
  readonly downtimes?: Pick<Downtimes, "inDoubt">
}

/** The time between two removals of ended bans, in ms. A ban ends on time even if it is removed later. */
const sweepMillis = 10_000

export const refusalFor = (ban: Ban): { readonly reasonCode: number; readonly reason: string } => ({
  reasonCode: ReasonCode.Banned,
  reason: `banned: ${ban.kind} ${shownBan(ban).value}`
})

export class Bans extends ReplicatedRecords<Ban> {
  readonly list = new BanList()
  readonly onBanned = new Signal<[ban: Ban]>()
  /** The batch of the journal that contains the last change. */
  changedIn = 0
  private settings: BansSettings
  private readonly flapping: Flapping
  private readonly parts: BansParts
  private sweptAt = 0

  constructor(settings: BansSettings, parts: BansParts) {
    super(parts.journal, banKind, () => banKind.limit({ bans: this.settings }))
    this.settings = settings
    this.parts = parts
    this.flapping = new Flapping(settings)
  }

  /** The new settings apply to later bans and disconnects. Existing bans stay. */
  change(settings: BansSettings): void {
    this.settings = settings
    this.flapping.change(settings)
  }

  /** Checked when a socket is accepted, before anything is read from it. */
  keepsOut(socket: { readonly remoteAddress: string }): boolean {
    if (!this.list.hasAddresses) return false
    const asked = { clientId: undefined, userName: undefined, address: socket.remoteAddress }
    if (this.list.find(asked, this.parts.now()) === undefined) return false
    this.parts.counters.connections_banned_total++
    return true
  }

  /** Checked at CONNECT. Returns the refusal, or undefined if the client is not banned. */
  refusal(who: Banned): { readonly reasonCode: number; readonly reason: string } | undefined {
    if (this.list.size === 0) return undefined
    const ban = this.list.find(who, this.parts.now())
    if (ban === undefined) return undefined
    this.parts.counters.connections_banned_total++
    return refusalFor(ban)
  }

  /** Returns false if there is no room for another ban. The log names `author`. */
  add(ban: Ban, author = ban.by): boolean {
    if (!this.makeRoomFor(banKey(ban))) return false
    this.put(ban, author)
    if (this.settings.dropConnected) this.onBanned.emit(ban)
    return true
  }

  /** Returns false if there is no such ban. */
  remove(kind: BanKind, value: string, by: string): boolean {
    const ban = this.list.delete(kind, value)
    if (ban === undefined) return false
    this.changedIn = this.erase(banKey(ban))
    this.parts.log.always("info", "ban removed", { kind, ...shownBan(ban), by })
    return ban.until > this.parts.now()
  }

  /** Called when an accepted client has disconnected, for any reason. */
  disconnected(clientId: string, tenant?: TenantKey): void {
    if (this.settings.flappingDisconnects === 0) return
    const { counters, log, now } = this.parts
    const at = now()
    const value = bannedId(clientId, tenant)
    if (!this.flapping.disconnected(value, at)) return
    counters.flapping_detected_total++
    const { flappingBanMillis, flappingDisconnects, flappingWindowMillis } = this.settings
    const reason = `${flappingDisconnects} disconnects within ${flappingWindowMillis / 1000} s`
    const known = this.list.get("client_id", value)
    if (known === undefined && tenant !== undefined && this.hasItsShare(tenant)) {
      const fields = { client_id: value, reason }
      return log.warning("flapping client not banned: its tenant has its share of bans.max_bans", fields, harmlessLimit)
    }
    if (!this.makeRoomFor(banKey({ kind: "client_id", value }))) {
      log.warning(
        "flapping client not banned: bans.max_bans is reached",
        { client_id: clientId, reason },
        harmlessLimit
      )
      return
    }
    // A longer ban by the administrator is not shortened.
    if (known !== undefined && known.until >= at + flappingBanMillis) return
    this.put({
      kind: "client_id",
      value,
      reason,
      by: "flapping",
      since: at,
      until: at + flappingBanMillis
    })
  }

  /** Called by the clock of the node. */
  tick(now: number): void {
    if (now - this.sweptAt < sweepMillis && now >= this.sweptAt) return
    this.sweptAt = now
    // A ban that a wrong date has ended is in force again when the clock is corrected.
    if (this.list.size > 0) this.sweep(this.parts.downtimes?.inDoubt)
  }

  protected override restore(_key: string, ban: Ban): void {
    super.restore(banKey(ban), ban)
    this.list.put(ban)
  }

  protected override accept(key: string, ban: Ban): boolean {
    return banKey(ban) === key && this.add(ban)
  }

  protected override acceptRemoval(key: string): boolean {
    const kind = banKinds.find((one) => key.startsWith(`${one}:`))
    if (kind !== undefined) this.remove(kind, key.slice(kind.length + 1), "another node")
    return kind !== undefined
  }

  /** Flapping gets a tenth of the bans for one tenant, and half for all tenants. */
  private hasItsShare(tenant: TenantKey): boolean {
    const { flapping } = this.list
    return flapping.of(tenant) >= this.limit / 10 || flapping.total + 1 > this.limit / 2
  }

  private makeRoomFor(key: string): boolean {
    if (!this.hasRoomFor(key)) this.sweep()
    return this.hasRoomFor(key)
  }

  private put(ban: Ban, by = ban.by): void {
    this.list.put(ban)
    this.changedIn = this.write(banKey(ban), ban)
    const { kind, reason, until } = ban
    const fields = { kind, ...shownBan(ban), reason: reason === "" ? undefined : reason, by, until: timeText(until) }
    // Clients can cause any number of bans for flapping. So a ban gets its own log line only if an administrator made
    // it.
    if (by === "flapping") this.parts.log.warning("banned", fields, clientLimit)
    else this.parts.log.always("warning", "banned", fields)
  }

  private sweep(sparedMillis = 0): void {
    for (const ban of this.list.expire(this.parts.now() - sparedMillis)) {
      this.changedIn = this.erase(banKey(ban))
      this.parts.log.info("ban ended", { kind: ban.kind, ...shownBan(ban), by: ban.by })
    }
  }
}

const timeText = (until: number): string => until === Infinity ? "for ever" : new Date(until).toISOString()

type FlappingLimits = Pick<BansSettings, "flappingDisconnects" | "flappingWindowMillis" | "flappingTracked">

/** Counts how often client ids have disconnected lately. The largest tenant loses its oldest window first. */
export class Flapping {
  private limits: FlappingLimits
  private readonly counts: BoundedMap<string, { since: number; count: number }>

  constructor(limits: FlappingLimits) {
    this.counts = new BoundedMap(limits.flappingTracked, tenantOfSession)
    this.limits = limits
  }

  change(limits: FlappingLimits): void {
    this.limits = limits
    if (limits.flappingDisconnects === 0) this.counts.clear()
    this.counts.resize(limits.flappingTracked)
  }

  /** Counts a disconnect. Returns true if there were too many, and starts again from 0. */
  disconnected(clientId: string, now: number): boolean {
    const { flappingDisconnects: disconnects, flappingWindowMillis: windowMillis } = this.limits
    if (disconnects === 0) return false
    const known = this.counts.get(clientId)
    if (known === undefined || now - known.since >= windowMillis || now < known.since) {
      // The map is ordered by the beginning of the windows.
      this.counts.delete(clientId)
      if (disconnects === 1) return true
      this.counts.set(clientId, { since: now, count: 1 })
      return false
    }
    known.count++
    if (known.count < disconnects) return false
    this.counts.delete(clientId)
    return true
  }
}
