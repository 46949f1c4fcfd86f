// Tries the draft of a Kafka source.
import { Effect } from "effect"
import { type Handlers, logChange } from "../../../manage/server/Handlers.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { ChannelDraft } from "../../../manage/trials/api.ts"
import { bounded, limited, named, settingsOf } from "../../../manage/trials/dryRun.ts"
import type { KafkaTrialApi } from "./api.ts"

type Needs = Parts<
  "api" | "auditLog" | "counters" | "currentSettings" | "log" | "nodeSettings" | "requestLimits" | "scheduler"
>

const dryRunKafkaSource = Effect.fnUntraced(function* (node: Needs, draft: ChannelDraft) {
  const settings = yield* settingsOf(node, draft)
  const source = yield* named("kafka_sources", settings.kafka_sources, draft.name)
  const { trySource } = yield* Effect.promise(() => import("../source/trySource.ts"))
  yield* logChange(node, "kafka source tested", { source: source.name })
  return yield* trySource(limited(source, settings))
})

export const handlers: Handlers<typeof KafkaTrialApi, Needs> = (node) => ({
  kafkaSource: ({ payload }) => bounded(node, dryRunKafkaSource(node, payload))
})
