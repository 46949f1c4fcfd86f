// Makes the source "http" of access rules from `[auth_http]`. An invalid template is never used.
import { Effect } from "effect"
import type { AuthHttpSettings, AuthorizationSettings } from "../../config/Settings.ts"
import { InputError } from "../../std/InputError.ts"
import { headersOf, makeHttpBackend } from "../http/makeHttpBackend.ts"
import { placeholdersOfAction, RequestTemplate } from "../http/RequestTemplate.ts"
import { HttpRules, type SourceParts } from "./HttpRules.ts"

export const makeHttpRules = Effect.fnUntraced(function* (
  settings: AuthHttpSettings,
  authorization: AuthorizationSettings,
  parts: SourceParts
) {
  const { aclOnFailure, aclReq: url, aclReqMethod: method, aclReqParams: params } = settings
  const template = RequestTemplate.parse({ url, method, params }, headersOf(settings), placeholdersOfAction)
  if (template instanceof InputError) return yield* Effect.fail(`auth_http.acl_req: ${template.reason}`)
  const backend = yield* makeHttpBackend(settings, parts)
  return new HttpRules({ backend, template, onFailure: aclOnFailure, caching: authorization, parts })
})
