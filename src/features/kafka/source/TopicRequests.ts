// The requests that a source sends to Kafka, for its topic and its group. An error code in a response becomes a failure.
import { Effect, type Scope } from "effect"
import { type KafkaClient, openKafka } from "../client/KafkaClient.ts"
import { failureOf, KafkaCode, KafkaFailed } from "../client/KafkaFailed.ts"
import type { KafkaTarget } from "../client/KafkaTarget.ts"
import {
  type FetchedPartition,
  fetchRecords,
  type KafkaRequest,
  listOffsets,
  offsetCommit,
  offsetFetch,
  topicIds
} from "../client/wire.ts"
import { groupOf, type KafkaSourceSettings } from "../settings/kafkaSources.ts"
import type { Committed } from "./planOffsets.ts"

export interface Layout {
  readonly clusterId: string
  /** "" if the server does not tell it. */
  readonly topicId: string
  /** By partition. */
  readonly leaders: ReadonlyArray<number>
}

/** The times that stand for the first offset and for the last stable one. */
export const earliest = -2
export const latest = -1

/** Kafka responds earlier when a record comes. */
const longPollMillis = 3_000
const partitionBytes = 1024 * 1024
const readCommitted = 1

/** The leaders share 12 MiB. Kafka returns the first batch also if it is larger. */
export const fetchBytesOf = (leaders: number): number => Math.ceil(12 * 1024 * 1024 / Math.max(3, leaders))

/** Kafka refuses the commit of an outsider with one of these codes while the group has members. */
export const hasMembers = ({ code }: KafkaFailed): boolean => [22, KafkaCode.UnknownMemberId, 27].includes(code)

export const isUnknownTopic = ({ code }: KafkaFailed): boolean => code === KafkaCode.UnknownTopicOrPartition

const requireNone = (all: ReadonlyArray<{ readonly errorCode: number }>, subject: string) => {
  const code = all.find(({ errorCode }) => errorCode !== 0)?.errorCode
  return code === undefined ? Effect.void : Effect.fail(failureOf(code, subject))
}

export class TopicRequests {
  /** That of the last metadata, also if the topic was missing. */
  clusterId = ""
  readonly subject: string
  private readonly client: KafkaClient
  private readonly topic: string
  private readonly group: string
  private readonly timeoutMillis: number
  private coordinator: number | undefined

  static open(target: KafkaTarget, settings: KafkaSourceSettings): Effect.Effect<TopicRequests, never, Scope.Scope> {
    return Effect.map(openKafka(target), (client) => new TopicRequests(client, settings))
  }

  private constructor(client: KafkaClient, settings: KafkaSourceSettings) {
    this.client = client
    this.topic = settings.topic
    this.group = groupOf(settings)
    this.subject = `topic "${settings.topic}"`
    this.timeoutMillis = settings.timeoutMillis
  }

  readonly layout: Effect.Effect<Layout, KafkaFailed> = Effect.gen({ self: this }, function* () {
    const { client, subject, timeoutMillis, topic } = this
    const { clusterId, topics } = yield* client.metadata([topic], { maxAgeMillis: 0, timeoutMillis })
    this.clusterId = clusterId
    const found = topics.get(topic) ?? failureOf(KafkaCode.UnknownTopicOrPartition, subject)
    if (found instanceof KafkaFailed) return yield* found
    const { topics: named } = yield* Effect.catchIf(
      client.requestAny(topicIds([topic]), timeoutMillis),
      // The server is too old for this version.
      ({ code, kind }) => kind === "setting" && code === 0,
      () => Effect.succeed({ topics: [] })
    )
    yield* requireNone(named, subject)
    const id = named[0]?.topicId ?? ""
    return { clusterId, topicId: /[1-9a-f]/.test(id) ? id : "", leaders: found.leaders }
  })

  /** One entry for each partition. */
  committed(partitions: number): Effect.Effect<ReadonlyArray<Committed | undefined>, KafkaFailed> {
    const partitionIndexes = Array.from({ length: partitions }, (_, index) => index)
    const request = offsetFetch([{ groupId: this.group, topics: [{ name: this.topic, partitionIndexes }] }], false)
    const partitionsOf = (response: typeof request extends KafkaRequest<infer A> ? A : never) =>
      response.topics.flatMap((one) => one.partitions)
    return Effect.map(this.toGroup(request, (response) => [response, ...partitionsOf(response)]), (response) => {
      const found = new Map(partitionsOf(response).map((one) => [one.partitionIndex, one]))
      return partitionIndexes.map((index) => {
        const { committedOffset = -1n, metadata } = found.get(index) ?? {}
        return committedOffset < 0n ? undefined : { offset: Number(committedOffset), metadata: metadata ?? "" }
      })
    })
  }

  /** Takes an offset for each partition. */
  commit(offsets: ReadonlyArray<number>, committedMetadata: string): Effect.Effect<unknown, KafkaFailed> {
    const partitions = offsets.map((offset, partitionIndex) => ({
      partitionIndex,
      committedOffset: BigInt(offset),
      committedLeaderEpoch: -1,
      committedMetadata
    }))
    const request = offsetCommit(this.group, -1, "", null, [{ name: this.topic, partitions }])
    return this.toGroup(request, ({ topics }) => topics.flatMap((one) => one.partitions))
  }

  private toGroup<A>(
    request: KafkaRequest<A>,
    partsOf: (response: A) => ReadonlyArray<{ readonly errorCode: number }>
  ) {
    return Effect.gen({ self: this }, function* () {
      const { client, group, timeoutMillis } = this
      const node = this.coordinator ?? (yield* client.coordinator(group, timeoutMillis))
      this.coordinator = undefined
      const response = yield* client.request(node, request, timeoutMillis)
      yield* requireNone(partsOf(response), `group ${JSON.stringify(group)}`)
      this.coordinator = node
      return response
    })
  }

  /** Returns the first offset from this time on, by partition. A partition without a later record has no entry. */
  offsetsAt(
    { leaders }: Layout,
    partitions: ReadonlyArray<number>,
    time: number
  ): Effect.Effect<ReadonlyMap<number, number>, KafkaFailed> {
    const { client, subject, timeoutMillis, topic: name } = this
    const ofLeader = Effect.fnUntraced(function* ([leader, indexes]: readonly [number, ReadonlyArray<number>]) {
      const wanted = indexes.map((partitionIndex) => ({
        partitionIndex,
        currentLeaderEpoch: -1,
        timestamp: BigInt(time)
      }))
      const request = listOffsets(-1, readCommitted, [{ name, partitions: wanted }])
      const found = (yield* client.request(leader, request, timeoutMillis)).topics.flatMap((one) => one.partitions)
      yield* requireNone(found, subject)
      return found.filter(({ offset }) => offset >= 0n).map((one) => [one.partitionIndex, Number(one.offset)] as const)
    })
    const byLeader = Map.groupBy(partitions, (index) => leaders[index] ?? -1)
    return Effect.map(Effect.forEach(byLeader, ofLeader, { concurrency: "unbounded" }), (all) => new Map(all.flat()))
  }

  /** The caller reads the error code of each partition. */
  fetch(
    leader: number,
    positions: ReadonlyArray<{ readonly index: number; readonly offset: number }>,
    waitMillis: number,
    maxBytes = fetchBytesOf(1)
  ): Effect.Effect<ReadonlyArray<FetchedPartition>, KafkaFailed> {
    const { client, subject, timeoutMillis, topic: name } = this
    const request = fetchRecords({
      maxWaitMillis: Math.ceil(Math.min(waitMillis, longPollMillis)),
      maxBytes,
      partitionMaxBytes: partitionBytes,
      topics: [{ name, partitions: positions.map(({ index, offset }) => ({ index, offset: BigInt(offset) })) }]
    })
    return Effect.gen(function* () {
      // An abandoned fetch may be ahead of this one.
      const response = yield* client.request(leader, request, timeoutMillis + 2 * longPollMillis)
      yield* requireNone([response], subject)
      return response.topics.flatMap((one) => one.partitions)
    })
  }
}
