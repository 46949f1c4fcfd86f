// Gives records to the publisher of a Kafka source, as a fetch does. It needs no Kafka.
import { Effect, Result } from "effect"
import type { Broker } from "../../../../src/app/Broker.ts"
import type { KafkaRecord } from "../../../../src/features/kafka/source/batches.ts"
import { Mapping } from "../../../../src/features/kafka/source/Mapping.ts"
import { RecordPublisher } from "../../../../src/features/kafka/source/RecordPublisher.ts"
import { SourceLetters } from "../../../../src/features/kafka/source/SourceLetters.ts"
import { SourceTally } from "../../../../src/features/kafka/source/SourceStatus.ts"
import { kafkaSourceDefaults } from "../../../../src/features/kafka/settings/kafkaSources.ts"
import { DeadLetters } from "../../../../src/features/messageRules/DeadLetters.ts"

const settings = { ...kafkaSourceDefaults, name: "s", topic: "t", publishTopic: "${key}", publishFilter: "#" }

/** The key of a record is its MQTT topic. Returns the dead letters. */
export const publishRecords = async (broker: Broker, records: ReadonlyArray<Pick<KafkaRecord, "key" | "value">>) => {
  const letters = new SourceLetters(new DeadLetters(broker.journal), settings)
  const publisher = new RecordPublisher({
    core: broker,
    settings,
    letters,
    current: () => broker.currentSettings,
    mapping: Result.getOrThrow(Mapping.of(settings)),
    tally: new SourceTally(),
    obstacle: () => undefined,
    reconnectedAt: () => -Infinity
  })
  await Effect.runPromise(publisher.publish(
    records.map((one, offset) => ({ partition: 0, offset, record: { ...one, headers: [], timestamp: 0 }, onDone() {} }))
  ))
  return letters.slice(0, Infinity)
}
