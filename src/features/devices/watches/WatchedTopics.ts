// The topics that watches cover, each with the time of its last message. Plain code. In a cluster, each node knows all
// of them: nodes exchange a topic when it is new, forgotten or due, and the later event wins. A forgotten topic leaves
// a tombstone, so that neither another node nor its retained message brings it back.
// Invariant: each topic matches a watch, and `held` of a watch has its topics without the tombstones.
import type { Work } from "../../../base/otp/inSlices.ts"
import { sameMillis } from "../../../base/otp/SteadyClock.ts"
import { BoundedMap } from "../../../base/std/BoundedMap.ts"
import { sumOf } from "../../../base/std/collections.ts"
import type { MessageCounter } from "../../../broker/publish/MessageHooks.ts"
import type { Retainer } from "../../../broker/retain/Retainer.ts"
import { tenantOfTopic } from "../../../config/tenantNames.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { WatchSettings } from "../settings/watches.ts"
import { topicSelector } from "./selection.ts"

/** "retained": the watch has found a retained message at that time, and has seen no message since. */
export const topicEvents = ["message", "retained", "forgotten"] as const
type TopicEvent = (typeof topicEvents)[number]

/** The time is on the broker's clock in the store, and an age between nodes. */
export type TopicRow = readonly [topic: string, event: TopicEvent, time: number]

export interface WatchedTopic {
  readonly topic: string
  event: TopicEvent
  at: number
  /** The other nodes have not heard of this topic or its tombstone. */
  isNews: boolean
}

interface TopicWatch {
  readonly settings: WatchSettings
  readonly selector: RegExp
  readonly held: BoundedMap<string, true>
}

const longestTopic = 1_024
/** A new topic looks at this many topics of a larger tenant. */
const maxVictims = 16

const isFull = ({ held, settings }: TopicWatch): boolean => held.size >= settings.maxTopics

export class WatchedTopics implements MessageCounter {
  readonly all = new Map<string, WatchedTopic>()
  watches: ReadonlyArray<TopicWatch> = []
  /** What has changed since the last write: only times, or the topics too. */
  unsaved: "nothing" | "times" | "topics" = "nothing"
  /** The oldest comes first. */
  private readonly tombstones = this.newTable()
  private readonly isTenant: (name: string) => boolean
  private readonly clock: { readonly now: number }
  private readonly onRefused: (watch: string, reason: string) => void

  constructor(
    clock: { readonly now: number },
    onRefused: (watch: string, reason: string) => void,
    isTenant: (name: string) => boolean
  ) {
    this.isTenant = isTenant
    this.clock = clock
    this.onRefused = onRefused
  }

  configure(watches: ReadonlyArray<WatchSettings>): void {
    this.watches = watches.filter(({ topics }) => topics.length > 0)
      .map((settings) => ({
        settings,
        selector: topicSelector(settings.topics, settings.except),
        held: this.newTable()
      }))
    for (const { event, topic } of this.all.values()) {
      const covering = this.covering(topic)
      if (event !== "forgotten") { for (const watch of covering) watch.held.set(topic, true) }
      if (covering.length === 0) this.delete(topic)
    }
  }

  covering(topic: string): ReadonlyArray<TopicWatch> {
    return this.watches.filter(({ selector }) => selector.test(topic))
  }

  /** On the packet path. */
  count({ payloadLength, retain, topic }: Message): void {
    const { now } = this.clock
    const known = this.all.get(topic)
    const event = retain && payloadLength === 0 ? "forgotten" : "message"
    if (known?.event === event) {
      known.at = now
      if (this.unsaved === "nothing") this.unsaved = "times"
      return
    }
    for (const { selector } of this.watches) if (selector.test(topic)) return this.set(topic, event, now, true)
  }

  /** Adds the topics of retained messages. */
  *seed(retainer: Pick<Retainer, "cursor">): Work<void> {
    for (const filter of this.watches.flatMap(({ settings }) => settings.topics)) {
      for (const cursor = retainer.cursor(filter); !cursor.done; yield 5) {
        const topic = cursor.next(20)?.topic
        if (topic !== undefined && !this.all.has(topic)) this.set(topic, "retained", this.clock.now, true)
      }
    }
  }

  /** Takes a topic from another node or from the store. A transfer makes a time a little later, which must not add up. */
  merge(topic: string, event: TopicEvent, at: number): boolean {
    const known = this.all.get(topic)
    const wins = known === undefined ||
      (known.event === "retained"
        ? event !== "retained" || at < known.at
        : event !== "retained" && at > known.at + (event === known.event ? sameMillis : 0))
    if (wins) this.set(topic, event, at, false)
    return wins
  }

  forget(topic: string): void {
    this.set(topic, "forgotten", this.clock.now, true)
  }

  private set(topic: string, event: TopicEvent, at: number, isNews: boolean): void {
    const covering = this.covering(topic)
    if (covering.length === 0) return
    const known = this.all.get(topic)
    const added = Number(event !== "forgotten") - Number(known !== undefined && known.event !== "forgotten")
    const isTooLong = topic.length > longestTopic
    if (added > 0 && (isTooLong || (covering.every(isFull) && !covering.some((one) => this.makeRoom(one, topic))))) {
      const reason = isTooLong ? `a topic is longer than ${longestTopic} characters` : "it has reached max_topics"
      for (const { settings } of covering) this.onRefused(settings.name, reason)
      return
    }
    if (isTooLong) return
    for (const { held } of covering) {
      if (added > 0) held.set(topic, true)
      else if (added < 0) held.delete(topic)
    }
    if (known === undefined) this.all.set(topic, { topic, event, at, isNews })
    else Object.assign(known, { event, at, isNews: isNews || known.isNews })
    if (added !== 0) this.unsaved = "topics"
    else if (this.unsaved === "nothing") this.unsaved = "times"
    this.tombstones.delete(topic)
    if (event !== "forgotten") return
    const most = sumOf(this.watches, ({ settings }) => settings.maxTopics)
    this.tombstones.set(topic, true)
    for (const oldest of this.tombstones.surplus(most)) this.delete(oldest)
  }

  /** A larger tenant gives up a topic, unless another watch has room for that topic. */
  private makeRoom({ held, settings }: TopicWatch, topic: string): boolean {
    for (let left = maxVictims; left > 0; left--) {
      const victim = held.victimFor(this.tenantOf(topic))
      if (victim === undefined) break
      if (this.covering(victim).every(isFull)) {
        this.delete(victim)
        this.onRefused(settings.name, "it has reached max_topics")
        return true
      }
      held.touch(victim)
    }
    return false
  }

  /** A made-up name gets no share, so that a stranger cannot displace a watched topic. */
  private tenantOf(topic: string): string | undefined {
    const name = tenantOfTopic(topic)
    return name !== undefined && this.isTenant(name) ? name : undefined
  }

  private newTable(): BoundedMap<string, true> {
    return new BoundedMap(Infinity, (topic) => this.tenantOf(topic))
  }

  private delete(topic: string): void {
    this.all.delete(topic)
    for (const { held } of this.watches) held.delete(topic)
    this.tombstones.delete(topic)
    this.unsaved = "topics"
  }
}
