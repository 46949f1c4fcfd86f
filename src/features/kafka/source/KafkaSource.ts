// One Kafka source of the settings on this node. It reads while it is started, and always has its status and its dead
// letters. A change of its settings makes a new object, which takes the counters over.
import { Cause, Effect, Fiber, type Scope } from "effect"
import { sumOf } from "../../../base/std/collections.ts"
import { RateMeter } from "../../../base/std/RateMeter.ts"
import type { SetAside } from "../../../manage/feature/SetAside.ts"
import type { DeadLetters } from "../../messageRules/index.ts"
import { groupOf, type KafkaSourceSettings } from "../settings/kafkaSources.ts"
import { kafkaSourceDown } from "./alerts.ts"
import type { CheckedSource } from "./checkSource.ts"
import { type PublisherParts, RecordPublisher, sliceLength, type SourceRecord } from "./RecordPublisher.ts"
import { type DeadLetter, SourceLetters } from "./SourceLetters.ts"
import { type SourceStatus, SourceTally } from "./SourceStatus.ts"
import { type ReaderParts, TopicReader } from "./TopicReader.ts"
import { TopicRequests } from "./TopicRequests.ts"

export interface SourceParts
  extends Pick<PublisherParts, "current" | "obstacle" | "reconnectedAt" | "core">, Pick<ReaderParts, "checkpoints"> {
  readonly deadLetters: DeadLetters
  readonly scope: Scope.Scope
}

const lastSeconds = { intervals: 2, shortestMillis: 3_000, ageMillis: 1_000 }
const restartMillis = 10_000
/** A retry of dead letters gives up if the broker takes no slice of them in this time. */
const retryMillis = 10_000

export class KafkaSource {
  readonly settings: KafkaSourceSettings
  readonly letters: SourceLetters
  private readonly parts: SourceParts
  private readonly target: CheckedSource["target"]
  private readonly filter: string
  private readonly publisher: RecordPublisher
  private readonly tally: SourceTally
  private readonly rate: RateMeter
  private lastError: SourceStatus["lastError"]
  private fiber: Fiber.Fiber<never> | undefined
  private reader: TopicReader | undefined
  /** Why there is no reader. */
  private failure: string | undefined

  constructor(parts: SourceParts, { mapping, settings, target }: CheckedSource, former?: KafkaSource) {
    this.parts = parts
    this.settings = settings
    this.target = target
    this.filter = mapping.filter
    this.tally = former?.tally ?? new SourceTally()
    this.rate = former?.rate ?? new RateMeter(lastSeconds)
    this.letters = new SourceLetters(parts.deadLetters, settings)
    this.publisher = new RecordPublisher({ ...parts, settings, mapping, letters: this.letters, tally: this.tally })
  }

  start(delayMillis: number): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      if (this.fiber !== undefined) return
      const { name, topic } = this.settings
      this.parts.core.log.info("kafka source: this node reads", { source: name, topic })
      this.fiber = yield* Effect.forkIn(Effect.delay(Effect.forever(this.read), delayMillis), this.parts.scope)
    })
  }

  /** Commits what has been published. */
  readonly stop: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    if (this.fiber !== undefined) yield* Fiber.interrupt(this.fiber)
    this.fiber = this.reader = this.failure = undefined
  })

  /** Ends only after a defect. */
  private readonly read = Effect.gen({ self: this }, function* () {
    const { parts, publisher, settings, tally } = this
    const requests = yield* TopicRequests.open(this.target, settings)
    this.failure = undefined
    this.reader = new TopicReader({ ...parts, settings, requests, publisher, tally, onError: this.onError })
    return yield* this.reader.run
  }).pipe(
    Effect.scoped,
    Effect.catchCauseIf((cause) => !Cause.hasInterruptsOnly(cause), (cause) => {
      const [{ message: reason = "" } = {}] = Cause.prettyErrors(cause)
      this.reader = undefined
      this.onError(this.failure = reason)
      const fields = { source: this.settings.name, reason, ...Cause.hasDies(cause) && { stack: Cause.pretty(cause) } }
      this.parts.core.log.error("kafka source: it cannot read", fields, kafkaSourceDown)
      return Effect.sleep(restartMillis)
    })
  )

  private readonly onError = (reason: string): void => {
    const { clock, now } = this.parts.core.scheduler
    this.tally.errors++
    this.lastError = { at: Math.round(clock.toSystemTime(now)), reason }
  }

  /** Publishes the dead letters with the present templates. Returns the number of those that are gone. */
  readonly retry: Effect.Effect<number> = Effect.suspend(() => this.retryOnly(this.letters.slice(0, Infinity)))

  private retryOnly(chosen: ReadonlyArray<DeadLetter>): Effect.Effect<number> {
    return Effect.gen({ self: this }, function* () {
      const { letters, publisher } = this
      let count = 0
      const entries = chosen.flatMap((letter): ReadonlyArray<SourceRecord> => {
        const onDone = (isRefused: boolean) => {
          if (isRefused) return
          letters.remove(letter.id)
          count++
        }
        return letter.record === undefined ? [] : [{ ...letter, letter, onDone }]
      })
      for (let at = 0; at < entries.length; at += sliceLength) {
        const slice = publisher.publish(entries.slice(at, at + sliceLength))
        if ((yield* Effect.timeoutOption(slice, retryMillis))._tag === "None") break
      }
      return count
    })
  }

  get setAside(): SetAside {
    const { letters, settings: { name } } = this
    return {
      kind: "kafka_source",
      name,
      ...letters.content,
      retry: (ids, isDryRun) =>
        Effect.suspend(() => {
          const chosen = letters.slice(0, Infinity).filter(({ id, record }) => ids.has(id) && record !== undefined)
          return isDryRun ? Effect.succeed(chosen.length) : this.retryOnly(chosen)
        }),
      discard: (ids) => ids.forEach((id) => letters.remove(id))
    }
  }

  status(node: string | undefined): SourceStatus {
    const { filter, lastError, letters, parts: { core: { scheduler } }, settings, tally } = this
    const partitions = (this.reader?.partitions ?? []).map(({ end, index, offset }) => ({
      partition: index,
      offset,
      lag: end === undefined ? undefined : Math.max(0, end - offset)
    }))
    const hasLag = partitions.some(({ lag }) => lag !== undefined)
    return {
      name: settings.name,
      topic: settings.topic,
      group: groupOf(settings),
      filter,
      node,
      ...this.stateOn(node),
      lastError,
      partitions,
      lag: hasLag ? sumOf(partitions, ({ lag = 0 }) => lag) : undefined,
      perSecond: this.rate.take(tally.published, scheduler.now),
      tally,
      deadLetters: letters.count
    }
  }

  private stateOn(node: string | undefined): Pick<SourceStatus, "reason" | "state"> {
    const { parts: { obstacle, core }, publisher, reader } = this
    if (!this.settings.enabled) return { state: "disabled", reason: "" }
    if (node !== core.currentSettings.node.name) {
      return { state: "elsewhere", reason: node === undefined ? "no node runs it" : `it runs on ${node}` }
    }
    const error = this.failure ?? reader?.error
    const pause = obstacle() ?? publisher.waitsFor
    if (pause !== undefined && this.fiber !== undefined) return { state: "paused", reason: pause }
    if (error !== undefined) return { state: "waiting", reason: error }
    if (publisher.awaitsSubscribers) return { state: "starting", reason: "clients get time to subscribe again" }
    return { state: reader === undefined || reader.partitions.length === 0 ? "starting" : "reading", reason: "" }
  }
}
