// Turns payloads of Sparkplug B into JSON for `emqttd sub`, with the names of the births that it has seen. A birth that
// the user has not subscribed to is not printed, and names no message that is older than itself.
import { writeJson } from "../../base/platform/json/writeJson.ts"
import type { Warn } from "../../base/terminal/StandardOutput.ts"
import { Births } from "../../broker/publish/Births.ts"
import { unpackSparkplug } from "../../broker/publish/unpackSparkplug.ts"
import { decodeSparkplug, type SparkplugPayload } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import type { MetricNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { ProtobufError, ValueCount } from "../../mqtt/sparkplug/readProtobuf.ts"
import { birthFiltersOf, certificateOf, sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { matches, parseSharedFilter } from "../../mqtt/Topic.ts"
import { covers } from "../../mqtt/topicRelations.ts"

const birthsMemory = 256 * 1024 * 1024
/** Nobody else waits for this program, so it takes more values than the broker. */
const maxValues = 10_000_000

const decoded = (payload: Buffer, names?: MetricNames) =>
  decodeSparkplug(unpackSparkplug(payload), names, new ValueCount(maxValues))

const timeOf = (payload: SparkplugPayload | ProtobufError): number | undefined =>
  payload instanceof ProtobufError || payload.timestamp === undefined ? undefined : Number(payload.timestamp)

export class SparkplugPrinting {
  /** The further subscriptions that bring births, and their retained copies. */
  readonly birthFilters: ReadonlyArray<string>
  private readonly filters: ReadonlyArray<string>
  private readonly births: Births
  private readonly warn: Warn
  private hasMissedBirth = false

  /** `topicFilters` are the subscriptions whose births it asks for. */
  constructor(topicFilters: ReadonlyArray<string>, warn: Warn) {
    this.filters = topicFilters.map((one) => parseSharedFilter(one)?.filter ?? one)
    const births = this.filters.filter((filter) => !filter.startsWith("$")).flatMap(birthFiltersOf)
    this.birthFilters = [...new Set([...births.map(certificateOf), ...births])]
      .filter((wanted) => !this.filters.some((filter) => covers(filter, wanted)))
    this.warn = warn
    this.births = new Births({
      maxBytes: () => birthsMemory,
      onForgotten: (topic) => warn(`there are too many births of Sparkplug B, so ${topic} is forgotten`),
      onUnreadable: (topic, { message }) => warn(`the birth on topic ${topic} gives no names: ${message}`)
    })
  }

  /** Call it for each message. Returns false if the message has come only for its names. */
  note(topic: string, payload: Buffer): boolean {
    const { birthTopic, isBirth } = sparkplugTopic(topic) ?? {}
    if (birthTopic === undefined || !isBirth) return true
    const matchesTopic = (filter: string) => matches(filter, topic)
    const isWanted = !this.birthFilters.some(matchesTopic) || this.filters.some(matchesTopic)
    // A birth from another subscription may overtake stored messages.
    this.births.remember(birthTopic, payload, isWanted ? 0 : timeOf(decoded(payload)) ?? 0)
    return isWanted
  }

  /** Other payloads stay as they are. */
  payloadOf(topic: string, payload: Buffer): Buffer {
    const { birthTopic, isBirth } = sparkplugTopic(topic) ?? {}
    if (birthTopic === undefined || payload.length === 0) return payload
    const birth = isBirth ? undefined : this.births.of(birthTopic)
    const named = decoded(payload, birth?.names)
    const result = (timeOf(named) ?? Infinity) < (birth?.at ?? 0) ? decoded(payload) : named
    if (result instanceof ProtobufError) {
      this.warn(`the payload on topic ${topic} cannot be read as Sparkplug B: ${result.message}`)
      return payload
    }
    if (result.metrics.some(({ name }) => name === undefined)) this.missedBirth(birthTopic)
    return Buffer.from(writeJson(result))
  }

  private missedBirth(birthTopic: string): void {
    if (this.hasMissedBirth) return
    this.hasMissedBirth = true
    this.warn(
      `metrics have no names until a birth comes on ${birthTopic}. ` +
        "--sparkplug gets the last birth from a broker with sparkplug.retain_births = true"
    )
  }
}
