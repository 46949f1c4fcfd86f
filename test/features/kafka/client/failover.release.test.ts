// `make test-kafka`: three real nodes of Kafka and our brokers fail under load, in both directions at once.
// Java's consumer counts. Nothing is lost, the first copies of each key are in order, and no aborted record arrives.
import * as fs from "node:fs"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { afterAll, beforeAll, describe, expect, it, onTestFailed, onTestFinished } from "vitest"
import { type ClusterNode, NodeFarm } from "../../../cluster/ClusterNode.ts"
import { Kafka, kafkaStartMillis, missingKafka } from "../../../support/Kafka.ts"
import { type Arrivals, arrivalsOf, compare, Publishers, Transactions } from "./Traffic.ts"

const partitions = 12
const patience = { timeout: 180_000, interval: 1_000 }

describe.skipIf(missingKafka !== undefined)("Kafka under load", { timeout: 900_000 }, () => {
  let kafka: Kafka
  // Kafka waits longer for a dead replica than the sink for its response. So the sink repeats batches that are in the log.
  const settings = { "broker.session.timeout.ms": 14_000 }
  beforeAll(async () => void (kafka = await Kafka.start({ nodes: 3, settings })), kafkaStartMillis)
  afterAll(() => kafka?.stop())

  /** Sink and source have their default settings. */
  const openScene = async () => {
    const [up, down] = await Promise.all([kafka.createTopic({ partitions }), kafka.createTopic({ partitions })])
    const [farm, publishers, transactions] = [new NodeFarm(), new Publishers(), new Transactions()]
    onTestFailed(() => farm.nodes.forEach(({ name, process }) => console.log(name, process.stderr.slice(-8_000))))
    onTestFinished(() => [publishers, transactions, farm].forEach((one) => one.close()))
    const file = path.join(farm.directory, "emqttd.toml")
    const brokers = JSON.stringify(kafka.brokers())
    fs.writeFileSync(
      file,
      `[message_rules.up]
       sql = 'SELECT * FROM "up/#"'
       sink = "kafka"
       [sinks.kafka]
       type = "kafka"
       brokers = ${brokers}
       topic = "${up}"
       [kafka_sources.down]
       brokers = ${brokers}
       topic = "${down}"
       group = "${down}"
       start = "beginning"
       start_wait = "0s"
       publish_topic = "down/\${key}"`
    )
    farm.args = ["--config", file]

    const inKafka = async (topic: string) => arrivalsOf(await kafka.consume(topic))
    const arrives = (sent: Arrivals, arrived: () => Arrivals | Promise<Arrivals>) =>
      expect.poll(async () => compare(sent, await arrived()).lost, patience).toBe(0)
    const lengthOf = (arrivals: Arrivals) => compare(arrivals, arrivals).sent

    /** Waits until messages from after this call have arrived in both directions. */
    const flows = async () => {
      const before = lengthOf(await inKafka(down))
      await delay(2_000)
      await arrives(publishers.acknowledged(), () => inKafka(up))
      await expect.poll(async () => lengthOf(await inKafka(down)), patience).toBeGreaterThan(before + 1_000)
      await arrives(await inKafka(down), () => transactions.received)
    }

    /** Ends the load, and returns the duplicates. */
    const verify = async (name: string) => {
      await flows()
      await Promise.all([publishers.finish(), transactions.finish()])
      // It shows when Kafka has written the marker of the last transaction.
      const last = Array.from(
        { length: partitions },
        (_, partition) => ({ key: "last", value: `${partition}`, partition })
      )
      await kafka.produce(down, last)
      await expect.poll(async () => (await inKafka(down)).get("last")?.length, patience).toBe(partitions)
      const committed = new Map(await inKafka(down))
      committed.delete("last")
      await arrives(publishers.acknowledged(), () => inKafka(up))
      await arrives(committed, () => transactions.received)
      const sum = async () => Object.values(await kafka.committed(down, down)).reduce((all, one) => all + one, 0)
      await expect.poll(sum, patience).toBe(await kafka.count(down))
      const [sink, source] = [
        compare(publishers.acknowledged(), await inKafka(up)),
        compare(committed, transactions.received)
      ]
      console.log(`${name}: ${JSON.stringify({ sink, source, aborted: transactions.aborted })}`)
      const clean = { lost: 0, foreign: 0, misplaced: 0 }
      expect({ sink, source }).toMatchObject({ sink: clean, source: clean })
      expect(transactions.aborted).toBeGreaterThan(0)
      return { sink: sink.doubled, source: source.doubled }
    }
    return { up, down, farm, publishers, transactions, flows, verify }
  }

  const withOneBroker = async () => {
    const scene = await openScene()
    let broker = await scene.farm.start("a@test")
    await scene.publishers.start(() => broker.port)
    await scene.transactions.start(kafka, scene.down, () => broker.port)
    await scene.flows()
    const crash = async () => {
      await broker.kill()
      broker = await scene.farm.start("a@test")
    }
    const ruleStatus = async () => (await broker.ctlInProcess("message-rules", "show", "up", "--json")).stdout
    return { ...scene, crash, ruleStatus }
  }

  /** Otherwise its failure would show nothing. */
  const expectToLead = async (node: number, topics: ReadonlyArray<string>) => {
    for (const topic of topics) expect((await kafka.describe(topic)).map(({ leader }) => leader)).toContain(node)
  }

  /** The leaders move once more, back to their preferred nodes. */
  const recover = async (topics: ReadonlyArray<string>) => {
    for (const topic of topics) {
      await expect.poll(async () => (await kafka.describe(topic)).every(({ inSync }) => inSync.length === 3), patience)
        .toBe(true)
    }
    await kafka.electLeaders()
  }

  const noDuplicates = { sink: 0, source: 0 }

  it("a leader is killed", async ({ task }) => {
    const { down, flows, up, verify } = await withOneBroker()
    await expectToLead(1, [up, down])
    await kafka.kill(1)
    await flows().finally(() => kafka.restart(1))
    await recover([up, down])
    expect(await verify(task.name)).toEqual(noDuplicates)
  })

  it("a leader freezes, and wakes after it was replaced", async ({ task }) => {
    const { down, flows, up, verify } = await withOneBroker()
    await expectToLead(2, [up, down])
    kafka.freeze(2)
    await flows().finally(() => kafka.thaw(2))
    await recover([up, down])
    expect(await verify(task.name)).toEqual(noDuplicates)
  })

  it("the partitions drop below the in-sync minimum", async ({ task }) => {
    const { down, ruleStatus, up, verify } = await withOneBroker()
    for (const topic of [up, down]) await kafka.configure(topic, { "min.insync.replicas": 3 })
    await kafka.kill(3)
    const isRefused = async () => await expect.poll(ruleStatus, patience).toContain("NOT_ENOUGH_REPLICAS")
    await isRefused().finally(() => kafka.restart(3))
    await recover([up, down])
    expect(await verify(task.name)).toEqual(noDuplicates)
  })

  it("our broker is killed, also while a leader is frozen", async ({ task }) => {
    const { crash, down, flows, up, verify } = await withOneBroker()
    for (let kills = 0; kills < 3; kills++) {
      await crash()
      await delay(1_000 + 500 * kills)
    }
    kafka.freeze(1)
    await delay(2_000).then(crash).then(flows).finally(() => kafka.thaw(1))
    await recover([up, down])
    await verify(task.name)
  })

  it("the node that reads is killed, another takes over, and the first returns", async ({ task }) => {
    const { down, farm, flows, publishers, transactions, verify } = await openScene()
    const first = await farm.start("a@test")
    const nodes = [
      first,
      await farm.start("b@test", "--cluster", first.address),
      await farm.start("c@test", "--cluster", first.address)
    ]
    const readerOf = async (node: ClusterNode): Promise<string> =>
      JSON.parse((await node.ctlInProcess("kafka-sources", "show", "down", "--json")).stdout).node
    for (const one of nodes) for (const { name } of nodes) if (name !== one.name) await one.linkedTo(name)
    await expect.poll(async () => new Set(await Promise.all(nodes.map(readerOf))).size, patience).toBe(1)
    const name = await readerOf(first)
    const [reader, other] = [nodes.find((one) => one.name === name), nodes.find((one) => one.name !== name)]
    if (reader === undefined || other === undefined) throw new Error(`${name} is no node of this test`)
    await publishers.start(() => other.port)
    await transactions.start(kafka, down, () => other.port, async () => {
      for (const one of nodes) await one.knowsRoutesOf(other)
    })
    await flows()
    await reader.kill()
    await flows()
    expect(await readerOf(other)).not.toBe(name)
    const returned = await farm.start(name, "--cluster-listen", reader.address, "--cluster", other.address)
    await returned.linkedTo(other.name)
    expect((await verify(task.name)).sink).toBe(0)
  })
})
