// A key for the HTTP API, and its record in the store. The record is JSON, so `emqttd store export` shows it. The
// record never contains the secret itself. A secret that the broker makes has 256 random bits, so a plain hash protects
// it.
import { Result, Schema } from "effect"
import { hash, randomBytes, timingSafeEqual } from "node:crypto"
import { isTenantKey, type TenantKey } from "../../config/tenantNames.ts"
import { latestTime } from "../latestTime.ts"

export const keyRoles = ["administrator", "viewer", "publisher"] as const
export type KeyRole = (typeof keyRoles)[number]

/** A principal by its name in the audit log, such as "account ann". A tenant must not see the operator's names. */
const Creator = Schema.Struct({ name: Schema.String, operator: Schema.Boolean })
export type Creator = typeof Creator.Type

export interface ApiKey {
  /** That of a tenant's key is qualified, as in "acme/backend". */
  readonly name: string
  readonly tenant?: TenantKey | undefined
  readonly secretHash: Uint8Array
  /** True for a key of `http.keys_file` with a short secret. */
  readonly isGuessable?: boolean
  readonly role: KeyRole
  /** A publisher may publish to topics that match one of these filters. Empty = all topics. */
  readonly topics: ReadonlyArray<string>
  /** In ms since 1970. */
  readonly since: number
  /** In ms since 1970. Null means never. */
  readonly expiresAt: number | null
  /** Its creator and, if that is a key, the creators of that key. Missing if they are not known, as for the keys of a file. */
  readonly creators?: ReadonlyArray<Creator>
}

const Stored = Schema.fromJsonString(Schema.Struct({
  secret_sha256: Schema.String,
  role: Schema.Literals(keyRoles),
  tenant: Schema.optional(Schema.String.pipe(Schema.refine(isTenantKey))),
  topics: Schema.Array(Schema.String),
  since: Schema.Finite,
  expires_at: Schema.NullOr(Schema.Finite),
  creators: Schema.optional(Schema.Array(Creator))
}))
const decode = Schema.decodeUnknownResult(Stored)

export const storedKey = ({ creators, expiresAt, role, secretHash, since, tenant, topics }: ApiKey): Uint8Array =>
  new TextEncoder().encode(JSON.stringify({
    secret_sha256: Buffer.from(secretHash).toString("hex"),
    role,
    tenant,
    topics,
    since,
    expires_at: expiresAt,
    creators
  }))

/** Returns undefined if the value does not have the format of `storedKey`. */
export const keyOf = (name: string, value: Uint8Array): ApiKey | undefined => {
  const found = decode(new TextDecoder().decode(value))
  if (Result.isFailure(found) || !/^[\da-f]{64}$/.test(found.success.secret_sha256)) return undefined
  const { creators, expires_at, role, secret_sha256, since, tenant, topics } = found.success
  const expiresAt = expires_at !== null && expires_at > latestTime ? null : expires_at
  return {
    name,
    secretHash: Buffer.from(secret_sha256, "hex"),
    role,
    ...tenant && { tenant },
    topics,
    since,
    expiresAt,
    ...creators && { creators }
  }
}

export const hashSecret = (secret: string): Uint8Array => hash("sha256", secret, "buffer")

/** Returns a new secret. It has only letters, digits, - and _, so it needs no quotes in a shell or a URL. */
export const makeSecret = (): string => randomBytes(32).toString("base64url")

/** Takes the same time for each wrong secret. */
export const hasSecret = ({ secretHash }: ApiKey, secret: string): boolean =>
  timingSafeEqual(secretHash, hashSecret(secret))

/** A name is the user name in an Authorization header, which ends at the first colon. */
export const isKeyName = (name: string): boolean => /^[\w.@-]{1,64}$/.test(name)
