// Verifies the tokens of one issuer: algorithm, signature, kind, issuer, audience and times (RFC 7519, RFC 8725).
// A refusal names the values. A key that the token itself brings or names by URL counts for nothing.
import { Effect } from "effect"
import { type AuthenticatorFailure, authenticatorFailure } from "../authentication/Authenticator.ts"
import type { Claims } from "./claims.ts"
import type { KeySet, SigningKey } from "./KeySet.ts"
import { RemoteKeys, roughly } from "./RemoteKeys.ts"
import {
  kindNames,
  kindOf,
  quoted,
  readToken,
  type Token,
  type TokenKind,
  type TokenRefusal,
  tokenRefusal,
  whyNoToken
} from "./Token.ts"

export interface VerifiedToken {
  readonly _tag: "VerifiedToken"
  readonly claims: Claims
  readonly kind: TokenKind
  /** The fingerprint of the key that has signed it. */
  readonly key: string
  /** In ms since 1970, with the leeway. Undefined means never. */
  readonly expiresAt: number | undefined
}

export interface VerifierOptions {
  /** Empty accepts any. */
  readonly issuers: ReadonlyArray<string>
  /** The token must have one of these. If there is none, the token must name no audience. */
  readonly audience: ReadonlyArray<string>
  readonly kinds: ReadonlyArray<TokenKind>
  readonly leewayMillis: number
  readonly requireExp: boolean
  /** Empty accepts all for which there is a secret or a key. */
  readonly algorithms: ReadonlyArray<string>
  readonly secret?: SigningKey | undefined
  readonly keys?: KeySet | RemoteKeys | undefined
  /** In ms since 1970. */
  readonly systemTime: () => number
}

export type Verification = VerifiedToken | TokenRefusal

const publicAlgorithm = /^(?:[RPE]S(?:256|384|512)|EdDSA|Ed25519)$/

export class TokenVerifier {
  readonly options: VerifierOptions

  constructor(options: VerifierOptions) {
    this.options = options
  }

  /** Fork this while the verifier is in force. Without it, keys are downloaded only if they are unknown or too old. */
  get keepFresh(): Effect.Effect<void> {
    const { keys } = this.options
    return keys instanceof RemoteKeys ? keys.keepFresh : Effect.void
  }

  accepts(algorithm: string): boolean {
    const { algorithms, keys, secret } = this.options
    if (algorithms.length > 0 && !algorithms.includes(algorithm)) return false
    return secret?.algorithms.includes(algorithm) === true || (keys !== undefined && publicAlgorithm.test(algorithm))
  }

  /** True if the key with this fingerprint is known to be gone. An outage of the provider withdraws no key. */
  hasWithdrawn(fingerprint: string): boolean {
    const { keys, secret } = this.options
    if (secret?.fingerprint === fingerprint) return false
    return keys instanceof RemoteKeys ? keys.current?.has(fingerprint) === false : keys?.has(fingerprint) !== true
  }

  /** Like `check`, for a text that has to be a token. The caller limits its length. */
  verify(text: string): Effect.Effect<VerifiedToken, TokenRefusal | AuthenticatorFailure> {
    return Effect.suspend(() => {
      const token = readToken(text) ?? tokenRefusal("forged", `not a JWT: ${whyNoToken(text) ?? "it may be opaque"}`)
      const result = token._tag === "Token" ? this.check(token) : token
      return Effect.flatMap(
        Effect.isEffect(result) ? result : Effect.succeed(result),
        (one) => one._tag === "VerifiedToken" ? Effect.succeed(one) : Effect.fail(one)
      )
    })
  }

  /** Returns at once, unless keys have to be downloaded. Fails if there are no keys. */
  check(token: Token, mayDownload = true): Verification | Effect.Effect<Verification, AuthenticatorFailure> {
    const { alg, crit, kid } = token.header
    const { keys, kinds, secret } = this.options
    if (typeof alg !== "string" || !this.accepts(alg)) {
      // Keycloak signs refresh tokens with a secret of its own.
      const kind = kindOf(token)
      if (kind === "refresh") return tokenRefusal("unchecked", wrongKind(kind, kinds))
      return tokenRefusal("forged", `the algorithm ${quoted(alg)} is not accepted here`)
    }
    // RFC 7515 section 4.1.11.
    if (crit !== undefined) return tokenRefusal("forged", "its header demands an extension (crit)")
    if (secret?.algorithms.includes(alg) === true) {
      return secret.hasSigned(token, alg)
        ? this.checkClaims(token, secret)
        : tokenRefusal("forged", wrongSignature(token, secret, kinds))
    }
    const set = keys instanceof RemoteKeys ? keys.current : keys
    const [key, otherKey] = set?.fitting(kid, alg) ?? []
    if (otherKey === undefined && key?.hasSigned(token, alg) === true) return this.checkClaims(token, key)
    // A provider can replace a key and keep its `kid`, so a wrong signature counts like an unknown key.
    if (keys instanceof RemoteKeys) {
      const renewal = mayDownload ? keys.renewal() : undefined
      if (renewal !== undefined) {
        return Effect.flatMap(renewal, () => {
          const result = this.check(token, false)
          return Effect.isEffect(result) ? result : Effect.succeed(result)
        })
      }
      if (set === undefined) return Effect.fail(authenticatorFailure(`no keys from ${keys.failure || keys.name}`))
    }
    if (otherKey !== undefined) return tokenRefusal("unchecked", "several keys fit and the token names none (kid)")
    if (key !== undefined) return tokenRefusal("unchecked", wrongSignature(token, key, kinds))
    const known = quoted(set?.keys.map(({ id }) => id ?? "no kid"))
    return tokenRefusal("unchecked", `no key for kid ${quoted(kid)} and ${alg}. The known keys are ${known}`)
  }

  private checkClaims(token: Token, key: SigningKey): Verification {
    const { audience, kinds, leewayMillis } = this.options
    const kind = kindOf(token)
    const { claims } = token
    const reason = kinds.includes(kind) ? this.namesError(claims) ?? this.timesError(claims) : wrongKind(kind, kinds)
    if (reason !== undefined) return tokenRefusal("genuine", reason)
    const { aud, exp } = claims
    // RFC 7519 section 4.1.3: the broker has to identify itself with one of the token's audiences.
    const audiences = [aud].flat().filter((one) => (one ?? "") !== "")
    if (audience.length === 0 && audiences.length > 0) {
      return { ...tokenRefusal("genuine", `claim aud: the token is for ${quoted(aud)}`), audiences }
    }
    const expiresAt = typeof exp === "number" ? exp * 1000 + leewayMillis : undefined
    return { _tag: "VerifiedToken", claims, kind, key: key.fingerprint, expiresAt }
  }

  private namesError({ aud, iss }: Claims): string | undefined {
    const { audience, issuers } = this.options
    if (issuers.length > 0 && !issuers.some((one) => one === iss)) return mismatch("iss", issuers, iss)
    const isMeant = (one: string) => one === aud || (Array.isArray(aud) && aud.includes(one))
    return audience.length === 0 || audience.some(isMeant) ? undefined : mismatch("aud", audience, aud)
  }

  private timesError(claims: Claims): string | undefined {
    const { leewayMillis, requireExp, systemTime } = this.options
    const invalid = timeClaims.find((name) => claims[name] !== undefined && typeof claims[name] !== "number")
    if (invalid !== undefined) return `claim ${invalid}: expected a number, got ${quoted(claims[invalid])}`
    const { exp, nbf } = claims
    const now = systemTime()
    if (typeof nbf === "number" && nbf * 1000 > now + leewayMillis) {
      return `not valid yet: it begins in ${roughly(nbf * 1000 - now)}. Check the clocks, or raise the leeway`
    }
    if (typeof exp !== "number") return requireExp ? "claim exp: missing" : undefined
    return exp * 1000 + leewayMillis <= now ? `expired ${roughly(now - exp * 1000)} ago` : undefined
  }
}

const timeClaims = ["exp", "nbf", "iat"]

export const mismatch = (claim: string, expected: ReadonlyArray<string>, got: unknown): string =>
  `claim ${claim}: expected ${quoted(expected.length === 1 ? expected[0] : expected)}, got ${quoted(got)}`

const wrongKind = (kind: TokenKind, [wanted = "access"]: ReadonlyArray<TokenKind>): string =>
  `this is ${kindNames[kind]}, not ${kindNames[wanted]}`

/** Microsoft Entra ID puts a nonce into the header of tokens that only its own services can verify. */
const wrongSignature = (token: Token, { hint }: SigningKey, kinds: ReadonlyArray<TokenKind>): string =>
  kindOf(token) === "refresh"
    ? wrongKind("refresh", kinds)
    : "nonce" in token.header
    ? "this token is for Microsoft Graph. Ask for a scope of the broker's own application"
    : `the signature is not by a configured key${hint === undefined ? "" : `. ${hint}`}`
