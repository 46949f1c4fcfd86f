// A ban, and its record in the store. Plain data. Every address has only one written form, so it can be banned only
// once and its ban can be found again.
import { tryOr } from "../../base/std/errors.ts"
import { sessionIdOf, shownId, tenantOfSession } from "../../config/sessionIds.ts"
import { isTenantKey, type TenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import { latestTime } from "../latestTime.ts"
import { AddressRange } from "../rules/AddressRange.ts"

export const banKinds = ["client_id", "user_name", "address"] as const
export type BanKind = (typeof banKinds)[number]

export interface Ban {
  readonly kind: BanKind
  /** An address with a prefix is a network: "10.0.0.0/8". */
  readonly value: string
  /** For the operator. Clients are not told. */
  readonly reason: string
  /** The source of the ban: "ctl", "flapping", or a principal of the HTTP API such as "key ops". */
  readonly by: string
  /** Milliseconds since 1970. */
  readonly since: number
  /** The end of the ban in ms since 1970. Infinity means that it never ends. */
  readonly until: number
}

/** The value of a ban of this client id. Each tenant has its own client ids. */
export const bannedId = (clientId: string, tenant: TenantKey | undefined): string =>
  tenant === undefined ? clientId : sessionIdOf(clientId, tenant)

/** The value as operators see it, and the name of its tenant if it has one. */
export const shownBan = ({ kind, value }: Pick<Ban, "kind" | "value">): { value: string; tenant?: string } => {
  const tenant = kind === "client_id" ? tenantOfSession(value) : undefined
  return isTenantKey(tenant) ? { value: shownId(value), tenant: tenantNameOf(tenant) } : { value }
}

/** Returns the key of the ban's record. No two bans have the same key. */
export const banKey = ({ kind, value }: Pick<Ban, "kind" | "value">): string => `${kind}:${value}`

/** Returns the value as bans store it, or undefined if it is not valid for this kind of ban. */
export const banValue = (kind: BanKind, given: string): string | undefined => {
  if (kind !== "address") return given === "" || given.includes("\0") || given.length > 65_535 ? undefined : given
  const range = AddressRange.parse(given)
  if (range === undefined) return undefined
  const bytes = maskedBytes(range.bytes, range.bits)
  const address = bytes.length === 4 ? bytes.join(".") : ipv6Text(bytes)
  return range.bits === bytes.length * 8 ? address : `${address}/${range.bits}`
}

export const maskedBytes = (bytes: ReadonlyArray<number>, bits: number): ReadonlyArray<number> =>
  bytes.map((byte, at) => byte & (0xff00 >> Math.max(0, Math.min(8, bits - at * 8))) & 0xff)

const ipv6Text = (bytes: ReadonlyArray<number>): string => {
  const groups = Array.from(
    { length: 8 },
    (_, at) => ((bytes[at * 2] ?? 0) << 8 | (bytes[at * 2 + 1] ?? 0)).toString(16)
  )
  const zeros = groups.join(":").match(/(?:^|:)(?:0(?::0)+)(?=$|:)/g)?.toSorted((a, b) => b.length - a.length)[0]
  return zeros === undefined ? groups.join(":") : groups.join(":").replace(new RegExp(`${zeros}:?`), "::")
}

export const encodeBan = ({ by, kind, reason, since, until, value }: Ban): Uint8Array =>
  Buffer.from(JSON.stringify({ kind, value, reason, by, since, until: until === Infinity ? null : until }))

export const decodeBan = (bytes: Uint8Array): Ban | undefined => {
  const read: unknown = tryOr(() => JSON.parse(Buffer.from(bytes).toString("utf8")), undefined)
  if (typeof read !== "object" || read === null) return undefined
  const { by, kind: given, reason, since, until, value: written } = read as Record<string, unknown>
  const kind = banKinds.find((one) => one === given)
  const value = kind === undefined || typeof written !== "string" ? undefined : banValue(kind, written)
  if (kind === undefined || value === undefined || typeof reason !== "string" || typeof by !== "string") {
    return undefined
  }
  if (typeof since !== "number" || (until !== null && typeof until !== "number")) return undefined
  return { kind, value, reason, by, since, until: until === null || until > latestTime ? Infinity : until }
}
