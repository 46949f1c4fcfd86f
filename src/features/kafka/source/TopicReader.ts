// Reads all partitions of one topic, without the group protocol. One loop follows the partitions and their leaders, and
// commits the offsets. Each leader has a Fetcher.
// Invariant: a partition is read only from an offset that is committed, and an offset is committed only when all
// before it is on disk.
import { Effect, Fiber, Latch, type Scope } from "effect"
import { randomBytes } from "node:crypto"
import { isDeepStrictEqual } from "node:util"
import { until } from "../../../base/otp/until.ts"
import { backoffMillis } from "../../../base/std/backoff.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { raisedBeside } from "../../../metrics/generalAlerts.ts"
import { crossingOf } from "../../../mqtt/kafkaPath.ts"
import type { NamedRecords } from "../../../store/ReplicatedRecords.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import type { KafkaFailed } from "../client/KafkaFailed.ts"
import { groupOf, type KafkaSourceSettings } from "../settings/kafkaSources.ts"
import { kafkaOffsetsChanged, kafkaRecordsMissed, kafkaSourceDown } from "./alerts.ts"
import type { Checkpoint } from "./Checkpoint.ts"
import { Fetcher, type FetcherParts, Partition } from "./Fetcher.ts"
import { type Known, type Plan, planOffsets, signature } from "./planOffsets.ts"
import type { RecordPublisher } from "./RecordPublisher.ts"
import type { SourceTally } from "./SourceStatus.ts"
import {
  earliest,
  fetchBytesOf,
  hasMembers,
  isUnknownTopic,
  latest,
  type Layout,
  type TopicRequests
} from "./TopicRequests.ts"

export interface ReaderParts {
  readonly core: Parts<"journal" | "log">
  readonly settings: KafkaSourceSettings
  readonly requests: TopicRequests
  readonly publisher: RecordPublisher
  readonly checkpoints: NamedRecords<Checkpoint>
  readonly tally: SourceTally
  /** Says why the broker takes no records now. */
  readonly obstacle: () => string | undefined
  readonly onError: (reason: string) => void
}

/** A crash repeats the records of this time. */
const commitMillis = 1_000
/** The time after which the source notices new partitions and offsets that were reset. */
const surveyMillis = 10_000
/** Kafka deletes an offset some days after its last commit, so an idle source commits again. */
const recommitMillis = 3_600_000
const checkpointMillis = 60_000
const firstRetryMillis = 200
/** A takeover shows the commits of the former node once or twice. */
const rivalSightings = 3
const lastCommitMillis = 3_000

export class TopicReader {
  partitions: ReadonlyArray<Partition> = []
  private readonly parts: ReaderParts
  private readonly id = randomBytes(4).toString("hex")
  /** Opens when there is something to commit, or a fetch has failed. */
  private readonly due = Latch.makeUnsafe()
  private layout: Layout | undefined
  private starts: ReadonlyMap<number, number> | undefined
  private isLayoutSuspect = false
  private fetchers: Fiber.Fiber<unknown> | undefined
  private failure: string | undefined
  private failures = 0
  private hadMembers = false
  private sent: Array<ReadonlyArray<number>> = [[]]
  private rivals = 0
  /** By `performance.now`. */
  private readonly last = { survey: -Infinity, commit: -Infinity, checkpoint: -Infinity }

  constructor(parts: ReaderParts) {
    this.parts = parts
  }

  /** Why the source does not read all partitions. */
  get error(): string | undefined {
    return this.failure ?? this.partitions.find(({ error }) => error !== undefined)?.error
  }

  /** The end of the scope commits what has been published. */
  readonly run: Effect.Effect<never, never, Scope.Scope> = Effect.gen({ self: this }, function* () {
    yield* Effect.addFinalizer(() => this.finish)
    for (;;) {
      this.due.closeUnsafe()
      yield* Effect.matchEffect(this.synchronize, {
        onFailure: (failure) => this.retryLater(failure),
        onSuccess: () => {
          this.failure = undefined
          this.failures = 0
          const next = Effect.timeoutOption(this.due.await, surveyMillis - commitMillis)
          return Effect.andThen(Effect.sleep(commitMillis), next)
        }
      })
      // A defect of a fetcher must not go unseen.
      if (this.fetchers?.pollUnsafe() !== undefined) yield* Fiber.join(this.fetchers)
    }
  })

  private retryLater(failure: KafkaFailed | { readonly _tag: "StoreFailure"; readonly message: string }) {
    return Effect.gen({ self: this }, function* () {
      const isOfKafka = failure._tag === "KafkaFailed"
      const isTaken = isOfKafka && hasMembers(failure)
      this.hadMembers ||= isTaken
      this.isLayoutSuspect = true
      this.failure = isTaken
        ? `the group ${groupOf(this.parts.settings)} has members. Give the source a group of its own`
        : failure.message
      this.report(this.failure)
      // Without commits, each restart would repeat more. A coordinator that only moves is no reason to stop.
      if (isTaken || (isOfKafka && failure.kind === "setting") || this.failures >= 5) yield* this.stopFetchers
      yield* Effect.sleep(backoffMillis(firstRetryMillis, surveyMillis, this.failures++))
    })
  }

  private report(reason: string): void {
    const { onError, core: { log }, settings: { name } } = this.parts
    onError(reason)
    log.about(
      `${name} ${reason}`,
      "warning",
      "kafka source: a request has failed",
      { source: name, reason },
      kafkaSourceDown
    )
  }

  // --- offsets -------------------------------------------------------------------------------------------------------

  private readonly synchronize = Effect.gen({ self: this }, function* () {
    const { obstacle, publisher, requests } = this.parts
    const isSurvey = this.isLayoutSuspect || performance.now() - this.last.survey >= surveyMillis
    const layout = isSurvey || this.layout === undefined ? yield* this.survey : this.layout
    publisher.clusterId = layout.clusterId
    // The end must not move on while the group is out of reach.
    if (this.knownOf(layout) === undefined) this.starts ??= yield* this.startsOf(layout)
    const plan = yield* this.commit(layout)
    if (plan.offsets !== undefined || this.fetchers === undefined || !isDeepStrictEqual(layout, this.layout)) {
      yield* this.stopFetchers
      this.partitions = plan.offsets?.map((offset, index) => new Partition(index, offset)) ?? this.partitions
      this.layout = layout
      yield* this.saveCheckpoint
      this.fetchers = yield* Effect.forkChild(this.fetch(layout))
    } else if (performance.now() - this.last.checkpoint >= checkpointMillis) yield* this.saveCheckpoint
    // No fetch tells the ends meanwhile.
    if (isSurvey && ((obstacle() ?? publisher.waitsFor) !== undefined || publisher.awaitsSubscribers)) {
      const ends = yield* requests.offsetsAt(layout, this.partitions.map(({ index }) => index), latest)
      for (const one of this.partitions) one.end = ends.get(one.index)
    }
  })

  private readonly survey = Effect.gen({ self: this }, function* () {
    const { requests } = this.parts
    this.isLayoutSuspect = false
    this.last.survey = performance.now()
    return yield* Effect.tapError(requests.layout, (failure) =>
      Effect.sync(() => {
        // All that comes into a topic after the source has waited for it is new.
        const of = this.placeOf(requests.clusterId)
        if (isUnknownTopic(failure) && this.checkpointOf(of) === undefined) this.put({ of, topic_id: "", offsets: [] })
      }))
  })

  /** Returns offsets if the source has to go on at others than its present ones. */
  private commit(layout: Layout) {
    return Effect.gen({ self: this }, function* () {
      const { requests, core: { journal } } = this.parts
      const { leaders, topicId } = layout
      const committed = yield* requests.committed(leaders.length)
      const planned = () => {
        const known = this.knownOf(layout)
        const plan = planOffsets({
          topicId,
          committed,
          known,
          run: this.id,
          sent: this.sent,
          hadMembers: this.hadMembers
        })
        return {
          plan,
          isSeek: known?.isLive !== true || plan.isTopicNew || !isDeepStrictEqual(plan.offsets, known.offsets)
        }
      }
      // The positions must stand still, or the plan would take them back.
      if (planned().isSeek) yield* this.stopFetchers
      const { isSeek, plan } = planned()
      const offsets = yield* this.resolve(layout, plan.offsets)
      const metadata = signature(topicId, this.id)
      const isCommitted = offsets.every((offset, index) => isDeepStrictEqual(committed[index], { offset, metadata }))
      if (!isCommitted || performance.now() - this.last.commit >= recommitMillis) {
        // Dead letters, and retained messages with QoS 0, have no acknowledgement of their own.
        yield* awaitBatch(journal, journal.barrier())
        this.sent[1] = offsets
        yield* requests.commit(offsets, metadata)
        this.sent = [offsets]
        this.last.commit = performance.now()
      }
      this.hadMembers = false
      this.tell(plan)
      return { offsets: isSeek ? offsets : undefined }
    })
  }

  private knownOf({ clusterId }: Layout): Known | undefined {
    if (this.layout?.clusterId === clusterId) {
      return { topicId: this.layout.topicId, offsets: this.partitions.map(({ offset }) => offset), isLive: true }
    }
    const checkpoint = this.checkpointOf(this.placeOf(clusterId))
    // Another cluster at the same address has only records that the source has not read.
    if (checkpoint === undefined) return this.layout && { topicId: "", offsets: [], isLive: false }
    return { topicId: checkpoint.topic_id, offsets: checkpoint.offsets, isLive: false }
  }

  private resolve(layout: Layout, planned: Plan["offsets"]): Effect.Effect<ReadonlyArray<number>, KafkaFailed> {
    const open = planned.flatMap((one, index) => one === "beginning" ? index : [])
    return Effect.map(
      this.parts.requests.offsetsAt(layout, open, earliest),
      (firsts) =>
        planned.map((one, index) =>
          typeof one === "number" ? one : (one === "start" ? this.starts : firsts)?.get(index) ?? 0
        )
    )
  }

  /** The offsets for the setting `start`. */
  private startsOf(layout: Layout): Effect.Effect<ReadonlyMap<number, number>, KafkaFailed> {
    const { requests, settings: { start } } = this.parts
    const at = (time: number) => requests.offsetsAt(layout, [...layout.leaders.keys()], time)
    if (start === "beginning" || start === "end") return at(start === "end" ? latest : earliest)
    // The ends come first. If no record is as late as the time, none is between the two responses either.
    return Effect.zipWith(at(latest), at(Date.parse(start)), (ends, found) => new Map([...ends, ...found]))
  }

  private tell({ areExpired, hasRival, isTopicNew, skipped, reset }: Plan): void {
    if (isTopicNew) this.changed("its topic was made again, so it reads from the beginning")
    if (areExpired) this.changed("Kafka has lost its offsets, so it goes on at its own copy of them")
    if (reset > 0) this.changed("somebody else has set its offsets, and it goes on there", { partitions: reset })
    if (skipped > 0) this.missed(skipped, `somebody else has moved its offsets forward by ${skipped}`)
    if (hasRival && ++this.rivals >= rivalSightings) {
      this.rivals = 0
      this.changed("another broker commits under its group. Give each one a group of its own")
    }
  }

  private changed(what: string, fields: { readonly [name: string]: number } = {}): void {
    const { core: { log }, settings } = this.parts
    const all = { source: settings.name, group: groupOf(settings), ...fields }
    log.about(settings.name, "warning", `kafka source: ${what}`, all, kafkaOffsetsChanged)
  }

  private missed(count: number, cause: string): void {
    const { core: { log }, settings: { name }, tally } = this.parts
    tally.missed += count
    log.alerts.report(kafkaRecordsMissed, name, cause, count)
    log.about(name, "warning", "kafka source: records are missed", { source: name, count, cause }, raisedBeside)
  }

  // --- the checkpoint ------------------------------------------------------------------------------------------------

  private placeOf(clusterId: string): string {
    const { settings } = this.parts
    return `${crossingOf(clusterId, settings.topic)} ${groupOf(settings)}`
  }

  private checkpointOf(place: string): Checkpoint | undefined {
    const found = this.parts.checkpoints.find(this.parts.settings.name)
    return found?.of === place ? found : undefined
  }

  private readonly saveCheckpoint = Effect.suspend(() => {
    const { layout, partitions, parts: { core: { journal } } } = this
    if (layout === undefined) return Effect.void
    this.last.checkpoint = performance.now()
    const offsets = partitions.map(({ offset }) => offset)
    return awaitBatch(journal, this.put({ of: this.placeOf(layout.clusterId), topic_id: layout.topicId, offsets }))
  })

  /** Returns the batch to wait for. */
  private put(given: Omit<Checkpoint, "name">): number {
    const { checkpoints, settings: { name } } = this.parts
    const checkpoint = { name, ...given }
    if (isDeepStrictEqual(checkpoints.find(name), checkpoint)) return 0
    // Only sources that were removed long ago can have filled the table.
    const [oldest] = checkpoints.all()
    if (oldest !== undefined && !checkpoints.hasRoomFor(name)) checkpoints.remove(oldest.name)
    return checkpoints.put(checkpoint).batch
  }

  // --- fetchers ------------------------------------------------------------------------------------------------------

  private fetch(layout: Layout): Effect.Effect<unknown> {
    const { leaders, topicId } = layout
    const { obstacle, publisher, requests } = this.parts
    const parts: FetcherParts = {
      layout,
      requests,
      fetchBytes: fetchBytesOf(new Set(leaders).size),
      publisher,
      whenOpen: until(() => obstacle() === undefined, 200),
      onProgress: () => this.due.openUnsafe(),
      onError: (reason) => {
        this.isLayoutSuspect = true
        this.due.openUnsafe()
        this.report(reason)
      },
      onMissed: (count, cause) => this.missed(count, cause),
      onBeyondEnd: ({ failures, index, offset }, first, end) => {
        // The next surveys may show that the topic is new.
        if (failures < 4) return undefined
        if (topicId === "") {
          this.changed("an offset is beyond the end, so it reads that partition from the beginning", {
            partition: index
          })
          return first
        }
        this.missed(offset - end, `its offset ${offset} was beyond the end ${end} of partition ${index}`)
        return end
      }
    }
    for (const one of this.partitions) one.retryAt = 0
    const byLeader = Map.groupBy(this.partitions, ({ index }) => leaders[index] ?? -1)
    const fetchers = Array.from(byLeader, ([leader, partitions]) => new Fetcher(parts, leader, partitions).run)
    return Effect.all(fetchers, { concurrency: "unbounded", discard: true })
  }

  private readonly stopFetchers = Effect.gen({ self: this }, function* () {
    if (this.fetchers !== undefined) yield* Fiber.interrupt(this.fetchers)
    this.fetchers = undefined
    yield* this.parts.publisher.settled
  })

  private readonly finish = Effect.gen({ self: this }, function* () {
    yield* this.stopFetchers
    if (this.layout === undefined) return
    yield* this.saveCheckpoint
    // It must not overwrite the reset of an operator.
    yield* this.commit(this.layout)
  }).pipe(
    Effect.interruptible,
    Effect.timeout(lastCommitMillis),
    Effect.catch(({ message }) =>
      Effect.sync(() => {
        const { core: { log }, settings: { name } } = this.parts
        log.info("kafka source: its last commit has failed, so some records may come again", {
          source: name,
          reason: message
        })
      })
    )
  )
}
