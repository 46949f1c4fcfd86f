// `[auth_jwt]`: which tokens are accepted, who signs them, and what their claims mean.
import type { Dialling } from "../../platform/outbound/addressGuard.ts"
import {
  addressText,
  choice,
  duration,
  filePath,
  integer,
  pemFile,
  secret,
  text,
  textList,
  trueOrFalse
} from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const secretAlgorithms = ["HS256", "HS384", "HS512"] as const
export const keyAlgorithms = [
  "RS256",
  "RS384",
  "RS512",
  "PS256",
  "PS384",
  "PS512",
  "ES256",
  "ES384",
  "ES512",
  "EdDSA",
  "Ed25519"
] as const

const jwtAlgorithms: ReadonlyArray<string> = [...secretAlgorithms, ...keyAlgorithms]

const file = filePath("a file")
const claim = text("the name of a claim, or a path such as /a/b")
const url = addressText("an http:// or https:// address", (value) => value === "" || /^https?:\/\/\S+$/.test(value))
const isAlgorithm = (value: string): boolean => jwtAlgorithms.includes(value)

export const authJwt = section({
  isLive: true,
  explanation: `
    The authenticator "jwt": a client may connect with a valid token that was signed with a known key.`,
  fields: {
    from: setting("from", choice(["password", "user_name"]), "password")`
      The field of CONNECT with the token: "password" or "user_name".`,
    secret: setting("secret", secret, "", "local")`
      The secret for HS256, HS384 and HS512: at least 32 bytes, or file://PATH. Everybody who knows it can create
      tokens.`,
    secretFile: setting("secret_file", file, "", "fileOnly")`
      A file with the secret. It takes precedence over secret.`,
    secretBase64: setting("secret_base64", trueOrFalse, false)`
      true: the secret is written in base64.`,
    publicKeyFile: setting("public_key_file", pemFile, "", "local")`
      For all other algorithms, set one of these three. This one is a PEM file with a public key or a certificate.`,
    jwksFile: setting("jwks_file", file, "")`
      A file with a JWKS, which has several keys with a "kid" each.`,
    jwksUrl: setting("jwks_url", url, "")`
      The URL of a JWKS. If a token has an unknown key, the broker downloads the JWKS again at once.`,
    jwksCa: setting("jwks_ca", pemFile, "")`
      A PEM file with the CAs for jwks_url. "" = those of the system.`,
    jwksRefreshMillis: setting("jwks_refresh", duration("1s", "1d"), "10m")`
      Time between two downloads of jwks_url, {range}. The old keys are used in the meantime.`,
    jwksCooldownMillis: setting("jwks_cooldown", duration("1s", "1h"), "30s")`
      The shortest time between two downloads, whatever tokens arrive, {range}.`,
    jwksMaxAgeMillis: setting("jwks_max_age", duration("1m", "30d", "never"), "1d")`
      If the keys could not be downloaded for this time, they are no longer trusted. {range}, or "never".`,
    jwksTimeoutMillis: setting("jwks_timeout", duration("100ms", "1m"), "5s")`
      Time limit for one download, {range}.`,
    algorithms: setting("algorithms", textList(jwtAlgorithms.join(", "), isAlgorithm), [])`
      The accepted algorithms: HS256, HS384, HS512, RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512,
      EdDSA, Ed25519. Empty = all for which there is a secret or a key. "none" is never accepted.`,
    issuer: setting("issuer", textList("issuers"), [])`
      The token's "iss" must be one of these. Empty = any.`,
    audience: setting("audience", textList("audiences"), [])`
      The token's "aud" must have one of these. Empty = any.`,
    leewayMillis: setting("leeway", duration("0s", "10m"), "0s")`
      Tolerance for "exp" and "nbf", because clocks differ: {range}.`,
    requireExp: setting("require_exp", trueOrFalse, true)`
      true: a token needs "exp". The connection ends when the token expires (MQTT 5: DISCONNECT 0xA0).`,
    maxTokenLength: setting("max_token_length", integer(256, 65_535), 8_192)`
      Limit of a token's length in bytes, {range}. A longer one is rejected without being read.`,
    claimClientId: setting("claim_client_id", claim, "")`
      The claim with the client id, as a name or a path such as "/realm/acl"; "" = none. The client must use this id, or
      gets it if it sends none.`,
    claimUserName: setting("claim_user_name", claim, "sub")`
      The claim with the user name. It replaces the name that the client sends. "" = the client has no user name,
      because nothing has checked the one that it sends.`,
    claimSuperuser: setting("claim_superuser", claim, "")`
      The claim that is true for superusers.`,
    claimAcl: setting("claim_acl", claim, "acl")`
      The claim with access rules for this client. They are asked before all other rules (docs/authorization.md). If
      they are invalid, the token is rejected.`
  }
})

export type AuthJwtSettings = typeof authJwt.defaults & Dialling
