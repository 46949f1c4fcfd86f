// Reads a JWT in the compact form (RFC 7519), and tells its kind. Pure. Anybody can send a token, so nothing in it
// counts before TokenVerifier.ts has checked it.
import { Predicate } from "effect"
import { JsonError, readRoundedJson } from "../../base/platform/json/readJson.ts"
import type { Claims } from "./claims.ts"

export interface Token {
  readonly _tag: "Token"
  readonly header: Claims
  readonly claims: Claims
  /** The token as it was sent. */
  readonly text: string
}

export interface TokenRefusal {
  readonly _tag: "TokenRefusal"
  /** For the operator. It may quote a claim, but never has the token. */
  readonly reason: string
  /**
   * "forged": the token is malformed, or does not fit the secret. "unchecked": no known public key has signed it, as
   * after a change of keys. "genuine": its signature is right. Only a forged token can be a guess.
   */
  readonly signature: "forged" | "unchecked" | "genuine"
  /** The audiences of the token, if it is refused only because the verifier has no audience. */
  readonly audiences?: ReadonlyArray<unknown>
}

export const tokenRefusal = (signature: TokenRefusal["signature"], reason: string): TokenRefusal => ({
  _tag: "TokenRefusal",
  reason,
  signature
})

const tokenForm = /^([\w-]+)\.([\w-]*)\.[\w-]*$/

const decoded = (part: string): unknown => readRoundedJson(Buffer.from(part, "base64url").toString())
const isClaims = (value: unknown): value is Claims => Predicate.isObject(value) && !(value instanceof JsonError)

/** Returns undefined if the text is no token. The caller limits its length. */
export const readToken = (text: string): Token | TokenRefusal | undefined => {
  const [, first, second = ""] = tokenForm.exec(text) ?? []
  const header = first === undefined ? undefined : decoded(first)
  if (!isClaims(header)) return undefined
  const claims = decoded(second)
  if (!isClaims(claims)) {
    const isTooDeep = claims instanceof JsonError && claims.isTooDeep
    return tokenRefusal("forged", isTooDeep ? "nested too deep" : "its claims are no JSON object")
  }
  return { _tag: "Token", header, claims, text }
}

/** Explains a text that is no token, if it was meant to be one. */
export const whyNoToken = (text: string): string | undefined => {
  // The base64 of a JSON object begins like this.
  const start = text.search(/(?<![\w-])eyJ[\w-]{8}/)
  if (start < 0) return undefined
  const before = text.slice(0, start)
  if (/^\s*bearer\s+$/i.test(before)) return `it begins with "Bearer ". Send the token alone`
  if (/^\s*["']$/.test(before)) return "it is in quotes. Send the token alone"
  if (/^\s*\{/.test(before)) return "it is JSON with a token in it. Send the value of access_token alone"
  if (before.trim() !== "") return "it has other text before the token"
  if (/\s/.test(text)) return "it has white space, such as a line break at its end"
  const parts = text.split(".").length
  if (parts < 3) return "it ends before its signature. The client may have cut it off"
  return parts === 5 ? "it is encrypted (JWE), and only signed tokens are accepted" : "it is not in base64url"
}

export type TokenKind = "access" | "id" | "refresh" | "logout"

export const kindNames: { readonly [Kind in TokenKind]: string } = {
  access: "an access token",
  id: "an ID token",
  refresh: "a refresh token",
  logout: "a logout token"
}

const logoutEvent = "http://schemas.openid.net/event/backchannel-logout"

/**
 * No standard marks every kind, so a token without a sign of another kind counts as an access token. The claim `typ` is
 * Keycloak's, and `token_use` is Amazon Cognito's.
 */
export const kindOf = ({ claims, header }: Token): TokenKind => {
  const { events, iss, token_use: use, typ } = claims
  const type = typeof header["typ"] === "string" ? header["typ"].toLowerCase().replace("application/", "") : ""
  if (type === "logout+jwt" || typ === "Logout" || Predicate.hasProperty(events, logoutEvent)) return "logout"
  if (typ === "Refresh" || typ === "Offline") return "refresh"
  if (typ === "ID" || use === "id") return "id"
  if (type === "at+jwt" || typ === "Bearer" || "scope" in claims || "scp" in claims) return "access"
  if ("at_hash" in claims || "c_hash" in claims || "nonce" in claims) return "id"
  // Microsoft Entra ID names the client only in access tokens. Google's access tokens are no JWTs.
  const isEntraId = "tid" in claims && "uti" in claims && !("azp" in claims || "appid" in claims)
  return isEntraId || iss === "https://accounts.google.com" || iss === "accounts.google.com" ? "id" : "access"
}

/**
 * A token with the claim `cnf` is valid only for the holder of a key (RFC 7800). The only proof that the broker can check
 * is a client certificate (RFC 8705 section 3.1). `thumbprint` is undefined for a connection without one.
 */
export const bindingError = (claims: Claims, thumbprint: string | undefined): string | undefined => {
  if (claims["cnf"] === undefined) return undefined
  const bound = boundThumbprint(claims)
  if (bound === undefined) {
    return "it is bound to a key (claim cnf), and the broker cannot check that. Let the provider issue a bearer token"
  }
  return bound === thumbprint
    ? undefined
    : "it is bound to a client certificate (claim cnf) that this connection does not have"
}

/** Returns undefined unless the token is bound to a certificate and to nothing else. */
export const boundThumbprint = ({ cnf }: Claims): string | undefined => {
  const value = Predicate.hasProperty(cnf, "x5t#S256") && Object.keys(cnf).length === 1 ? cnf["x5t#S256"] : undefined
  return typeof value === "string" ? value : undefined
}

const longestValue = 200

/** Quotes a value of a token or of a provider for a message. */
export const quoted = (value: unknown): string => {
  const text = JSON.stringify(value) ?? "nothing"
  return text.length <= longestValue ? text : `${text.slice(0, longestValue).toWellFormed()}…`
}
