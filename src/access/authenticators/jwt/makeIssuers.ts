// Makes the trusted issuers from `[auth_jwt]` and `[jwt_issuers.<name>]`: reads their secret and their keys, and
// reports all errors. It sends no request. Invariant: the keys of one table verify no token of another table's issuer.
import { Clock, Effect, Redacted } from "effect"
import { anyTenant } from "../../../config/grants.ts"
import { dialLimitsOf } from "../../../config/guard/dialLimitsOf.ts"
import { readSecret, spaceAround } from "../../../config/Secret.ts"
import {
  type AuthJwtSettings,
  type IssuerSettings,
  jwtAlgorithms
} from "../../../config/sections/authenticators/jwt.ts"
import type { Settings } from "../../../config/Settings.ts"
import { isTenantName } from "../../../config/tenantNames.ts"
import type { Made } from "../../backends/Backend.ts"
import { readPem, readText } from "../../readText.ts"
import { keySetOfPem, parseKeySet, secretKey, type SigningKey } from "../../tokens/KeySet.ts"
import { type KeyAddress, type KeysHost, RemoteKeys } from "../../tokens/RemoteKeys.ts"
import { quoted } from "../../tokens/Token.ts"
import { TokenVerifier, type VerifierOptions } from "../../tokens/TokenVerifier.ts"

export interface Issuer {
  /** "auth_jwt" or "jwt_issuers.NAME". */
  readonly table: string
  readonly settings: IssuerSettings
  readonly verifier: TokenVerifier
}

export const makeIssuers = (settings: Settings, host: KeysHost): Made<ReadonlyArray<Issuer>> =>
  Effect.gen(function* () {
    const { auth_jwt: common, jwt_issuers: named } = settings
    const errors: Array<string> = []
    const noted = (error: string) => Effect.sync(() => void errors.push(error))
    const secret = yield* Effect.catch(secretOf(common), noted)
    const tables: ReadonlyArray<Table> = [
      ...named.map((one) => ({ table: `jwt_issuers.${one.name}`, settings: one })),
      { table: "auth_jwt", settings: common, secret }
    ]
    const issuers: Array<Issuer> = []
    // Without its secret, the table would look like one that uses discovery.
    for (const table of errors.length === 0 ? tables : []) {
      issuers.push(...(yield* Effect.catch(issuersOf(table, settings, host), noted)) ?? [])
    }
    if (errors.length === 0 && issuers.length === 0) {
      const needed = "issuer, secret, public_key_file, jwks_file or jwks_url"
      errors.push(`auth_jwt: needs ${needed}. Without an issuer, remove "jwt" from the authenticators`)
    }
    for (const [issuer, [first, second]] of Map.groupBy(tables.flatMap(namesOf), ({ issuer }) => issuer)) {
      if (second !== undefined) errors.push(`${second.table}.issuer: ${first?.table} has ${quoted(issuer)} too`)
    }
    errors.push(...tenantErrors(tables))
    return errors.length > 0 ? yield* Effect.fail(errors) : issuers
  })

interface Table extends Omit<Issuer, "verifier"> {
  readonly secret?: SigningKey | undefined
}

/** Otherwise whoever runs one identity provider could name the tenants of another. */
const tenantErrors = (tables: ReadonlyArray<Table>): ReadonlyArray<string> => {
  const naming = tables.filter(({ settings }) => settings.claimTenant !== "" || settings.tenant !== "")
  const areSeveral = naming.length > 1 || naming.some(({ settings }) => new Set(settings.issuer).size > 1)
  return tables.flatMap(({ settings: { allowedTenants, claimTenant, tenant }, table }) =>
    [
      claimTenant !== "" && tenant !== "" && `${table}: give one of tenant and claim_tenant`,
      claimTenant === "" && allowedTenants.some((name) => tenant !== "" || name === anyTenant || isTenantName(name)) &&
      `${table}.claim_tenant: needed with allowed_tenants`,
      claimTenant !== "" && allowedTenants.length === 0 && areSeveral &&
      `${table}.allowed_tenants: needed, because several issuers name tenants. List them, or write ["*"] for all`
    ].filter((error) => error !== false)
  )
}

const namesOf = ({ settings, table }: Table) => [...new Set(settings.issuer)].map((issuer) => ({ issuer, table }))

/** With discovery, each issuer of the table has its own keys. */
const issuersOf = Effect.fnUntraced(function* ({ secret, settings, table }: Table, all: Settings, host: KeysHost) {
  const { auth_jwt: common } = all
  const { audience, idTokens, issuer, jwksFile, jwksUrl, publicKeyFile } = settings
  const sources = [publicKeyFile, jwksFile, jwksUrl].filter((one) => one !== "").length
  if (table !== "auth_jwt" && issuer.length === 0) return yield* Effect.fail(`${table}.issuer: needed`)
  if (sources > 1) return yield* Effect.fail(`${table}: give one of public_key_file, jwks_file and jwks_url`)
  if (common.from === "user_name" && settings.claimUserName === "") {
    return yield* Effect.fail(`${table}.claim_user_name: needed with from = "user_name"`)
  }
  if (settings.requireAcl && settings.claimAcl === "") {
    return yield* Effect.fail(`${table}.claim_acl: needed with require_acl = true`)
  }
  const clock = yield* Clock.Clock
  const make = (issuers: ReadonlyArray<string>, keys: VerifierOptions["keys"]) => {
    const verifier = new TokenVerifier({
      issuers,
      audience,
      kinds: idTokens === "refuse" ? ["access"] : ["access", "id"],
      algorithms: common.algorithms,
      leewayMillis: common.leewayMillis,
      requireExp: common.requireExp,
      secret,
      keys,
      systemTime: () => clock.currentTimeMillisUnsafe()
    })
    return jwtAlgorithms.some((one) => verifier.accepts(one))
      ? Effect.succeed<Issuer>({ table, settings, verifier })
      : Effect.fail("auth_jwt.algorithms: there is no secret or key for any of them")
  }
  const remote = Effect.fnUntraced(function* (name: string, address: KeyAddress) {
    const ca = yield* readPem(`${table}.jwks_ca`, settings.jwksCa)
    const { jwksCooldownMillis: cooldownMillis, jwksMaxAgeMillis: maxAgeMillis } = common
    const { jwksRefreshMillis: refreshMillis, jwksTimeoutMillis: timeoutMillis } = common
    const times = { cooldownMillis, maxAgeMillis, refreshMillis, timeoutMillis }
    return yield* RemoteKeys.make({ name, address, ca, times }, host)
  })
  if (jwksUrl !== "") {
    return [yield* make(issuer, yield* remote(`${table}.jwks_url`, { jwksUrl, dialLimits: settings.dialLimits }))]
  }
  if (sources > 0 || secret !== undefined) return [yield* make(issuer, yield* keysOfFiles(table, settings))]
  const dialLimits = dialLimitsOf(all)
  return yield* Effect.forEach(issuer, (one) => {
    const name = issuer.length === 1 ? `${table}.issuer` : `${table}.issuer ${one}`
    return Effect.flatMap(remote(name, { issuer: one, dialLimits }), (keys) => make([one], keys))
  })
})

/** RFC 7518 section 3.2 requires this length for HS256. */
const minSecret = 32

const secretOf = Effect.fnUntraced(function* ({ secret, secretBase64, secretFile }: AuthJwtSettings) {
  const read = yield* Effect.mapError(readSecret("auth_jwt.secret", secret, secretFile), ({ message }) => message)
  const text = Redacted.value(read)
  if (text === "") return undefined
  const bytes = Buffer.from(text, secretBase64 ? "base64" : "utf8")
  if (bytes.length < minSecret) return yield* Effect.fail(`auth_jwt.secret: shorter than ${minSecret} bytes`)
  const space = secretBase64 ? undefined : spaceAround(text)
  return { ...secretKey(bytes), ...space && { hint: `auth_jwt.secret ${space}` } }
})

const keysOfFiles = Effect.fnUntraced(function* (table: string, { jwksFile, publicKeyFile }: IssuerSettings) {
  const pem = yield* readPem(`${table}.public_key_file`, publicKeyFile)
  if (pem !== undefined) {
    return keySetOfPem(pem) ?? (yield* Effect.fail(`${publicKeyFile}: no public key in PEM (${table}.public_key_file)`))
  }
  const document = yield* readText(`${table}.jwks_file`, jwksFile)
  if (document === undefined) return undefined
  const set = parseKeySet(document)
  if (set !== undefined && set.keys.length > 0) return set
  return yield* Effect.fail(`${jwksFile}: no JWKS with a public key (${table}.jwks_file)`)
})
