// Kafka: a sink for message rules, and sources that publish the records of topics.
import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"
import { settings } from "./settings/index.ts"
import * as alerts from "./source/alerts.ts"
import { checkpointKind } from "./source/Checkpoint.ts"

export const kafka: Feature = {
  name: "kafka",
  settings,
  management,
  costs: { isNeeded: ({ kafka_sources }) => kafka_sources.length > 0, load: () => import("./costs.ts") },
  uses: ["bridges", "messageRules"],
  records: [checkpointKind],
  alerts,
  extensions: [{
    noun: "kafka source",
    phase: "joined",
    inRecovery: true,
    isNeeded: ({ kafka_sources }) => kafka_sources.length > 0,
    whileOff: { ends: [alerts.kafkaSourceDown, alerts.kafkaDeadLetters] },
    load: () => import("./source/layer.ts")
  }]
}
