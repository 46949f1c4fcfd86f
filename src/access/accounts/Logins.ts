// The browsers that are logged in: with an account, an API key or a link. The records are stored and replicated, so a
// login survives restarts and works on every node.
// Invariants: a record has only hashes of its cookie. A login counts only while its password or key is unchanged.
// A login ends by the broker's clock. Each node converts the end when it gets the record, so later steps do not matter.
// The key of a record is one of a fixed number of slots. So the tombstones of a cluster are bounded too.
import { Schema } from "effect"
import { createHmac, randomBytes, randomInt } from "node:crypto"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import { SetOnce } from "../../base/std/hooks.ts"
import { surplusOf } from "../../base/std/Shares.ts"
import { tenantNameIn } from "../../config/tenantNames.ts"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import { type NamedRecords, type RecordJournal, ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { formatPasswordHash } from "../authentication/passwords/PasswordHash.ts"
import { type ApiKey, keyRoles, makeSecret } from "../keys/ApiKey.ts"
import type { ApiKeys } from "../keys/ApiKeys.ts"
import { hashOf } from "../keys/LoginLinks.ts"
import type { Account } from "./Account.ts"
import type { LoginProvider, PersonHolder } from "./LoginProvider.ts"

/** The account, API key or link with which a browser has logged in. */
export type LocalHolder =
  | { readonly by: "link"; readonly name: ""; readonly role: "administrator"; readonly tenant?: undefined }
  | { readonly by: "key" } & ApiKey
  | { readonly by: "account" } & Account

export type LoginHolder = LocalHolder | PersonHolder

export interface NewLogin {
  readonly secret: string
  readonly token: string
  /** The name of the holder whose login has given way. */
  readonly displaced: string | undefined
}

export const linkHolder: LocalHolder = { by: "link", name: "", role: "administrator" }

/** The name in the log, and for the shares of limits. */
export const principalNameOf = ({ by, name }: { readonly by: LoginHolder["by"]; readonly name: string }): string =>
  by === "link" ? "login link" : `${by} ${name}`

const hourMillis = 3_600_000
const weekMillis = 7 * 24 * hourMillis
export const loginMillis = {
  link: 12 * hourMillis,
  key: 12 * hourMillis,
  account: weekMillis,
  person: weekMillis
} as const

/** Each role has this many slots, so viewers cannot displace the login of an administrator. */
const slotCounts = { link: 100, key: 100, account: 500 } as const

/** All tenants share these further slots. If they are taken, the tenant with the most logins loses one. */
export const tenantSlotCount = 2_000
export const tenantSlots = (): ReadonlyArray<string> =>
  Array.from({ length: tenantSlotCount }, (_, index) => `tenant ${index}`)

const tenantIn = (qualifiedName: string): string => tenantNameIn(qualifiedName) ?? ""

const Login = Schema.Struct({
  by: Schema.Literals(["link", "key", "account"]),
  name: Schema.String,
  cookie_sha256: Schema.String,
  /** Binds the login to the password or the key with which it began. */
  proof: Schema.String,
  /** By the system clock at the login, in ms since 1970. Only other nodes use it. */
  expires_at: Schema.Finite,
  /** By the broker's clock of this store, in ms. */
  ends_at: Schema.optional(Schema.Finite)
})
type Login = typeof Login.Type

export const loginKind = {
  name: "login",
  title: "logins",
  codec: jsonCodec(Login),
  limit: () => keyRoles.length * (slotCounts.link + slotCounts.key + slotCounts.account) + tenantSlotCount,
  share: { by: "broker", rule: "Tenants have a fixed number of slots, and the one with the most loses a login." },
  // An operator who logs in to a new node can still make it join from the dashboard.
  join: { needsConsent: () => false, kept: () => [] },
  deletion: "permanent",
  // A lost login gives nobody a right.
  damage: "report",
  backup: "whole",
  isExpendable: true
} satisfies RecordKind<Login>

/** The cookie is the key of the HMAC, so the record is no help in guessing a short secret of `http.keys_file`. */
const proofOf = (secret: string, holder: LocalHolder): string => {
  const hmac = createHmac("sha256", secret)
  if (holder.by === "key") hmac.update(holder.secretHash)
  if (holder.by === "account") hmac.update(formatPasswordHash(holder.passwordHash))
  return hmac.digest("base64")
}

const nonceBytes = 16

/** A cookie is a nonce and its HMAC under the CSRF token. So any node can check a token, and neither reveals the other. */
const secretOf = (nonce: Uint8Array, token: string): string =>
  Buffer.concat([nonce, createHmac("sha256", token).update(nonce).digest()], 2 * nonceBytes).toString("base64url")

export const makeCookie = (): Pick<NewLogin, "secret" | "token"> => {
  const token = makeSecret()
  return { secret: secretOf(randomBytes(nonceBytes), token), token }
}

export const isTokenOf = (secret: string, token: string): boolean =>
  hashOf(secretOf(Buffer.from(secret, "base64url").subarray(0, nonceBytes), token)) === hashOf(secret)

const endOf = ({ ends_at, expires_at }: Login): number => ends_at ?? expires_at

/** A login from a clock that was far ahead would last too long. The clocks of nodes may differ by less than an hour. */
const isCurrent = (login: Login, now: number): boolean =>
  now < endOf(login) && endOf(login) - now <= loginMillis[login.by] + hourMillis

/** Returns a free slot. If all are taken, the holder with the most logins loses the one with the earliest `time`. */
export const chooseSlot = (
  slots: ReadonlyArray<string>,
  newcomer: string,
  loginIn: (slot: string) => { readonly name: string; readonly time: number } | undefined
): string => {
  const free = slots.filter((slot) => loginIn(slot) === undefined)
  // Two nodes that choose at the same moment rarely take the same slot. If they do, one browser logs in again.
  const chosen = free[randomInt(free.length || 1)]
  if (chosen !== undefined) return chosen
  const taken = slots.map((slot) => ({ slot, name: "", time: 0, ...loginIn(slot) }))
    .sort((one, other) => one.time - other.time)
  return surplusOf([...taken, { slot: "", name: newcomer }], ({ name }) => name, 1)[0]?.slot ?? ""
}

interface Holders {
  readonly accounts: Pick<NamedRecords<Account>, "find">
  readonly keys: Pick<ApiKeys, "find">
  /** False if only links and single sign-on count. */
  readonly allowsLocal: () => boolean
}

/** Each `secret` is the value of a cookie. */
export class Logins extends ReplicatedRecords<Login> {
  readonly provider = new SetOnce<LoginProvider>()
  private readonly holders: Holders
  private readonly clock: Pick<SteadyClock, "fromSystemTime" | "now" | "toSystemTime">

  constructor(journal: RecordJournal, holders: Holders, clock: Logins["clock"]) {
    super(journal, loginKind, loginKind.limit)
    this.holders = holders
    this.clock = clock
  }

  open(holder: LocalHolder): NewLogin {
    const now = this.clock.now()
    for (const [slot, login] of this.entries) if (!isCurrent(login, now)) this.erase(slot)
    const { by, name, role, tenant } = holder
    const [slots, ownerOf] = tenant === undefined
      ? [Array.from({ length: slotCounts[by] }, (_, index) => `${by} ${role} ${index}`), String]
      : [tenantSlots(), tenantIn]
    const slot = chooseSlot(slots, ownerOf(name), (one) => {
      const login = this.entries.get(one)
      return login && { name: ownerOf(login.name), time: endOf(login) }
    })
    const displaced = this.entries.get(slot)?.name
    const { secret, token } = makeCookie()
    const proof = proofOf(secret, holder)
    const ends_at = now + loginMillis[by]
    const expires_at = this.clock.toSystemTime(ends_at)
    this.write(slot, { by, name, cookie_sha256: hashOf(secret), proof, expires_at, ends_at })
    return { secret, token, displaced }
  }

  /** Returns undefined if there is no such login, or if it has ended. */
  holderOf(secret: string): LoginHolder | undefined {
    const now = this.clock.now()
    const [, login] = this.entryOf(secret) ?? []
    if (login === undefined) return this.provider.value?.holderOf(secret)
    if (!isCurrent(login, now)) return undefined
    const holder = this.findHolder(login, this.clock.toSystemTime(now))
    return holder !== undefined && proofOf(secret, holder) === login.proof ? holder : undefined
  }

  end(secret: string): void {
    const [slot] = this.entryOf(secret) ?? []
    if (slot !== undefined) this.erase(slot)
    else this.provider.value?.end(secret)
  }

  protected override accept(slot: string, login: Login, value: Uint8Array): boolean {
    return super.accept(slot, { ...login, ends_at: this.clock.fromSystemTime(login.expires_at) }, value)
  }

  private entryOf(secret: string): readonly [slot: string, login: Login] | undefined {
    const hash = hashOf(secret)
    for (const entry of this.entries) if (entry[1].cookie_sha256 === hash) return entry
    return undefined
  }

  private findHolder({ by, name }: Login, systemTime: number): LocalHolder | undefined {
    if (by === "link") return linkHolder
    if (!this.holders.allowsLocal()) return undefined
    if (by === "account") {
      const account = this.holders.accounts.find(name)
      return account && { by, ...account }
    }
    const key = this.holders.keys.find(name)
    return key !== undefined && systemTime < (key.expiresAt ?? Infinity) ? { by, ...key } : undefined
  }
}
