// Says which dead letters of Kafka sources other settings would delete.
import { Effect } from "effect"
import type { FeatureCosts } from "../../manage/feature/Feature.ts"
import type { Cost } from "../../manage/preview/schemas.ts"
import { KafkaSourcesService } from "./source/KafkaSourcesService.ts"

export const costsOf: FeatureCosts["costsOf"] = (node, next) =>
  Effect.sync(() =>
    next.kafka_sources.flatMap((after): ReadonlyArray<Cost> => {
      const { maxDeadLetterBytes, maxDeadLetters, name } = after
      const isLower = node.currentSettings.kafka_sources.some((before) =>
        before.name === name &&
        (maxDeadLetters < before.maxDeadLetters || maxDeadLetterBytes < before.maxDeadLetterBytes)
      )
      if (!isLower) return []
      const count = node.extensions.get(KafkaSourcesService)?.get(name)?.letters.excessOver(after) ?? 0
      return [{
        effect: "may_delete",
        of: "dead_letters",
        count,
        detail: `of Kafka source ${name} when the next one comes`
      }]
    })
  )
