// The alerts of Kafka sources.
import type { AlertKind } from "../../../metrics/AlertKind.ts"

export const kafkaSourceDown: AlertKind = {
  name: "kafka_source_down",
  severity: "warning",
  title: "A Kafka source does not read",
  advice: "Check Kafka, the network and the source's login. The records wait in Kafka meanwhile, until its " +
    "retention deletes them. See: emqttd ctl kafka-sources show NAME",
  manual: "docs/reference/kafka.md#source",
  ends: "check",
  delayMillis: 60_000,
  concern: "bridge",
  isNamedByOperator: true
}

export const kafkaRecordsMissed: AlertKind = {
  name: "kafka_records_missed",
  severity: "error",
  title: "A Kafka source has missed records",
  advice: "Raise the topic's retention, and let nobody else use the source's group. Then acknowledge this alert.",
  manual: "docs/reference/kafka.md#offsets",
  ends: "acknowledgement",
  concern: "dropped",
  describe: (count, detail) => `Missed records: up to ${count}. The last cause: ${detail}.`,
  isNamedByOperator: true
}

export const kafkaRecordsUnreceived: AlertKind = {
  name: "kafka_records_unreceived",
  severity: "warning",
  title: "Nobody has received records of a Kafka source",
  advice: "Give the subscribers persistent sessions, so that messages wait for them. If they only come back late " +
    "after a restart, raise kafka_sources.NAME.start_wait. If nobody needs these records, set publish_qos = 0.",
  manual: "docs/reference/kafka.md#absent-subscribers",
  ends: 3_600_000,
  concern: "dropped",
  describe: (count, detail) => `Records without a subscriber: ${count}. The last one was for the topic ${detail}.`,
  isNamedByOperator: true
}

export const kafkaRecordsExpired: AlertKind = {
  name: "kafka_records_expired",
  severity: "warning",
  title: "A Kafka source has skipped old records",
  advice: "Send them again if they are still needed. If the source was neither stopped nor behind, check the clocks " +
    "of this broker and of the producer.",
  manual: "docs/reference/kafka.md#old-records",
  ends: 3_600_000,
  concern: "dropped",
  describe: (count, detail) => `Records older than max_age: ${count}. The last one was at ${detail}.`,
  isNamedByOperator: true
}

export const kafkaDeadLetters: AlertKind = {
  name: "kafka_dead_letters",
  severity: "warning",
  title: "Records of Kafka could not become messages",
  advice: "Read why with `emqttd ctl kafka-sources dead-letters NAME`. Remove the cause, and run: emqttd ctl " +
    "kafka-sources retry NAME",
  manual: "docs/reference/kafka.md#dead-letters",
  ends: "check",
  concern: "bridge",
  isNamedByOperator: true
}

export const kafkaOffsetsChanged: AlertKind = {
  name: "kafka_offsets_changed",
  severity: "warning",
  title: "The offsets of a Kafka source were changed from outside",
  advice: "If nobody has reset them on purpose, another program uses the source's consumer group: give each its " +
    "own. Messages may come twice.",
  manual: "docs/reference/kafka.md#offsets",
  ends: 86_400_000,
  concern: "bridge",
  subjectField: "source",
  isNamedByOperator: true
}
