// Verifies the tokens of one issuer (RFC 7519, RFC 8725). jose checks the algorithm, the signature, the issuer, the
// audience and the times. This file chooses the key, checks the kind of token, and names the values in a refusal.
// A key that the token itself brings or names by URL counts for nothing.
import { Effect } from "effect"
import { JOSEError, JWTClaimValidationFailed, JWTExpired, JWTInvalid } from "jose/errors"
import { jwtVerify } from "jose/jwt/verify"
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
      return Effect.flatMap(
        token._tag === "Token" ? this.check(token) : Effect.succeed(token),
        (one) => one._tag === "VerifiedToken" ? Effect.succeed(one) : Effect.fail(one)
      )
    })
  }

  /** Fails if there are no keys. */
  check(token: Token): Effect.Effect<Verification, AuthenticatorFailure> {
    const { alg, crit } = token.header
    const { kinds, secret } = this.options
    const refuse = (...cause: Parameters<typeof tokenRefusal>) => Effect.succeed(tokenRefusal(...cause))
    if (typeof alg !== "string" || !this.accepts(alg)) {
      // Keycloak signs refresh tokens with a secret of its own.
      const kind = kindOf(token)
      if (kind === "refresh") return refuse("unchecked", wrongKind(kind, kinds))
      return refuse("forged", `the algorithm ${quoted(alg)} is not accepted here`)
    }
    // RFC 7515 section 4.1.11. jose would accept the extension b64.
    if (crit !== undefined) return refuse("forged", "its header demands an extension (crit)")
    if (secret?.algorithms.includes(alg) !== true) return this.checkWithPublicKeys(token, alg, true)
    return Effect.map(
      this.checkWith(secret, token),
      (result) => result ?? tokenRefusal("forged", wrongSignature(token, secret, kinds))
    )
  }

  private checkWithPublicKeys(
    token: Token,
    algorithm: string,
    mayDownload: boolean
  ): Effect.Effect<Verification, AuthenticatorFailure> {
    return Effect.gen({ self: this }, function* () {
      const { kid } = token.header
      const { keys, kinds } = this.options
      const set = keys instanceof RemoteKeys ? keys.current : keys
      const [key, otherKey] = set?.fitting(kid, algorithm) ?? []
      const result = key !== undefined && otherKey === undefined ? yield* this.checkWith(key, token) : undefined
      // A download may have ended during the check, and may have withdrawn this key or brought the right one.
      if (keys instanceof RemoteKeys && keys.current !== set) {
        return yield* this.checkWithPublicKeys(token, algorithm, mayDownload)
      }
      if (result !== undefined) return result
      // A provider can replace a key and keep its `kid`, so a wrong signature counts like an unknown key.
      if (keys instanceof RemoteKeys) {
        const renewal = mayDownload ? keys.renewal() : undefined
        if (renewal !== undefined) {
          return yield* Effect.andThen(renewal, this.checkWithPublicKeys(token, algorithm, false))
        }
        if (set === undefined) {
          return yield* Effect.fail(authenticatorFailure(`no keys from ${keys.failure || keys.name}`))
        }
      }
      if (otherKey !== undefined) return tokenRefusal("unchecked", "several keys fit and the token names none (kid)")
      if (key !== undefined) return tokenRefusal("unchecked", wrongSignature(token, key, kinds))
      const known = quoted(set?.keys.map(({ id }) => id ?? "no kid"))
      return tokenRefusal("unchecked", `no key for kid ${quoted(kid)} and ${algorithm}. The known keys are ${known}`)
    })
  }

  /** Gives undefined if the key has not signed the token. */
  private checkWith(key: SigningKey, token: Token): Effect.Effect<Verification | undefined> {
    const { audience, issuers, leewayMillis, requireExp, systemTime } = this.options
    return Effect.promise(() => {
      const now = systemTime()
      return jwtVerify(token.text, key.material, {
        algorithms: [...key.algorithms],
        ...issuers.length > 0 && { issuer: [...issuers] },
        ...audience.length > 0 && { audience: [...audience] },
        requiredClaims: requireExp ? ["exp"] : [],
        currentDate: new Date(now),
        // jose rounds the time down to seconds. This makes `nbf` exact, and `conclude` makes `exp` exact.
        clockTolerance: (leewayMillis + now % 1000) / 1000
      }).then(() => this.conclude(token, key, now), (error: unknown) => {
        if (isAboutClaims(error)) return this.conclude(token, key, now, error)
        if (error instanceof JOSEError) return undefined
        throw error
      })
    })
  }

  /** The signature of the token is right. `error` is what jose has found in its claims. */
  private conclude(token: Token, key: SigningKey, now: number, error?: ClaimsError): Verification {
    const { audience, kinds, leewayMillis } = this.options
    const kind = kindOf(token)
    const { claims } = token
    if (!kinds.includes(kind)) return tokenRefusal("genuine", wrongKind(kind, kinds))
    if (error !== undefined) return tokenRefusal("genuine", this.reasonOf(error, claims, now))
    const { aud, exp } = claims
    const expiresAt = typeof exp === "number" ? exp * 1000 + leewayMillis : undefined
    if (expiresAt !== undefined && expiresAt <= now) return tokenRefusal("genuine", expired(claims, now))
    // RFC 7519 section 4.1.3: the broker has to identify itself with one of the token's audiences.
    const audiences = [aud].flat().filter((one) => (one ?? "") !== "")
    if (audience.length === 0 && audiences.length > 0) {
      return { ...tokenRefusal("genuine", `claim aud: the token is for ${quoted(aud)}`), audiences }
    }
    return { _tag: "VerifiedToken", claims, kind, key: key.fingerprint, expiresAt }
  }

  private reasonOf(error: ClaimsError, claims: Claims, now: number): string {
    if (!("claim" in error)) return "its claims are no JSON object in UTF-8"
    const { claim, reason } = error
    const value = claims[claim]
    if (claim === "iss") return mismatch(claim, this.options.issuers, value)
    if (claim === "aud") return mismatch(claim, this.options.audience, value)
    if (reason === "missing") return `claim ${claim}: missing`
    if (reason === "invalid") return `claim ${claim}: expected a number, got ${quoted(value)}`
    return claim === "nbf"
      ? `not valid yet: it begins in ${roughly(Number(value) * 1000 - now)}. Check the clocks, or raise the leeway`
      : expired(claims, now)
  }
}

type ClaimsError = JWTClaimValidationFailed | JWTExpired | JWTInvalid

/** jose throws these only after it has verified the signature. */
const isAboutClaims = (error: unknown): error is ClaimsError =>
  error instanceof JWTClaimValidationFailed || error instanceof JWTExpired || error instanceof JWTInvalid

const expired = ({ exp }: Claims, now: number): string => `expired ${roughly(now - Number(exp) * 1000)} ago`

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
