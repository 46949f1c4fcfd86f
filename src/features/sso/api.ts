// The endpoint that tries a login by single sign-on before its settings are stored.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../../manage/combining.ts"
import { declared, group } from "../../manage/endpoint.ts"
import { dryRunWait } from "../../manage/timeLimits.ts"
import { aboutTrials, draft, error, SinkDryRun } from "../../manage/trials/api.ts"

export const SsoDraft = Schema.Struct({
  set: draft.set,
  unset: draft.unset,
  redirect_uri: Schema.String.annotate({ examples: ["https://broker.example.com/sso/callback"] }),
  /** For the second request: the verifier of the first one, and the query with which the provider has called back. */
  verifier: Schema.optional(Schema.String),
  response: Schema.optional(Schema.String)
})
export type SsoDraft = typeof SsoDraft.Type

export const SsoDryRun = Schema.Struct({
  ...SinkDryRun.fields,
  login: Schema.optional(Schema.Struct({ url: Schema.String, verifier: Schema.String })),
  /** By their source: id_token, access_token or userinfo. */
  claims: Schema.optional(Schema.Record(Schema.String, Schema.Unknown))
})
export type SsoDryRun = typeof SsoDryRun.Type

export const SsoTrialApi = group("trials", aboutTrials, [
  HttpApiEndpoint.post("sso", "/sso", { payload: SsoDraft, success: SsoDryRun, error }).pipe(declared({
    summary: "Test a login by single sign-on",
    description:
      "The first request returns the URL of the provider. The second one takes the provider's response, and returns the claims and the role. set and unset change the settings for this test only.",
    waits: dryRunWait,
    combining: alone
  }))
])
