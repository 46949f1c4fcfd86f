// The endpoint that tries a bridge before it is stored.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { dryRunWait } from "../../../manage/timeLimits.ts"
import { aboutTrials, draft, DryRunStep, error } from "../../../manage/trials/api.ts"

export const BridgeDraft = Schema.Struct({
  ...draft,
  /** A topic at the remote broker, to which the dry run sends one message. */
  publish: Schema.optional(Schema.String)
})
export type BridgeDraft = typeof BridgeDraft.Type

export const BridgeDryRun = Schema.Struct({
  ok: Schema.Boolean,
  /** The steps of an address end with the first that fails. */
  addresses: Schema.Array(
    Schema.Struct({ address: Schema.String, ok: Schema.Boolean, steps: Schema.Array(DryRunStep) })
  )
})
export type BridgeDryRun = typeof BridgeDryRun.Type

export const BridgeTrialApi = group("trials", aboutTrials, [
  HttpApiEndpoint.post("bridge", "/bridge", { payload: BridgeDraft, success: BridgeDryRun, error }).pipe(declared({
    summary: "Connect to the remote broker of a bridge step by step",
    description:
      "Does the same as emqttd bridge test, from this node. set and unset change the settings for this dry run only. A running bridge stays connected.",
    waits: dryRunWait,
    combining: alone
  }))
])
