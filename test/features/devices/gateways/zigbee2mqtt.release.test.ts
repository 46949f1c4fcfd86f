// The preset for Zigbee2MQTT, with the real program.
import mqtt from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { eventually } from "../../../support/eventually.ts"
import { needsZigbee2Mqtt, Zigbee2Mqtt } from "../../../support/Zigbee2Mqtt.ts"
import { alerts, late, pass, start, states } from "./support.ts"

const [bridge, cellar, door] = ["zigbee2mqtt/bridge", "zigbee2mqtt/cellar", "zigbee2mqtt/hall/door"]
const patient = { timeout: 120_000 }

const setUp = async (more = "") => {
  const node = await start(
    `[watches.z]\npreset = "zigbee2mqtt"\ntopics = ["zigbee2mqtt/#"]\noffline_for = "2m"\n${more}`
  )
  const port = node.broker.addresses[0]?.port ?? 0
  const home = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { keepalive: 0, reconnectPeriod: 0 })
  onTestFinished(() => void home.end(true))
  const heard = new Set<string>()
  await home.on("message", (topic) => heard.add(topic)).subscribeAsync("zigbee2mqtt/#")
  const hear = async (topic: string, cause: () => unknown) => {
    heard.clear()
    await cause()
    await eventually(`a message on ${topic}`, () => heard.has(topic), { patienceMillis: patient.timeout })
  }
  const advice = async () => (await alerts(node, "gateway_option_off")).map(({ message }) => message).join()
  return { advice, hear, home, node, port, zigbee: new Zigbee2Mqtt(["cellar", "hall/door"]) }
}

it("names the missing option by default, and then follows the availability", needsZigbee2Mqtt, async () => {
  const { advice, hear, home, node, port, zigbee } = await setUp()
  await hear(`${bridge}/devices`, () => zigbee.start(port))
  expect(await states(node)).toEqual({ [bridge]: "online", [cellar]: "online", [door]: "online" })
  expect(await advice()).toContain("availability.enabled to true")

  await hear(`${bridge}/state`, () => zigbee.stop("SIGKILL"))
  await pass(3, node)
  expect(await late(node)).toEqual([bridge])
  expect(await states(node)).toMatchObject({ [cellar]: "gateway_down", [door]: "gateway_down" })

  // The test moves the broker's clock, which must not end the connection.
  const devices = { cellar: { availability: { timeout: 0.02 } } }
  await zigbee.start(port, { availability: { enabled: true }, devices, mqtt: { keepalive: 60_000 } })
  await expect.poll(() => states(node), patient).toMatchObject({ [cellar]: "reported_offline", [door]: "online" })
  await pass(3, node)
  expect([await late(node), await advice()]).toEqual([[cellar], ""])

  await home.publishAsync(`${bridge}/request/device/rename`, `{"from":"hall/door","to":"gate"}`)
  await home.publishAsync(`${bridge}/request/device/remove`, `{"id":"cellar","force":true}`)
  await expect.poll(() => states(node), patient).toEqual({ [bridge]: "online", "zigbee2mqtt/gate": "online" })
  expect(await late(node)).toEqual([])
})

it("takes no cached state for a sign of life", needsZigbee2Mqtt, async () => {
  const { advice, hear, home, node, port, zigbee } = await setUp(`no_message_for = "10m"`)
  const settings = {
    advanced: { last_seen: "ISO_8601" },
    homeassistant: { enabled: true },
    mqtt: { keepalive: 60_000, version: 5 }
  }
  await zigbee.start(port, settings)
  await hear(cellar, () => zigbee.report("cellar", 4.5))
  await pass(6, node)
  await hear(door, () => zigbee.report("hall/door", 19))
  await pass(5, node)
  expect([await late(node), await advice()]).toEqual([[cellar], ""])

  await hear(cellar, () => home.publishAsync("homeassistant/status", "online"))
  expect(await late(node)).toEqual([cellar])
  await zigbee.stop()
  await hear(cellar, () => zigbee.start(port, settings))
  expect(await late(node)).toEqual([cellar])

  await hear(cellar, () => zigbee.report("cellar", 4.5))
  expect(await late(node)).toEqual([])
})
