// Finds bans by client id, user name or address with a few map look-ups, however many there are. Bans.ts owns the list,
// stores it and informs the operator.
// Invariants: a ban that has ended has no effect, even before it is removed. There is at most one ban for each value.
import { getOrInsert } from "../../base/std/collections.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import { addressBytes, AddressRange } from "../rules/AddressRange.ts"
import { type Ban, banKey, type BanKind, bannedId, maskedBytes } from "./Ban.ts"

/** The client to check. Undefined fields are skipped. */
export interface Banned {
  readonly clientId: string | undefined
  readonly userName: string | undefined
  readonly tenant?: TenantKey | undefined
  /** The address as the socket reports it. */
  readonly address: string | undefined
}

export class BanList {
  /** The bans for flapping of each tenant. */
  readonly flapping = new Tally<string>()
  private readonly bans = new Map<string, Ban>()
  /**
   * The outer key combines the address length in bytes and the prefix length in bits. The inner key is the bytes of the
   * network.
   */
  private readonly networks = new Map<number, Map<string, Ban>>()

  get size(): number {
    return this.bans.size
  }

  /** False if no address is banned, so none needs to be checked. */
  get hasAddresses(): boolean {
    return this.networks.size > 0
  }

  get(kind: BanKind, value: string): Ban | undefined {
    return this.bans.get(banKey({ kind, value }))
  }

  /** Returns the bans in the order in which they were added. */
  values(): Iterable<Ban> {
    return this.bans.values()
  }

  /** Adds a ban and replaces the former one of the same value. The value comes from `banValue`. */
  put(ban: Ban): void {
    this.count(this.bans.get(banKey(ban)), -1)
    this.count(ban, 1)
    this.bans.set(banKey(ban), ban)
    const rangeKey = rangeKeyOf(ban)
    if (rangeKey === undefined) return
    const [size, network] = rangeKey
    getOrInsert(this.networks, size, () => new Map()).set(network, ban)
  }

  /** Returns undefined if there was none. */
  delete(kind: BanKind, value: string): Ban | undefined {
    const ban = this.get(kind, value)
    if (ban === undefined) return undefined
    this.count(ban, -1)
    this.bans.delete(banKey(ban))
    const rangeKey = rangeKeyOf(ban)
    if (rangeKey === undefined) return ban
    const [size, network] = rangeKey
    const there = this.networks.get(size)
    there?.delete(network)
    if (there?.size === 0) this.networks.delete(size)
    return ban
  }

  /** Returns the ban that refuses the client at `now`, or undefined. */
  find({ address, clientId, tenant, userName }: Banned, now: number): Ban | undefined {
    if (this.bans.size === 0) return undefined
    const byClientId = clientId === undefined ? undefined : this.get("client_id", bannedId(clientId, tenant))
    if (byClientId !== undefined && now < byClientId.until) return byClientId
    const byUserName = userName === undefined ? undefined : this.get("user_name", userName)
    if (byUserName !== undefined && now < byUserName.until) return byUserName
    return address === undefined || !this.hasAddresses ? undefined : this.findAddress(address, now)
  }

  /** Removes the bans that have ended, and returns them. */
  expire(now: number): ReadonlyArray<Ban> {
    const ended = [...this.bans.values()].filter(({ until }) => until <= now)
    for (const { kind, value } of ended) this.delete(kind, value)
    return ended
  }

  private count(ban: Ban | undefined, change: number): void {
    const tenant = ban?.by === "flapping" ? tenantOfSession(ban.value) : undefined
    if (tenant !== undefined) this.flapping.add(tenant, change)
  }

  private findAddress(address: string, now: number): Ban | undefined {
    const bytes = addressBytes(address)
    if (bytes === undefined) return undefined
    for (const [size, networks] of this.networks) {
      if (size >> 8 !== bytes.length) continue
      const ban = networks.get(networkText(bytes, size & 0xff))
      if (ban !== undefined && now < ban.until) return ban
    }
    return undefined
  }
}

/** A list with only this ban, which tells the clients that it covers. */
export const onlyBan = (ban: Ban): BanList => {
  const list = new BanList()
  list.put(ban)
  return list
}

/** Returns undefined unless the ban is for an address. */
const rangeKeyOf = ({ kind, value }: Ban): readonly [size: number, network: string] | undefined => {
  const range = kind === "address" ? AddressRange.parse(value) : undefined
  return range === undefined ? undefined : [range.bytes.length << 8 | range.bits, networkText(range.bytes, range.bits)]
}

const networkText = (bytes: ReadonlyArray<number>, bits: number): string =>
  String.fromCharCode(...maskedBytes(bytes, bits))
