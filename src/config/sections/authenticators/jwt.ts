// `[auth_jwt]` and `[jwt_issuers.<name>]`: which tokens are accepted, who signs them, and what their claims mean.
import { Redacted } from "effect"
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import { allowedTenants } from "../../grants.ts"
import {
  addressText,
  choice,
  duration,
  filePath,
  integer,
  isUnencrypted,
  pemFile,
  secret,
  text,
  textList,
  trueOrFalse,
  wordList
} from "../../settingCodecs.ts"
import { defaultsOf, type Named, namedSection, setting, tableCodec, type ValuesOf } from "../../table.ts"
import { isTenantName } from "../../tenantNames.ts"
import { authenticatorType } from "../authenticatorType.ts"

export const jwtAlgorithms = [
  ...["HS", "RS", "PS", "ES"].flatMap((family) => [256, 384, 512].map((bits) => `${family}${bits}`)),
  "EdDSA",
  "Ed25519"
]

const file = filePath("a file")
const claim = text("the name of a claim, or a path such as a.b")
const url = addressText("an http:// or https:// address", (value) => value === "" || /^https?:\/\/\S+$/.test(value))
const isTenant = (value: string): boolean => value === "" || isTenantName(value)
const isAlgorithm = (value: string): boolean => jwtAlgorithms.includes(value)

/** The settings that each issuer has for itself. */
const issuerFields = {
  issuer: setting("issuer", "Issuers", textList("issuers"), [])`
    The URL of the identity provider, exactly as its tokens name it. The claim "iss" must be one of these. Empty = any.
    Without a secret and other keys, the broker finds the keys of each by OpenID Connect Discovery.`,
  audience: setting("audience", "Audiences", textList("audiences"), [])`
    The name that the provider gives to the broker in its tokens. The claim "aud" must have one of these. Empty = a
    token with "aud" is rejected.`,
  publicKeyFile: setting("public_key_file", "Public key file", pemFile, "", "local")`
    A PEM file with a public key or a certificate. Set at most one of this, jwks_file and jwks_url.`,
  jwksFile: setting("jwks_file", "JWKS file", file, "")`
    A file with a JWKS: it has several keys with a "kid" each.`,
  jwksUrl: setting("jwks_url", "JWKS URL", url, "")`
    The URL from which the broker downloads a JWKS. If a token has an unknown key, the broker downloads the JWKS
    again at once.`,
  jwksCa: setting("jwks_ca", "CA of the provider", pemFile, "")`
    A PEM file with the CAs of the identity provider. "" = those of the system.`,
  claimClientId: setting("claim_client_id", "Claim with the client id", claim, "")`
    The claim with the client id: a name or a path such as "device.id"; "" = none. The client must use this id, or
    gets it if it sends none.`,
  claimUserName: setting("claim_user_name", "Claim with the user name", claim, "sub")`
    The claim with the user name. It replaces the name that the client sends. "" = the client has no user name,
    because nothing has checked the one that it sends.`,
  claimTenant: setting("claim_tenant", "Claim with the tenant", claim, "")`
    The claim with the client's tenant: a name, or a list or an object with one name; "" = none. A token with no
    tenant or with several is rejected.`,
  allowedTenants,
  tenant: setting("tenant", "Tenant of all tokens", text("the name of a tenant", isTenant), "")`
    The tenant of all clients of this issuer. It replaces claim_tenant. "" = none.`,
  claimSuperuser: setting("claim_superuser", "Claim for superusers", claim, "")`
    The claim that is true for superusers.`,
  claimAcl: setting("claim_acl", "Claim with access rules", claim, "acl?")`
    The claim with access rules for this client. They are asked before all other rules
    (docs/reference/access-rules.md). If they are invalid, the token is rejected. A token without the claim raises an
    alert, unless "?" follows the name.`,
  requireAcl: setting("require_acl", "Require access rules", trueOrFalse, false)`
    Whether a token needs the claim with access rules. Otherwise the other access rules decide alone for such a
    client, and the default ones allow almost everything.`,
  idTokens: setting("id_tokens", "ID tokens", choice(["report", "accept", "refuse"]), "report")`
    What happens if a client sends an ID token instead of an access token: "report" (it logs in, and raises an alert),
    "accept" or "refuse". An ID token often lacks the claims that limit a client.`
}

export const declaration = authenticatorType({
  explanation: `
    The authenticator "jwt": a client may connect with a valid token that was signed with a known key.`,
  howToRevoke: "The broker cannot revoke a JWT. It is valid until it expires, or until you replace the signing key.",
  fields: {
    ...issuerFields,
    from: setting("from", "Field with the token", choice(["password", "user_name"]), "password")`
      The field of CONNECT with the token: "password" or "user_name".`,
    secret: setting("secret", "Secret", secret, "", "local")`
      The secret for HS256, HS384 and HS512: at least 32 bytes, or file://PATH. Everybody who knows it can create
      tokens.`,
    secretFile: setting("secret_file", "Secret file", file, "", "fileOnly")`
      A file with the secret. It takes precedence over secret.`,
    secretBase64: setting("secret_base64", "Secret is in base64", trueOrFalse, false)`
      Whether the secret is written in base64.`,
    jwksRefreshMillis: setting("jwks_refresh", "JWKS refresh interval", duration("1s", "1d"), "10m")`
      Time between two downloads of the JWKS, {range}. The clients of a key that it no longer has are disconnected.`,
    jwksCooldownMillis: setting("jwks_cooldown", "JWKS cooldown", duration("1s", "1h"), "30s")`
      The shortest time between two downloads that tokens with unknown keys cause, {range}. While the broker has no
      keys, it is 1 s.`,
    jwksMaxAgeMillis: setting("jwks_max_age", "Maximum age of the JWKS", duration("1m", "30d", "never"), "1d")`
      If the keys could not be downloaded for this time, they are no longer trusted. {range}, or "never". Until
      then they outlast a reload and a restart.`,
    jwksTimeoutMillis: setting("jwks_timeout", "JWKS time limit", duration("100ms", "1m"), "5s")`
      Time limit for one download, {range}.`,
    algorithms: setting("algorithms", "Algorithms", wordList(jwtAlgorithms.join(", "), isAlgorithm), [])`
      The accepted algorithms: HS256, HS384, HS512, RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512,
      EdDSA, Ed25519. Empty = all for which there is a secret or a key. "none" is never accepted.`,
    leewayMillis: setting("leeway", "Clock tolerance", duration("0s", "10m"), "0s")`
      Tolerance for the times in a token, because clocks differ: "exp" and "nbf" may be off by {range}.`,
    requireExp: setting("require_exp", "Require an expiry", trueOrFalse, true)`
      Whether a token needs an expiry time: the claim "exp". The connection ends when the token expires (MQTT 5:
      DISCONNECT 0xA0).`,
    maxTokenLength: setting("max_token_length", "Maximum token length", integer(256, 65_535), 8_192)`
      Limit of a token's length in bytes, {range}. A longer one is rejected without being read.`
  }
})

export type AuthJwtSettings = typeof declaration.defaults & Dialling

export const issuerDefaults = defaultsOf(issuerFields)

export const jwtIssuers = namedSection({
  example: "partner",
  hasUniformTables: true,
  canWait: true,
  isLive: true,
  explanation: `
    A further issuer for the authenticator "jwt", with its own keys, audiences and claims. Each table [jwt_issuers.NAME]
    needs issuer. It inherits none of the settings below from [auth_jwt], whose other settings hold for all issuers.`,
  fields: issuerFields
}, tableCodec(issuerFields, issuerDefaults))

export type IssuerSettings = ValuesOf<typeof issuerFields> & Dialling

/** The part of `Settings` that concerns tokens. */
interface TokenSettings {
  readonly auth_jwt: AuthJwtSettings
  readonly jwt_issuers: ReadonlyArray<Named<IssuerSettings>>
  readonly authentication: { readonly links: ReadonlyArray<string> }
  readonly listeners: ReadonlyArray<{ readonly authentication: ReadonlyArray<string> }>
}

export const asksForTokens = ({ authentication, listeners }: TokenSettings): boolean =>
  [authentication.links, ...listeners.map((one) => one.authentication)].some((links) => links.includes("jwt"))

const hasSecretIn = ({ secret, secretFile }: AuthJwtSettings): boolean =>
  secretFile !== "" || Redacted.value(secret) !== ""

/** False if `[auth_jwt]` has only the settings that all issuers share. */
export const hasCommonIssuer = (common: AuthJwtSettings): boolean =>
  hasSecretIn(common) || [...common.issuer, common.publicKeyFile, common.jwksFile, common.jwksUrl].some(Boolean)

export const notAsked = `authentication.links lacks "jwt"`

const issuerWarnings = (table: string, settings: IssuerSettings, hasSecret = false): ReadonlyArray<string> => {
  const { audience, issuer, jwksFile, jwksUrl, publicKeyFile } = settings
  const hasJwks = jwksUrl !== "" || jwksFile !== ""
  const discovered = hasJwks || hasSecret || publicKeyFile !== "" ? [] : issuer
  if (!hasJwks && discovered.length === 0) return []
  const forgeable = "is not https: an attacker who changes the response can let any client in"
  return [
    audience.length === 0 &&
    `${table}.audience is not set, so tokens with the claim aud are refused, and those without it log in ` +
      "even if they are for another application",
    audience.includes("account") && `${table}.audience has "account", which Keycloak gives to every application`,
    issuer.length === 0 && `${table}.issuer is not set, so the tokens of other tenants with the same keys log in too`,
    isUnencrypted(jwksUrl) && `${table}.jwks_url ${forgeable}`,
    discovered.some(isUnencrypted) && `${table}.issuer ${forgeable}`
  ].filter((warning) => warning !== false)
}

/** The issuers that clients can use, by the names of their tables. */
export const issuersInUse = (settings: TokenSettings): ReadonlyArray<readonly [table: string, IssuerSettings]> =>
  !asksForTokens(settings) ? [] : [
    ...hasCommonIssuer(settings.auth_jwt) ? [["auth_jwt", settings.auth_jwt] as const] : [],
    ...settings.jwt_issuers.map((one) => [`jwt_issuers.${one.name}`, one] as const)
  ]

/** Alone, "anonymous" admits any text as a token. Beside other authenticators, an unused issuer just admits nobody. */
export const jwtErrors = ({ authentication, jwt_issuers, listeners }: TokenSettings) =>
  [authentication.links, ...listeners.map((one) => one.authentication)].flat().some((type) => type !== "anonymous")
    ? []
    : jwt_issuers.filter(({ issuer }) => issuer.length > 0).map(({ name }) => ({
      paths: [["jwt_issuers", name], ["authentication", "links"]],
      message: `no token is checked, because ${notAsked}. Add it there, or remove jwt_issuers.${name}`
    }))

export const jwtWarnings = (settings: TokenSettings): ReadonlyArray<string> => {
  const { auth_jwt: common, jwt_issuers: named } = settings
  if (!asksForTokens(settings)) {
    return named.map(({ name }) => `jwt_issuers.${name} has no effect, because ${notAsked}`)
  }
  return [
    ...issuerWarnings("auth_jwt", common, hasSecretIn(common)),
    ...named.flatMap((one) => issuerWarnings(`jwt_issuers.${one.name}`, one))
  ]
}
