// A user that the node keeps itself, and its record in the store. The record is JSON, so `emqttd store export` shows
// it. The record never contains the password itself.
import { Result, Schema } from "effect"
import { shortUserName, type TenantKey, tenantNameIn, tenantNameOf } from "../../config/tenantNames.ts"
import { mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import type { Allow } from "../authentication/Authenticator.ts"
import { formatPasswordHash, parsePasswordHash, type PasswordHash } from "../authentication/passwords/PasswordHash.ts"
import type { Subject } from "../rules/Rule.ts"
import { type ScramKeys, type ScramMechanism, scramMechanisms } from "../scram/ScramKeys.ts"
import { StoredTenantKey } from "../tenants/Tenant.ts"

export interface User {
  /** The user name, or the client id if `auth_users.key` says so. */
  readonly name: string
  readonly passwordHash: PasswordHash
  readonly superuser: boolean
  /** The keys for each mechanism that `auth_scram.mechanisms` named when the password was set. */
  readonly scram: ReadonlyMap<ScramMechanism, ScramKeys>
  readonly isDisabled?: boolean | undefined
  /** The only client id that the user may connect with. */
  readonly clientId?: string | undefined
  /** The name of a tenant's user is qualified, as in "acme/dev1". A slash alone does not make it one. */
  readonly tenant?: TenantKey | undefined
}

const Keys = Schema.Struct({
  salt: Schema.String,
  iterations: Schema.Int,
  stored_key: Schema.String,
  server_key: Schema.String
})

const Stored = Schema.fromJsonString(Schema.Struct({
  password: Schema.String,
  superuser: Schema.Boolean,
  scram: Schema.Record(Schema.String, Keys),
  disabled: Schema.optional(Schema.Boolean),
  client_id: Schema.optional(Schema.String),
  tenant: Schema.optional(StoredTenantKey)
}))

const decode = Schema.decodeUnknownResult(Stored)

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64")
const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "base64"))

export const isRestricted = (user: User | undefined): boolean =>
  user?.isDisabled === true || user?.clientId !== undefined

export const storedUser = (user: User): Uint8Array => {
  const { clientId, isDisabled, passwordHash, scram, superuser, tenant } = user
  return new TextEncoder().encode(JSON.stringify({
    password: formatPasswordHash(passwordHash),
    superuser,
    scram: Object.fromEntries(
      [...scram].map(([mechanism, { iterations, salt, serverKey, storedKey }]) => [mechanism, {
        salt: base64(salt),
        iterations,
        stored_key: base64(storedKey),
        server_key: base64(serverKey)
      }])
    ),
    disabled: isDisabled || undefined,
    client_id: clientId,
    tenant
  }))
}

/** The name of the authenticator that checks the passwords of stored users. */
export const byStoredUser = "users"

/** `by` is what has allowed a client. */
export const isStoredLogin = (by: string): boolean => by === byStoredUser || by.startsWith("SCRAM-")

/** The tenant and the user name of a login with this user's password. `key` is `auth_users.key`. */
export const loginOf = ({ name, tenant }: User, key: string): Pick<Allow, "tenant" | "tenantKey" | "userName"> => ({
  // The password of a client id says nothing about the user name.
  userName: key === "client_id" ? undefined : shortUserName(name, tenant),
  ...tenant && { tenant: tenantNameOf(tenant), tenantKey: tenant }
})

/** Returns undefined if the value does not have the format of `storedUser`. */
export const userOf = (name: string, value: Uint8Array): User | undefined => {
  const found = decode(new TextDecoder().decode(value))
  if (Result.isFailure(found)) return undefined
  const { client_id: clientId, disabled: isDisabled, password, scram, superuser, tenant } = found.success
  const passwordHash = parsePasswordHash(password)
  if (passwordHash === undefined) return undefined
  const keys = new Map<ScramMechanism, ScramKeys>()
  for (const mechanism of scramMechanisms) {
    const one = scram[mechanism]
    if (one === undefined) continue
    keys.set(mechanism, {
      salt: bytesOf(one.salt),
      iterations: one.iterations,
      storedKey: bytesOf(one.stored_key),
      serverKey: bytesOf(one.server_key)
    })
  }
  return {
    name,
    passwordHash,
    superuser,
    scram: keys,
    ...isDisabled && { isDisabled },
    ...clientId !== undefined && { clientId },
    ...tenant && { tenant }
  }
}

export const userKind = {
  name: "user",
  title: "users",
  codec: { decode: userOf, encode: storedUser },
  limit: ({ auth_users }) => auth_users.maxUsers,
  share: {
    by: "tenant",
    tenantOf: ({ tenant }) => tenant,
    tenantNameIn,
    countError: ({ all, fits, isByTenant, ofTenants, own }, { auth_users, tenants: { maxUsers } }) => {
      // The operator may give a tenant more users.
      if (!isByTenant) return undefined
      if (own > maxUsers) return `the tenant would have more than ${maxUsers} users (tenants.max_users)`
      // Half of the last tenth is for small tenants, and half for the operator.
      const tenth = Math.ceil(auth_users.maxUsers / 10)
      const [limit, reserve] = [auth_users.maxUsers - tenth, Math.floor(tenth / 2)]
      return all > limit + reserve || !fits(limit - (all - ofTenants), reserve)
        ? "the broker has no room for more users (auth_users.max_users)"
        : undefined
    }
  },
  join: mergeByKey,
  deletion: "permanent",
  damage: "lock",
  backup: "whole"
} satisfies RecordKind<User>

/** `key` is `auth_users.key`. */
export const isClientOfUser = ({ by = "", clientId, tenant, userName }: Subject, name: string, key: string): boolean =>
  (key === "client_id" && (tenant === undefined || isStoredLogin(by)) ? clientId : userName) === name
