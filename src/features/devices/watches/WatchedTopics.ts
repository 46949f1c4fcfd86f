// The topics that watches cover, each with the time of its last message. Plain code. In a cluster, each node knows all
// of them: nodes exchange a topic when it is new, forgotten or due, and the later event wins. A forgotten topic leaves
// a tombstone, so that neither another node nor its retained message brings it back.
// The table also holds the sensors of gateways/Sensors.ts and the readings of values/ValueWatches.ts (keys.ts).
// Invariant: each topic matches a watch, and `held` of a watch has its topics without the tombstones.
import type { Work } from "../../../base/otp/inSlices.ts"
import { sameMillis } from "../../../base/otp/SteadyClock.ts"
import { BoundedMap } from "../../../base/std/BoundedMap.ts"
import { sumOf } from "../../../base/std/collections.ts"
import type { Retainer } from "../../../broker/retain/Retainer.ts"
import { tenantOfTopic } from "../../../config/tenantNames.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { stampOf } from "../gateways/payloads.ts"
import { isLater, movedTo, type Report } from "../gateways/Report.ts"
import { longestText } from "../DeviceRecord.ts"
import type { WatchSettings } from "../settings/watches.ts"
import { isSensorKey, nameOfKey, prefixOfKey, prefixOfWatch } from "./keys.ts"
import { topicSelector } from "./selection.ts"
import type { Reading } from "./values/Reading.ts"

/** "retained": the watch has found a retained message at that time, and has seen no message since. */
export const topicEvents = ["message", "retained", "forgotten"] as const
type TopicEvent = (typeof topicEvents)[number]

/** The time is on the broker's clock in the store, and an age between nodes. */
export type TopicRow = readonly [topic: string, event: TopicEvent, time: number, detail?: Detail | undefined]

/** The stamp of a topic, the report of a sensor, or the reading of a value. */
type Detail = string | Report | Reading

const isReport = (detail: Detail | undefined): detail is Report => typeof detail === "object" && "is_online" in detail
const isReading = (detail: Detail | undefined): detail is Reading => typeof detail === "object" && !isReport(detail)

export const topicRow = ({ event, reading, report, stamp, topic }: WatchedTopic, time: number): TopicRow => {
  const detail = report ?? reading ?? stamp
  return detail === undefined ? [topic, event, time] : [topic, event, time, detail]
}

export interface WatchedTopic {
  readonly topic: string
  event: TopicEvent
  at: number
  /** The other nodes have not heard of this topic or its tombstone. */
  isNews: boolean
  /** The name of the time field, from its first watch that has one, and its last value. */
  timeField: string
  stamp: string | undefined
  report: Report | undefined
  reading: Reading | undefined
}

export interface TopicWatch {
  readonly settings: WatchSettings
  /** The beginning of its keys. */
  readonly prefix: string
  readonly selector: RegExp
  readonly held: BoundedMap<string, true>
}

const longestTopic = 1_024
/** A new topic looks at this many topics of a larger tenant. */
const maxVictims = 16

const isFull = ({ held, settings }: TopicWatch): boolean => held.size >= settings.maxTopics

export const isBreached = (one: Pick<WatchedTopic, "reading"> | undefined): boolean =>
  one?.reading?.breach !== undefined

const timeFieldOf = (covering: ReadonlyArray<TopicWatch>): string =>
  covering.find(({ settings }) => settings.timeField !== "")?.settings.timeField ?? ""

/** A transfer makes a time a little later, which must not add up. */
const replaces = (known: WatchedTopic, event: TopicEvent, at: number, detail: Detail | undefined): boolean => {
  if (isReport(detail) && known.report !== undefined) return isLater(detail, known.report)
  if (isReading(detail) && known.reading !== undefined) return detail.order > known.reading.order
  if (known.event === "retained") return event !== "retained" || at < known.at
  // One node has seen the message, and the other one its repetition.
  if (detail !== undefined && detail === known.stamp) return at < known.at
  return event !== "retained" && at > known.at + (event === known.event ? sameMillis : 0)
}

export class WatchedTopics {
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
        prefix: prefixOfWatch(settings),
        selector: topicSelector(settings.topics, settings.except),
        held: this.newTable()
      }))
    for (const one of this.all.values()) {
      const { event, topic } = one
      const covering = this.covering(topic)
      one.timeField = timeFieldOf(covering)
      if (event !== "forgotten") { for (const watch of covering) watch.held.set(topic, true) }
      if (covering.length === 0) this.delete(topic)
    }
  }

  covering(topic: string): ReadonlyArray<TopicWatch> {
    const [name, own] = [nameOfKey(topic), prefixOfKey(topic)]
    return this.watches.filter(({ prefix, selector }) => prefix === own && selector.test(name))
  }

  /** On the packet path. */
  count(message: Message): void {
    const { payloadLength, retain, topic } = message
    const { now } = this.clock
    const known = this.all.get(topic)
    const event = retain && payloadLength === 0 ? "forgotten" : "message"
    if (known?.event === event) {
      const stamp = stampOf(message, known.timeField)
      // A gateway repeats the cached state of a sensor.
      if (stamp !== undefined && stamp === known.stamp) return
      known.stamp = stamp
      known.at = now
      if (this.unsaved === "nothing") this.unsaved = "times"
      return
    }
    for (const { prefix, selector } of this.watches) {
      if (prefix !== "" || !selector.test(topic)) continue
      return this.set([topic, event, now, stampOf(message, timeFieldOf(this.covering(topic)))], true)
    }
  }

  report(key: string, report: Report): void {
    this.set([key, report.order === 0 ? "retained" : "message", report.at, report], true)
  }

  /** Other nodes hear only of a change between fine and not fine, until they ask. */
  putReading(key: string, reading: Reading): void {
    const [known, { now }] = [this.all.get(key), this.clock]
    if (known?.reading === undefined || isBreached(known) !== isBreached({ reading })) {
      return this.set([key, reading.order === 0 ? "retained" : "message", now, reading], true)
    }
    if (reading.order > 0) known.event = "message"
    known.at = now
    known.reading = reading
    if (this.unsaved === "nothing" && reading.breach !== undefined) this.unsaved = "times"
  }

  /** Adds the topics of retained messages. */
  *seed(retainer: Pick<Retainer, "cursor">): Work<void> {
    for (const filter of this.watches.flatMap(({ prefix, settings }) => prefix === "" ? settings.topics : [])) {
      for (const cursor = retainer.cursor(filter); !cursor.done; yield 5) {
        const topic = cursor.next(20)?.topic
        if (topic !== undefined && !this.all.has(topic)) this.set([topic, "retained", this.clock.now], true)
      }
    }
  }

  /** Takes a topic from another node or from the store. */
  merge(topic: string, event: TopicEvent, at: number, detail?: Detail): boolean {
    const known = this.all.get(topic)
    const wins = known === undefined || replaces(known, event, at, detail)
    if (wins) this.set([topic, event, at, isReport(detail) ? movedTo(detail, at) : detail], false)
    return wins
  }

  forget(topic: string): void {
    this.set([topic, "forgotten", this.clock.now], true)
  }

  private set([topic, event, at, detail]: TopicRow, isNews: boolean): void {
    const covering = this.covering(topic)
    if (covering.length === 0) return
    const known = this.all.get(topic)
    const added = Number(event !== "forgotten") - Number(known !== undefined && known.event !== "forgotten")
    const longest = isSensorKey(topic) ? longestText : longestTopic
    const isTooLong = nameOfKey(topic).length > longest
    if (added > 0 && (isTooLong || (covering.every(isFull) && !covering.some((one) => this.makeRoom(one, topic))))) {
      const reason = isTooLong ? `a topic is longer than ${longest} characters` : "it has reached max_topics"
      for (const { settings } of covering) this.onRefused(settings.name, reason)
      return
    }
    if (isTooLong) return
    for (const { held } of covering) {
      if (added > 0) held.set(topic, true)
      else if (added < 0) held.delete(topic)
    }
    const stamp = typeof detail === "string" ? detail : undefined
    const [report, reading] = [isReport(detail) ? detail : undefined, isReading(detail) ? detail : undefined]
    const hasChanged = report?.is_online !== known?.report?.is_online || report?.node !== known?.report?.node ||
      isBreached({ reading }) !== isBreached(known)
    if (known === undefined) {
      this.all.set(topic, { topic, event, at, isNews, timeField: timeFieldOf(covering), stamp, report, reading })
    } else Object.assign(known, { event, at, isNews: isNews || known.isNews, stamp, report, reading })
    if (added !== 0 || hasChanged) this.unsaved = "topics"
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
    const name = tenantOfTopic(nameOfKey(topic))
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
