// The claims of a client's token, as access rules see them. A client keeps them as JSON, which takes less memory than
// objects do. It keeps all of them, because an access rule may name another claim while the client is connected.
import { Predicate } from "effect"
import { JsonError, readRoundedJson } from "../../base/platform/json/readJson.ts"
import { claimAt, type Claims, type Signer } from "../tokens/claims.ts"

/** These differ in each token of one client. Without them, a new token with the same rights has the same text. */
const changingClaims: ReadonlySet<string> = new Set(
  ["exp", "iat", "nbf", "jti", "auth_time", "sid", "session_state", "nonce", "at_hash", "uti", "aio", "rh"]
)

/** Lists of scopes are one text with spaces (RFC 8693 section 4.2). Microsoft Entra calls the claim "scp". */
const scopeClaims: ReadonlySet<string> = new Set(["scope", "scp"])

/** Returns the value for `Subject.claims`. */
export const claimsText = (claims: Claims): string =>
  JSON.stringify(Object.fromEntries(Object.entries(claims).filter(([name]) => !changingClaims.has(name))))

/** A client without a token gets no field for claims, which saves its memory. */
export const withClaims = <A extends object>(subject: A, claims: Claims | undefined): A & { claims?: string } =>
  claims === undefined ? subject : { ...subject, claims: claimsText(claims) }

export const withToken = <A extends object>(
  subject: A,
  { claims, signer, source }: {
    readonly source?: string | undefined
    readonly claims?: Claims | undefined
    readonly signer?: Signer | undefined
  }
) => withClaims({ ...subject, signer, ...source !== undefined && { source } }, claims)

/** Returns why an access rule cannot name this claim. */
export const claimNameError = (name: string): string | undefined => {
  if (name === "") return "a claim needs a name"
  return changingClaims.has(name)
    ? `the claim ${name} changes with each token, so the broker does not keep it`
    : undefined
}

export interface ClaimValues {
  readonly texts: ReadonlyArray<string>
  /** True if the claim is missing, or if a value has the wrong type. Then it might have had any value. */
  readonly isUnknown: boolean
}

/** Returns undefined for a wrong type. Large numbers are one, because JSON rounds different ones to the same value. */
export const claimText = (value: unknown): string | undefined =>
  typeof value === "string" || typeof value === "boolean" || Number.isSafeInteger(value) ? String(value) : undefined

/** `claims` is `Subject.claims`. A single value counts as a list of one. */
export const claimValues = (claims: string | undefined, name: string): ClaimValues => {
  const value = claims === undefined ? undefined : claimAt(parseClaims(claims), name)
  const values = typeof value === "string" && scopeClaims.has(name) ? value.split(" ") : [value].flat()
  const texts = values.flatMap((one) => claimText(one) ?? [])
  return { texts, isUnknown: texts.length < values.length }
}

/** One decision may read many claims of one client. */
let last: { readonly text: string; readonly claims: Claims } = { text: "{}", claims: {} }

export const parseClaims = (text: string): Claims => {
  if (last.text === text) return last.claims
  const claims = readRoundedJson(text)
  last = { text, claims: !(claims instanceof JsonError) && Predicate.isObject(claims) ? claims : {} }
  return last.claims
}
