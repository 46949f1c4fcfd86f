// Load in both directions for failover.release.test.ts. Each key counts up, so gaps, duplicates and a wrong order all show.
import { MqttClient } from "mqtt"
import * as net from "node:net"
import { setTimeout as delay } from "node:timers/promises"
import type { ConsumedRecord, Kafka } from "../../../support/Kafka.ts"

const keys = Array.from({ length: 60 }, (_, index) => `k${index}`)

/** The values of each key, as they have arrived. */
export type Arrivals = ReadonlyMap<string, ReadonlyArray<string>>

export const arrivalsOf = (records: ReadonlyArray<ConsumedRecord>): Arrivals =>
  new Map(
    Array.from(
      Map.groupBy(records, ({ key }) => String(key)),
      ([key, some]) => [
        key,
        some.map(({ value }) => String(value))
      ]
    )
  )

/** `misplaced` counts the first copies that are not where they were sent. */
export const compare = (sent: Arrivals, arrived: Arrivals) => {
  const counts = { sent: 0, lost: 0, foreign: 0, misplaced: 0, doubled: 0 }
  for (const key of new Set([...sent.keys(), ...arrived.keys()])) {
    const [wanted, all] = [sent.get(key) ?? [], arrived.get(key) ?? []]
    const [known, firsts] = [new Set(wanted), new Set(all)]
    const common = wanted.filter((value) => firsts.has(value))
    counts.sent += wanted.length
    counts.lost += wanted.length - common.length
    counts.foreign += firsts.size - common.length
    counts.misplaced += [...firsts].filter((value) =>
      known.has(value)
    ).filter((value, at) => value !== common[at]).length
    counts.doubled += all.length - firsts.size
  }
  return counts
}

/** It reconnects to the port of that moment, and sends again what was not acknowledged. */
const connect = async (clientId: string, port: () => number): Promise<MqttClient> => {
  const client = new MqttClient(() => net.connect({ port: port(), host: "127.0.0.1", noDelay: true }), {
    clientId,
    protocolVersion: 5,
    clean: false,
    reconnectPeriod: 200,
    properties: { sessionExpiryInterval: 3_600 }
  })
  // The tests kill its broker.
  client.on("error", () => {})
  await new Promise((resolve) => client.once("connect", resolve))
  return client
}

/** One MQTT client for each key publishes to up/KEY. */
export class Publishers {
  private readonly values = new Map(keys.map((key) => [key, [] as Array<string>]))
  private clients: ReadonlyArray<MqttClient> = []
  private running: Promise<unknown> = Promise.resolve()
  private isOver = false

  async start(port: () => number): Promise<void> {
    this.clients = await Promise.all(keys.map((key) => connect(key, port)))
    this.running = Promise.all(this.clients.map(async (client, index) => {
      const key = keys[index] ?? ""
      const values = this.values.get(key) ?? []
      while (!this.isOver) {
        await client.publishAsync(`up/${key}`, `${values.length}`, { qos: 1 })
        values.push(`${values.length}`)
        await delay(30)
      }
    }))
  }

  /** What the broker has acknowledged until now. */
  acknowledged(): Arrivals {
    return structuredClone(this.values)
  }

  /** Waits for the last acknowledgements. */
  async finish(): Promise<void> {
    this.isOver = true
    await this.running
  }

  close(): void {
    this.isOver = true
    for (const client of this.clients) client.end(true)
  }
}

/** Java's producer writes transactions, and aborts each third. One MQTT client with a session subscribes to down/#. */
export class Transactions {
  readonly received = new Map(keys.map((key) => [key, [] as Array<string>]))
  aborted = 0
  private subscriber: MqttClient | undefined
  private running: Promise<unknown> = Promise.resolve()
  private isOver = false

  async start(kafka: Kafka, topic: string, port: () => number, whenRouted = async () => {}): Promise<void> {
    this.subscriber = await connect("subscriber", port)
    this.subscriber.on("message", (name, payload) => this.received.get(name.slice("down/".length))?.push(`${payload}`))
    await this.subscriber.subscribeAsync("down/#", { qos: 1 })
    await whenRouted()
    this.running = this.produce(kafka, topic)
  }

  async finish(): Promise<void> {
    this.isOver = true
    await this.running
  }

  close(): void {
    this.isOver = true
    this.subscriber?.end(true)
  }

  private async produce(kafka: Kafka, topic: string): Promise<void> {
    for (let round = 0; !this.isOver; round++) {
      const records = [0, 1, 2].flatMap((part) => keys.map((key) => ({ key, value: `${round}.${part}` })))
      const transaction = round % 3 === 2 ? "abort" : "commit"
      // A transaction may fail in a failover. Java's consumer decides what has been committed.
      const isDone = await kafka.produce(topic, records, { transaction, compression: "lz4" }).then(
        () => true,
        () => false
      )
      if (isDone && transaction === "abort") this.aborted++
      await delay(50)
    }
  }
}
