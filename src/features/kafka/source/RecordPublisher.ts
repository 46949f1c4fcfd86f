// Publishes the records of one source, one slice after the other, and waits for what a PUBACK would wait for.
// Invariant: `onDone` is called in the order of the entries, and only when the message of an entry is safe or its dead
// letter is in the journal. No entry overtakes one that the broker had no room for.
import { Effect, Semaphore } from "effect"
import { until } from "../../../base/otp/until.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { excessOf, type MessageLimits, messageLimitsOf } from "../../../broker/publish/messageLimits.ts"
import { later, type PublishResult, refusedWith, unstorable } from "../../../broker/publish/publish.ts"
import { type Acknowledgement, publishAcknowledged, PublishQueue } from "../../../broker/publish/PublishQueue.ts"
import { AckMode, brokerSource, type Source } from "../../../broker/publish/Source.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { raisedBeside } from "../../../metrics/generalAlerts.ts"
import {
  crossingOf,
  earlierTopicHeader,
  maxCrossings,
  parsePath,
  pathHeader,
  topicHeader
} from "../../../mqtt/kafkaPath.ts"
import { type Identity, Message } from "../../../mqtt/Message.ts"
import { ReasonCode, reasonName } from "../../../mqtt/ReasonCode.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import type { KafkaSourceSettings } from "../settings/kafkaSources.ts"
import { kafkaDeadLetters, kafkaRecordsExpired, kafkaRecordsMissed, kafkaRecordsUnreceived } from "./alerts.ts"
import type { Header, KafkaRecord } from "./batches.ts"
import type { Mapping, Place } from "./Mapping.ts"
import { type Receiver, SlowSubscribers } from "./SlowSubscribers.ts"
import type { DeadLetter, SourceLetters } from "./SourceLetters.ts"
import type { SourceTally } from "./SourceStatus.ts"

export interface SourceRecord extends Place {
  /** An error stands for an unreadable batch. Undefined: there is nothing to publish at these offsets. */
  readonly record: KafkaRecord | InputError | undefined
  /** The dead letter that is tried again. */
  readonly letter?: DeadLetter
  readonly onDone: (isRefused: boolean) => void
}

export interface PublisherParts {
  readonly core: Parts<
    | "counters"
    | "currentSettings"
    | "journal"
    | "log"
    | "memory"
    | "publish"
    | "retainer"
    | "rewriter"
    | "router"
    | "scheduler"
    | "topics"
  >
  readonly settings: KafkaSourceSettings
  /** The settings in force. */
  readonly current: () => Settings
  readonly mapping: Mapping
  readonly letters: SourceLetters
  readonly tally: SourceTally
  /** Says why the broker takes no records now. */
  readonly obstacle: () => string | undefined
  /** When clients last had to connect again, by the broker's clock. */
  readonly reconnectedAt: () => number
}

/** At most this many messages wait for their acknowledgement. */
export const sliceLength = 500

/** The cost of one record for `Scheduler.spend`, without its bytes. */
const stepsPerRecord = 64
const lookMillis = 200
const defect = refusedWith(ReasonCode.UnspecifiedError)

/** "again": the broker had no room. A message stands for itself, if it was published and nobody has received it. */
type Outcome = "nothing" | "published" | "loop" | "expired" | "again" | InputError | Message

interface Slice {
  readonly entries: ReadonlyArray<SourceRecord>
  readonly outcomes: Array<Outcome>
  /** The messages without an acknowledgement. */
  open: number
  isRefused: boolean
  /** The subscriber that the next entry has to wait for. */
  slow: Receiver | undefined
  /** The next message, if it has to wait for subscribers to come back. */
  early: Message | undefined
}

export class RecordPublisher {
  /** The id of the Kafka cluster, once it is known. */
  clusterId = ""
  /** Why the last slice had to wait. */
  waitsFor: string | undefined
  /** True while clients get time to subscribe again. */
  awaitsSubscribers = false
  private readonly parts: PublisherParts
  private readonly queue: PublishQueue
  private readonly subscribers: SlowSubscribers
  private readonly turn = Semaphore.makeUnsafe(1)
  private slice: Slice | undefined

  constructor(parts: PublisherParts) {
    const { core, settings } = parts
    this.parts = parts
    this.subscribers = new SlowSubscribers(core.router, settings.subscriberWaitMillis)
    const publish = Object.assign(this.publishOne, { hooks: core.publish.hooks })
    const source = { ...brokerSource, ackMode: AckMode.ReasonCode }
    this.queue = new PublishQueue({ ...core, publish }, source, sliceLength)
  }

  /** A slice outlives an interruption of `publish`. */
  readonly settled: Effect.Effect<void> = until(() => this.slice === undefined, 5)

  /** Waits for as long as the broker has no room. */
  publish(entries: ReadonlyArray<SourceRecord>): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { journal, memory } = this.parts.core
      for (let rest = entries; rest.length > 0;) {
        yield* until(() => this.parts.obstacle() === undefined, lookMillis)
        // Dead letters have no acknowledgement that could slow the source down. A failure is the next obstacle.
        if (journal.admission.isFull) yield* Effect.ignore(awaitBatch(journal, journal.barrier()))
        const { done, early, slow } = yield* this.attempt(rest)
        rest = rest.slice(done)
        // A backlog makes garbage faster than the runtime collects it.
        memory.collector?.check()
        if (slow !== undefined) yield* this.subscribers.waitFor(slow)
        else if (early !== undefined) yield* this.awaitSubscribers(early)
        else if (rest.length > 0 && done === 0) {
          this.waitsFor = "this broker or another node has no room for its messages"
          yield* Effect.sleep(lookMillis)
        }
        if (done > 0) this.waitsFor = undefined
      }
    }).pipe(Effect.ensuring(Effect.sync(() => this.waitsFor = undefined)))
  }

  /** A subscriber that is back early, such as a monitor of all topics, must not end the wait for the devices at once. */
  private isEarly({ retain, topicName }: Message): boolean {
    const { reconnectedAt, core: { router, scheduler }, settings: { startWaitMillis } } = this.parts
    const passed = Math.max(0, scheduler.clock.now() - reconnectedAt())
    return passed < startWaitMillis && (passed < startWaitMillis / 3 || !(retain || router.concerns(topicName)))
  }

  private awaitSubscribers(message: Message): Effect.Effect<void> {
    const waits = () => this.awaitsSubscribers = this.isEarly(message)
    return Effect.ensuring(until(() => !waits(), lookMillis), Effect.sync(() => this.awaitsSubscribers = false))
  }

  /** Returns the number of entries that are done, and why the next one has to wait. */
  private attempt(entries: ReadonlyArray<SourceRecord>) {
    const attempt = Effect.callback<{ readonly done: number } & Pick<Slice, "early" | "slow">>((resume) => {
      const slice: Slice = { entries, outcomes: [], open: 1, isRefused: false, slow: undefined, early: undefined }
      this.slice = slice
      const onOutcome = () => {
        if (--slice.open > 0) return
        this.slice = undefined
        resume(Effect.succeed({ done: this.finish(slice), slow: slice.slow, early: slice.early }))
      }
      const { scheduler } = this.parts.core
      const task = {
        run: () => {
          let isOver = true
          try {
            isOver = this.continue(slice, onOutcome)
          } finally {
            if (isOver) onOutcome()
            else scheduler.enqueueLast(task)
          }
        }
      }
      // Clients come first.
      scheduler.enqueueLast(task)
    })
    // The result comes inside the turn of the scheduler. The caller must continue in its own turn.
    return this.turn.withPermit(Effect.andThen(this.settled, Effect.tap(attempt, Effect.yieldNow)))
  }

  /** Returns false if its time is over before the slice is. */
  private continue(slice: Slice, onOutcome: () => void): boolean {
    const { current, core } = this.parts
    const { entries, outcomes } = slice
    const { connection } = current()
    const limits = { ...messageLimitsOf(current()), retainAvailable: connection.retainAvailable }
    while (outcomes.length < sliceLength && !slice.isRefused) {
      const index = outcomes.length
      const entry = entries[index]
      if (entry === undefined) break
      const made = this.messageOf(entry, limits)
      if (typeof made === "string" || made instanceof InputError) outcomes.push(made)
      else {
        const { leftOut, message } = made
        // The operator chooses when dead letters are tried again.
        if (entry.letter === undefined && this.isEarly(message)) slice.early = message
        else slice.slow = this.subscribers.find(message.topicName)
        if (slice.early !== undefined || slice.slow !== undefined) break
        outcomes.push("again")
        slice.open++
        publishAcknowledged(core, this.queue, message, (acknowledgement) => {
          outcomes[index] = outcomeOf(acknowledgement, message)
          if (acknowledgement.reasonCode < 0x80) this.parts.tally.headersLeftOut += leftOut
          onOutcome()
        })
      }
      const bytes = entry.record instanceof InputError ? 0 : entry.record?.value?.length ?? 0
      if (core.scheduler.spend(stepsPerRecord + (bytes >> 6))) return false
    }
    return true
  }

  /** Topic rewriting is left out, because it could lead out of the source's filter. */
  private readonly publishOne = (message: Message, source: Source): PublishResult => {
    const { slice, parts: { core: { retainer, rewriter } } } = this
    if (slice === undefined || slice.isRefused) return unstorable
    let result = defect
    try {
      result = rewriter.direct(message, source)
    } catch (error) {
      // The scheduler reports the defect. The record becomes a dead letter, or it would stop the source for good.
      this.parts.core.scheduler.enqueue({
        run: () => {
          throw error
        }
      })
    }
    if (result === later || result.reasonCode !== ReasonCode.QuotaExceeded) return result
    const limit = result === unstorable || result.isUndecided
      ? undefined
      : (message.retain && retainer.limitFor(message)) || "a plugin's limit"
    // A pause would also hold up the tombstones that make room among the retained messages.
    if (limit !== undefined && limit !== "retain.mailbox_capacity") return { ...result, quota: limit }
    slice.isRefused = true
    return unstorable
  }

  private messageOf(entry: SourceRecord, limits: MessageLimits & { readonly retainAvailable: boolean }) {
    const { letter, record } = entry
    if (record === undefined) return "nothing"
    if (record instanceof InputError) return record
    const { mapping, core: { router, scheduler, topics }, settings } = this.parts
    const mapped = mapping.map(record, entry)
    if (mapped instanceof InputError) return mapped
    const { leftOut, payload, qos, retain, topic } = mapped
    const crossing = crossingOf(letter?.clusterId ?? this.clusterId, letter?.topic ?? settings.topic)
    const path = parsePath(headerOf(record, pathHeader))
    // Another program may have copied the headers into a record of its own.
    const isDirect = path?.crossed.at(-1) === crossing
    if (isDirect && headerOf(record, topicHeader) === topic && router.marks.isOwnName(path.broker)) return "loop"
    if (record.headers.length >= maxCrossings && earlierSinksOf(record) >= maxCrossings) {
      return new InputError(
        `it has passed more than ${maxCrossings} Kafka sinks. Look for a loop over a bridge or client`
      )
    }
    // An old tombstone still has to clear its retained message.
    const lifeMillis = retain && payload.length === 0 ? Infinity : this.lifeOf(record)
    if (lifeMillis <= 0) return letter === undefined ? "expired" : new InputError("it is older than max_age")
    if (retain && !limits.retainAvailable) return new InputError("connection.retain_available is false")
    if (payload.length > limits.maxPacketSize) {
      return new InputError(`it has ${payload.length} bytes, more than connection.max_packet_size`)
    }
    const publisher: Identity = {
      // It has the form of a message rule, so no client can have it.
      clientId: `rule:$kafka:${settings.name}`,
      userName: undefined,
      address: undefined,
      crossed: isDirect ? path.crossed : [...path?.crossed ?? [], crossing]
    }
    const properties = lifeMillis === Infinity
      ? mapped.properties
      : { ...mapped.properties, messageExpiryInterval: Math.ceil(lifeMillis / 1_000) }
    const { now } = scheduler
    const message = Message.make({ topic: topics.of(topic), payload, qos, retain, publisher, properties, now })
    const excess = excessOf(message, limits)
    return excess === undefined ? { message, leftOut } : new InputError(excess)
  }

  /** The time that is left of `max_age`. A record without a timestamp, or with one in the future, counts as new. */
  private lifeOf({ timestamp }: KafkaRecord): number {
    const { core: { scheduler }, settings: { maxAgeMillis } } = this.parts
    if (maxAgeMillis === Infinity || timestamp < 0) return maxAgeMillis
    return maxAgeMillis - Math.max(0, scheduler.clock.toSystemTime(scheduler.now) - timestamp)
  }

  private finish({ entries, outcomes }: Slice): number {
    const { tally } = this.parts
    let done = 0
    for (const entry of entries) {
      const outcome = outcomes[done]
      if (outcome === undefined || outcome === "again") break
      if (outcome instanceof InputError) this.refuse(entry, outcome.reason)
      else if (outcome === "published") tally.published++
      else if (outcome === "loop") tally.loops++
      else if (outcome === "expired") this.reportExpired(entry)
      else if (outcome instanceof Message) this.reportUnreceived(entry, outcome)
      entry.onDone(outcome instanceof InputError)
      done++
    }
    return done
  }

  private reportExpired({ offset, partition }: Place): void {
    const { core: { log }, settings: { name }, tally } = this.parts
    tally.expired++
    log.alerts.report(kafkaRecordsExpired, name, `offset ${offset} of partition ${partition}`)
    const fields = { source: name, partition, offset }
    log.about(name, "warning", "kafka source: a record is older than max_age", fields, raisedBeside)
  }

  /** QoS 0 promises no delivery, so it is only counted. */
  private reportUnreceived({ offset, partition }: Place, { qos, topic }: Message): void {
    const { core: { log }, settings: { name }, tally } = this.parts
    tally.published++
    tally.unreceived++
    if (qos === 0) return
    log.alerts.report(kafkaRecordsUnreceived, name, topic.slice(0, 200).toWellFormed())
    const fields = { source: name, partition, offset, topic }
    log.about(name, "warning", "kafka source: a record has no subscriber", fields, raisedBeside)
  }

  private refuse({ letter, offset, partition, record: given }: SourceRecord, reason: string): void {
    const { letters, core: { log, scheduler }, settings: { name, topic }, tally } = this.parts
    if (letter !== undefined) return void letters.add({ ...letter, reason })
    const record = given instanceof InputError ? undefined : given
    // A topic that is made again has the same offsets.
    const id = `${topic}/${partition}/${offset}/${record?.timestamp ?? 0}`
    const at = Math.round(scheduler.clock.toSystemTime(scheduler.now))
    const dropped = letters.add({ id, at, clusterId: this.clusterId, topic, partition, offset, reason, record })
    tally.refused++
    if (dropped > 0) log.alerts.report(kafkaRecordsMissed, name, "its dead letter queue was full", dropped)
    const fields = { source: name, partition, offset, reason }
    log.about(name, "warning", "kafka source: a record becomes a dead letter", fields, kafkaDeadLetters)
  }
}

const outcomeOf = ({ quota, reasonCode }: Acknowledgement, message: Message): Outcome =>
  quota !== undefined
    ? new InputError(`the broker refuses it: it exceeds ${quota}`)
    : reasonCode === ReasonCode.QuotaExceeded
    ? "again"
    : reasonCode >= 0x80
    ? new InputError(`the broker refuses it: ${reasonName(reasonCode)}`)
    : reasonCode === ReasonCode.NoMatchingSubscribers && !message.retain
    ? message
    : "published"

const isNamed = ([name]: Header, wanted: string): boolean => name.length === wanted.length && name.toString() === wanted

const earlierSinksOf = ({ headers }: KafkaRecord): number =>
  headers.filter((one) => isNamed(one, earlierTopicHeader)).length

/** The first one counts, because a sink writes its own headers first. */
const headerOf = ({ headers }: KafkaRecord, wanted: string): string =>
  headers.find((one) => isNamed(one, wanted))?.[1]?.toString() ?? ""
