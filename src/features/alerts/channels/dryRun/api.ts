// The endpoint that sends a test to a channel before it is stored.
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../../../../manage/combining.ts"
import { declared, group } from "../../../../manage/endpoint.ts"
import { dryRunWait } from "../../../../manage/timeLimits.ts"
import { aboutTrials, ChannelDraft, error, SinkDryRun } from "../../../../manage/trials/api.ts"

export const ChannelTrialApi = group("trials", aboutTrials, [
  HttpApiEndpoint.post("channel", "/channel", { payload: ChannelDraft, success: SinkDryRun, error }).pipe(declared({
    summary: "Send a test to the draft of a channel",
    description: "The test is really sent. set and unset change the settings for this test only.",
    waits: dryRunWait,
    combining: alone
  }))
])
