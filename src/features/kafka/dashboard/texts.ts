// The texts of the Kafka sources in the dashboard.
import { counted } from "../../../dashboard/format/numbers.ts"

export const kafkaTexts = {
  title: "Kafka sources",
  kind: "Kafka source",
  add: "Add Kafka source",
  new: "New Kafka source",
  one: (name: string) => `Kafka source ${name}`,
  topic: "Kafka topic",
  lag: "Lag",
  in: "In/s",
  published: "Published",
  unreceived: "No subscriber",
  expired: "Too old",
  loops: "Skipped as loops",
  missed: "Missed",
  lastError: "Last error",
  test: {
    title: "Source test",
    hint: "Connects to Kafka and tries your templates on a recent record. It saves, publishes and commits nothing."
  },
  remove: { verb: "Remove", title: "Remove this Kafka source?", effect: "Its group keeps its offsets in Kafka." },
  deadLetters: "Dead letters",
  hint: "These records could not become messages. Correct the settings and publish them, or discard them.",
  place: "Partition / offset",
  reason: "Reason",
  key: "Key",
  value: "Value",
  notKept: "only in Kafka",
  retry: (count: number) => ({
    verb: "Retry",
    title: `Publish ${counted(count, "dead letter")}?`,
    effect: "They come after newer messages of their key, and may replace retained ones."
  }),
  discard: (count: number) => ({ verb: "Discard", title: `Discard ${counted(count, "dead letter")}?` })
} as const
