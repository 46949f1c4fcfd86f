// The sink for Apache Kafka.
import { choice, text, textList } from "../../../config/settingCodecs.ts"
import { setting } from "../../../config/table.ts"
import { sinkType } from "../../messageRules/settings/index.ts"
import { kafkaFields } from "../settings/kafkaFields.ts"

const headerList = textList(`"name: value"`, (line) => /^\s*[^\s:$][^:$]*:/.test(line))

const timestamp = text(
  `"", "now" or a placeholder such as "\${time}"`,
  (value) => /^(?:|now|\$\{[^{}]+\})$/.test(value)
)

export const declaration = sinkType({
  fields: {
    ...kafkaFields,
    topic: setting("topic", "Kafka topic", text("the name of a topic"), "")`
      The Kafka topic that gets the records. It must exist, and may have placeholders such as \${site}.`,
    recordKey: setting("record_key", "Record key", text("a text"), "${clientid}")`
      The key of each Kafka record, with placeholders. The records of one key stay in order. "" = no key.`,
    recordHeaders: setting("record_headers", "Record headers", headerList, [])`
      Further headers of each Kafka record, as in ["site: \${site}"]. A record always has the MQTT topic, the ID of the
      message, its user properties, and its Response Topic, Correlation Data and Content Type.`,
    recordTimestamp: setting("record_timestamp", "Record timestamp", timestamp, "")`
      The time of each Kafka record, as a placeholder for milliseconds since 1970. "" = when the message arrived.
      "now" = when the record is sent.`,
    compression: setting("compression", "Compression", choice(["none", "gzip", "snappy", "lz4", "zstd"]), "none")`
      How batches for Kafka are compressed: "none", "gzip", "snappy", "lz4" or "zstd".`
  },
  form: {
    usual: { brokers: "kafka-1:9092", topic: "readings", tls: "", sasl_mechanism: "", username: "", password: "" },
    selection: "*"
  },
  templates: ["topic", "recordKey", "recordTimestamp", "recordHeaders"],
  givenFields: ["id", "clientid", "topic", "timestamp"],
  isStrict: true
})
