// The account of an operator or of a tenant, and its record in the store. An account opens the dashboard and nothing else. It is
// separate from an MQTT user of the same name. The record is JSON, and never contains the password itself.
import { Effect, Result, Schema } from "effect"
import { isDotName } from "../../base/platform/isDotName.ts"
import { type TenantKey, tenantNameIn } from "../../config/tenantNames.ts"
import { mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import { fixedCounts } from "../../store/RecordShare.ts"
import {
  decoyOf,
  formatPasswordHash,
  parsePasswordHash,
  type PasswordHash,
  templateFor
} from "../authentication/passwords/PasswordHash.ts"
import { hashPassword } from "../authentication/passwords/verifyPassword.ts"
import { isKeyName } from "../keys/ApiKey.ts"
import { StoredTenantKey } from "../tenants/Tenant.ts"
import { type AccountRole, accountRoles } from "./accountRoles.ts"

export interface Account {
  /** That of a tenant's account is qualified, as in "acme/ann". */
  readonly name: string
  readonly tenant?: TenantKey | undefined
  readonly passwordHash: PasswordHash
  readonly role: AccountRole
  /** In ms since 1970. */
  readonly since: number
}

const Stored = Schema.fromJsonString(Schema.Struct({
  password: Schema.String,
  role: Schema.Literals(accountRoles),
  tenant: Schema.optional(StoredTenantKey),
  since: Schema.Finite
}))
const decode = Schema.decodeUnknownResult(Stored)

export const storedAccount = ({ passwordHash, role, since, tenant }: Account): Uint8Array =>
  new TextEncoder().encode(
    JSON.stringify({ password: formatPasswordHash(passwordHash), role, tenant, since })
  )

/** Returns undefined if the value does not have the format of `storedAccount`. */
export const accountOf = (name: string, value: Uint8Array): Account | undefined => {
  const found = decode(new TextDecoder().decode(value))
  if (Result.isFailure(found)) return undefined
  const { password, role, since, tenant } = found.success
  const passwordHash = parsePasswordHash(password)
  return passwordHash && { name, passwordHash, role, ...tenant && { tenant }, since }
}

const accountLimits = { operator: 1_000, tenant: 20, tenants: 200_000 }

export const accountKind = {
  name: "account",
  title: "accounts",
  codec: { decode: accountOf, encode: storedAccount },
  limit: () => accountLimits.operator + accountLimits.tenants,
  share: {
    by: "tenant",
    tenantOf: ({ tenant }) => tenant,
    tenantNameIn,
    countError: fixedCounts("accounts", accountLimits)
  },
  join: mergeByKey,
  deletion: "permanent",
  damage: "lock",
  backup: "whole"
} satisfies RecordKind<Account>

export const accountNameError = (name: string): string | undefined => {
  if (!isKeyName(name)) return "the name of an account has 1 to 64 letters a-z, digits and . _ @ -"
  return isDotName(name) ? `the name of an account cannot be "." or ".."` : undefined
}

export const minPasswordLength = 8

export const accountPasswordError = (password: string): string | undefined => {
  if (Buffer.byteLength(password) > 1_024) return "a password has at most 1,024 bytes"
  return Array.from(password).length < minPasswordLength
    ? `the password of an account has at least ${minPasswordLength} characters`
    : undefined
}

/** As OWASP recommends for PBKDF2-SHA256. People log in rarely, so this can be higher than for MQTT users. */
const iterations = 600_000

/** A terminal and a browser may encode the same accent differently. */
export const passwordBytes = (password: string): Uint8Array => new TextEncoder().encode(password.normalize())

export const hashAccountPassword = (password: string) =>
  Effect.suspend(() => hashPassword("pbkdf2-sha256", passwordBytes(password), iterations))

/** Checking an unknown name takes as long as checking a wrong password. */
export const decoyHash = (): PasswordHash => {
  const template = templateFor("pbkdf2-sha256", iterations)
  return decoyOf(template._tag === "Bcrypt" ? template : { ...template, hash: new Uint8Array(32) })
}
