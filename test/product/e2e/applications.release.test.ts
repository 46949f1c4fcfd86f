// Real Node-RED and real Zigbee2MQTT against a broker process with default settings, which is killed in between.
import mqtt from "mqtt"
import { describe, expect, it, onTestFinished } from "vitest"
import { StoredNode } from "../../cluster/StoredNode.ts"
import { eventually } from "../../support/eventually.ts"
import { needsNodeRed, NodeRed } from "../../support/NodeRed.ts"
import { needsZigbee2Mqtt, Zigbee2Mqtt } from "../../support/Zigbee2Mqtt.ts"

const [light, all] = ["home/hall/light", "home/#"]
const patient = { timeout: 120_000 }

/** A client with a persistent session. `heard` has its messages as "TOPIC PAYLOAD". */
const listen = async ({ port }: StoredNode, clientId: string, filter: string) => {
  const client = mqtt.connect(`mqtt://127.0.0.1:${port}`, { clientId, clean: false, reconnectPeriod: 200 })
  onTestFinished(() => void client.end(true))
  const heard: Array<string> = []
  // The client reconnects after the errors that the kill causes.
  client.on("error", () => {}).on("message", (topic, payload) => heard.push(`${topic} ${payload}`))
  await client.subscribeAsync(filter, { qos: 1 })
  return { client, heard }
}

const killAndStart = async (node: StoredNode): Promise<void> => {
  await node.stop("SIGKILL")
  await node.start(1)
}

describe.each([4, 5] as const)("with the protocol level %i", (protocolVersion) => {
  it("each node of Node-RED gets each message once, also after a kill of the broker", needsNodeRed, async () => {
    using node = await StoredNode.make()
    await node.start(1)
    const { client, heard } = await listen(node, "switch", "echo")
    // Node-RED subscribes in this order, so the retained message of the last filter tells that it is ready.
    const flows = new NodeRed({ port: node.port, protocolVersion }, [light, all, "ready"])
    await client.publishAsync("ready", "first", { qos: 1, retain: true })
    await client.publishAsync("home/door", "shut", { qos: 1, retain: true })
    flows.start()
    const isReady = (times: number) =>
      expect.poll(() => flows.messages.filter((one) => one === "ready first retained"), patient).toHaveLength(times)
    const switchLight = async (round: string) => {
      for (const qos of [0, 1, 2] as const) await client.publishAsync(light, `${round}${qos}`, { qos })
      await flows.hasGot(...switched(round))
      await expect.poll(() => heard.filter((one) => one === `echo ${round}2`).length, patient).toBeGreaterThan(1)
    }
    const switched = (round: string) => [0, 1, 2].flatMap((qos) => [`${light} ${round}${qos}`, `${all} ${round}${qos}`])
    await isReady(1)
    await switchLight("a")
    await killAndStart(node)
    await isReady(2)
    await switchLight("b")

    expect(flows.messages.filter((one) => !one.endsWith("retained")).sort()).toEqual(
      ["a", "b"].flatMap(switched).sort()
    )
    expect(flows.messages.filter((one) => one.includes("shut"))).toEqual(Array(2).fill(`${all} shut retained`))
  })

  it("Node-RED with a persistent session gets the messages of its absence", needsNodeRed, async () => {
    using node = await StoredNode.make()
    await node.start(1)
    const { client } = await listen(node, "switch", "echo")
    const session = { clientid: "flows", cleansession: false, autoUnsubscribe: false, sessionExpiry: 86_400 }
    const flows = new NodeRed({ port: node.port, protocolVersion, ...session }, [light, all, "ready"])
    await client.publishAsync("ready", "first", { qos: 1, retain: true })
    flows.start()
    await flows.hasGot("ready first retained")
    await flows.stop()
    await client.publishAsync(light, "missed", { qos: 2 })
    await killAndStart(node)
    await client.publishAsync("ready", "second", { qos: 2 })
    flows.start()
    await flows.hasGot("ready second")
    expect(flows.messages.filter((one) => one.includes("missed")).sort()).toEqual([`${all} missed`, `${light} missed`])
  })

  it("Zigbee2MQTT reports and takes requests, also after a kill of the broker", needsZigbee2Mqtt, async () => {
    // With this base topic, its filter for all of its topics overlaps that for the status of Home Assistant.
    const homeassistant = { enabled: true, status_topic: "zigbee2mqtt/home/status" }
    using node = await StoredNode.make()
    await node.start(1)
    const { client, heard } = await listen(node, "home", "zigbee2mqtt/#")
    const zigbee = new Zigbee2Mqtt(["cellar"])
    const devices = { cellar: { retain: true, qos: 1 } }
    await zigbee.start(node.port, { devices, homeassistant, mqtt: { version: protocolVersion } })
    const heardOf = (pattern: RegExp, messages = heard) => messages.filter((one) => pattern.test(one))
    const hear = (pattern: RegExp, messages = heard) =>
      eventually(`${pattern}`, () => heardOf(pattern, messages).length > 0, { patienceMillis: patient.timeout })
    const request = async (transaction: string) => {
      await client.publishAsync("zigbee2mqtt/bridge/request/health_check", JSON.stringify({ transaction }), { qos: 1 })
      await hear(new RegExp(`response/health_check .*"${transaction}"`))
    }
    zigbee.report("cellar", 4.5)
    await hear(/^zigbee2mqtt\/cellar .*"temperature":4.5/)
    await request("before")
    await request("last")
    expect(heardOf(/response\/health_check .*"before"/)).toHaveLength(1)

    await killAndStart(node)
    const late = await listen(node, "late", "#")
    await hear(/^zigbee2mqtt\/cellar .*"temperature":4.5/, late.heard)
    await hear(/^homeassistant\/sensor\/.*\/temperature\/config/, late.heard)
    await eventually("Zigbee2MQTT has subscribed again", async () => {
      const subscriptions = await node.succeeds("ctl", "subscriptions", "list")
      return subscriptions.includes(homeassistant.status_topic)
    }, { patienceMillis: patient.timeout, pauseMillis: 500 })
    await request("after")
    zigbee.report("cellar", 6)
    await hear(/^zigbee2mqtt\/cellar .*"temperature":6/)
    const { heard: retained } = await listen(node, "last", "zigbee2mqtt/bridge/state")
    await hear(/"online"/, retained)
    await zigbee.stop("SIGKILL")
    await hear(/"offline"/, retained)
  })
})
