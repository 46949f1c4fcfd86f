// An idempotent producer for Kafka. It writes records in rounds: each round sends one batch to each partition that has
// records, in few requests for each leader. It handles each partition's response alone.
// Invariant: a partition gets its next batch only after Kafka has accepted the one before, or under a new epoch. Until
// then each retry has the same bytes, also in a later call of `write`.
import { Effect, Result } from "effect"
import { getOrInsert } from "../../../base/std/collections.ts"
import { TtlCache } from "../../../base/std/TtlCache.ts"
import { type SinkFailed, sinkFailed, type Verdict } from "../../messageRules/index.ts"
import type { SinkSettings } from "../../messageRules/settings/index.ts"
import type { KafkaClient, Metadata } from "../client/KafkaClient.ts"
import { failureOf, KafkaCode, KafkaFailed, ofProducerId } from "../client/KafkaFailed.ts"
import { batchHeadBytes, encodeBatch, recordBytes } from "../client/recordBatch.ts"
import { initProducerId, produce, type ProduceResponse } from "../client/wire.ts"
import { partitionOf } from "./partitioner.ts"
import type { Outgoing } from "./recordsOf.ts"
import { Sequences } from "./Sequences.ts"
import type { TopicAccess } from "./TopicAccess.ts"

/** The outcome of one `write`. Kafka has each record that is neither left nor refused. */
export interface WriteOutcome {
  /** In their order. */
  readonly left: Set<Outgoing>
  readonly refused: Map<Outgoing, SinkFailed>
  /** Why records are left. */
  failure: SinkFailed | undefined
}

interface Attempt extends WriteOutcome {
  /** The most records in the next batch of a partition, while it is bisected. */
  readonly counts: Map<string, number>
}

interface Draft {
  /** Names the topic and the partition. */
  readonly place: string
  readonly topic: string
  readonly partition: number
  readonly records: Array<Outgoing>
  /** An upper bound, before compression. */
  size: number
  isFull: boolean
}

interface Batch extends Readonly<Draft> {
  readonly bytes: Buffer
}

type Response = ProduceResponse["responses"][number]["partitionResponses"][number]

type Settings = Pick<SinkSettings, "batchBytes" | "compression" | "name" | "recordKey" | "timeoutMillis">

/** Just below Kafka's default for max.message.bytes. Event Hubs closes the connection for a larger request. */
const usualLimit = 1_000_000
/** Kafka closes the connection for a request above socket.request.max.bytes, which is 100 MiB by default. */
const largestRecord = 100_000_000
/** New partitions are used after this time. */
const metadataAgeMillis = 60_000
/** A leader that has moved is found at once. Longer failures get the back-off of the message rule. */
const retryPausesMillis = [20, 200]

const ofTopic: ReadonlySet<number> = new Set([
  KafkaCode.UnknownTopicOrPartition,
  KafkaCode.InvalidTopic,
  KafkaCode.TopicAuthorizationFailed
])

const clockAdvice = `Check the clocks of this broker and of Kafka. record_timestamp = "now" lets waiting results pass`

/** An unknown topic is often created a moment later, so it gets the growing back-off. */
const verdictOf = ({ code, kind }: KafkaFailed): Verdict =>
  kind === "unavailable" || code === KafkaCode.UnknownTopicOrPartition ? "passing" : kind

export const asSinkFailed = (name: string, failure: KafkaFailed): SinkFailed => {
  const table = `sinks.${name}`
  const message = failure.message.startsWith(table) ? failure.message : `${table}: ${failure.message}`
  return sinkFailed(verdictOf(failure), { message })
}

export class Producer {
  private readonly client: KafkaClient
  private readonly access: TopicAccess
  private readonly settings: Settings
  private clusterId: string | undefined
  private sequences: Sequences | undefined
  /** The batches that Kafka has neither accepted nor refused, by their place. */
  private readonly unsettled = new Map<string, Batch>()
  /** The size of batches for the topics that have refused larger ones. */
  private readonly limits = new TtlCache<number>(10_000, 600_000, { unshared: "a missing limit is fetched again" })
  private isMetadataStale = false

  constructor(client: KafkaClient, access: TopicAccess, settings: Settings) {
    this.client = client
    this.access = access
    this.settings = settings
  }

  /** One call at a time. After a failure, the next call has the records that were left, unless they have expired. */
  readonly write = Effect.fnUntraced(
    { self: this },
    function* (this: Producer, records: ReadonlyArray<Outgoing>): Effect.fn.Return<WriteOutcome> {
      const attempt: Attempt = { left: new Set(records), refused: new Map(), counts: new Map(), failure: undefined }
      if (this.unsettled.size > 0) this.adopt(records)
      const deadline = performance.now() + this.settings.timeoutMillis
      for (let failures = 0; attempt.left.size > 0;) {
        const round = yield* Effect.result(this.round(attempt))
        if (Result.isFailure(round)) attempt.failure = asSinkFailed(this.settings.name, round.failure)
        if (attempt.failure === undefined) continue
        this.isMetadataStale = true
        const pause = retryPausesMillis[failures++]
        if (pause === undefined || attempt.failure.kind !== "passing" || performance.now() > deadline) break
        attempt.failure = undefined
        yield* Effect.sleep(pause)
      }
      return attempt
    }
  )

  /** Finds the records of the unsettled batches among the new ones. A batch whose results have all expired is given up. */
  private adopt(records: ReadonlyArray<Outgoing>): void {
    const byId = Map.groupBy(records, ({ id }) => id)
    for (const batch of this.unsettled.values()) {
      const found = batch.records.map(({ id }) => byId.get(id)?.shift())
      if (found.every((one) => one === undefined)) this.giveUp(batch)
      else found.forEach((one, index) => one !== undefined && (batch.records[index] = one))
    }
  }

  private giveUp({ place }: Batch): void {
    this.unsettled.delete(place)
    this.sequences?.restart(place)
  }

  private readonly round = Effect.fnUntraced({ self: this }, function* (this: Producer, attempt: Attempt) {
    const { access, client, settings: { timeoutMillis } } = this
    const names = access.fixed === undefined ? Array.from(attempt.left, ({ topic }) => topic) : [access.fixed]
    const maxAgeMillis = this.isMetadataStale ? 0 : metadataAgeMillis
    const { clusterId, topics } = yield* client.metadata(names, { maxAgeMillis, timeoutMillis })
    this.isMetadataStale = false
    if (clusterId !== this.clusterId) {
      // In another cluster, our producer ID may belong to another producer.
      this.clusterId = clusterId
      this.sequences = undefined
      this.unsettled.clear()
    }
    const badTopics = new Map<string, number>()
    for (const [name, topic] of topics) if (topic instanceof KafkaFailed) badTopics.set(name, topic.code)
    if (badTopics.size < topics.size) {
      this.seal(this.drafts(attempt, topics), this.sequences ??= yield* this.newSequences())
      const byLeader = Map.groupBy(
        this.unsettled.values(),
        (batch) => leadersOf(topics, batch.topic)?.[batch.partition]
      )
      const requests = [...byLeader].flatMap(([leader, batches]) =>
        leader === undefined ? [] : inRequests(batches).map((some) => [leader, some] as const)
      )
      yield* Effect.forEach(
        requests,
        ([leader, batches]) => this.send(leader, batches, attempt, badTopics),
        { concurrency: "unbounded", discard: true }
      )
    }
    if (badTopics.size > 0) yield* this.refuseTopics(badTopics, attempt)
  })

  private newSequences(): Effect.Effect<Sequences, KafkaFailed> {
    return Effect.flatMap(
      this.client.requestAny(initProducerId(null, 0), this.settings.timeoutMillis),
      ({ errorCode, producerEpoch, producerId }) =>
        errorCode === 0
          ? Effect.succeed(new Sequences(producerId, producerEpoch))
          : Effect.fail(failureOf(errorCode, "the producer ID"))
    )
  }

  /** Collects the next records of each partition that has no unsettled batch. */
  private drafts(attempt: Attempt, topics: Metadata["topics"]): ReadonlyArray<Draft> {
    const sent = new Set<Outgoing>()
    for (const batch of this.unsettled.values()) {
      // The topic was deleted, and made again with fewer partitions.
      if (batch.partition >= (leadersOf(topics, batch.topic)?.length ?? Infinity)) this.giveUp(batch)
      else for (const record of batch.records) sent.add(record)
    }
    const usual = Math.min(this.settings.batchBytes, usualLimit)
    const byTopic = new Map<string, { readonly limit: number; readonly drafts: Array<Draft | undefined> }>()
    for (const name of topics.keys()) {
      const length = leadersOf(topics, name)?.length
      const limit = this.limits.get(name, performance.now()) ?? usual
      if (length !== undefined) byTopic.set(name, { limit, drafts: new Array<undefined>(length) })
    }
    const all: Array<Draft> = []
    for (const record of attempt.left) {
      const topic = byTopic.get(record.topic)
      if (topic === undefined || (sent.size > 0 && sent.has(record))) continue
      const partition = partitionOf(record.route, topic.drafts.length)
      let draft = topic.drafts[partition]
      if (draft === undefined) {
        const place = `${record.topic} ${partition}`
        const isFull = this.unsettled.has(place)
        draft = { place, topic: record.topic, partition, records: [], size: batchHeadBytes, isFull }
        all.push(topic.drafts[partition] = draft)
      }
      if (draft.isFull) continue
      const size = draft.size + recordBytes(record)
      if (draft.records.length > 0 && size > topic.limit) draft.isFull = true
      else if (size > largestRecord) {
        refuse(attempt, record, this.failure(KafkaCode.MessageTooLarge, record.topic, null, "data"))
      } else {
        draft.size = size
        const count = draft.records.push(record)
        draft.isFull = attempt.counts.size > 0 && count === attempt.counts.get(draft.place)
      }
    }
    return all.filter(({ records }) => records.length > 0)
  }

  private seal(drafts: ReadonlyArray<Draft>, sequences: Sequences): void {
    const { compression } = this.settings
    for (const draft of drafts) {
      const stamp = sequences.take(draft.place, draft.records.length)
      // The next round gets a new producer ID.
      if (stamp === undefined) return void (this.sequences = undefined)
      this.unsettled.set(draft.place, { ...draft, bytes: encodeBatch(draft.records, { ...stamp, compression }) })
    }
  }

  private send(leader: number, batches: ReadonlyArray<Batch>, attempt: Attempt, badTopics: Map<string, number>) {
    const { name, timeoutMillis } = this.settings
    const topics = Array.from(Map.groupBy(batches, ({ topic }) => topic), ([name, ofTopic]) => ({
      name,
      partitions: ofTopic.map(({ bytes, partition }) => ({ index: partition, batch: bytes }))
    }))
    // Kafka gives up first, so that its response names the partitions that are slow.
    const request = produce(topics, Math.ceil(timeoutMillis * 0.8))
    return Effect.match(this.client.request(leader, request, timeoutMillis), {
      onFailure: (failure) => fail(attempt, asSinkFailed(name, failure)),
      onSuccess: ({ responses }) => {
        const byPlace = new Map(
          responses.flatMap(({ name, partitionResponses }) =>
            partitionResponses.map((one) => [`${name} ${one.index}`, one])
          )
        )
        for (const batch of batches) {
          const response = byPlace.get(batch.place)
          if (response === undefined) fail(attempt, this.failure(-1, batch.topic, "the response lacks a partition"))
          else this.settle(batch, response, attempt, badTopics)
        }
      }
    })
  }

  private settle(batch: Batch, response: Response, attempt: Attempt, badTopics: Map<string, number>): void {
    const { errorCode: code, errorMessage } = response
    if (code === 0 || code === KafkaCode.DuplicateSequenceNumber) {
      this.unsettled.delete(batch.place)
      for (const record of batch.records) attempt.left.delete(record)
      if (attempt.counts.has(batch.place)) attempt.counts.set(batch.place, batch.records.length * 2)
      return
    }
    const failure = this.failure(code, batch.topic, errorMessage)
    if (failure.kind === "data") return this.refuseBatch(batch, response, attempt)
    // A node that has just started may not know the topic yet, so only the metadata decide that it is unknown.
    if (ofTopic.has(code) && code !== KafkaCode.UnknownTopicOrPartition) return void badTopics.set(batch.topic, code)
    if (ofProducerId.has(code)) {
      this.unsettled.delete(batch.place)
      this.sequences = undefined
    }
    fail(attempt, failure)
  }

  /** Kafka has written nothing of the batch. The next round sends its records again, without the bad ones. */
  private refuseBatch(batch: Batch, { errorCode: code, errorMessage, recordErrors }: Response, attempt: Attempt): void {
    this.giveUp(batch)
    const { place, records, size, topic } = batch
    const named = records.length === 1
      ? [{ batchIndex: 0, batchIndexErrorMessage: recordErrors?.[0]?.batchIndexErrorMessage ?? errorMessage }]
      : recordErrors?.filter(({ batchIndex }) => batchIndex in records) ?? []
    // Kafka gives one code for a batch, so a record of a mixed batch may have the other cause. Alone it has its own.
    const isClear = code !== KafkaCode.InvalidTimestamp || records.length === 1 ||
      named.every(({ batchIndex }) => records[batchIndex]?.hasOwnTime === false)
    if (named.length === 0 || !isClear) {
      const isTooLarge = code === KafkaCode.MessageTooLarge || code === KafkaCode.RecordListTooLarge
      if (isTooLarge) {
        this.limits.set(topic, Math.min(size / 2, this.limits.get(topic, performance.now()) ?? size), performance.now())
      } else attempt.counts.set(place, Math.ceil(records.length / 2))
      return
    }
    for (const { batchIndex, batchIndexErrorMessage: detail } of named) {
      const record = records[batchIndex]
      if (record === undefined || !attempt.left.has(record)) continue
      // Kafka would refuse all results, so they wait.
      if (code === KafkaCode.InvalidTimestamp && record.hasOwnTime) {
        return fail(attempt, this.failure(code, topic, detail, "setting", clockAdvice))
      }
      // A compacted topic refuses all records without a key, but other topics or values may pass.
      const mayLackKey = code === KafkaCode.InvalidRecord && this.settings.recordKey === ""
      const reason = mayLackKey
        ? this.failure(code, topic, detail, "doubtful", "Set record_key")
        : this.failure(code, topic, detail)
      refuse(attempt, record, reason)
    }
  }

  /** A topic from placeholders is a bad value only if another one works. Otherwise the settings may be wrong. */
  private readonly refuseTopics = Effect.fnUntraced(
    { self: this },
    function* (this: Producer, codes: ReadonlyMap<string, number>, attempt: Attempt) {
      const isBadValue = this.access.fixed === undefined && [...codes.values()].some((code) => ofTopic.has(code)) &&
        (yield* this.access.findWritable(codes)) !== undefined
      const refusals = new Map<string, SinkFailed>()
      for (const record of attempt.left) {
        const { topic } = record
        const code = codes.get(topic)
        if (code === undefined) continue
        const isRefused = isBadValue && ofTopic.has(code)
        const failure = getOrInsert(
          refusals,
          topic,
          () => this.failure(code, topic, null, isRefused ? "data" : undefined)
        )
        if (isRefused) refuse(attempt, record, failure)
        else fail(attempt, failure)
      }
      for (const batch of this.unsettled.values()) if (refusals.get(batch.topic)?.kind === "data") this.giveUp(batch)
    }
  )

  /** Kafka's own words and a topic from placeholders may have values of a result, so only the response has them. */
  private failure(code: number, topic: string, detail?: string | null, verdict?: Verdict, advice?: string): SinkFailed {
    const failure = failureOf(code, `sinks.${this.settings.name}: ${this.access.subject}`)
    const said = [topic === this.access.fixed ? "" : `topic "${topic}"`, detail?.slice(0, 300) ?? ""]
    return sinkFailed(verdict ?? verdictOf(failure), {
      message: advice === undefined ? failure.message : `${failure.message}. ${advice}`,
      response: said.filter((part) => part !== "").join(": ") || undefined
    })
  }
}

const leadersOf = (topics: Metadata["topics"], name: string): ReadonlyArray<number> | undefined => {
  const topic = topics.get(name)
  return topic instanceof KafkaFailed ? undefined : topic?.leaders
}

/** A batch that is larger than `usualLimit` goes alone. */
const inRequests = (batches: ReadonlyArray<Batch>): ReadonlyArray<ReadonlyArray<Batch>> => {
  const requests: Array<Array<Batch>> = []
  let size = Infinity
  for (const batch of batches) {
    const bytes = batch.bytes.length + batch.place.length + 16
    if (size + bytes > usualLimit) {
      requests.push([])
      size = 0
    }
    requests.at(-1)?.push(batch)
    size += bytes
  }
  return requests
}

const refuse = ({ left, refused }: WriteOutcome, record: Outgoing, reason: SinkFailed): void => {
  left.delete(record)
  refused.set(record, reason)
}

/** A failure that needs the operator hides one that passes. */
const fail = (delivery: WriteOutcome, failure: SinkFailed): void => {
  if (delivery.failure?.kind !== "setting") delivery.failure = failure
}
