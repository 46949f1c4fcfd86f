// The requests of `emqttd ctl` to the OpenID Connect provider: the device flow (RFC 8628), the refresh and the revocation.
// It is loaded only for these. No message contains a token.
import { Clock, Effect } from "effect"
import * as oidc from "openid-client"
import { fetchTrusting } from "../../../base/platform/outbound/fetchTrusting.ts"
import { requestError } from "../../../base/platform/outbound/httpExchange.ts"
import { errorCode } from "../../../base/std/errors.ts"
import { ExitCode } from "../../../base/terminal/Exit.ts"
import { plain } from "../../../base/terminal/render.ts"
import { RemoteFailed } from "../../../manage/ctl/RemoteFailed.ts"
import { readDiscovery } from "../SsoClient.ts"
import { SsoFailed } from "../SsoFailed.ts"
import type { StoredLogin } from "./StoredLogin.ts"
import { hideSecrets } from "../../../config/hideSecrets.ts"

/** The node and the provider of a login. */
export type LoginTarget = Pick<StoredLogin, "ca" | "client_id" | "issuer" | "url">

const refused = (message: string) => new RemoteFailed({ message, exitCode: ExitCode.Refused })

const failureOf = ({ issuer, refresh_token }: Partial<StoredLogin>, step: string, error: unknown): RemoteFailed => {
  if (error instanceof SsoFailed) return refused(plain(error.message))
  if (error instanceof oidc.ResponseBodyError && error.status < 500 && error.status !== 429) {
    const said = [error.error, error.error_description].filter(Boolean).join(": ")
    const shown = hideSecrets(said, [refresh_token ?? ""])
    return refused(`the provider has refused ${step} (${plain(shown.slice(0, 300))})`)
  }
  if (error instanceof oidc.WWWAuthenticateChallengeError) {
    return refused(`the provider has refused ${step}. The client of sso.ctl_client_id must be a public one`)
  }
  const response = error instanceof oidc.ResponseBodyError ? error.response : error instanceof Error && error.cause
  const reason = response instanceof Response ? `its response has the status ${response.status}` : requestError(error)
  // Deno's errors of TLS have no code.
  const mayBeCa = /CERT|SIGNATURE/.test(errorCode(error)) || (error instanceof TypeError && errorCode(error) === "")
  const advice = mayBeCa ? ". For a private CA, use: ctl login --provider-cacert FILE" : ""
  const message = plain(`${step} at ${issuer} has failed: ${reason}${advice}`)
  return new RemoteFailed({ message, exitCode: ExitCode.Unavailable })
}

const attempt = <A>(target: LoginTarget, step: string, send: (signal: AbortSignal) => Promise<A>) =>
  Effect.tryPromise({ try: send, catch: (error) => failureOf(target, step, error) })

const discover = (target: LoginTarget) =>
  attempt(target, "discovery", () => {
    // The process ends after the command, which closes the connections.
    const trusting = fetchTrusting({ dialLimits: undefined, ca: target.ca })
    const send: oidc.CustomFetch = (url, init) =>
      trusting.fetch(url, { ...init as RequestInit, ...trusting.optionsFor(url) })
    // ctl does not use the ID token. So the check of its times must not fail a login on a machine with a wrong clock.
    const client = { client_id: target.client_id, [oidc.clockTolerance]: Number.MAX_SAFE_INTEGER }
    return readDiscovery(target.issuer, client, send)
  })

const withTokens = (former: LoginTarget & Partial<StoredLogin>, tokens: oidc.TokenEndpointResponse) =>
  Effect.map(Clock.currentTimeMillis, (now): StoredLogin => {
    const { access_token, expires_in: seconds, refresh_token = former.refresh_token } = tokens
    const refresh_at = seconds === undefined ? undefined : now + (seconds - Math.min(60, seconds / 2)) * 1_000
    return { ...former, access_token, refresh_token, refresh_at }
  })

export interface DeviceLogin extends LoginTarget {
  readonly audience: string
  readonly scopes: ReadonlyArray<string>
}

/** `show` tells the person where to confirm the login. Waits until they have, or until the code has expired. */
export const logInAtProvider = Effect.fnUntraced(function* (
  { audience, scopes, ...target }: DeviceLogin,
  show: (link: string, code: string) => void
) {
  const configuration = yield* discover(target)
  if (configuration.serverMetadata().device_authorization_endpoint === undefined) {
    return yield* refused(`the provider ${plain(target.issuer)} has no device flow. Use an API key`)
  }
  // Without the audience, Auth0 gives an opaque token. Providers ignore parameters that they do not know.
  const parameters = { scope: [...new Set(["openid", ...scopes])].join(" "), audience }
  const begun = yield* attempt(target, "the login", () => oidc.initiateDeviceAuthorization(configuration, parameters))
  show(plain(begun.verification_uri_complete ?? begun.verification_uri), plain(begun.user_code))
  const poll = (signal: AbortSignal) => oidc.pollDeviceAuthorizationGrant(configuration, begun, undefined, { signal })
  const tokens = yield* Effect.timeoutOrElse(attempt(target, "the login", poll), {
    duration: begun.expires_in * 1_000,
    orElse: () => refused("nobody has confirmed the code in time. Run the command again")
  })
  return yield* withTokens(target, tokens)
})

export const refreshAtProvider = Effect.fnUntraced(function* (login: StoredLogin, refreshToken: string) {
  const configuration = yield* discover(login)
  return yield* withTokens(
    login,
    yield* attempt(login, "the refresh", () => oidc.refreshTokenGrant(configuration, refreshToken))
  )
})

export const revokeAtProvider = Effect.fnUntraced(function* (login: StoredLogin, refreshToken: string) {
  const configuration = yield* discover(login)
  if (configuration.serverMetadata().revocation_endpoint === undefined) {
    return yield* refused("the provider cannot revoke tokens")
  }
  const hint = { token_type_hint: "refresh_token" }
  yield* attempt(login, "the revocation", () => oidc.tokenRevocation(configuration, refreshToken, hint))
})
