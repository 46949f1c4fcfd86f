// Finds the Kafka sources that do not read, or have dead letters.
import { counted } from "../../base/std/text.ts"
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import { kafkaDeadLetters, kafkaSourceDown } from "./source/alerts.ts"
import type { KafkaSources } from "./source/KafkaSources.ts"

export const checks: ReadonlyArray<AlertCheck<KafkaSources>> = [{
  kinds: [kafkaSourceDown, kafkaDeadLetters],
  *find(kafkaSources) {
    for (const { deadLetters, name: subject, reason, state } of kafkaSources.list()) {
      if (state === "waiting" || state === "paused") {
        yield { kind: kafkaSourceDown, subject, message: `It is ${state}: ${reason}` }
      }
      if (deadLetters > 0) {
        yield { kind: kafkaDeadLetters, subject, message: `It has ${counted(deadLetters, "dead letter")}.` }
      }
    }
  }
}]
