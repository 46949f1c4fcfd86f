// Asks an HTTP service whether a client may connect and whether it is a superuser, with the requests auth_req and
// super_req of the original emqttd. The client is refused if the request cannot carry one of its values unchanged. The
// password goes to the service and nowhere else.
import { Effect } from "effect"
import { isUtf8 } from "node:buffer"
import { InputError } from "../../../base/std/InputError.ts"
import type { AuthHttpSettings } from "../../../config/sections/authenticators/http.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import {
  type Authenticator,
  type AuthenticatorFailure,
  authenticatorFailure,
  type AuthResult,
  checkedUserName,
  type Deny,
  deny,
  ignore
} from "../../authentication/Authenticator.ts"
import type { AuthenticatorFactory } from "../../authentication/AuthenticatorFactory.ts"
import { type KeptLogin, noSuperuser, withoutPassword } from "../../authentication/KeptLogin.ts"
import { headersOf, type HttpBackend, makeHttpBackend } from "../../http/HttpBackend.ts"
import { rulesFromJson } from "../../rules/rulesFromJson.ts"
import { withTenant } from "../../tenants/namedTenant.ts"
import { type HttpVerdict, verdictOf } from "./httpResponse.ts"
import { placeholdersOfConnect, type RequestSettings, RequestTemplate, type RequestValues } from "./RequestTemplate.ts"

export { makeRules } from "./makeRules.ts"

/** Without `superRequest`, only the response to auth_req can make a client a superuser. */
const httpAuthenticator = (
  backend: HttpBackend,
  { responseFormat, tenantField }: AuthHttpSettings,
  authRequest: RequestTemplate,
  superRequest?: RequestTemplate
) => {
  const tenantSource = tenantField === "" ? undefined : JSON.stringify(tenantField)
  /** True if the request contains the user name, so the response is about that user. */
  const asksName = authRequest.uses("userName")
  const wantsNames = asksName || authRequest.uses("password")

  const ask = (
    template: RequestTemplate,
    values: RequestValues
  ): Effect.Effect<HttpVerdict | Deny, AuthenticatorFailure> => {
    const request = template.fill(values)
    if (request === undefined) return Effect.succeed(denied("a name that cannot be in the path"))
    return Effect.flatMap(backend.send(request), (response) => {
      const verdict = verdictOf(response, tenantField, responseFormat)
      return verdict instanceof InputError
        ? Effect.fail(authenticatorFailure(`auth_http: ${verdict.reason}`))
        : Effect.succeed(verdict)
    })
  }

  const askSuperuser = (values: RequestValues): Effect.Effect<boolean, AuthenticatorFailure> => {
    if (superRequest === undefined) return Effect.succeed(false)
    return Effect.map(
      ask(superRequest, values),
      (verdict) => !("_tag" in verdict) && verdict.result === "allow" && verdict.superuser !== false
    )
  }

  const check: Authenticator["check"] = (credentials) => {
    const { password } = credentials
    // The client has given neither a user name nor a password, so there is nothing to ask.
    if (wantsNames && credentials.userName === undefined && password === undefined) return ignore
    if (password !== undefined && !isUtf8(password)) return denied("the password is not valid text")
    const values = { ...credentials, password: password && utf8.decode(password) }
    return Effect.flatMap(ask(authRequest, values), (verdict) => {
      if ("_tag" in verdict) return Effect.succeed(verdict)
      const { acl, expiresAt, result, superuser, userName } = verdict
      if (result === "ignore") return Effect.succeed(ignore)
      if (result === "deny") return Effect.succeed(denied("the service denies it"))
      const rules = acl === undefined ? undefined : rulesFromJson("http acl", acl)
      if (rules instanceof InputError) return Effect.fail(authenticatorFailure(`auth_http: "acl": ${rules.reason}`))
      // The name in the response takes precedence. The client's own name counts only if auth_req has asked about it.
      const checked = userName ?? (asksName ? credentials.userName : undefined)
      const verified = checkedUserName(credentials, { userName: checked })
      return Effect.map(
        superuser === true ? Effect.succeed(true) : askSuperuser({ ...values, userName: verified }),
        (isSuperuser): AuthResult => {
          const login = isSuperuser && superuser !== true
            ? { credentials: withoutPassword(credentials), userName: verified, superuser: true }
            : undefined
          const allowed = { _tag: "Allow", superuser: isSuperuser, userName: checked, rules, expiresAt, login } as const
          if (tenantSource === undefined) return allowed
          return withTenant(allowed, [verdict.tenant].flat(), "auth_http.tenant_field", tenantSource)
        }
      )
    })
  }

  /** Only super_req is sent again. A service may take auth_req for a new login, even without the password. */
  const lookUp = ({ credentials, userName }: KeptLogin) =>
    superRequest?.uses("password") === true
      ? Effect.undefined
      : Effect.map(askSuperuser({ ...credentials, userName }), (isSuperuser) => isSuperuser ? undefined : noSuperuser)

  return { name: "http", cacheable: true, tenantSource, check, lookUp }
}

const denied = (reason: string): Deny => deny(ReasonCode.BadUserNameOrPassword, `http: ${reason}`)

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true })

export const makeAuthenticator: AuthenticatorFactory = Effect.fnUntraced(function* ({ auth_http: settings }, parts) {
  const { authReq, authReqMethod, authReqParams, superReq, superReqMethod, superReqParams } = settings
  const errors = authReq === "" ? ["auth_http.auth_req: needed by the authenticator"] : []
  const template = (key: string, request: RequestSettings): RequestTemplate | undefined => {
    if (request.url === "") return undefined
    const parsed = RequestTemplate.parse(request, headersOf(settings), placeholdersOfConnect)
    return parsed instanceof InputError ? void errors.push(`auth_http.${key}: ${parsed.reason}`) : parsed
  }
  const auth = template("auth_req", { url: authReq, method: authReqMethod, params: authReqParams })
  const superuser = template("super_req", { url: superReq, method: superReqMethod, params: superReqParams })
  const backend = yield* Effect.mapError(makeHttpBackend(settings, parts), (error) => [...errors, error])
  if (auth === undefined || errors.length > 0) return yield* Effect.fail(errors)
  return httpAuthenticator(backend, settings, auth, superuser)
})
