// Kafka in both directions, as docs/guides/kafka.md sets it up. A sink writes each message of a device to one topic, where
// Java's consumer counts. Java's producer writes commands for the devices of the tenants to another one.
import { setTimeout as delay } from "node:timers/promises"
import type { Kafka } from "../../support/Kafka.ts"
import type { Cluster } from "./Cluster.ts"
import type { Plant } from "./Plant.ts"

const publisher = "kafka"

export class KafkaLink {
  /** The error that has ended the traffic. */
  failure: string | undefined
  private readonly kafka: Kafka
  private readonly plant: Plant
  private readonly values: Array<string> = []
  private readonly offsets: Record<number, number> = {}
  private isRunning = true

  constructor(kafka: Kafka, plant: Plant) {
    this.kafka = kafka
    this.plant = plant
  }

  async switchOn(cluster: Cluster, tenants: ReadonlyArray<string>): Promise<void> {
    const { kafka, plant } = this
    for (const name of ["readings", "commands"]) await kafka.createTopic({ name, partitions: 3 })
    await cluster.set({
      "message_rules.readings.sql": `SELECT * FROM "#"`,
      "message_rules.readings.sink": "kafka",
      "sinks.kafka.type": "kafka",
      "sinks.kafka.brokers": kafka.brokers(),
      "sinks.kafka.topic": "readings",
      "kafka_sources.commands.brokers": kafka.brokers(),
      "kafka_sources.commands.topic": "commands",
      "kafka_sources.commands.publish_topic": "tenants/${headers.tenant}/${key}",
      "kafka_sources.commands.start": "beginning"
    })
    this.repeat(3_000, () => this.consume())
    const consumer = { name: "readings", tenant: "", qos: 1, payloads: this.values, wants: () => true } as const
    await plant.admit([{ ...consumer, owedFrom: Infinity }])
    this.repeat(500, () => this.produce(tenants))
  }

  stop(): void {
    this.isRunning = false
  }

  private repeat(pauseMillis: number, work: () => Promise<void>): void {
    const loop = async () => {
      for (; this.isRunning; await delay(pauseMillis)) await work()
    }
    loop().catch((error) => this.failure ??= `Kafka: ${error}`)
  }

  private async consume(): Promise<void> {
    for (const { offset, partition, value } of await this.kafka.consume("readings", this.offsets)) {
      this.values.push(`${value}`)
      this.offsets[partition] = offset + 1
    }
  }

  private async produce(tenants: ReadonlyArray<string>): Promise<void> {
    const batch = tenants.flatMap((tenant) =>
      Array.from({ length: 4 }, () => this.plant.record({ tenant, publisher, qos: 1 }))
    )
    await this.kafka.produce(
      "commands",
      batch.map(({ payload, tenant, topic }) => ({ key: topic, value: payload, headers: [["tenant", tenant]] }))
    )
    for (const message of batch) message.state = "acknowledged"
  }
}
