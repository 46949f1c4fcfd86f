// Bridges between emqttd and other brokers in both directions: MQTT 3.1.1 and 5, each QoS, prefixes, and retained
// messages. Mosquitto's bridge to emqttd has to work as well.
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { MqttClient, uniqueName, type Version } from "../../product/e2e/support/MqttClient.ts"
import { type BridgeOptions, bridgeSettings, type Mapping } from "./support/bridgeSettings.ts"
import { type Make, missing, RestartedBroker } from "./support/RestartedBroker.ts"

const pairs: ReadonlyArray<readonly [bridging: Make, remote: Make]> = [
  ["emqttd", "emqttd"],
  ["emqttd", "mosquitto"],
  ["mosquitto", "emqttd"]
]
const protocols = ["5", "3.1.1"] as const
const qualities = [0, 1, 2] as const
const client: Version = { name: "5", level: 5 }

const mappingsOf = (protocol: string): ReadonlyArray<Mapping> => [
  ...qualities.flatMap((qos) => [
    { filter: `${protocol}/out/${qos}/#`, direction: "out", qos } as const,
    { filter: `${protocol}/in/${qos}/#`, direction: "in", qos } as const
  ]),
  { filter: "site/#", direction: "out", localPrefix: `${protocol}/here/`, remotePrefix: `${protocol}/there/` },
  { filter: "site/#", direction: "in", localPrefix: `${protocol}/back/`, remotePrefix: `${protocol}/away/` }
]

interface Received {
  readonly topic: string
  readonly payload: string
  readonly qos: number
  readonly retain: boolean
}

describe.each(pairs)("a bridge of %s to %s", (bridging, make) => {
  const reason = missing(bridging) ?? missing(make)
  if (reason !== undefined) return it.skip(`not tested: ${reason}`)
  let near: RestartedBroker
  let far: RestartedBroker
  beforeAll(async () => {
    far = await RestartedBroker.start(make)
    const bridges = protocols.map((protocol): BridgeOptions => ({
      name: `v${protocol[0]}`,
      port: far.link.port,
      protocol,
      mappings: mappingsOf(protocol)
    }))
    near = await RestartedBroker.start(bridging, bridgeSettings(bridging, ...bridges))
  })
  afterEach(() => MqttClient.closeAll())
  afterAll(async () => {
    await near?.stop()
    await far?.stop()
  })

  const sides = (way: "out" | "in") => way === "out" ? { from: near, to: far } : { from: far, to: near }

  /** Publishes until the first message arrives: the bridge may not have subscribed yet. */
  const bridged = async (publisher: MqttClient, subscriber: MqttClient, topic: string): Promise<void> => {
    const arrived = subscriber.arrived.next()
    const sending = setInterval(() => publisher.client.publish(topic, "first", { qos: 1 }), 200)
    publisher.client.publish(topic, "first", { qos: 1 })
    await arrived.finally(() => clearInterval(sending))
  }

  const next = async (subscriber: MqttClient): Promise<Received> => {
    for (;;) {
      const { payload, qos, retain, topic } = await subscriber.arrived.next()
      if (payload !== "first") return { topic, payload, qos, retain }
    }
  }

  describe.each(protocols)("with MQTT %s", (protocol) => {
    it.each(["out", "in"] as const)("%s: each QoS arrives as the mapping allows", async (way) => {
      const { from, to } = sides(way)
      const publisher = await MqttClient.connect(from.port, client)
      const subscriber = await MqttClient.connect(to.port, client)
      for (const most of qualities) {
        const topic = `${protocol}/${way}/${most}/${uniqueName("a")}`
        await subscriber.client.subscribeAsync(topic, { qos: 2 })
        await bridged(publisher, subscriber, topic)
        for (const qos of qualities) {
          await publisher.client.publishAsync(topic, `QoS ${qos}`, { qos })
          const expected = { topic, payload: `QoS ${qos}`, qos: Math.min(qos, most), retain: false }
          expect(await next(subscriber)).toEqual(expected)
        }
      }
    })

    it.each(
      [["out", "here", "there"], ["in", "away", "back"]] as const
    )("%s: the prefix of one side takes the place of the other's", async (way, sent, received) => {
      const { from, to } = sides(way)
      const publisher = await MqttClient.connect(from.port, client)
      const subscriber = await MqttClient.connect(to.port, client)
      await subscriber.client.subscribeAsync(`${protocol}/#`, { qos: 2 })
      const name = uniqueName("a")
      await bridged(publisher, subscriber, `${protocol}/${sent}/site/${name}`)
      await publisher.client.publishAsync(`${protocol}/${sent}/site/${name}`, "x", { qos: 1 })
      expect(await next(subscriber)).toMatchObject({ topic: `${protocol}/${received}/site/${name}`, payload: "x" })
    })

    it.each(["out", "in"] as const)(
      "%s: a retained message is retained at the other side, and deleted",
      async (way) => {
        const { from, to } = sides(way)
        const publisher = await MqttClient.connect(from.port, client)
        const watcher = await MqttClient.connect(to.port, client)
        const topic = `${protocol}/${way}/1/${uniqueName("a")}`
        await watcher.client.subscribeAsync(topic, { qos: 1, rap: true })
        await bridged(publisher, watcher, topic)
        await publisher.client.publishAsync(topic, "kept", { qos: 1, retain: true })
        expect(await next(watcher)).toMatchObject({ payload: "kept", retain: true })
        const late = await MqttClient.connect(to.port, client)
        await late.client.subscribeAsync(topic, { qos: 1 })
        expect(await next(late)).toMatchObject({ payload: "kept", retain: true })
        await publisher.client.publishAsync(topic, "", { qos: 1, retain: true })
        expect(await next(watcher)).toMatchObject({ payload: "", retain: true })
        const later = await MqttClient.connect(to.port, client)
        await later.client.subscribeAsync(topic, { qos: 1 })
        await publisher.client.publishAsync(topic, "not retained", { qos: 1 })
        expect(await next(later)).toMatchObject({ payload: "not retained", retain: false })
      }
    )
  })

  if (bridging !== "emqttd") return
  it("what was published while the remote broker was dead arrives after it has come back", async () => {
    const publisher = await MqttClient.connect(near.port, client)
    const watcher = await MqttClient.connect(far.port, client)
    const topic = `5/out/1/${uniqueName("a")}`
    await watcher.client.subscribeAsync(topic, { qos: 1 })
    await bridged(publisher, watcher, topic)
    await far.kill()
    for (const payload of ["1", "2", "3"]) await publisher.client.publishAsync(topic, payload, { qos: 1, retain: true })
    await far.start()
    const late = await MqttClient.connect(far.port, client)
    await late.client.subscribeAsync(topic, { qos: 1 })
    // The subscriber may come after some of them. The last one is retained.
    for (;;) if ((await next(late)).payload === "3") break
  })
})
