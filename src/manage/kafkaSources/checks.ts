// Finds the Kafka sources that do not read, or have dead letters.
import { kafkaDeadLetters, kafkaSourceDown } from "../../bridge/kafka/alerts.ts"
import { counted } from "../../std/text.ts"
import type { AlertCheck } from "../alerts/AlertCheck.ts"

export const checks: ReadonlyArray<AlertCheck> = [{
  kinds: [kafkaSourceDown, kafkaDeadLetters],
  *find({ kafkaSources }) {
    for (const { deadLetters, name: subject, reason, state } of kafkaSources.current?.list() ?? []) {
      if (state === "waiting" || state === "paused") {
        yield { kind: kafkaSourceDown, subject, message: `It is ${state}: ${reason}` }
      }
      if (deadLetters > 0) {
        yield { kind: kafkaDeadLetters, subject, message: `It has ${counted(deadLetters, "dead letter")}.` }
      }
    }
  }
}]
