// Makes the authenticator "jwt" from `[auth_jwt]`: reads the secret and the keys, and reports all their errors. There
// is always a secret or a key. A secret is accepted only if it is long enough to resist guessing.
import { Effect, Redacted } from "effect"
import { HttpClientRequest } from "effect/http"
import type { AuthJwtSettings } from "../../../../config/Settings.ts"
import { readSecret } from "../../../../config/Secret.ts"
import { HttpBackend } from "../../../http/HttpBackend.ts"
import { isLoopback } from "../../../../platform/addresses.ts"
import {
  AuthenticationInvalid,
  type AuthenticatorFactory,
  type AuthenticatorParts
} from "../../AuthenticatorFactory.ts"
import { readPem, readText } from "../../../readText.ts"
import { JwtAuthenticator } from "./JwtAuthenticator.ts"
import { FixedKeySet, keySetOfPem, parseKeySet } from "./KeySet.ts"
import { RemoteKeySet } from "./RemoteKeySet.ts"

/** RFC 7518 section 3.2 requires this length for HS256. */
const leastSecret = 32
const maxKeySetBytes = 262_144

export const makeJwtAuthenticator: AuthenticatorFactory = ({ auth_jwt: authJwt }, parts) =>
  Effect.gen(function* () {
    const errors: Array<string> = []
    const noted = (error: string) => Effect.sync(() => void errors.push(error))
    const given = [authJwt.publicKeyFile, authJwt.jwksFile, authJwt.jwksUrl].filter((one) => one !== "")
    if (given.length > 1) errors.push("auth_jwt: give one of public_key_file, jwks_file and jwks_url")
    if (authJwt.from === "user_name" && authJwt.claimUserName === "") {
      errors.push(`auth_jwt.claim_user_name: needed with from = "user_name"`)
    }
    const secret = yield* Effect.catch(secretOf(authJwt), noted)
    const keys = yield* Effect.catch(keysOf(authJwt, parts), noted)
    if (errors.length === 0 && secret === undefined && keys === undefined) {
      errors.push("auth_jwt: needs secret, public_key_file, jwks_file or jwks_url")
    }
    const authenticator = new JwtAuthenticator({ ...authJwt, secret, keys })
    if (errors.length === 0 && !authenticator.verifiesAny) {
      errors.push("auth_jwt.algorithms: there is no secret or key for any of them")
    }
    if (errors.length > 0) return yield* new AuthenticationInvalid({ errors })
    return authenticator
  })

const secretOf = Effect.fnUntraced(function* ({ secret, secretBase64, secretFile }: AuthJwtSettings) {
  const read = yield* Effect.mapError(readSecret("auth_jwt.secret", secret, secretFile), ({ message }) => message)
  const text = Redacted.value(read)
  if (text === "") return undefined
  const bytes = Buffer.from(text, secretBase64 ? "base64" : "utf8")
  if (bytes.length < leastSecret) return yield* Effect.fail(`auth_jwt.secret: shorter than ${leastSecret} bytes`)
  return bytes
})

const keysOf = Effect.fnUntraced(function* (settings: AuthJwtSettings, parts: AuthenticatorParts) {
  const { jwksFile, jwksUrl, publicKeyFile } = settings
  const pem = yield* readPem("auth_jwt.public_key_file", publicKeyFile)
  if (pem !== undefined) {
    const set = keySetOfPem(pem)
    if (set === undefined) {
      return yield* Effect.fail(`${publicKeyFile}: no public key in PEM (auth_jwt.public_key_file)`)
    }
    return new FixedKeySet(set)
  }
  const document = yield* readText("auth_jwt.jwks_file", jwksFile)
  if (document !== undefined) {
    const set = parseKeySet(document)
    if (set === undefined || set.keys.length === 0) {
      return yield* Effect.fail(`${jwksFile}: no JWKS with a public key (auth_jwt.jwks_file)`)
    }
    return new FixedKeySet(set)
  }
  return jwksUrl === "" ? undefined : yield* remoteKeys(settings, parts)
})

const remoteKeys = Effect.fnUntraced(function* (settings: AuthJwtSettings, { counters, log }: AuthenticatorParts) {
  const { jwksUrl } = settings
  if (!URL.canParse(jwksUrl)) return yield* Effect.fail("auth_jwt.jwks_url: no address")
  const { hostname, protocol } = new URL(jwksUrl)
  if (protocol === "http:" && hostname !== "localhost" && !isLoopback(hostname.replace(/^\[|\]$/g, ""))) {
    log.warning("auth_jwt.jwks_url is not https: an attacker who changes the response can let any client in", {
      host: hostname
    })
  }
  const backend = yield* HttpBackend.make({
    name: "auth_jwt.jwks_url",
    ca: yield* readPem("auth_jwt.jwks_ca", settings.jwksCa),
    dialLimits: settings.dialLimits,
    timeoutMillis: settings.jwksTimeoutMillis,
    connections: 1,
    waiting: 1,
    maxResponse: maxKeySetBytes,
    counters,
    // No breaker is needed, because RemoteKeySet already limits the requests to the URL.
    breaker: { failures: 0, restMillis: 0, onOpen: () => {}, onClose: () => {} }
  })
  const fetch = Effect.matchEffect(backend.send(HttpClientRequest.acceptJson(HttpClientRequest.get(jwksUrl))), {
    onFailure: ({ message }) => Effect.fail(message),
    onSuccess: ({ body, status }) => status >= 400 ? Effect.fail(`status ${status}`) : Effect.succeed(body)
  })
  return new RemoteKeySet({
    fetch,
    refreshMillis: settings.jwksRefreshMillis,
    cooldownMillis: settings.jwksCooldownMillis,
    maxAgeMillis: settings.jwksMaxAgeMillis,
    onFetched: (count) => log.info("keys for JWT fetched", { keys: count }),
    onFailure: (reason) => log.warning("keys for JWT not fetched", { reason })
  })
})
