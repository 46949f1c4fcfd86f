// `[kafka_sources.<name>]`: a topic of Kafka whose records the broker publishes as MQTT messages.
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import { isPlainFilter } from "../../../config/sections/streams.ts"
import { duration, integer, mqttText, size, text, trueOrFalse } from "../../../config/settingCodecs.ts"
import { defaultsOf, type Named, namedSection, setting, tableCodec, type ValuesOf } from "../../../config/table.ts"
import { qosOrPlaceholder, retainOrPlaceholder } from "../../messageRules/settings/index.ts"
import { kafkaFields } from "./kafkaFields.ts"

const topicName = text("the name of a Kafka topic", (value) => /^[\w.-]{0,249}$/.test(value))
const groupName = text("a name of at most 255 characters", (value) => /^\P{Cc}{0,255}$/u.test(value))
const filter = text(`a topic filter, as in "commands/#"`, (value) => value === "" || isPlainFilter(value))

/** Without its zone, a time would differ from node to node. `Date.parse` takes 30 February as a day in March. */
const isTime = (value: string): boolean =>
  /^\d{4}-\d\d-\d\dT\d\d:\d\d(?::\d\d(?:\.\d{1,3})?)?(?:Z|[+-]\d\d:\d\d)$/.test(value) && Date.parse(value) >= 0 &&
  new Date(value.slice(0, 10)).toISOString().startsWith(value.slice(0, 10))

const start = text(
  `"end", "beginning", or a time in quotes and with its zone, as in "2026-05-01T08:00:00Z"`,
  (value) => value === "end" || value === "beginning" || isTime(value)
)

const fields = {
  enabled: setting("enabled", "Enabled", trueOrFalse, true)`
    Whether the source reads. If not, it keeps its position, and the records wait in Kafka.`,
  ...kafkaFields,
  topic: setting("topic", "Kafka topic", topicName, "", "required")`
    The topic that the source reads, with all its partitions. Required.`,
  group: setting("group", "Consumer group", groupName, "")`
    The group under which the source commits its offsets. Nobody else may use it, not even another emqttd that reads
    the same topic. "" = "emqttd-NAME".`,
  start: setting("start", "Where to start", start, "end")`
    Where a new group begins to read: "end", "beginning", or a time such as "2026-05-01T08:00:00Z". Later starts
    continue at the committed offsets.`,
  publishTopic: setting("publish_topic", "MQTT topic", mqttText, "", "required")`
    The topic of each message, with placeholders for parts of the record: \${key}, \${value.NAME}, \${headers.NAME},
    \${topic}, \${partition}, \${offset} and \${timestamp}. Required.`,
  publishFilter: setting("publish_filter", "Allowed MQTT topics", filter, "")`
    The source publishes only to topics that match this filter. Any other record becomes a dead letter. "" = it follows
    from publish_topic: a placeholder fills one level, and in the last level it may fill several.`,
  publishPayload: setting("publish_payload", "Payload", text("a text"), "${value}")`
    The payload of each message, with the same placeholders as the topic. "\${value}" is the record's value, byte for
    byte. A tombstone always has an empty payload.`,
  publishQoS: setting("publish_qos", "QoS", qosOrPlaceholder, 1)`
    The QoS of each message: 0, 1, 2 or a placeholder such as "\${headers.qos}". A record without that part gets
    QoS 1.`,
  publishRetain: setting("publish_retain", "Publish as retained", retainOrPlaceholder, false)`
    Whether each message is retained. A tombstone then clears the retained message of its topic. It may be a
    placeholder; a record without that part is not retained.`,
  subscriberWaitMillis: setting("subscriber_wait", "Wait for slow subscribers", duration("100ms", "1h", "0s"), "5s")`
    How long the source waits for a connected subscriber whose queue fills up, {range}. A subscriber that takes too few
    messages in this time is left behind, and its queue may overflow. "0s" = the source never waits.`,
  startWaitMillis: setting("start_wait", "Wait for subscribers at a start", duration("1s", "10m", "0s"), "30s")`
    How long clients get to subscribe again after a start of the node or a takeover, {range}. All records wait for the
    first third of this time. Then a record waits only if nobody has subscribed to its topic. "0s" = no record waits.`,
  maxAgeMillis: setting("max_age", "Maximum age", duration("1s", "3650d", "never"), "never")`
    The source skips a record whose timestamp is older than this, {range}. Any other message expires at that age, also
    in a queue or as a retained message.`,
  timeoutMillis: setting("timeout", "Time limit", duration("100ms", "10m"), "10s")`
    Time limit for the response to one request, and for a pause within it, {range}.`,
  maxDeadLetters: setting("max_dead_letters", "Dead letters to keep", integer(1, 100_000), 10_000)`
    Records that cannot become a message and that the source keeps, {range}. Then it drops the oldest and raises an
    alert.`,
  maxDeadLetterBytes: setting("max_dead_letter_bytes", "Maximum size of dead letters", size("64KiB", "1GiB"), "64MiB")`
    The size of the dead letters that the source keeps, {range}. Of a record above an eighth of this size, it keeps only
    the partition and the offset.`
}

export const kafkaSourceDefaults = defaultsOf(fields)

export const kafkaSources = namedSection({
  example: "commands",
  canWait: true,
  keepsFiles: true,
  suggested: "last",
  hasUniformTables: true,
  isLive: true,
  explanation: `
    A Kafka source publishes the records of a Kafka topic as MQTT messages (docs/guides/kafka.md). Each table
    [kafka_sources.NAME] is one source. NAME has 1 to 64 letters, digits, - and _. In a cluster one node reads, and
    another one takes over. A reload applies changes.`,
  fields
}, tableCodec(fields, kafkaSourceDefaults))

export type KafkaSourceSettings = Named<ValuesOf<typeof fields>> & Dialling

export const groupOf = ({ group, name }: KafkaSourceSettings): string => group || `emqttd-${name}`
