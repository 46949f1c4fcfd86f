// Makes the authenticator "http" from `[auth_http]`. An invalid template is never used.
import { Effect } from "effect"
import { InputError } from "../../../std/InputError.ts"
import { headersOf, makeHttpBackend } from "../../http/makeHttpBackend.ts"
import { placeholdersOfConnect, type RequestSettings, RequestTemplate } from "../../http/RequestTemplate.ts"
import { HttpAuthenticator } from "./HttpAuthenticator.ts"
import { AuthenticationInvalid, type AuthenticatorFactory } from "../AuthenticatorFactory.ts"

export const makeHttpAuthenticator: AuthenticatorFactory = ({ auth_http: authHttp }, parts) =>
  Effect.gen(function* () {
    const { authReq, authReqMethod, authReqParams, superReq, superReqMethod, superReqParams } = authHttp
    const headers = headersOf(authHttp)
    const errors: Array<string> = []
    const template = (key: string, request: RequestSettings): RequestTemplate | undefined => {
      const parsed = RequestTemplate.parse(request, headers, placeholdersOfConnect)
      if (!(parsed instanceof InputError)) return parsed
      errors.push(`auth_http.${key}: ${parsed.reason}`)
      return undefined
    }
    if (authReq === "") errors.push("auth_http.auth_req: needed by the authenticator")
    const auth = authReq === ""
      ? undefined
      : template("auth_req", { url: authReq, method: authReqMethod, params: authReqParams })
    const superuser = superReq === ""
      ? undefined
      : template("super_req", { url: superReq, method: superReqMethod, params: superReqParams })
    const backend = yield* Effect.catch(makeHttpBackend(authHttp, parts), (error) =>
      Effect.sync(() => void errors.push(error)))
    if (auth === undefined || backend === undefined || errors.length > 0) {
      return yield* new AuthenticationInvalid({ errors })
    }
    return new HttpAuthenticator(backend, auth, superuser)
  })
