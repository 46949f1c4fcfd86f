// What the tests of Kafka sources share: a broker with one source, and what outsiders do to its group.
import { Effect } from "effect"
import type { TestContext } from "vitest"
import type { Broker } from "../../../../src/app/Broker.ts"
import { kafkaSourceDefaults, type KafkaSourceSettings } from "../../../../src/features/kafka/settings/kafkaSources.ts"
import type { Settings } from "../../../../src/config/Settings.ts"
import { openKafka } from "../../../../src/features/kafka/client/KafkaClient.ts"
import { type KafkaRequest, offsetCommit } from "../../../../src/features/kafka/client/wire.ts"
import type { StoreFailure } from "../../../../src/store/Engine.ts"
import { DurableBroker } from "../../../support/durableBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import type { Kafka } from "../../../support/Kafka.ts"
import type { TestClient } from "../../../support/TestClient.ts"
import { KafkaSourcesService } from "../../../../src/features/kafka/source/KafkaSourcesService.ts"

/** Its group has the name of its topic. */
export const sourceOf = (
  kafka: Kafka,
  topic: string,
  more: Partial<KafkaSourceSettings> = {}
): KafkaSourceSettings => ({
  ...kafkaSourceDefaults,
  name: "s",
  brokers: kafka.brokers(),
  topic,
  group: topic,
  publishTopic: "in/${key}",
  startWaitMillis: 0,
  ...more
})

export const statusOf = ({ broker }: { readonly broker: Broker }, index = 0) => {
  const status = broker.extensions.get(KafkaSourcesService)?.list()[index]
  if (status === undefined) throw new Error("the broker has no such source")
  return status
}

export const reaches = (at: { readonly broker: Broker }, state: string, index = 0) =>
  eventually(`the source is ${state}`, () => statusOf(at, index).state === state)

export const alertsOf = ({ broker }: { readonly broker: Broker }) =>
  Object.fromEntries(
    broker.services.log.alerts.active.filter(({ kind }) => /^kafka_(records|offsets)/.test(kind.name))
      .map(({ count, kind }) => [kind.name, count])
  )

export const reload = ({ broker }: { readonly broker: Broker }, change: Partial<Settings>) =>
  Effect.runPromise(broker.reload({ ...broker.currentSettings, ...change }))

/** Returns when the source reads, and the durable session "reader" has subscribed to all its topics. */
export const startSource = async (
  { onTestFinished }: Pick<TestContext, "onTestFinished">,
  source: KafkaSourceSettings,
  change = (same: Settings) => same
) => {
  let sources: ReadonlyArray<KafkaSourceSettings> = []
  const at = await new DurableBroker((settings) => change({ ...settings, kafka_sources: sources })).start()
  onTestFinished(() => at.stop())
  const reader = await at.durable(5, "reader")
  await reader.subscribe("#", 2, { rap: true })
  await reload(at, { kafka_sources: sources = [source] })
  await eventually("the source has started", () => statusOf(at).state !== "starting")
  return { at, reader }
}

export const beforeCommits = ({ broker: { engine } }: DurableBroker, fault: Effect.Effect<void, StoreFailure>) => {
  if (engine === undefined) throw new Error("the broker has no store")
  const commit = engine.commit.bind(engine)
  Object.assign(engine, { commit: (...given: Parameters<typeof commit>) => Effect.andThen(fault, commit(...given)) })
}

/** Receives and acknowledges this many messages with QoS 0 or 1. */
export const take = async (client: TestClient, count: number) => {
  const all = []
  while (all.length < count) {
    const packet = await client.receive("publish")
    await client.acknowledge(packet)
    all.push(packet)
  }
  return all
}

export const payloads = async (client: TestClient, count: number) =>
  (await take(client, count)).map(({ payload }) => `${payload}`)

export const values = (...all: ReadonlyArray<string>) => all.map((value) => ({ key: "k", value }))

// --- outsiders -------------------------------------------------------------------------------------------------------

const toCoordinator = <A>(kafka: Kafka, group: string, request: KafkaRequest<A>): Promise<A> =>
  Effect.runPromise(Effect.scoped(Effect.gen(function* () {
    const brokers = [{ host: "127.0.0.1", port: kafka.port() }]
    const client = yield* openKafka({ table: "test", brokers, tls: undefined, login: undefined })
    return yield* client.request(yield* client.coordinator(group, 30_000), request, 30_000)
  })))

const int32 = (value: number) => Buffer.of(value >> 24, value >> 16, value >> 8, value)
const string = (text: string) => Buffer.concat([int32(text.length).subarray(2), Buffer.from(text)])

const raw = (key: number, version: number, ...parts: ReadonlyArray<Buffer>): KafkaRequest<Buffer> => ({
  name: `request ${key}`,
  key,
  lane: "control",
  versions: [{ version, encode: () => Buffer.concat(parts), parse: (body) => body }]
})

/** Sends what `kafka-consumer-groups --reset-offsets` sends, for partition 0. */
export const resetOffset = (kafka: Kafka, topic: string, offset: number) => {
  const partition = {
    partitionIndex: 0,
    committedOffset: BigInt(offset),
    committedLeaderEpoch: -1,
    committedMetadata: ""
  }
  return toCoordinator(kafka, topic, offsetCommit(topic, -1, "", null, [{ name: topic, partitions: [partition] }]))
}

/** Leaves Kafka as the expiry of the offsets does. */
export const deleteGroup = (kafka: Kafka, group: string) =>
  toCoordinator(kafka, group, raw(42, 1, int32(1), string(group)))

/** The group has a member until its shortest session of six seconds is over. */
export const joinGroup = (kafka: Kafka, group: string) => {
  const protocols = [string("other"), int32(1), string("range"), int32(0)]
  return toCoordinator(kafka, group, raw(11, 2, string(group), int32(6_000), int32(6_000), string(""), ...protocols))
}
