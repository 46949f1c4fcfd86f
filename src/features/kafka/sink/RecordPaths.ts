// The sink's half of the protection against loops with a Kafka source (mqtt/kafkaPath.ts).
import { Effect } from "effect"
import { catching } from "../../../base/std/errors.ts"
import { crossingOf, isLoop, pathText } from "../../../mqtt/kafkaPath.ts"
import { type Envelope, type SinkHost, Unfit } from "../../messageRules/index.ts"
import type { KafkaClient } from "../client/KafkaClient.ts"
import type { KafkaFailed } from "../client/KafkaFailed.ts"

export class RecordPaths {
  private readonly client: KafkaClient
  private readonly topicFor: (result: Envelope) => string
  private readonly host: SinkHost
  private broker = ""
  private clusterId = ""
  /** Most records have the same path. */
  private last = { topic: "", text: "" }

  constructor(client: KafkaClient, topicFor: RecordPaths["topicFor"], host: SinkHost) {
    this.client = client
    this.topicFor = topicFor
    this.host = host
  }

  /** Call this before each batch. Only the first call asks Kafka. */
  prepare(timeoutMillis: number): Effect.Effect<void, KafkaFailed> {
    return Effect.map(this.client.metadata([], { maxAgeMillis: Infinity, timeoutMillis }), ({ clusterId }) => {
      this.clusterId = clusterId
      this.broker = this.host.brokerName?.() ?? "-"
      this.last = { topic: "", text: "" }
    })
  }

  readonly isLoop = (result: Envelope): boolean => {
    if (result.crossed === undefined) return false
    const topic = catching(Unfit, () => this.topicFor(result))
    return typeof topic === "string" && isLoop(result.crossed, crossingOf(this.clusterId, topic))
  }

  /** The header of a record for this topic. */
  readonly textOf = ({ crossed }: Envelope, topic: string): string => {
    if (crossed === undefined && topic === this.last.topic) return this.last.text
    const text = pathText({ broker: this.broker, crossed: [...crossed ?? [], crossingOf(this.clusterId, topic)] })
    if (crossed === undefined) this.last = { topic, text }
    return text
  }
}
