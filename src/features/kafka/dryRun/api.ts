// The endpoint that tries a Kafka source before it is stored.
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { dryRunWait } from "../../../manage/timeLimits.ts"
import { aboutTrials, ChannelDraft, error, SinkDryRun } from "../../../manage/trials/api.ts"

export const KafkaTrialApi = group("trials", aboutTrials, [
  HttpApiEndpoint.post("kafkaSource", "/kafka-source", { payload: ChannelDraft, success: SinkDryRun, error }).pipe(
    declared({
      summary: "Connect to the topic of a Kafka source",
      description:
        "Tries its templates on a recent record. It publishes and commits nothing. set and unset change the settings for this dry run only.",
      waits: dryRunWait,
      combining: alone
    })
  )
])
