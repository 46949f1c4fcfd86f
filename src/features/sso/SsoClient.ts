// The dashboard's client at the OpenID Connect provider: the code flow with PKCE, the refresh, and the logout.
// This file and openid-client are loaded at the first login.
// A login needs no state in the broker. The browser keeps the verifier of PKCE, and state and nonce follow from it.
// The tokens come straight from the token endpoint, so TLS vouches for them (OpenID Connect Core, 3.1.3.7).
import { Effect, Predicate, Result } from "effect"
import { createHmac } from "node:crypto"
import * as oidc from "openid-client"
import type { Claims } from "../../access/tokens/claims.ts"
import { quoted, readToken } from "../../access/tokens/Token.ts"
import type { DialLimits } from "../../base/platform/outbound/addressGuard.ts"
import { boundedBody } from "../../base/platform/outbound/boundedBody.ts"
import { fetchTrusting } from "../../base/platform/outbound/fetchTrusting.ts"
import { requestError } from "../../base/platform/outbound/httpExchange.ts"
import { errorCode, tryOr } from "../../base/std/errors.ts"
import { ClientAuthentication } from "./ClientAuthentication.ts"
import type { Confirmation, KeptTokens } from "./PersonLogins.ts"
import { personOf } from "./personOf.ts"
import { readSsoFiles } from "./readSsoFiles.ts"
import type { SsoSettings } from "./settings/sso.ts"
import { SsoFailed } from "./SsoFailed.ts"
import { hideSecrets } from "../../config/hideSecrets.ts"

/** The time limit for one request. A recheck needs three at most, within its lease. */
const timeoutSeconds = 10
const maxResponseBytes = 1024 * 1024
/** The store keeps these tokens, and the ID token has to fit into a URL. */
const maxRefreshTokenLength = 16_384
const maxIdTokenLength = 6_000

export interface Attempt {
  readonly redirectUri: string
  readonly verifier: string
  /** The callback page passes the response of a test login on to the form. */
  readonly isTest?: boolean
}

export interface ProviderResponse extends Confirmation {
  readonly claims: { readonly id_token?: Claims; readonly access_token?: Claims; readonly userinfo?: Claims }
}

type TokenResponse = oidc.TokenEndpointResponse & oidc.TokenEndpointResponseHelpers

const derived = (verifier: string, use: string): string =>
  createHmac("sha256", verifier).update(use).digest("base64url")

const stateOf = ({ isTest, verifier }: Attempt): string => `${isTest ? "test." : ""}${derived(verifier, "state")}`

const unlessLonger = (token: string | undefined, most: number) => (token?.length ?? 0) > most ? undefined : token

/**
 * Microsoft and Auth0 give a refresh token without a prompt. With one they ask at each login, and Microsoft Entra locks
 * out the people who may not consent themselves.
 */
const hostsWithoutConsent = /\.(?:microsoftonline\.(?:com|us|cn)|windows\.net|(?:ciam|b2c)login\.com|auth0\.com)$/

/** Other providers may ignore offline_access without `prompt=consent` (OpenID Connect Core, 11). */
export const needsConsentForOfflineAccess = (server: oidc.ServerMetadata): boolean => {
  const prompts = server["prompt_values_supported"]
  // AD FS runs under any name.
  const isExempt = hostsWithoutConsent.test(new URL(server.issuer).hostname) ||
    "microsoft_multi_refresh_token" in server
  return !isExempt && (!Array.isArray(prompts) || prompts.includes("consent"))
}

export class SsoClient {
  readonly authentication: ClientAuthentication
  private readonly settings: SsoSettings
  /** For the requests without the client secret. */
  private readonly configuration: oidc.Configuration

  constructor(settings: SsoSettings, configuration: oidc.Configuration, authentication: ClientAuthentication) {
    this.settings = settings
    this.configuration = configuration
    this.authentication = authentication
  }

  /** `asksAgain` lets somebody who is logged in at the provider choose another account. */
  async loginUrl(attempt: Attempt, asksAgain = false): Promise<string> {
    const { issuer, scopes } = this.settings
    // Google does not know the scope offline_access. It gives a refresh token for consent and `access_type`.
    const isGoogle = issuer === "https://accounts.google.com"
    const asksConsent = isGoogle ||
      (scopes.includes("offline_access") && needsConsentForOfflineAccess(this.configuration.serverMetadata()))
    const prompts = [...asksConsent ? ["consent"] : [], ...asksAgain ? [isGoogle ? "select_account" : "login"] : []]
    return oidc.buildAuthorizationUrl(this.configuration, {
      redirect_uri: attempt.redirectUri,
      scope: [...new Set(["openid", ...scopes])].join(" "),
      state: stateOf(attempt),
      nonce: derived(attempt.verifier, "nonce"),
      code_challenge: await oidc.calculatePKCECodeChallenge(attempt.verifier),
      code_challenge_method: "S256",
      ...isGoogle ? { access_type: "offline" } : {},
      ...prompts.length > 0 ? { prompt: prompts.join(" ") } : {}
    }).href
  }

  /** `query` is that of the callback. */
  async redeem(attempt: Attempt, query: string): Promise<ProviderResponse | SsoFailed> {
    const { redirectUri, verifier } = attempt
    const given = new URLSearchParams(query)
    const error = this.callbackError(given, attempt)
    if (error !== undefined) return new SsoFailed("refused", error)
    const code = given.get("code") ?? ""
    const search = String(new URLSearchParams({ code, state: stateOf(attempt), iss: this.settings.issuer }))
    const callback = Object.assign(new URL(redirectUri), { search })
    try {
      const response = await this.authentication.send((configuration) =>
        oidc.authorizationCodeGrant(configuration, callback, {
          pkceCodeVerifier: verifier,
          expectedState: stateOf(attempt),
          expectedNonce: derived(verifier, "nonce")
        })
      )
      const sub = response.claims()?.sub ?? ""
      return await this.read(response, { sub, redirectUri, refreshToken: undefined, idToken: undefined })
    } catch (error) {
      return failureOf("the login", error, [code, verifier, ...this.authentication.secrets])
    }
  }

  async refresh(kept: KeptTokens, refreshToken: string): Promise<ProviderResponse | SsoFailed> {
    try {
      const response = await this.authentication.send((configuration) =>
        oidc.refreshTokenGrant(configuration, refreshToken)
      )
      const isSame = (response.claims()?.sub ?? kept.sub) === kept.sub
      return isSame ? await this.read(response, kept) : new SsoFailed("refused", "the provider names another person")
    } catch (error) {
      return failureOf("the recheck", error, [refreshToken, ...this.authentication.secrets])
    }
  }

  /** Does nothing if the provider has no revocation endpoint. */
  async revoke({ refreshToken }: KeptTokens): Promise<SsoFailed | void> {
    if (refreshToken === undefined || this.configuration.serverMetadata().revocation_endpoint === undefined) return
    const hint = { token_type_hint: "refresh_token" }
    return this.authentication.send((configuration) => oidc.tokenRevocation(configuration, refreshToken, hint))
      .catch((error) => failureOf("the revocation", error, [refreshToken, ...this.authentication.secrets]))
  }

  /** Returns undefined if the provider has no end-session endpoint. */
  logoutUrl({ idToken, redirectUri }: KeptTokens): string | undefined {
    const parameters = {
      post_logout_redirect_uri: new URL("..", redirectUri).href,
      ...idToken === undefined ? {} : { id_token_hint: idToken }
    }
    return tryOr(() => oidc.buildEndSessionUrl(this.configuration, parameters).href, undefined)
  }

  /** Anybody can send a callback. Its errors are found here, because those of the library may raise an alert. */
  private callbackError(given: URLSearchParams, attempt: Attempt): string | undefined {
    const { issuer } = this.settings
    if (given.get("state") !== stateOf(attempt)) return "the response of the provider belongs to another login"
    if (given.has("error")) {
      return `the provider has refused the login with ${wordsOf(given.get("error"), given.get("error_description"))}`
    }
    const namesIssuer = this.configuration.serverMetadata().authorization_response_iss_parameter_supported
    if ((given.get("iss") ?? (namesIssuer ? "" : issuer)) !== issuer) return "the response is of another provider"
    return given.get("code") ? undefined : "the response of the provider has no code"
  }

  private async read(response: TokenResponse, kept: KeptTokens): Promise<ProviderResponse | SsoFailed> {
    const { settings } = this
    const [id_token, access] = [response.claims(), readToken(response.access_token)]
    // The access token may be opaque, or meant for another service, as that for Microsoft Graph is.
    const isOwn = access?._tag === "Token" && access.claims["iss"] === settings.issuer &&
      (access.claims["sub"] ?? kept.sub) === kept.sub
    const inTokens = { ...id_token && { id_token }, ...isOwn && { access_token: access.claims } }
    const { lacksGrant, role } = personOf(settings, ...Object.values(inTokens))
    const { allowedTenants, tenantAdministrators, tenantViewers } = settings
    const hasRole = role !== undefined &&
      !(lacksGrant && [allowedTenants, tenantAdministrators, tenantViewers].flat().length > 0)
    const tokens = {
      ...kept,
      refreshToken: unlessLonger(response.refresh_token ?? kept.refreshToken, maxRefreshTokenLength),
      idToken: unlessLonger(response.id_token ?? kept.idToken, maxIdTokenLength)
    }
    // Some providers name the groups only there.
    const userinfo = id_token && hasRole ? undefined : await this.userInfo(response.access_token, kept.sub)
    if (userinfo instanceof SsoFailed) return new SsoFailed("broken", userinfo.message, tokens)
    const claims = { ...inTokens, ...userinfo && { userinfo } }
    const sid = id_token?.["sid"]
    return {
      claims,
      person: personOf(settings, ...Object.values(claims)),
      sid: Predicate.isString(sid) ? sid : undefined,
      tokens
    }
  }

  /** Returns undefined if the provider has no UserInfo, or refuses the token there, as one for another audience. */
  private async userInfo(accessToken: string, sub: string): Promise<Claims | SsoFailed | undefined> {
    if (this.configuration.serverMetadata().userinfo_endpoint === undefined) return undefined
    try {
      return await oidc.fetchUserInfo(this.configuration, accessToken, sub)
    } catch (error) {
      const response = error instanceof oidc.WWWAuthenticateChallengeError ? error.response : causeOf(error)
      const status = response instanceof Response ? response.status : undefined
      if (status === 400 || status === 401 || status === 403) return undefined
      return status === undefined
        ? failureOf("UserInfo", error, [accessToken, ...this.authentication.secrets])
        : new SsoFailed(
          "broken",
          `UserInfo has failed: the provider's response has the status ${status}, and no claims`
        )
    }
  }
}

/**
 * Reads the files of the settings, and the discovery document. `limits` apply to other origins than the issuer's.
 * The new client first sends its secret in the way that has worked for `former`.
 */
export const discoverProvider = async (
  settings: SsoSettings,
  limits: DialLimits,
  former?: SsoClient
): Promise<SsoClient | SsoFailed> => {
  const files = await Effect.runPromise(Effect.result(readSsoFiles(settings)))
  if (Result.isFailure(files)) return new SsoFailed("broken", files.failure.message)
  const { ca, secret } = files.success
  try {
    const [{ clientId, issuer }, send] = [settings, fetchFor(settings, ca, limits)]
    const configuration = await readDiscovery(issuer, { client_id: clientId }, send)
    // This throws if the provider has no such endpoint.
    oidc.buildAuthorizationUrl(configuration, {})
    const server = configuration.serverMetadata()
    const authentication = new ClientAuthentication(server, secret, (method) => {
      const withMethod = new oidc.Configuration(server, clientId, undefined, method)
      withMethod[oidc.customFetch] = send
      withMethod.timeout = timeoutSeconds
      for (const extend of extensionsFor(issuer)) extend(withMethod)
      return withMethod
    })
    authentication.accepted = former?.authentication.accepted
    return new SsoClient(settings, configuration, authentication)
  } catch (error) {
    return failureOf("discovery", error, [])
  }
}

const extensionsFor = (issuer: string) => issuer.startsWith("http:") ? [oidc.allowInsecureRequests] : []

/** `emqttd ctl login` uses it too. Throws SsoFailed if the document names another issuer. */
export const readDiscovery = async (
  issuer: string,
  client: oidc.ClientMetadata,
  send: oidc.CustomFetch
) => {
  const document = new URL(`${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`)
  const configuration = await oidc.discovery(document, client.client_id, client, oidc.None(), {
    [oidc.customFetch]: send,
    timeout: timeoutSeconds,
    execute: extensionsFor(issuer)
  })
  // The library's own comparison would accept all tenants of Microsoft Entra.
  const named = configuration.serverMetadata().issuer
  if (named === issuer) return configuration
  throw new SsoFailed("broken", `the provider calls itself ${quoted(named)}, and sso.issuer must be exactly that`)
}

/** Requests are rare, so each has its own connection, and nothing has to be closed later. */
const fetchFor =
  (settings: SsoSettings, ca: string | undefined, limits: DialLimits): oidc.CustomFetch => async (url, init) => {
    const isOfIssuer = new URL(url).origin === new URL(settings.issuer).origin
    const trusting = fetchTrusting({ ca, dialLimits: isOfIssuer ? settings.dialLimits : limits })
    try {
      const response = await trusting.fetch(url, { ...init as RequestInit, ...trusting.optionsFor(url) })
      const { headers, status } = response
      const body = await boundedBody(response, maxResponseBytes)
      if (body === undefined) throw new Error("its response is larger than 1 MiB")
      return new Response(body.length === 0 ? null : body, { headers, status })
    } catch (error) {
      throw new SsoFailed("broken", `${new URL(url).host} cannot be reached: ${requestError(error)}`)
    } finally {
      trusting.close()
    }
  }

const causeOf = (error: unknown): unknown => error instanceof Error ? error.cause : undefined

const wordsOf = (...parts: ReadonlyArray<string | null | undefined>): string => quoted(parts.filter(Boolean).join(": "))

/** These errors of OAuth say that the set-up is wrong or the provider fails, whoever logs in. */
const adviceByError: ReadonlyMap<string, string> = new Map([
  ["invalid_client", ". Check sso.client_id and sso.client_secret"],
  ["unauthorized_client", ". Check sso.client_secret, and the grants that the client may use"],
  ["unsupported_grant_type", ""],
  ["server_error", ""],
  ["temporarily_unavailable", ""],
  ["too_many_requests", ""]
])

/** A provider may quote what it has refused, so the message leaves out the `secrets`. */
const failureOf = (step: string, error: unknown, secrets: ReadonlyArray<string>): SsoFailed => {
  if (error instanceof SsoFailed) return error
  const cause = causeOf(error)
  if (cause instanceof SsoFailed) return cause
  if (error instanceof oidc.ResponseBodyError) {
    const said = wordsOf(...[error.error, error.error_description ?? ""].map((text) => hideSecrets(text, secrets)))
    const advice = error.status === 429 ? "" : adviceByError.get(error.error)
    const message = `the provider has refused ${step} with ${said}${advice ?? ""}`
    return new SsoFailed(advice === undefined ? "refused" : "broken", message)
  }
  if (error instanceof oidc.WWWAuthenticateChallengeError) {
    return new SsoFailed("broken", `the provider has refused the client${adviceByError.get("invalid_client")}`)
  }
  if (cause instanceof Response) {
    return new SsoFailed(
      "broken",
      `${step} has failed: the provider's response has the status ${cause.status}, and no valid content`
    )
  }
  const advice = errorCode(error) === "OAUTH_JWT_TIMESTAMP_CHECK_FAILED"
    ? ". Check the clocks of broker and provider"
    : ""
  return new SsoFailed("broken", `${step} has failed: ${hideSecrets(requestError(error), secrets)}${advice}`)
}
