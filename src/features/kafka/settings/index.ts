// Declares the settings of Kafka sources, and adds the type of sink "kafka" to the message rules.
import type { SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"
import { declaration } from "../sink/declaration.ts"
import { kafkaSources } from "./kafkaSources.ts"

declare module "../../../config/Settings.ts" {
  interface Settings {
    readonly kafka_sources: typeof kafkaSources.defaults
  }
}

declare module "../../messageRules/settings/index.ts" {
  interface SinkDeclarations {
    readonly kafka: typeof declaration
  }
}

export const settings: SettingsDeclaration = {
  tables: () => ({ kafka_sources: { ...kafkaSources, category: "Data flow", place: ["streams", 60] } }),
  sinkTypes: { kafka: declaration },
  sinkModules: { kafka: () => import("../sink/sink.ts") },
  fileChecks: { isNeeded: ({ kafka_sources }) => kafka_sources.length > 0, load: () => import("./fileChecks.ts") }
}
