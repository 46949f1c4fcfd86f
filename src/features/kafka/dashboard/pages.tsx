// Adds the Kafka sources to the page of the bridges.
import { optionalFeatures, settingsBelow, useInUse } from "../../../dashboard/state/inUse.ts"
import { go } from "../../../dashboard/state/route.ts"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"
import { bridgeKinds } from "../../bridges/dashboard/index.ts"
import { kafkaTexts as t } from "./texts.ts"

declare module "../../../dashboard/state/inUse.ts" {
  interface OptionalFeatureNames {
    readonly kafkaSources: true
  }
}

const table = "kafka_sources"
const Sources = onDemand(async () => (await import("./KafkaSources.tsx")).Sources)
const Form = onDemand(async () => (await import("./KafkaSources.tsx")).SourceForm)

const List = () => {
  // The settings file of another node may have a source.
  const mayHaveSources = [useInUse("kafkaSources"), useInUse("cluster")].includes(true)
  return mayHaveSources ? <Sources /> : null
}

bridgeKinds.add({ table, label: t.kind, Form, List })

optionalFeatures.add({
  name: "kafkaSources",
  signs: [settingsBelow(table)],
  settings: /^kafka_sources\./,
  alertKinds: /^kafka_/,
  link: { words: /kafka/i, text: t.add, open: () => go("bridges", undefined, { table, form: "new" }) }
})
