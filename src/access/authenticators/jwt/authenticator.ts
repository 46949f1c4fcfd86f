// Lets in clients with a token (JWT) of a trusted issuer. The token is in the password or in the user name. Its claims
// give the names, the superuser flag, access rules and the end of the connection. Before a token is verified, only its
// issuer is used, to choose the keys.
import { Effect, Predicate } from "effect"
import { InputError } from "../../../base/std/InputError.ts"
import { mayName, orDefault } from "../../../config/grants.ts"
import type { AuthJwtSettings } from "../../../config/sections/authenticators/jwt.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { idTokensUsed, tokenClaimMissing } from "../../alerts.ts"
import {
  type AdmittedClient,
  type Authenticator,
  type AuthenticatorFailure,
  type AuthResult,
  type Credentials,
  type Deny,
  deny,
  type Ignore,
  ignore
} from "../../authentication/Authenticator.ts"
import { parseClaims } from "../../rules/clientClaims.ts"
import type { Subject } from "../../rules/Rule.ts"
import { rulesFromJson } from "../../rules/rulesFromJson.ts"
import { onlyTenant } from "../../tenants/namedTenant.ts"
import { claimAt, type Claims } from "../../tokens/claims.ts"
import type { KeysHost } from "../../tokens/RemoteKeys.ts"
import { bindingError, quoted, readToken, type TokenRefusal, tokenRefusal, whyNoToken } from "../../tokens/Token.ts"
import { mismatch, type VerifiedToken } from "../../tokens/TokenVerifier.ts"
import { type Issuer, makeIssuers } from "./makeIssuers.ts"

export interface JwtOptions extends Pick<AuthJwtSettings, "from" | "maxTokenLength"> {
  /** The first one that takes the token's issuer decides. */
  readonly issuers: ReadonlyArray<Issuer>
  readonly log: Pick<EventLog, "about">
}

export class JwtAuthenticator implements Authenticator {
  readonly name = "jwt"
  readonly verifiesTokens = true
  /** A token carries its own expiry time. */
  readonly cacheable = false
  private readonly options: JwtOptions

  constructor(options: JwtOptions) {
    this.options = options
  }

  get background(): Effect.Effect<void> {
    const all = this.options.issuers.map(({ verifier }) => verifier.keepFresh)
    return Effect.all(all, { concurrency: "unbounded", discard: true })
  }

  check(credentials: Credentials): AuthResult | Effect.Effect<AuthResult, AuthenticatorFailure> {
    const { from, issuers, maxTokenLength } = this.options
    const text = fieldOf(credentials, credentials.isToken === true ? "password" : from)
    if (text.length > maxTokenLength) {
      const reason = `${text.length} bytes are more than auth_jwt.max_token_length (${maxTokenLength})`
      return refused(tokenRefusal("unchecked", reason))
    }
    const token = readToken(text)
    if (token === undefined) return this.withoutToken(text, credentials)
    if (token._tag === "TokenRefusal") return refused(token)
    const { iss } = token.claims
    const issuer = this.issuerOf(iss)
    if (issuer === undefined) {
      const known = issuers.flatMap(({ verifier }) => verifier.options.issuers)
      return refused(tokenRefusal("unchecked", mismatch("iss", known, iss)))
    }
    return Effect.map(
      issuer.verifier.check(token),
      (one) =>
        one._tag === "TokenRefusal" ? refused(this.withRemedy(issuer, one)) : this.resultOf(issuer, one, credentials)
    )
  }

  /** A client goes with its key or its issuer. */
  stillAllows({ signer }: AdmittedClient): boolean {
    if (signer === undefined) return true
    const verifier = this.issuerOf(signer.issuer)?.verifier
    return verifier !== undefined && !verifier.hasWithdrawn(signer.key)
  }

  readonly keepsTenant = (
    tenant: string | undefined,
    { claims = "{}", signer }: Pick<Subject, "claims" | "signer">
  ) => {
    const issuer = this.issuerOf(signer?.issuer)
    if (issuer === undefined) return true
    const named = tenantOf(issuer, () => parseClaims(claims))
    return named === undefined ? tenant === undefined : "name" in named && named.name === tenant
  }

  issuerOf(iss: unknown): Issuer | undefined {
    return this.options.issuers.find(({ verifier: { options: { issuers } } }) =>
      issuers.length === 0 || issuers.some((one) => one === iss)
    )
  }

  /** The token is genuine, so the operator has to learn which line admits it. */
  private withRemedy({ table }: Issuer, refusal: TokenRefusal): TokenRefusal {
    if (refusal.audiences === undefined) return refusal
    // Keycloak gives "account" to every application.
    const name = refusal.audiences.find((one) => one !== "account" && isName(one))
    const remedy = name === undefined
      ? `Let the issuer add an audience for the broker, such as "mqtt", and set ${table}.audience = ["mqtt"]`
      : `If that is this broker, set ${table}.audience = [${quoted(name)}]`
    const reason = `${refusal.reason}. ${remedy}`
    const fields = { setting: `${table}.audience`, reason }
    this.options.log.about(table, "warning", "tokens are refused because no audience is set", fields, tokenClaimMissing)
    return { ...refusal, reason }
  }

  /** Another authenticator may know the client. If none does, the hint explains the refusal. */
  private withoutToken(text: string, credentials: Credentials): Ignore {
    const { from } = this.options
    const why = whyNoToken(text)
    if (why !== undefined) {
      const what = credentials.isToken === true ? "token" : fieldNames[from]
      return { _tag: "Ignore", hint: `The ${what} is no JWT: ${why}` }
    }
    const other = from === "password" ? "user_name" : "password"
    if (whyNoToken(fieldOf(credentials, other)) === undefined) return ignore
    return { _tag: "Ignore", hint: `The ${fieldNames[other]} has a token, but auth_jwt.from is "${from}"` }
  }

  private resultOf(
    issuer: Issuer,
    token: VerifiedToken,
    { assigned, certificateThumbprint, clientId }: Credentials
  ): AuthResult {
    const { claimClientId, claimSuperuser, claimUserName, idTokens, requireAcl } = issuer.settings
    const isAclOptional = issuer.settings.claimAcl.endsWith("?")
    const claimAcl = isAclOptional ? issuer.settings.claimAcl.slice(0, -1) : issuer.settings.claimAcl
    const { claims, expiresAt, key, kind } = token
    const unbound = bindingError(claims, certificateThumbprint)
    if (unbound !== undefined) return refused(tokenRefusal("genuine", unbound))
    const report = (setting: string, reason: string): string => {
      const fields = { setting: `${issuer.table}.${setting}`, reason, client_id: clientId }
      this.options.log.about(fields.setting, "warning", "a token lacks a valid claim", fields, tokenClaimMissing)
      return reason
    }
    const lacks = (setting: string, reason: string) => refused(tokenRefusal("genuine", report(setting, reason)))
    if (kind === "id" && idTokens === "report") {
      const fields = { setting: `${issuer.table}.id_tokens`, client_id: clientId }
      this.options.log.about(fields.setting, "warning", "a client has sent an ID token", fields, idTokensUsed)
    }
    const ownId = claimAt(claims, claimClientId)
    const ownName = claimAt(claims, claimUserName)
    if (claimClientId !== "" && !isName(ownId)) {
      return lacks("claim_client_id", claimError(claims, claimClientId, "a text"))
    }
    if (claimUserName !== "" && !isName(ownName)) {
      return lacks("claim_user_name", claimError(claims, claimUserName, "a text"))
    }
    if (ownId !== undefined && assigned !== true && ownId !== clientId) {
      return deny(ReasonCode.ClientIdentifierNotValid, `jwt: the token is for the client id ${quoted(ownId)}`)
    }
    const tenant = tenantOf(issuer, () => claims)
    if (tenant !== undefined && "error" in tenant) return lacks("claim_tenant", tenant.error)
    const acl = claimAt(claims, claimAcl)
    if (acl === undefined && requireAcl) return lacks("claim_acl", claimError(claims, claimAcl, "access rules"))
    if (acl === undefined && claimAcl !== "" && !isAclOptional) {
      report("claim_acl", `${claimError(claims, claimAcl, "access rules")}. The other access rules decide alone`)
    }
    const rules = acl === undefined ? undefined : rulesFromJson(`jwt claim ${claimAcl}`, acl)
    if (rules instanceof InputError) return lacks("claim_acl", `claim ${claimAcl}: ${rules.reason}`)
    // Most tokens rightly lack this claim.
    const superuser = claimAt(claims, claimSuperuser) ?? false
    if (typeof superuser !== "boolean") report("claim_superuser", claimError(claims, claimSuperuser, "true or false"))
    const { iss } = claims
    return {
      _tag: "Allow",
      superuser: superuser === true,
      userName: isName(ownName) ? ownName : undefined,
      clientId: isName(ownId) ? ownId : undefined,
      ...tenant && { tenant: tenant.name },
      source: issuer.table,
      rules,
      claims,
      signer: { issuer: typeof iss === "string" ? iss : undefined, key },
      expiresAt
    }
  }
}

/** Returns undefined if the issuer names no tenants. Keycloak lists organizations as the keys of an object. */
const tenantOf = ({ settings }: Issuer, claims: () => Claims): ReturnType<typeof onlyTenant> | undefined => {
  const { allowedTenants: allowed, claimTenant, tenant } = settings
  if (claimTenant === "") return tenant === "" ? undefined : { name: tenant }
  const value = claimAt(claims(), claimTenant)
  if (value === undefined) return { error: claimError(claims(), claimTenant, "a tenant") }
  const found = onlyTenant(Array.isArray(value) ? value : Predicate.isObject(value) ? Object.keys(value) : [value])
  if ("error" in found) return { error: `claim ${claimTenant} ${found.error}` }
  return mayName(orDefault(allowed), found.name)
    ? found
    : { error: `claim ${claimTenant} names a tenant that allowed_tenants lacks` }
}

const fieldNames = { password: "password", user_name: "user name" }

const fieldOf = ({ password, userName = "" }: Credentials, field: JwtOptions["from"]): string => {
  if (field === "user_name") return userName
  return password === undefined
    ? ""
    : Buffer.from(password.buffer, password.byteOffset, password.length).toString("latin1")
}

const isName = (value: unknown): value is string => typeof value === "string" && value !== ""

/** Alerts reach other services, so this names the type of a claim and not its value. */
const claimError = (claims: Claims, name: string, expected: string): string => {
  const value = claimAt(claims, name)
  if (value === undefined) return `no claim ${name}. The token has ${quoted(Object.keys(claims).join(", "))}`
  return `claim ${name}: expected ${expected}, got ${typeOf(value)}`
}

const typeOf = (value: unknown): string => {
  if (typeof value === "string") return value === "" ? "an empty text" : "a text"
  if (typeof value === "number") return "a number"
  if (typeof value !== "object" || value === null) return String(value)
  return Array.isArray(value) ? "a list" : "an object"
}

const refused = ({ reason, signature }: TokenRefusal): Deny => ({
  ...deny(ReasonCode.BadUserNameOrPassword, `jwt: ${reason}`),
  ...signature === "forged" ? { isCostly: true } : { isNoGuess: true }
})

export const makeAuthenticator = Effect.fnUntraced(function* (settings: Settings, parts: KeysHost) {
  const { from, maxTokenLength } = settings.auth_jwt
  return new JwtAuthenticator({ from, maxTokenLength, issuers: yield* makeIssuers(settings, parts), log: parts.log })
})
