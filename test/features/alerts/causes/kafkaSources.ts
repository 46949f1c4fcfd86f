import { onTestFinished } from "vitest"
import {
  kafkaDeadLetters,
  kafkaOffsetsChanged,
  kafkaRecordsExpired,
  kafkaRecordsMissed,
  kafkaRecordsUnreceived,
  kafkaSourceDown
} from "../../../../src/features/kafka/source/alerts.ts"
import { kafkaSourceDefaults } from "../../../../src/features/kafka/settings/kafkaSources.ts"
import { reaches, reload, resetOffset, sourceOf } from "../../kafka/source/sourceScene.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { freePort } from "../../../support/freePort.ts"
import { Kafka, missingKafka } from "../../../support/Kafka.ts"
import type { Cause, Scene } from "../Cause.ts"

const applies = missingKafka === undefined

/** The source has committed offset 0, and is away while three records without a key come and `meanwhile` runs. */
const afterAbsence = async ({ start }: Scene, meanwhile?: (kafka: Kafka, topic: string) => Promise<unknown>) => {
  const kafka = await Kafka.shared()
  onTestFinished(() => kafka.stop())
  const topic = await kafka.createTopic()
  const kafka_sources = [sourceOf(kafka, topic)]
  const inner = await start((settings) => ({ ...settings, kafka_sources }))
  await reaches(inner, "reading")
  await reload(inner, { kafka_sources: [] })
  await kafka.produce(topic, [{ value: "1" }, { value: "2" }, { value: "3" }])
  await meanwhile?.(kafka, topic)
  await reload(inner, { kafka_sources })
  return inner
}

/** The source reads a command that is ten minutes old, and nobody subscribes. */
const withOldCommand = async ({ start }: Scene, maxAgeMillis: number) => {
  const kafka = await Kafka.shared()
  onTestFinished(() => kafka.stop())
  const topic = await kafka.createTopic()
  await kafka.produce(topic, [{ key: "pump", value: "on", timestamp: Date.now() - 600_000 }])
  const kafka_sources = [sourceOf(kafka, topic, { start: "beginning", maxAgeMillis })]
  await start((settings) => ({ ...settings, kafka_sources }))
}

export const causes: ReadonlyArray<Cause> = [{
  kind: kafkaSourceDown,
  cause: async ({ start }) => {
    const brokers = [`127.0.0.1:${await freePort()}`]
    const source = { ...kafkaSourceDefaults, name: "s", brokers, topic: "t", publishTopic: "in" }
    const inner = await start((settings) => ({ ...settings, kafka_sources: [source] }))
    const end = () => reload(inner, { kafka_sources: [{ ...source, enabled: false }] })
    return { subject: "s", message: /^It is waiting: /, end }
  }
}, {
  kind: kafkaDeadLetters,
  applies,
  cause: async (scene) => {
    const inner = await afterAbsence(scene)
    const end = () => adminCall(inner, "DELETE", "/api/v1/kafka-sources/s/dead-letters")
    return { subject: "s", message: /3 dead letters/, end }
  }
}, {
  kind: kafkaRecordsMissed,
  applies,
  cause: async (scene) => {
    await afterAbsence(scene, (kafka, topic) => kafka.deleteRecords(topic, 0, 2))
    return { subject: "s", count: 2, message: /Kafka has deleted 2 unread offsets of partition 0/ }
  }
}, {
  kind: kafkaRecordsUnreceived,
  applies,
  cause: async (scene) => {
    await withOldCommand(scene, Infinity)
    return { subject: "s", count: 1, message: /for the topic in\/pump/ }
  }
}, {
  kind: kafkaRecordsExpired,
  applies,
  cause: async (scene) => {
    await withOldCommand(scene, 60_000)
    return { subject: "s", count: 1, message: /offset 0 of partition 0/ }
  }
}, {
  kind: kafkaOffsetsChanged,
  applies,
  cause: async (scene) => {
    await afterAbsence(scene, (kafka, topic) => resetOffset(kafka, topic, 3))
    return { subject: "s", message: /somebody else has set its offsets/ }
  }
}]
