// The records of the logins by single sign-on. A node stores and replicates them even while it has no provider.
// PersonLogins.ts decides which of them count.
import { Schema } from "effect"
import { accountRoles } from "../../access/accounts/accountRoles.ts"
import { tenantSlotCount } from "../../access/accounts/Logins.ts"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import { type RecordJournal, ReplicatedRecords } from "../../store/ReplicatedRecords.ts"

export const slotsPerRole = 500

const PersonLogin = Schema.Struct({
  name: Schema.String,
  cookie_sha256: Schema.String,
  /** The hash of the issuer and the client ID. A login does not count for another provider. */
  client_sha256: Schema.String,
  /** A back-channel logout names the person, or the session at the provider. */
  sub_sha256: Schema.String,
  sid_sha256: Schema.NullOr(Schema.String),
  /** Only those that a mapping names. */
  groups: Schema.Array(Schema.String),
  /** `KeptTokens` in AES-256-GCM: the IV, the tag and the ciphertext, in base64. */
  sealed: Schema.String,
  /** The key of the tenant at the login. A later tenant of that name needs a new login. */
  tenant: Schema.optional(Schema.String),
  /** The last confirmation by the provider, by the broker's clock of this store, in ms. */
  confirmed_at: Schema.Finite,
  /** The same by the system clock, in ms since 1970. Only other nodes use it. */
  confirmed_at_system: Schema.Finite,
  /** The age of the login at that time. */
  age_millis: Schema.Finite
})
export type PersonLogin = typeof PersonLogin.Type

export const personLoginKind = {
  name: "person_login",
  title: "logins by single sign-on",
  codec: jsonCodec(PersonLogin),
  limit: () => accountRoles.length * slotsPerRole + tenantSlotCount,
  share: { by: "broker", rule: "Tenants have a fixed number of slots, and the one with the most loses a login." },
  join: { needsConsent: () => false, kept: () => [] },
  deletion: "permanent",
  damage: "report",
  backup: "whole",
  isExpendable: true
} satisfies RecordKind<PersonLogin>

export class PersonRecords extends ReplicatedRecords<PersonLogin> {
  private readonly clock: Pick<SteadyClock, "fromSystemTime" | "now">

  constructor(journal: RecordJournal, clock: PersonRecords["clock"]) {
    super(journal, personLoginKind, personLoginKind.limit)
    this.clock = clock
  }

  get bySlot(): ReadonlyMap<string, PersonLogin> {
    return this.entries
  }

  put(slot: string, login: PersonLogin): void {
    this.write(slot, login)
  }

  remove(slot: string): void {
    this.erase(slot)
  }

  /** The clock of the other node may be ahead. */
  protected override accept(slot: string, login: PersonLogin, value: Uint8Array): boolean {
    const confirmed_at = Math.min(this.clock.now(), this.clock.fromSystemTime(login.confirmed_at_system))
    return super.accept(slot, { ...login, confirmed_at }, value)
  }
}
