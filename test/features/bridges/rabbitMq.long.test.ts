// Bridges to a real RabbitMQ, which has no QoS 2: each version and QoS, in both directions, and through restarts.
import { connect as connectTo, type MqttClient } from "mqtt"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { bridgeClientId } from "../../../src/config/sessionIds.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { missingRabbitMq, RabbitMq } from "../../support/RabbitMq.ts"
import { releaseOnly } from "../../support/releaseCheck.ts"

const bridges = (["3.1.1", "5"] as const).flatMap((protocol) =>
  ([0, 1, 2] as const).map((qos) => ({ name: `v${protocol[0]}q${qos}`, protocol, qos }))
)
const reliable = bridges.filter(({ qos }) => qos > 0)
/** Not UTF-8, and fewer than the 200 messages with QoS 0 that RabbitMQ lets wait. */
const payloads = Array.from({ length: 150 }, (_, number) => Buffer.of(0xff, 0, number))

describe("bridges to RabbitMQ", releaseOnly, () => {
  const received = new Map<string, Array<Buffer>>()
  let rabbit: RabbitMq
  let first: InnerBroker
  let broker: InnerBroker
  let here: MqttClient
  let there: MqttClient

  const connect = async (port: number, filter: string) => {
    const client = connectTo(`mqtt://127.0.0.1:${port}`, { clientId: "test", clean: false, reconnectPeriod: 0 })
    client.on("message", (topic, payload) => received.set(topic, [...received.get(topic) ?? [], payload]))
    await client.subscribeAsync(filter, { qos: 1 })
    return client
  }
  const connectHere = async () => here = await connect(broker.broker.addresses[0].port, "in/#")
  const connectThere = async () => there = await connect(rabbit.port, "out/#")
  const send = (topic: string) =>
    Promise.all(
      payloads.map((one) =>
        topic.startsWith("out/")
          ? here.publishAsync(topic, one, { qos: 2 })
          : there.publishAsync(topic, one, { qos: 1 })
      )
    )
  const arrive = async (topic: string) => {
    await eventually(`all of ${topic} arrives`, () => received.get(topic)?.length >= payloads.length)
    expect(received.get(topic), topic).toEqual(payloads)
  }
  const carriesBothWays = async (name: string, round: string) => {
    await eventually(`${name} has subscribed`, async () => {
      await there.publishAsync(`in/${name}/${round}/probe`, "", { qos: 1 })
      return received.has(`in/${name}/${round}/probe`)
    })
    for (const topic of [`in/${name}/${round}`, `out/${name}/${round}`]) await send(topic).then(() => arrive(topic))
    await eventually(`nothing waits for ${name}`, () => broker.session(bridgeClientId(name, 0, "")).pending === 0)
  }

  beforeAll(async () => {
    if (missingRabbitMq !== undefined) throw new Error(missingRabbitMq)
    rabbit = await RabbitMq.make()
    await rabbit.start()
    broker = first = await startInnerBroker((settings) => ({
      ...settings,
      bridges: bridges.map(({ name, protocol, qos }) => {
        const topics = (["in", "out"] as const).map((direction) => ({
          filter: `${direction}/${name}/#`,
          direction,
          qos
        }))
        return bridgeSettings(name, `mqtt://127.0.0.1:${rabbit.port}`, topics, { protocol })
      })
    }))
    await Promise.all([connectHere(), connectThere()])
  })

  afterAll(async () => {
    await Promise.all([here?.endAsync(true), there?.endAsync(true), broker?.stop()])
    await Promise.all([first?.stop(), rabbit?.remove()])
  })

  it.each(bridges)("carry messages with MQTT $protocol and QoS $qos", ({ name }) => carriesBothWays(name, "first"))

  it("keep messages while RabbitMQ restarts, and log a lower QoS once", async () => {
    await there.endAsync()
    await rabbit.stop()
    for (const { name } of reliable) await send(`out/${name}/waiting`)
    await rabbit.start()
    await connectThere()
    for (const { name } of reliable) await arrive(`out/${name}/waiting`)
    for (const { name } of bridges) await carriesBothWays(name, "second")
    const warned = broker.lines.filter((line) => line.includes("takes messages with a lower QoS"))
    expect(warned.map((line) => /v\dq\d/.exec(line)[0]).sort()).toEqual(["v3q2", "v5q2"])
  })

  it("get the messages that RabbitMQ has kept while this broker restarts", async () => {
    await here.endAsync()
    await first.end()
    for (const { name } of reliable) await send(`in/${name}/waiting`)
    broker = await startInnerBroker(() => first.broker.services.settings)
    await connectHere()
    for (const { name } of reliable) await arrive(`in/${name}/waiting`)
    for (const { name } of bridges) await carriesBothWays(name, "third")
  })
})
