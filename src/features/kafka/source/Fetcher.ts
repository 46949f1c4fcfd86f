// Reads the partitions of one leader: it fetches, publishes all that has come, and fetches again. So the source holds at
// most one response for each leader, however large the backlog is.
import { Effect } from "effect"
import { backoffMillis } from "../../../base/std/backoff.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { failureOf, KafkaCode, type KafkaFailed } from "../client/KafkaFailed.ts"
import type { FetchedPartition } from "../client/wire.ts"
import { committedBatches, sizeOf } from "./batches.ts"
import { type RecordPublisher, sliceLength, type SourceRecord } from "./RecordPublisher.ts"
import { earliest, latest, type Layout, type TopicRequests } from "./TopicRequests.ts"

export class Partition {
  readonly index: number
  /** The next offset to read. All before it are published or dead letters. */
  offset: number
  /** The last stable offset, if it is known. */
  end: number | undefined
  /** Why it cannot be read now. */
  error: string | undefined
  failures = 0
  /** By `performance.now`. */
  retryAt = 0

  constructor(index: number, offset: number) {
    this.index = index
    this.offset = offset
  }
}

export interface FetcherParts {
  readonly layout: Layout
  readonly requests: TopicRequests
  readonly fetchBytes: number
  readonly publisher: RecordPublisher
  /** Completes when the broker has room for records. */
  readonly whenOpen: Effect.Effect<void>
  readonly onProgress: () => void
  readonly onError: (reason: string) => void
  readonly onMissed: (count: number, cause: string) => void
  /** The offset is beyond the end of the partition. Returns where to go on, or undefined to try again later. */
  readonly onBeyondEnd: (partition: Partition, first: number, end: number) => number | undefined
}

const sliceBytes = 1024 * 1024
/** The network may have damaged a batch, so it is fetched again this often. */
const corruptRetries = 2
const firstRetryMillis = 200
const lastRetryMillis = 10_000

export class Fetcher {
  private readonly parts: FetcherParts
  private readonly leader: number
  private readonly partitions: Array<Partition>
  private entries: Array<SourceRecord> = []
  private bytes = 0

  constructor(parts: FetcherParts, leader: number, partitions: ReadonlyArray<Partition>) {
    this.parts = parts
    this.leader = leader
    this.partitions = [...partitions]
  }

  readonly run: Effect.Effect<never> = Effect.forever(Effect.gen({ self: this }, function* () {
    const { leader, partitions, parts: { fetchBytes, requests, whenOpen } } = this
    yield* whenOpen
    // Kafka fills a response in the order of the request, so each partition has to be the first at times.
    partitions.push(...partitions.splice(0, 1))
    const now = performance.now()
    const due = partitions.filter(({ retryAt }) => retryAt <= now)
    const nextRetry = Math.min(...partitions.map(({ retryAt }) => retryAt > now ? retryAt - now : Infinity))
    if (due.length === 0) return yield* Effect.sleep(nextRetry)
    const fetched = yield* Effect.catch(
      requests.fetch(leader, due, nextRetry, fetchBytes),
      ({ message }) => Effect.sync((): ReadonlyArray<FetchedPartition> => (this.fail(due, message), []))
    )
    const byIndex = new Map(due.map((one) => [one.index, one]))
    for (const one of fetched) {
      const partition = byIndex.get(one.index)
      if (partition === undefined) continue
      const error = yield* Effect.catch(this.take(partition, one), ({ message }) => Effect.succeed(message))
      if (error !== undefined) this.fail([partition], error)
      else {
        partition.error = undefined
        partition.failures = 0
      }
    }
    yield* this.flush
  }))

  private fail(partitions: ReadonlyArray<Partition>, reason: string): void {
    const now = performance.now()
    for (const one of partitions) {
      one.error = reason
      one.retryAt = now + backoffMillis(firstRetryMillis, lastRetryMillis, one.failures++)
    }
    this.parts.onError(reason)
  }

  /** Returns the reason if the partition has to be fetched again later. */
  private take(partition: Partition, fetched: FetchedPartition): Effect.Effect<string | undefined, KafkaFailed> {
    return Effect.gen({ self: this }, function* () {
      const { errorCode, lastStableOffset } = fetched
      if (errorCode === KafkaCode.OffsetOutOfRange) return yield* this.returnToRange(partition)
      if (errorCode !== 0) return yield* failureOf(errorCode, this.parts.requests.subject)
      partition.end = Number(lastStableOffset)
      // A fetch begins with the whole batch that has its offset.
      const first = partition.offset
      let from = first
      for (const { failure, firstOffset, next, records } of committedBatches(fetched)) {
        const isCorrupt = failure?.kind === "unavailable"
        if (next <= from && !isCorrupt) continue
        const reason = failure && `partition ${partition.index}: ${failure.message}`
        if (failure?.kind === "setting" || (isCorrupt && (from > first || partition.failures < corruptRetries))) {
          return reason
        }
        for (const record of records) {
          const offset = Number(record.offset)
          if (offset < from) continue
          this.bytes += sizeOf(record)
          this.add(partition, { offset, record }, offset + 1)
          if (this.isFull) yield* this.flush
        }
        const offset = Math.max(from, firstOffset)
        from = Math.max(from + 1, next)
        const record = failure && new InputError(`${failure.message}. The source goes on at offset ${from}`)
        this.add(partition, { offset, record }, from)
        if (this.isFull) yield* this.flush
      }
      return undefined
    })
  }

  private add(partition: Partition, { offset, record }: Pick<SourceRecord, "offset" | "record">, next: number): void {
    const onDone = () => {
      partition.offset = next
      this.parts.onProgress()
    }
    this.entries.push({ partition: partition.index, offset, record, onDone })
  }

  private get isFull(): boolean {
    return this.entries.length >= sliceLength || this.bytes >= sliceBytes
  }

  private readonly flush = Effect.suspend(() => {
    const { entries } = this
    this.entries = []
    this.bytes = 0
    return this.parts.publisher.publish(entries)
  })

  /** Compaction leaves the first offset of a partition as it is, so its gaps never lead here. */
  private returnToRange(partition: Partition): Effect.Effect<string | undefined, KafkaFailed> {
    return Effect.gen({ self: this }, function* () {
      const { parts: { layout, onBeyondEnd, onMissed, onProgress, requests } } = this
      const { index, offset } = partition
      const first = (yield* requests.offsetsAt(layout, [index], earliest)).get(index) ?? 0
      const end = (yield* requests.offsetsAt(layout, [index], latest)).get(index) ?? 0
      const next = offset < first ? first : offset > end ? onBeyondEnd(partition, first, end) : undefined
      if (next === undefined) return `offset ${offset} of partition ${index} is out of range`
      if (offset < first) {
        onMissed(first - offset, `Kafka has deleted ${first - offset} unread offsets of partition ${index}`)
      }
      partition.offset = next
      onProgress()
      return undefined
    })
  }
}
