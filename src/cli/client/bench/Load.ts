// Makes the traffic of `emqttd bench` and counts what arrives. Without a rate it is a closed loop: a publisher sends
// the next message when the broker has delivered an earlier one. So queues stay short, and latencies are meaningful.
// Invariant: `expected` counts a message once for each subscriber of its topic.
import { performance } from "node:perf_hooks"
import type { BrokerAccess } from "../../../manage/mqttClient/BrokerAccess.ts"
import { BrokerClient } from "../../../manage/mqttClient/BrokerClient.ts"
import { BrokerFailed, reasonText } from "../../../manage/mqttClient/BrokerFailed.ts"
import { messageOf } from "../../../manage/mqttClient/messageOf.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { ProtocolVersion, QoS } from "../../../mqtt/Packet.ts"
import type { ReceivedPublish } from "../../../mqtt/ReceivedPublish.ts"

export interface LoadRequest {
  readonly broker: BrokerAccess
  readonly version: ProtocolVersion
  readonly clients: number
  readonly publishers: number
  readonly topics: number
  readonly qos: QoS
  readonly sizeBytes: number
  /** The messages per second of all publishers together. Undefined means as fast as the broker delivers. */
  readonly rate: number | undefined
}

interface Topic {
  readonly name: string
  readonly publishers: Array<Publisher>
  subscribers: number
  /** Deliveries that have not arrived yet. */
  outstanding: number
  received: number
  receivedBefore: number
  next: number
}

interface Publisher {
  readonly client: BrokerClient
  readonly topic: Topic
  readonly message: Message
  /** The part of the payload that holds the send time. */
  readonly payload: Buffer
  /** Messages without an acknowledgement. */
  open: number
}

/** Messages of a publisher that are under way at a time. */
const underWay = 20
const connectsAtOnce = 50
const tickMillis = 2
const turnMillis = 5

export class Load {
  readonly latencies = new Latencies()
  sent = 0
  expected = 0
  received = 0
  refused = 0
  /** Connections that ended before they should. */
  lost = 0
  readonly failures: Array<BrokerFailed> = []
  private readonly request: LoadRequest
  private readonly all: Array<BrokerClient> = []
  private readonly topics: ReadonlyArray<Topic>
  private readonly publishers: Array<Publisher> = []
  private readonly run = crypto.randomUUID().slice(0, 8)
  private readonly timers: Array<ReturnType<typeof setInterval>> = []
  private isPublishing = false
  private next = 0

  constructor(request: LoadRequest) {
    this.request = request
    this.topics = Array.from({ length: request.topics }, (_, index) => ({
      name: `emqttd-bench/${this.run}/${index}`,
      publishers: [],
      subscribers: 0,
      outstanding: 0,
      received: 0,
      receivedBefore: 0,
      next: 0
    }))
  }

  get connections(): number {
    return this.all.length
  }

  /** Failures are counted. Rejects if no client can connect. */
  async connect(): Promise<void> {
    for (let from = 0; from < this.request.clients; from += connectsAtOnce) {
      const count = Math.min(connectsAtOnce, this.request.clients - from)
      await Promise.all(
        Array.from({ length: count }, async (_, index) => {
          try {
            await this.connectOne(from + index)
          } catch (error) {
            if (!(error instanceof BrokerFailed)) throw error
            this.failures.push(error)
          }
        })
      )
      if (this.all.length === 0 && this.failures[0] !== undefined) throw this.failures[0]
    }
  }

  start(): void {
    this.isPublishing = true
    const { rate } = this.request
    if (rate === undefined) {
      for (const topic of this.topics) this.refill(topic)
      this.timers.push(setInterval(() => this.forgetLost(), 1_000))
      return
    }
    const startedAt = performance.now()
    this.timers.push(setInterval(() => {
      const now = performance.now()
      const due = Math.floor(rate * (now - startedAt) / 1000)
      for (let blocked = 0; this.sent < due && blocked < this.publishers.length;) {
        // Messages that arrive must not wait, or their latency is wrong.
        if (performance.now() - now > turnMillis) break
        const publisher = this.publishers[this.next++ % this.publishers.length]
        if (publisher === undefined || !this.publish(publisher)) blocked++
        else blocked = 0
      }
    }, tickMillis))
  }

  stopPublishing(): void {
    this.isPublishing = false
    for (const timer of this.timers) clearInterval(timer)
  }

  async close(): Promise<void> {
    await Promise.all(this.all.map((client) => client.close()))
  }

  private async connectOne(index: number): Promise<void> {
    const { broker, publishers, qos, sizeBytes, topics, version } = this.request
    const topic = this.topics[index % topics]
    if (topic === undefined) return
    const session = {
      version,
      clientId: `bench-${this.run}-${index}`,
      cleanStart: true,
      keepAliveSeconds: 60,
      will: undefined,
      properties: []
    }
    const client = await BrokerClient.connect(broker, session, {
      onDelivery: (delivery) => this.onDelivery(topic, delivery),
      onLost: () => this.lost++
    })
    const [code = 0] = await client.subscribe({ topicFilters: [topic.name], qos, options: 0, properties: [] })
    if (code >= 0x80) {
      void client.close()
      throw new BrokerFailed(`the broker refuses the subscription to ${topic.name}: ${reasonText(code)}`)
    }
    this.all.push(client)
    topic.subscribers++
    if (index >= publishers) return
    const message = messageOf({
      topic: topic.name,
      payload: Buffer.alloc(sizeBytes),
      qos,
      retain: false,
      properties: []
    })
    const publisher: Publisher = { client, topic, message, payload: message.payload, open: 0 }
    topic.publishers.push(publisher)
    this.publishers.push(publisher)
  }

  private onDelivery(topic: Topic, { payload }: ReceivedPublish): void {
    this.received++
    topic.received++
    topic.outstanding--
    this.latencies.add(performance.now() - payload.readDoubleBE(0))
    if (this.isPublishing && this.request.rate === undefined) this.refill(topic)
  }

  private refill(topic: Topic): void {
    const { publishers, subscribers } = topic
    const most = underWay * subscribers * publishers.length
    for (let blocked = 0; topic.outstanding < most && blocked < publishers.length;) {
      const publisher = publishers[topic.next++ % publishers.length]
      if (publisher === undefined || !this.publish(publisher)) blocked++
      else blocked = 0
    }
  }

  /** False if this publisher has to wait for the broker. */
  private publish(publisher: Publisher): boolean {
    const { client, message, payload, topic } = publisher
    if (client.isBehind || publisher.open >= client.receiveMaximum) return false
    payload.writeDoubleBE(performance.now(), 0)
    this.sent++
    this.expected += topic.subscribers
    topic.outstanding += topic.subscribers
    const isAcknowledged = message.qos > 0
    if (isAcknowledged) publisher.open++
    client.publish(message, 0).then((code) => {
      if (code >= 0x80) this.refused++
      if (!isAcknowledged) return
      publisher.open--
      if (this.isPublishing && this.request.rate === undefined) this.refill(topic)
    }, () => {})
    return true
  }

  /** If nothing arrived on a topic for a second, its missing messages count as lost. So the publishers stop waiting. */
  private forgetLost(): void {
    for (const topic of this.topics) {
      if (topic.received === topic.receivedBefore) topic.outstanding = 0
      topic.receivedBefore = topic.received
      this.refill(topic)
    }
  }
}

const growth = Math.log(1.02)
/** From 1 µs to about 20 minutes. */
const buckets = 1_060

/** A histogram with logarithmic buckets, so that memory is constant and percentiles are exact to 2 %. */
export class Latencies {
  count = 0
  /** In milliseconds, like all times in this class. */
  highest = 0
  private readonly counts = new Uint32Array(buckets)

  add(millis: number): void {
    this.count++
    if (millis > this.highest) this.highest = millis
    const bucket = millis <= 0.001 ? 0 : Math.min(Math.ceil(Math.log(millis * 1000) / growth), buckets - 1)
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1
  }

  /** The latency that this share of all messages does not exceed. 0 if there are none. */
  percentile(share: number): number {
    const wanted = Math.ceil(this.count * share)
    let seen = 0
    for (let bucket = 0; bucket < buckets; bucket++) {
      seen += this.counts[bucket] ?? 0
      if (seen >= wanted && seen > 0) return Math.min(Math.exp(bucket * growth) / 1000, this.highest)
    }
    return 0
  }
}
