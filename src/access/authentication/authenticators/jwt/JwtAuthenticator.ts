// Lets in clients with a token (JWT) that one of the configured keys has signed. The token is in the password or in the
// user name. Its claims give the names, the superuser flag, access rules and the end of the connection. Nothing in a
// token counts before its signature and its times are verified.
import { Clock, Effect } from "effect"
import { decodeProtectedHeader, errors, jwtVerify, type JWTVerifyOptions, type ProtectedHeaderParameters } from "jose"
import { type AuthJwtSettings, keyAlgorithms, secretAlgorithms } from "../../../../config/sections/authJwt.ts"
import { ReasonCode } from "../../../../mqtt/ReasonCode.ts"
import { JsonError, readJson } from "../../../../platform/json/readJson.ts"
import { InputError } from "../../../../std/InputError.ts"
import { rulesFromJson } from "../../../rules/rulesFromJson.ts"
import {
  type Authenticator,
  type AuthenticatorFailure,
  type AuthResult,
  type Credentials,
  type Deny,
  deny,
  ignore
} from "../../Authenticator.ts"
import { claimAt, type Claims } from "./claimAt.ts"
import type { KeySet, VerifyingKey } from "./KeySet.ts"

export interface JwtOptions extends
  Pick<
    AuthJwtSettings,
    | "from"
    | "algorithms"
    | "issuer"
    | "audience"
    | "leewayMillis"
    | "requireExp"
    | "maxTokenLength"
    | "claimClientId"
    | "claimUserName"
    | "claimSuperuser"
    | "claimAcl"
  > {
  /** Only for HS256, HS384 and HS512. */
  readonly secret: Uint8Array | undefined
  /** For all other algorithms. */
  readonly keys: KeySet | undefined
}

/** A token has three parts in base64url. Anything else is not a token, and another authenticator may know it. */
const tokenForm = /^[A-Za-z0-9_-]+\.[A-Za-z0-9_-]*\.[A-Za-z0-9_-]*$/

export class JwtAuthenticator implements Authenticator {
  readonly name = "jwt"
  /** A token carries its own expiry time. */
  readonly cacheable = false
  private readonly options: JwtOptions
  private readonly algorithms: ReadonlySet<string>

  constructor(options: JwtOptions) {
    this.options = options
    const fitting = [
      ...options.secret === undefined ? [] : secretAlgorithms,
      ...options.keys === undefined ? [] : keyAlgorithms
    ]
    const { algorithms } = options
    this.algorithms = new Set(algorithms.length === 0 ? fitting : fitting.filter((one) => algorithms.includes(one)))
  }

  /** False if the settings leave no algorithm. */
  get verifiesAny(): boolean {
    return this.algorithms.size > 0
  }

  check(credentials: Credentials): AuthResult | Effect.Effect<AuthResult, AuthenticatorFailure> {
    const { from, maxTokenLength } = this.options
    const bytes = from === "password" ? credentials.password : undefined
    const length = bytes?.length ?? credentials.userName?.length ?? 0
    if (length === 0 || (from === "password" && bytes === undefined)) return ignore
    if (length > maxTokenLength) return wrong("longer than auth_jwt.max_token_length")
    const token = bytes === undefined ? credentials.userName ?? "" : Buffer.from(bytes).toString("latin1")
    if (!tokenForm.test(token)) return ignore
    // The depth of the JSON is checked before a token is parsed, because anybody can send one.
    const [encodedHeader = "", encodedClaims = ""] = token.split(".", 2)
    if (!isShallow(encodedHeader)) return ignore
    if (!isShallow(encodedClaims)) return wrong("nested too deep")
    const header = headerOf(token)
    if (header === undefined) return ignore
    const { alg } = header
    // "none" is never allowed.
    if (typeof alg !== "string" || !this.algorithms.has(alg)) return wrong("an algorithm that is not accepted here")
    return this.verify(token, { ...header, alg }, credentials)
  }

  private verify(
    token: string,
    header: ProtectedHeaderParameters & { readonly alg: string },
    credentials: Credentials
  ): Effect.Effect<AuthResult, AuthenticatorFailure> {
    const verified = Effect.gen({ self: this }, function* () {
      const key = yield* this.keyFor(header)
      if (key === undefined) return wrong("no key for this token")
      const now = yield* Clock.currentTimeMillis
      const claims = yield* Effect.tryPromise({
        try: () => jwtVerify(token, key, this.claimsWanted(header.alg, now)).then(({ payload }) => payload),
        catch: (error) => wrong(reasonOf(error))
      })
      return this.resultOf(claims, credentials)
    })
    return Effect.catchTags(verified, {
      Deny: (deny) => Effect.succeed(deny),
      NoKey: ({ reason }) => Effect.succeed(wrong(reason))
    })
  }

  /** A shared secret never verifies an algorithm with public keys, and a public key is never used as a secret. */
  private keyFor({ alg, ...header }: ProtectedHeaderParameters & { readonly alg: string }) {
    if (alg.startsWith("HS")) return Effect.succeed<VerifyingKey | Uint8Array | undefined>(this.options.secret)
    return this.options.keys?.keyFor({ ...header, alg }) ?? Effect.succeed<undefined>(undefined)
  }

  private claimsWanted(algorithm: string, now: number): JWTVerifyOptions {
    const { audience, issuer, leewayMillis, requireExp } = this.options
    return {
      algorithms: [algorithm],
      clockTolerance: leewayMillis / 1000,
      currentDate: new Date(now),
      requiredClaims: requireExp ? ["exp"] : [],
      ...issuer.length > 0 ? { issuer: [...issuer] } : {},
      ...audience.length > 0 ? { audience: [...audience] } : {}
    }
  }

  private resultOf(claims: Claims, { assigned, clientId }: Credentials): AuthResult {
    const { claimAcl, claimClientId, claimSuperuser, claimUserName, leewayMillis } = this.options
    const ownId = claimAt(claims, claimClientId)
    const ownName = claimAt(claims, claimUserName)
    if (claimClientId !== "" && (typeof ownId !== "string" || ownId === "")) return wrong(`no claim ${claimClientId}`)
    if (claimUserName !== "" && (typeof ownName !== "string" || ownName === "")) {
      return wrong(`no claim ${claimUserName}`)
    }
    if (ownId !== undefined && assigned !== true && ownId !== clientId) {
      return deny(ReasonCode.ClientIdentifierNotValid, "jwt: the token is for another client id")
    }
    const acl = claimAt(claims, claimAcl)
    const rules = acl === undefined ? undefined : rulesFromJson(`jwt claim ${claimAcl}`, acl)
    if (rules instanceof InputError) return wrong(`claim ${claimAcl}: ${rules.reason}`)
    const { exp } = claims
    return {
      _tag: "Allow",
      superuser: claimAt(claims, claimSuperuser) === true,
      userName: typeof ownName === "string" ? ownName : undefined,
      clientId: typeof ownId === "string" ? ownId : undefined,
      rules,
      expiresAt: typeof exp === "number" ? exp * 1000 + leewayMillis : undefined
    }
  }
}

const isShallow = (encoded: string): boolean => {
  const value = readJson(Buffer.from(encoded, "base64url").toString())
  return !(value instanceof JsonError && value.isTooDeep)
}

const headerOf = (token: string): ProtectedHeaderParameters | undefined => {
  try {
    return decodeProtectedHeader(token)
  } catch {
    return undefined
  }
}

const wrong = (reason: string): Deny => deny(ReasonCode.BadUserNameOrPassword, `jwt: ${reason}`)

/**
 * The error messages of the jose library mention claims and algorithms, never values of the token. Other errors are not
 * shown.
 */
const reasonOf = (error: unknown): string => {
  if (error instanceof errors.JWTExpired) return "expired"
  if (error instanceof errors.JWTClaimValidationFailed) {
    return `claim ${error.claim}: ${error.reason.replaceAll("_", " ")}`
  }
  if (error instanceof errors.JWSSignatureVerificationFailed) return "the signature is not by a configured key"
  if (error instanceof errors.JOSEError) return error.code
  return "the key for this token cannot be used"
}
