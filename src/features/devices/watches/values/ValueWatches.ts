// The watches with a condition. Their readings stand in the table of watched topics, which bounds, stores and replicates
// them. Plain code. All times are in ms on the broker's clock.
// Invariants: only a message that a condition can read ends a breach. A breach that has lasted for the time of its watch
// is reported, also if it has ended before the next scan.
import type { Work } from "../../../../base/otp/inSlices.ts"
import { formatDuration } from "../../../../base/std/Quantity.ts"
import { truncated } from "../../../../base/std/text.ts"
import { clientKeyOf, isOfClient, isOfTenant, shownId } from "../../../../config/sessionIds.ts"
import { tenantOfTopic } from "../../../../config/tenantNames.ts"
import type { Parts } from "../../../../manage/server/NodeParts.ts"
import type { Message } from "../../../../mqtt/Message.ts"
import { devicesOn } from "../../DevicesService.ts"
import type { WatchSettings } from "../../settings/watches.ts"
import type { Failure } from "../Failures.ts"
import { nameOfKey } from "../keys.ts"
import { type Lateness, type Moment, timeText } from "../Lateness.ts"
import type { TopicWatch, WatchedTopic, WatchedTopics } from "../WatchedTopics.ts"
import type { CompileCondition, MessageCondition, OnUnreadable } from "./MessageCondition.ts"
import type { Reading } from "./Reading.ts"

type Needs = Parts<"builtIn" | "clusteredNode" | "extensions" | "retainer" | "scheduler">

interface ValueWatch extends TopicWatch {
  readonly when: MessageCondition
  readonly until: MessageCondition | undefined
}

interface Breach extends Omit<NonNullable<Reading["breach"]>, "millis"> {
  readonly since: number
}

const longestPublisher = 128
const longestCondition = 200

const breachOf = (row: WatchedTopic | undefined): Breach | undefined =>
  row?.reading?.breach && { ...row.reading.breach, since: row.at - row.reading.breach.millis }

/** Two watches can cover one topic, and each has its own alert. */
const subjectOfValue = (topic: string, { name }: WatchSettings): string => `${topic} (watch ${name})`

export class ValueWatches {
  private readonly topics: WatchedTopics
  private readonly node: Needs
  private readonly onUnreadable: OnUnreadable
  private watches: ReadonlyArray<ValueWatch> = []
  /** By key: the breaches that have ended before a scan has seen that their time was over. */
  private readonly unreported = new Map<string, Breach>()
  /** The keys of the breaches that the last scan has reported. */
  private reported: ReadonlySet<string> = new Set()

  constructor(topics: WatchedTopics, node: Needs, onUnreadable: OnUnreadable) {
    this.topics = topics
    this.node = node
    this.onUnreadable = onUnreadable
  }

  /** Call it after `WatchedTopics.configure`. */
  configure(compile: CompileCondition): void {
    this.watches = this.topics.watches.flatMap((watch) => {
      const { until, when } = watch.settings
      return when === "" ? [] : { ...watch, when: compile(when), until: until === "" ? undefined : compile(until) }
    })
  }

  /** On the packet path. */
  count(message: Message): void {
    for (const watch of this.watches) if (watch.selector.test(message.topic)) this.read(watch, message, true)
  }

  /** A retained value counts from now on, unless a later message has said more. */
  *seed(): Work<void> {
    const { clock } = this.node.scheduler
    for (const watch of this.watches) {
      for (const filter of watch.settings.topics) {
        for (const cursor = this.node.retainer.cursor(filter); !cursor.done; yield 20) {
          const message = cursor.next(20)
          if (!message || !watch.selector.test(message.topic)) continue
          // A crash may have lost the reading of this message.
          const row = this.topics.all.get(watch.prefix + message.topic)
          const isNew = (row?.reading?.order ?? Infinity) < Math.floor(clock.toSystemTime(message.receivedAt))
          if (row === undefined || isNew) this.read(watch, message, false)
        }
      }
    }
  }

  private read(watch: ValueWatch, message: Message, isLive: boolean): void {
    const [{ node: { scheduler: { now } }, topics }, key] = [this, watch.prefix + message.topic]
    const row = topics.all.get(key)
    if (message.retain && message.payloadLength === 0) return row && topics.forget(key)
    if (!watch.when.isAbout(message) && watch.until?.isAbout(message) !== true) return
    const former = breachOf(row)
    const isDue = former !== undefined && now - former.since >= watch.settings.forMillis
    const holds = lasts(watch, message, isDue)
    if (typeof holds === "string") return this.onUnreadable(watch.settings.name, message, holds)
    if (!holds && isDue && !this.reported.has(key)) this.unreported.set(key, former)
    const known = row?.reading?.order ?? 0
    const order = isLive ? Math.max(known + 1, this.clusterMillis) : known
    const breach = !holds ? undefined : {
      millis: Math.round(now - (former?.since ?? now)),
      values: watch.when.valuesIn(message),
      publisher: isOfClient(message.publisher) ? truncated(clientKeyOf(message.publisher), longestPublisher) : ""
    }
    topics.putReading(key, { order, breach })
  }

  /** A node whose clock is behind follows that of the others, or their old readings would undo its new ones. */
  private get clusterMillis(): number {
    const { clusteredNode, scheduler: { clock, now } } = this.node
    let lead = 0
    for (const { millis } of clusteredNode?.clocks.skewed.values() ?? []) lead = Math.max(lead, millis)
    return Math.round(clock.toSystemTime(now) + lead)
  }

  *judge(found: Lateness, { isSure, now }: Moment): Work<void> {
    const reported = new Set<string>()
    for (const { held, settings: watch } of this.watches) {
      for (const key of held.keys()) {
        yield 2
        const open = breachOf(this.topics.all.get(key))
        // Another node may have got a later message.
        const isDue = open !== undefined && now - open.since >= watch.forMillis && (isSure || this.reported.has(key))
        const breach = isDue ? open : this.unreported.get(key)
        this.unreported.delete(key)
        found.count(watch, breach !== undefined)
        if (breach === undefined) continue
        reported.add(key)
        found.fail(this.failureOf(nameOfKey(key), watch, breach))
      }
    }
    for (const key of this.unreported.keys()) if (!this.topics.all.has(key)) this.unreported.delete(key)
    this.reported = reported
  }

  isInAlarm(key: string): boolean {
    return this.reported.has(key)
  }

  /** Takes the subject of an alert. */
  covers(subject: string): boolean {
    return this.watches.some(({ held, prefix, settings }) => {
      const suffix = subjectOfValue("", settings)
      return subject.endsWith(suffix) && held.has(prefix + subject.slice(0, -suffix.length))
    })
  }

  private failureOf(topic: string, watch: WatchSettings, { publisher, since, values }: Breach): Failure {
    const { node } = this
    const label = publisher === "" ? undefined : devicesOn(node).labels.find(publisher)?.display_name || undefined
    const id = shownId(publisher)
    const from = publisher === "" ? "" : ` from ${label === undefined ? id : `${label} (${id})`}`
    const condition = truncated(watch.when, longestCondition)
    const limit = watch.forMillis === 0 ? "" : ` for ${formatDuration(watch.forMillis)}`
    return {
      key: subjectOfValue(topic, watch),
      tenant: node.builtIn.tenants.keyOf(tenantOfTopic(topic) ?? ""),
      watch,
      state: "in_alarm",
      cause: "condition_met",
      since,
      // A tenant labels its own devices.
      name: (isOfTenant(publisher) ? undefined : label) ?? (watch.topics.includes(topic) ? topic : null),
      values: values || undefined,
      traits: () => publisher === "" ? [] : [{ by: "gateway", value: id }],
      message: () =>
        `The topic ${topic}${from} is in alarm since ${timeText(node, since)}${values && `: ${values}`}. ` +
        `The watch ${watch.name} looks for ${condition}${limit}.`
    }
  }
}

/** Returns true if a breach begins or goes on. Only one whose time is over needs the second condition to end. */
const lasts = ({ until, when }: ValueWatch, message: Message, isDue: boolean): boolean | string => {
  const holds = when.test(message)
  if (holds === true || !isDue || until === undefined) return holds
  const ends = until.test(message)
  return typeof ends === "string" ? ends : !ends
}
