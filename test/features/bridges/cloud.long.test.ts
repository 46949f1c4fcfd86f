// Bridges to a remote broker with the limits of a cloud service: the bridge respects them, and a message that the
// remote broker never takes does not stop the others.
import { afterEach, describe, expect, it } from "vitest"
import { MqttClient, type Version } from "../../product/e2e/support/MqttClient.ts"
import { bridgeSettings, type Mapping } from "./support/bridgeSettings.ts"
import { CloudBroker, type CloudRules } from "./support/CloudBroker.ts"
import { Relay } from "../../support/Relay.ts"
import { RestartedBroker } from "./support/RestartedBroker.ts"

const client: Version = { name: "5", level: 5 }
const everything: ReadonlyArray<Mapping> = [{ filter: "out/#", direction: "out" }]
const tooDeep = "out/2/3/4/5/6/7/8/9"

let stops: Array<() => Promise<void>> = []
afterEach(async () => {
  await MqttClient.closeAll()
  for (const stop of stops.toReversed()) await stop()
  stops = []
})

const start = async (
  rules: Partial<CloudRules>,
  options: { readonly mappings?: ReadonlyArray<Mapping>; readonly more?: ReadonlyArray<string> } = {}
) => {
  const remote = await CloudBroker.start(rules)
  stops.push(() => remote.stop())
  const link = await Relay.start(remote.port)
  stops.push(() => link.close())
  const { mappings = everything, more = [] } = options
  const broker = await RestartedBroker.start(
    "emqttd",
    bridgeSettings("emqttd", { name: "cloud", port: link.port, mappings, more })
  )
  stops.push(() => broker.stop())
  const publisher = await MqttClient.connect(broker.port, client)
  const publish = (topic: string, payload: string, qos: 0 | 1 | 2 = 1) =>
    publisher.client.publishAsync(topic, payload, { qos })
  return { remote, link, broker, publish }
}

const payloadsOf = ({ taken }: CloudBroker): ReadonlyArray<string> => taken.map(({ payload }) => payload)

/** Messages that the bridge has dropped, by reason. */
const dropped = (broker: RestartedBroker): unknown => {
  const { bridges }: { readonly bridges: ReadonlyArray<{ readonly dropped: unknown }> } = JSON.parse(
    broker.ctl("bridges", "list", "--json")
  )
  return bridges[0]?.dropped
}

const count = (text: string, pattern: RegExp): number => text.match(new RegExp(pattern, "g"))?.length ?? 0

describe("a remote broker that refuses messages", () => {
  it("responds with a reason code: the message is dropped, and the log names its topic once", async () => {
    const { broker, remote, publish } = await start({})
    for (const payload of ["1", "2", "3"]) {
      await publish(tooDeep, "never")
      await publish("out/a", payload)
    }
    await remote.until(({ taken }) => taken.length >= 3)
    expect(payloadsOf(remote)).toEqual(["1", "2", "3"])
    expect(remote.connects.length).toBe(1)
    expect(count(broker.log, /message dropped/)).toBe(1)
    expect(broker.log).toContain(tooDeep)
    expect(dropped(broker)).toMatchObject({ refused: 3 })
  })

  it("is asked for its limits: larger packets are never sent, and QoS 2 becomes QoS 1", async () => {
    const { broker, remote, publish } = await start({ maxPayloadBytes: 10_000 })
    await remote.until(({ connects }) => connects.length > 0)
    await publish("out/large", "x".repeat(20_000))
    await publish("out/large", "x".repeat(20_000))
    await publish("out/a", "small", 2)
    await remote.until(({ taken }) => taken.length >= 1)
    expect(remote.taken).toEqual([{ topic: "out/a", payload: "small", qos: 1, retain: false }])
    expect(remote.offences).toEqual([])
    expect(count(broker.log, /dropped.*out\/large/), broker.log).toBe(1)
    expect(dropped(broker)).toMatchObject({ too_large: 2 })
  })

  it.each(["3.1.1", "5"] as const)(
    "MQTT %s, closes the connection each time: the others still arrive",
    async (protocol) => {
      const version = protocol === "5" ? 5 : 4
      const { broker, remote, publish } = await start({ version, refuses: "by closing" }, {
        more: [`protocol = "${protocol}"`]
      })
      await publish("out/a", "before")
      await publish(tooDeep, "never")
      for (const payload of ["1", "2", "3", "4"]) await publish("out/a", payload)
      await publish(tooDeep, "never")
      await publish("out/a", "5")
      await remote.until(({ taken }) => taken.some(({ payload }) => payload === "5"))
      expect([...new Set(payloadsOf(remote))]).toEqual(["before", "1", "2", "3", "4", "5"])
      expect(count(broker.log, /message dropped/)).toBe(1)
      expect(broker.log).toContain(tooDeep)
    }
  )
})

describe("the limits of a remote broker", () => {
  it("[MQTT-7.0.0-1] the bridge uses its Receive Maximum and does not exceed it", async () => {
    const { remote, publish } = await start({ receiveMaximum: 50, acknowledgeMillis: 50 })
    const payloads = Array.from({ length: 1_000 }, (_, index) => `${index}`)
    for (let first = 0; first < payloads.length; first += 100) {
      await Promise.all(payloads.slice(first, first + 100).map((payload) => publish("out/a", payload)))
    }
    await remote.until(({ taken }) => taken.length >= payloads.length)
    expect(payloadsOf(remote)).toEqual(payloads)
    expect(remote.offences).toEqual([])
    expect(remote.mostUnacknowledged).toBe(50)
  })

  it("[MQTT-7.0.0-1] the bridge follows its keep alive", async () => {
    const { remote } = await start({ serverKeepAliveSeconds: 1 })
    await remote.until(({ pings }) => pings >= 4)
    expect(remote.offences).toEqual([])
    expect(remote.connects.length).toBe(1)
  })
})

describe("the version of MQTT", () => {
  const versionsOf = ({ connects }: CloudBroker) => connects.map(({ protocolVersion }) => protocolVersion)

  it("a remote broker that refuses MQTT 5 is asked in 3.1.1", async () => {
    const { remote, publish } = await start({ version: 4 })
    await publish("out/a", "x")
    await remote.until(({ taken }) => taken.length > 0)
    // First as a bridge, then as any client.
    expect(versionsOf(remote)).toEqual([5, 4, 4])
  })

  it("a remote broker that only closes the connection at MQTT 5 is asked twice", async () => {
    const { remote, publish } = await start({ version: 4, knowsBridgeBit: true, isSilentAtOtherVersions: true })
    await publish("out/a", "x")
    await remote.until(({ taken }) => taken.length > 0)
    expect(versionsOf(remote)).toEqual([5, 4, 5, 4])
  })

  it("a remote broker that was away is asked in MQTT 5 again", async () => {
    const { link, remote, publish } = await start({})
    await remote.until(({ connects }) => connects.length > 0)
    let closed = 0
    // Each connection ends at its CONNECT, as behind a proxy without a broker.
    link.breaksAt = (_, direction) => direction === "up" && closed < 4 && closed++ < 4
    link.refuse()
    link.restore()
    await publish("out/a", "x")
    await remote.until(({ taken }) => taken.length > 0)
    expect(closed).toBe(4)
    expect(versionsOf(remote)).toEqual([5, 5])
  })
})

describe("a message is not dropped", () => {
  const payloads = Array.from({ length: 30 }, (_, index) => `${index}`)

  it("while the link breaks behind each CONNACK", async () => {
    const { broker, link, remote, publish } = await start({})
    await remote.until(({ connects }) => connects.length > 0)
    let breaks = 0
    link.breaksAt = (chunk, direction) => direction === "up" && (chunk[0] ?? 0) >> 4 !== 1 && breaks++ < 12
    for (const payload of payloads) await publish("out/a", payload)
    await remote.until(({ taken }) => taken.length >= payloads.length)
    expect(breaks).toBeGreaterThan(12)
    expect(payloadsOf(remote), broker.log).toEqual(payloads)
  })

  it("while the remote broker is silent", async () => {
    const { broker, remote, publish } = await start({}, { more: [`answer_timeout = "1s"`] })
    remote.isStuck = true
    for (const payload of payloads) await publish("out/a", payload)
    await remote.until(({ connects }) => connects.length >= 7)
    remote.isStuck = false
    await remote.until(({ taken }) => taken.length >= payloads.length)
    expect(payloadsOf(remote), broker.log).toEqual(payloads)
  })
})
