// The endpoint that tries a sink before it is stored.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../../../../manage/combining.ts"
import { declared, group } from "../../../../manage/endpoint.ts"
import { dryRunWait } from "../../../../manage/timeLimits.ts"
import { aboutTrials, draft, error, SinkDryRun } from "../../../../manage/trials/api.ts"

export const SinkDraft = Schema.Struct({
  ...draft,
  /** The template of a message rule. A database then checks its statement, but does not run it. */
  template: Schema.optional(Schema.String)
})
export type SinkDraft = typeof SinkDraft.Type

export const SinkTrialApi = group("trials", aboutTrials, [
  HttpApiEndpoint.post("sink", "/sink", { payload: SinkDraft, success: SinkDryRun, error }).pipe(declared({
    summary: "Connect to the target of a sink",
    description: "Writes no result. set and unset change the settings for this dry run only.",
    waits: dryRunWait,
    combining: alone
  }))
])
