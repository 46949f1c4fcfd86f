// `[auth_jwt]`: which tokens are accepted, who signs them, and what their claims mean.
import { noSecret, type Secret } from "../Secret.ts"
import { addressText, choice, duration, filePath, integer, secret, text, textList, truth } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"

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

export interface AuthJwtSettings {
  /** The field of CONNECT with the token. */
  readonly from: "password" | "user_name"
  /** For HS256, HS384 and HS512. At least 32 bytes. */
  readonly secret: Secret
  /** A file with the secret. It takes precedence over `secret`. */
  readonly secretFile: string
  readonly secretBase64: boolean
  /** A PEM file with a public key or a certificate. */
  readonly publicKeyFile: string
  readonly jwksFile: string
  readonly jwksUrl: string
  /** A PEM file with the authorities for `jwksUrl`; "" = those of the system. */
  readonly jwksCa: string
  /** Time between two downloads of the keys, 1 s to 1 d. */
  readonly jwksRefreshMillis: number
  /** Shortest time between two downloads, even if a token has an unknown key. 1 s to 1 h. */
  readonly jwksCooldownMillis: number
  /** The broker stops trusting keys if it cannot download them again within this time. 1 min to 30 d, or never. */
  readonly jwksMaxAgeMillis: number
  /** Time limit of a download, 100 ms to 1 min. */
  readonly jwksTimeoutMillis: number
  /** Empty = all algorithms for which there is a secret or a key. */
  readonly algorithms: ReadonlyArray<string>
  /** `iss` must be one of these; empty = any. */
  readonly issuer: ReadonlyArray<string>
  /** `aud` must have one of these; empty = any. */
  readonly audience: ReadonlyArray<string>
  /** Tolerance for `exp` and `nbf`, 0 to 10 min. */
  readonly leewayMillis: number
  readonly requireExp: boolean
  /** In bytes, 256 to 65,535. */
  readonly maxTokenLength: number
  /** The name of a claim, or a path such as "/a/b"; "" = none. */
  readonly claimClientId: string
  readonly claimUserName: string
  readonly claimSuperuser: string
  readonly claimAcl: string
}

export const authJwtDefaults: AuthJwtSettings = {
  from: "password",
  secret: noSecret,
  secretFile: "",
  secretBase64: false,
  publicKeyFile: "",
  jwksFile: "",
  jwksUrl: "",
  jwksCa: "",
  jwksRefreshMillis: 600_000,
  jwksCooldownMillis: 30_000,
  jwksMaxAgeMillis: 86_400_000,
  jwksTimeoutMillis: 5_000,
  algorithms: [],
  issuer: [],
  audience: [],
  leewayMillis: 0,
  requireExp: true,
  maxTokenLength: 8_192,
  claimClientId: "",
  claimUserName: "sub",
  claimSuperuser: "",
  claimAcl: "acl"
}

const file = filePath("a file")
const claim = text("the name of a claim, or a path such as /a/b", (value) => !value.includes("\0"))
const url = addressText("an http:// or https:// address", (value) => value === "" || /^https?:\/\/\S+$/.test(value))
const isAlgorithm = (value: string): boolean => jwtAlgorithms.includes(value)

export const authJwt: Fields<AuthJwtSettings> = {
  from: ["from", choice(["password", "user_name"])],
  secret: ["secret", secret],
  secretFile: ["secret_file", file],
  secretBase64: ["secret_base64", truth],
  publicKeyFile: ["public_key_file", file],
  jwksFile: ["jwks_file", file],
  jwksUrl: ["jwks_url", url],
  jwksCa: ["jwks_ca", file],
  jwksRefreshMillis: ["jwks_refresh", duration({ minimum: "1s", maximum: "1d" })],
  jwksCooldownMillis: ["jwks_cooldown", duration({ minimum: "1s", maximum: "1h" })],
  jwksMaxAgeMillis: ["jwks_max_age", duration({ minimum: "1m", maximum: "30d", never: true })],
  jwksTimeoutMillis: ["jwks_timeout", duration({ minimum: "100ms", maximum: "1m" })],
  algorithms: ["algorithms", textList(jwtAlgorithms.join(", "), isAlgorithm)],
  issuer: ["issuer", textList("issuers", (value) => value !== "")],
  audience: ["audience", textList("audiences", (value) => value !== "")],
  leewayMillis: ["leeway", duration({ minimum: "0s", maximum: "10m" })],
  requireExp: ["require_exp", truth],
  maxTokenLength: ["max_token_length", integer(256, 65_535)],
  claimClientId: ["claim_client_id", claim],
  claimUserName: ["claim_user_name", claim],
  claimSuperuser: ["claim_superuser", claim],
  claimAcl: ["claim_acl", claim]
}
