// Keys, tokens and authenticators for the tests of JWT. Tokens that jose would not make are put together by hand.
import { Clock, Effect } from "effect"
import { createHmac } from "node:crypto"
import { exportJWK, exportSPKI, generateKeyPair, type JWK, SignJWT } from "jose"
import type { AuthenticatorFailure, AuthResult, Credentials } from "../../../src/access/authentication/Authenticator.ts"
import { JwtAuthenticator } from "../../../src/access/authenticators/jwt/authenticator.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { AuthJwtSettings } from "../../../src/config/sections/authenticators/jwt.ts"
import { type KeySet, secretKey } from "../../../src/access/tokens/KeySet.ts"
import { TokenVerifier } from "../../../src/access/tokens/TokenVerifier.ts"

/** TestClock begins here. */
export const now = 0

export const secret = Buffer.from("0123456789abcdef0123456789abcdef")

/** Settings of `[auth_jwt]`, with the secret as bytes and the keys as a set. */
type Options = Partial<Omit<AuthJwtSettings, "secret">> & { readonly secret?: Uint8Array; readonly keys?: KeySet }

export const authenticatorOf = ({ keys, secret: bytes, ...given }: Options) =>
  Effect.map(Clock.Clock, (clock) => {
    const settings = { ...defaultSettings.auth_jwt, ...given }
    const verifier = new TokenVerifier({
      ...settings,
      issuers: settings.issuer,
      kinds: ["access", "id"],
      secret: bytes && secretKey(bytes),
      keys,
      systemTime: () => clock.currentTimeMillisUnsafe()
    })
    return new JwtAuthenticator({
      ...settings,
      issuers: [{ table: "auth_jwt", settings, verifier }],
      log: { about() {} }
    })
  })

export const keyPair = async (algorithm: string, kid?: string) => {
  const { privateKey, publicKey } = await generateKeyPair(algorithm, { extractable: true })
  const jwk: JWK = { ...await exportJWK(publicKey), ...kid === undefined ? {} : { kid } }
  return { privateKey, pem: await exportSPKI(publicKey), jwk, algorithm }
}

export type KeyPair = Awaited<ReturnType<typeof keyPair>>

const good = { sub: "bob", exp: 60 }

/** Signed by `key`; `claims` replaces bob's, who is good for a minute. */
export const sign = (
  key: { readonly algorithm: string; readonly privateKey: Uint8Array | CryptoKey },
  claims: Record<string, unknown> = good,
  header: Record<string, unknown> = {}
): Promise<string> => new SignJWT(claims).setProtectedHeader({ alg: key.algorithm, ...header }).sign(key.privateKey)

export const bySecret = { algorithm: "HS256", privateKey: secret }

const base64url = (value: unknown): string =>
  Buffer.from(typeof value === "string" ? value : JSON.stringify(value)).toString("base64url")

/** `claims` as text or object; the signature is HMAC-SHA-256 with `key`, or what is given. */
export const forge = (header: unknown, claims: unknown, key: string | Uint8Array | undefined): string => {
  const signed = `${base64url(header)}.${base64url(claims)}`
  return `${signed}.${key === undefined ? "" : createHmac("sha256", key).update(signed).digest("base64url")}`
}

export const credentials = (password: string | undefined, given: Partial<Credentials> = {}): Credentials => ({
  clientId: "c1",
  userName: "any",
  password: password === undefined ? undefined : Buffer.from(password),
  address: "127.0.0.1",
  listener: "tcp",
  certificateName: undefined,
  certificateSubject: undefined,
  protocolVersion: 5,
  ...given
})

export const askAuthenticator = (
  authenticator: JwtAuthenticator,
  token: string | undefined,
  given: Partial<Credentials> = {}
): Effect.Effect<AuthResult, AuthenticatorFailure> =>
  Effect.suspend(() => {
    const result = authenticator.check(credentials(token, given))
    return Effect.isEffect(result) ? result : Effect.succeed(result)
  })

export const ask = (options: Options, token: string | undefined, given: Partial<Credentials> = {}) =>
  Effect.flatMap(authenticatorOf(options), (authenticator) => askAuthenticator(authenticator, token, given))

/** "Allow bob", "Deny 134 jwt: expired", "Ignore". */
export const told = (result: AuthResult): string =>
  result._tag === "Allow"
    ? `Allow ${result.userName}`
    : result._tag === "Deny"
    ? `Deny ${result.reasonCode} ${result.reason}`
    : "Ignore"
