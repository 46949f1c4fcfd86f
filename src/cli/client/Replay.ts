// `emqttd sub --since`: makes the topic filters that read a stream, and understands the broker's responses and notices.
// A history that is refused or incomplete never ends with exit code 0.
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import type { Warn } from "../../base/terminal/StandardOutput.ts"
import { isNotice } from "../../broker/session/streams/notices.ts"
import { lossText } from "../../broker/stream/reading/LogSource.ts"
import { isStreamFilter, maxLast, parseStart, parseTime, startForms } from "../../broker/stream/streamFilter.ts"
import type { BrokerClient } from "../../manage/mqttClient/BrokerClient.ts"
import { reasonText } from "../../manage/mqttClient/BrokerFailed.ts"
import { Property } from "../../mqtt/Properties.ts"
import type { PropertyList } from "../../mqtt/propertyList.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { birthFiltersOf } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { parseSharedFilter } from "../../mqtt/Topic.ts"
import { UsageError } from "./ClientArguments.ts"

/** After this time without a message, the client checks whether the broker has streams at all. */
const silenceMillis = 1_000
/** A broker with streams refuses this name. Any other broker takes it for an ordinary topic. */
const probe = "$stream/(test for streams)"

export const hasStreams = async (client: BrokerClient): Promise<boolean> => {
  const [code = 0] = await client.subscribe({ topicFilters: [probe], qos: 0, options: 0, properties: [] })
  if (code < 0x80) await client.unsubscribe([probe], [])
  return code >= 0x80
}

const advice = "A table [streams.NAME] in the settings of the broker keeps the history of topics"

/** A topic filter cannot have the + of a time zone. An age stays as it is, so the clock of the broker counts. */
const inFilter = (text: string): string => text.includes("+") ? new Date(parseTime(text, 0) ?? 0).toISOString() : text

const rangeOf = (since: string, until: string | undefined): string => {
  const now = Date.now()
  const start = parseStart(since, now)
  if (start === undefined) throw new UsageError(`--since ${since}: expected ${startForms}`)
  if (until === undefined) return inFilter(since)
  const end = parseTime(until, now)
  if (end === undefined) throw new UsageError(`--until ${until}: expected now, an age, an ISO time or a Unix time`)
  if (start._tag === "Since" && start.since > end) {
    throw new UsageError(`--since ${since} is later than --until ${until}`)
  }
  return `${inFilter(since)}..${inFilter(until)}`
}

/** When the broker received a message, in ms since 1970. Its own user property `ts` follows those of the publisher. */
export const keptAt = (properties: PropertyList): number | undefined => {
  const timestamps = properties.flatMap(([identifier, value]) =>
    identifier === Property.UserProperty && Array.isArray(value) && value[0] === "ts" ? Number(value[1]) / 1000 : []
  )
  return timestamps.findLast(Number.isFinite)
}

export class Replay {
  readonly topicFilters: ReadonlyArray<string>
  private readonly topics: ReadonlyArray<string>
  private readonly warn: Warn
  /** The subscriptions whose range has not ended. */
  private readonly open: Set<string>
  private hasHeard = false
  /** False once the broker has reported a gap. */
  isComplete = true

  /** Throws a UsageError. */
  constructor(topics: ReadonlyArray<string>, since: string, until: string | undefined, warn: Warn) {
    const prefixed = topics.find((topic) => isStreamFilter(topic) || parseSharedFilter(topic)?.filter !== topic)
    if (prefixed !== undefined) {
      throw new UsageError(`-t ${prefixed}: --since and --until need a filter without a prefix`)
    }
    const range = rangeOf(since, until)
    this.topics = topics
    this.topicFilters = topics.map((topic) => `$s/${range}/${topic}`)
    this.open = new Set(this.topicFilters)
    this.warn = warn
  }

  /** Undefined until all ranges have ended. */
  get exitCode(): number | undefined {
    return this.open.size > 0 ? undefined : this.isComplete ? 0 : 1
  }

  /** Takes the codes of SUBACK. Returns false, and says why, if the broker does not replay all topics. */
  async isGranted(client: BrokerClient, codes: ReadonlyArray<number>): Promise<boolean> {
    for (const [index, code] of codes.entries()) {
      if (code >= 0x80) this.warn(refusalText(this.topics[index] ?? "", code))
    }
    if (codes.some((code) => code >= 0x80)) return false
    await new Promise((resolve) => setTimeout(resolve, silenceMillis).unref())
    if (this.hasHeard || await hasStreams(client)) return true
    await client.unsubscribe(this.topicFilters, [])
    this.warn(`no stream keeps ${this.topics.join(" or ")}: the broker has no streams. ${advice}`)
    return false
  }

  /** Call it for each message. Returns true if it is a notice of the broker, which must not be printed. */
  takeNotice(topic: string, payload: Buffer): boolean {
    this.hasHeard = true
    if (!isNotice(topic)) return false
    const { cause, event, kept_by = [], missing = [], node, stream, subscription } = Object(
      readRoundedJson(payload.toString())
    )
    const gaps: ReadonlyArray<string> = event === "end" || event === "moved"
      ? missing.map((absent: string) => `the messages of ${absent} are missing, because this node does not respond`)
      : event === "removed"
      ? [`stream ${stream} does not keep the topics of ${subscription} any more`]
      : [`some messages of stream ${stream} on ${node} ${lossText({ cause, reason: event })}, and are missing here`]
    for (const gap of gaps) this.warn(gap)
    if (gaps.length > 0) this.isComplete = false
    if (event === "end" || (event === "removed" && kept_by.length === 0)) this.open.delete(subscription)
    return true
  }
}

const refusalText = (topic: string, code: number): string => {
  if (code === ReasonCode.TopicFilterInvalid) return `no stream keeps ${topic}, or several keep a part of it. ${advice}`
  // MQTT 3.1.1 has one code for all refusals.
  if (code === ReasonCode.UnspecifiedError) return `no stream keeps ${topic}, or this client may not read it. ${advice}`
  return `the broker refuses the history of ${topic}: ${reasonText(code)}`
}

interface Birth {
  readonly topic: string
  readonly payload: Buffer
  readonly time: number
}

/**
 * Gets the births of Sparkplug B from a stream for `emqttd sub --since --sparkplug`, before the history itself. Old
 * messages need the births of their time, which mostly lie before the range.
 */
export class KeptBirths {
  private readonly topicFilters: ReadonlyArray<string>
  /** After `read`, the oldest comes last. */
  private readonly births: Array<Birth> = []
  private ends = 0
  private onEnd: (() => void) | undefined

  constructor(topics: ReadonlyArray<string>) {
    this.topicFilters = [...new Set(topics.flatMap(birthFiltersOf))].map((one) => `$s/last${maxLast}..now/${one}`)
  }

  /** The session must have no other subscription yet. A refusal shows later, as metrics without names. */
  async read(client: BrokerClient): Promise<void> {
    const { topicFilters } = this
    if (topicFilters.length === 0 || !(await hasStreams(client))) return
    this.onEnd = () => {}
    const codes = await client.subscribe({ topicFilters, qos: 0, options: 0, properties: [] })
    const granted = codes.filter((code) => code < 0x80).length
    while (this.ends < granted) await new Promise<void>((resolve) => this.onEnd = resolve)
    this.onEnd = undefined
    this.births.sort((one, other) => one.time - other.time).reverse()
    await client.unsubscribe(topicFilters, [])
  }

  /** Call it for each message. Returns true if the message has come for `read`. */
  take(topic: string, payload: Buffer, time: number): boolean {
    if (this.onEnd === undefined) return false
    if (!isNotice(topic)) this.births.push({ topic, payload: Buffer.from(payload), time })
    else if (topic.endsWith("/end")) this.ends++
    this.onEnd()
    return true
  }

  /** Gives each birth once, in their order. */
  *upTo(time: number): Iterable<Birth> {
    for (let birth = this.births.at(-1); birth !== undefined && birth.time <= time; birth = this.births.at(-1)) {
      this.births.pop()
      yield birth
    }
  }
}
