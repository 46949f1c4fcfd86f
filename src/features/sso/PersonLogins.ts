// The browsers that are logged in by single sign-on. Like those of Logins.ts, the records are stored, replicated, and
// have a fixed number of slots.
// Invariants: the provider's tokens are encrypted with a key that follows from the cookie, so neither the store nor a
// backup reveals them. A login counts only while the provider has confirmed it lately, and a mapping gives it a role.
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from "node:crypto"
import type { AccountRole } from "../../access/accounts/accountRoles.ts"
import type { PersonHolder } from "../../access/accounts/LoginProvider.ts"
import { chooseSlot, loginMillis, makeCookie, type NewLogin, tenantSlots } from "../../access/accounts/Logins.ts"
import { hashOf } from "../../access/keys/LoginLinks.ts"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import { tryOr } from "../../base/std/errors.ts"
import { isTenantKey, type TenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import { grantedRole, mappedGroups, type Person, rightsOf } from "./personOf.ts"
import { type PersonLogin, personLoginKind, type PersonRecords, slotsPerRole } from "./PersonRecords.ts"
import { RecheckLeases } from "./RecheckLeases.ts"
import type { SsoSettings } from "./settings/sso.ts"

/** A login lapses if the provider has not confirmed it for this many intervals of `sso.recheck`. */
export const rechecksUntilLapse = 3

export interface KeptTokens {
  readonly sub: string
  readonly refreshToken: string | undefined
  /** The hint for a logout at the provider. */
  readonly idToken: string | undefined
  readonly redirectUri: string
}

/** The provider's response to a login or a recheck. */
export interface Confirmation {
  readonly person: Person
  readonly sid: string | undefined
  readonly tokens: KeptTokens
}

export interface LoginState {
  readonly name: string
  /** Changes with each confirmation. */
  readonly version: string
  readonly isDue: boolean
  readonly isLapsed: boolean
}

const [ivBytes, tagBytes] = [12, 16]

const keyOf = (secret: string) => new Uint8Array(hkdfSync("sha256", secret, "", "emqttd tokens of a login", 32))

const seal = (secret: string, tokens: KeptTokens): string => {
  const iv = randomBytes(ivBytes)
  const cipher = createCipheriv("aes-256-gcm", keyOf(secret), iv)
  const ciphertext = Buffer.concat([cipher.update(JSON.stringify(tokens)), cipher.final()])
  return Buffer.concat([iv, cipher.getAuthTag(), ciphertext]).toString("base64")
}

/** Throws if the text was changed. */
const unseal = (secret: string, sealed: string): KeptTokens => {
  const bytes = Buffer.from(sealed, "base64")
  const cipher = createDecipheriv("aes-256-gcm", keyOf(secret), bytes.subarray(0, ivBytes), { authTagLength: tagBytes })
  cipher.setAuthTag(bytes.subarray(ivBytes, ivBytes + tagBytes))
  return JSON.parse(Buffer.concat([cipher.update(bytes.subarray(ivBytes + tagBytes)), cipher.final()]).toString())
}

const clientHashOf = ({ clientId, issuer }: SsoSettings): string => hashOf(`${issuer} ${clientId}`)

const openedAt = ({ age_millis, confirmed_at }: PersonLogin): number => confirmed_at - age_millis

/** Each `secret` is the value of a cookie. */
export class PersonLogins {
  readonly records: PersonRecords
  readonly leases: RecheckLeases
  private readonly settings: () => SsoSettings
  private readonly clock: Pick<SteadyClock, "now" | "toSystemTime">

  constructor(records: PersonRecords, settings: () => SsoSettings, clock: PersonLogins["clock"]) {
    this.records = records
    this.settings = settings
    this.clock = clock
    this.leases = new RecheckLeases(() => clock.now(), personLoginKind.limit())
  }

  open(confirmation: Confirmation, role: AccountRole, tenant?: TenantKey): NewLogin {
    for (const [slot, login] of this.records.bySlot) if (this.isOver(login)) this.records.remove(slot)
    const slots = tenant !== undefined
      ? tenantSlots()
      : Array.from({ length: slotsPerRole }, (_, index) => `${role} ${index}`)
    const slot = chooseSlot(slots, tenant ?? confirmation.person.name, (one) => {
      const login = this.records.bySlot.get(one)
      return login && { name: login.tenant ?? login.name, time: login.confirmed_at }
    })
    const displaced = this.records.bySlot.get(slot)?.name
    const cookie = makeCookie()
    this.records.put(slot, { ...this.recordOf(cookie.secret, confirmation, undefined), tenant })
    return { ...cookie, displaced }
  }

  /** A login that has ended in the meantime does not come back. */
  confirm(secret: string, confirmation: Confirmation): void {
    const [slot, former] = this.entryOf(secret) ?? []
    if (slot !== undefined) {
      this.records.put(slot, { ...this.recordOf(secret, confirmation, former), tenant: former?.tenant })
    }
  }

  /** Replaces the tokens, and leaves the time of the last confirmation. */
  keepTokens(secret: string, tokens: KeptTokens): void {
    const [slot, former] = this.entryOf(secret) ?? []
    if (slot !== undefined && former !== undefined) this.records.put(slot, { ...former, sealed: seal(secret, tokens) })
  }

  /** The role follows from the mappings in force. If they give another tenant now, the login does not count. */
  holderOf(secret: string, hasTenants: boolean): PersonHolder | undefined {
    const [, login] = this.entryOf(secret) ?? []
    if (login === undefined || !this.isConfirmed(login, rechecksUntilLapse)) return undefined
    const rights = rightsOf(this.settings(), login.groups)
    const [role, name] = [grantedRole(rights, hasTenants), rights.tenant]
    const { tenant } = login
    if (role === undefined) return undefined
    if (tenant === undefined) return name === undefined ? { by: "person", name: login.name, role } : undefined
    return isTenantKey(tenant) && tenantNameOf(tenant) === name
      ? { by: "person", name: login.name, role, tenant }
      : undefined
  }

  stateOf(secret: string): LoginState | undefined {
    const [, login] = this.entryOf(secret) ?? []
    return login && {
      name: login.name,
      // The IV is random.
      version: login.sealed.slice(0, ivBytes / 3 * 4),
      isDue: !this.isConfirmed(login, 1),
      isLapsed: !this.isConfirmed(login, rechecksUntilLapse)
    }
  }

  tokensOf(secret: string): KeptTokens | undefined {
    const [, login] = this.entryOf(secret) ?? []
    return login && tryOr(() => unseal(secret, login.sealed), undefined)
  }

  end(secret: string): void {
    const [slot] = this.entryOf(secret) ?? []
    if (slot !== undefined) this.records.remove(slot)
  }

  /** Ends the logins of a session at the provider, or without `sid` all of a person. Returns their names. */
  endAll({ sid, sub }: { readonly sid: string | undefined; readonly sub: string | undefined }): ReadonlyArray<string> {
    const [ofSid, ofSub] = [sid && hashOf(sid), sub && hashOf(sub)]
    const ended = [...this.records.bySlot].filter(([, { sid_sha256, sub_sha256 }]) =>
      ofSid && sid_sha256 ? sid_sha256 === ofSid : sub_sha256 === ofSub
    )
    for (const [slot] of ended) this.records.remove(slot)
    return ended.map(([, { name }]) => name)
  }

  private recordOf(secret: string, { person, sid, tokens }: Confirmation, former?: PersonLogin): PersonLogin {
    const [settings, now] = [this.settings(), this.clock.now()]
    return {
      name: person.name,
      cookie_sha256: hashOf(secret),
      client_sha256: clientHashOf(settings),
      sub_sha256: hashOf(tokens.sub),
      sid_sha256: sid === undefined ? former?.sid_sha256 ?? null : hashOf(sid),
      groups: mappedGroups(settings, person.groups),
      sealed: seal(secret, tokens),
      confirmed_at: now,
      confirmed_at_system: this.clock.toSystemTime(now),
      age_millis: former === undefined ? 0 : now - openedAt(former)
    }
  }

  private isConfirmed({ confirmed_at }: PersonLogin, intervals: number): boolean {
    const since = this.clock.now() - confirmed_at
    return since >= 0 && since < intervals * this.settings().recheckMillis
  }

  private isOver(login: PersonLogin): boolean {
    return this.clock.now() - openedAt(login) >= loginMillis.person
  }

  private entryOf(secret: string): readonly [slot: string, login: PersonLogin] | undefined {
    if (this.records.bySlot.size === 0) return undefined
    const hash = hashOf(secret)
    for (const entry of this.records.bySlot) {
      const [, login] = entry
      if (login.cookie_sha256 !== hash) continue
      return login.client_sha256 === clientHashOf(this.settings()) && !this.isOver(login) ? entry : undefined
    }
    return undefined
  }
}
