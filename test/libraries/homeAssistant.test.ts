// Real Home Assistant gets the state of each entity. A connection alone proves nothing: its client reads only one
// packet each time the socket is readable.
import { assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { onTestFinished } from "vitest"
import { canRunGuides, Guide } from "../docs/guides/Guide.ts"
import { eventually } from "../support/eventually.ts"
import { HomeAssistant } from "./HomeAssistant.ts"

const sensorsOfDevice = 10
/** No ping comes during the test. Its response would wake a client that has left packets unread. */
const keepalive = 3600
/** Ends only a test that fails. */
const silenceMillis = 90_000

const devices = (room: string, count: number) => Array.from({ length: count }, (_, index) => `${room}_${index}`)

const configsOf = (device: string) =>
  Array.from({ length: sensorsOfDevice }, (_, sensor): [string, string] => [
    `homeassistant/sensor/${device}/${sensor}/config`,
    JSON.stringify({
      name: `Sensor ${sensor}`,
      unique_id: `${device}_${sensor}`,
      state_topic: `zigbee2mqtt/${device}`,
      value_template: "{{ value_json.state }}",
      device: { identifiers: [device], name: device }
    })
  ])

it.for([
  { name: "TCP", port: 1883, transport: "tcp" },
  { name: "TLS", port: 8883, transport: "tcp" },
  { name: "WSS", port: 8084, transport: "websockets" }
])("each entity has its state over $name", { ...canRunGuides, timeout: 900_000 }, async ({ name, port, transport }) => {
  const guide = new Guide("docs/guides/home-assistant.md")
  await guide.shell(`emqttd init --user homeassistant --hosts 127.0.0.1
    emqttd
    file() { emqttd ctl files list | grep -o "$1-[0-9a-f]*\\.pem"; }
    emqttd ctl config set listeners.wss.certificate="$(file server)" listeners.wss.key="$(file server-key)"`)
  const home = await HomeAssistant.start(guide)
  const zigbee = await mqtt.connectAsync(`mqtt://127.0.0.1:${await guide.expose(1883)}`, { reconnectPeriod: 0 })
  onTestFinished(() => void zigbee.end(true))
  let births = 0
  zigbee.on("message", (_, payload) => births += Number(payload.toString() === "online"))
  await zigbee.subscribeAsync("homeassistant/status")

  const retain = (messages: ReadonlyArray<[string, string]>) =>
    Promise.all(messages.map(([topic, payload]) => zigbee.publishAsync(topic, payload, { qos: 1, retain: true })))
  const report = (names: ReadonlyArray<string>, state: string) =>
    retain(names.map((device) => [`zigbee2mqtt/${device}`, JSON.stringify({ state })]))
  const assertStates = async (names: ReadonlyArray<string>, state: string) => {
    const wanted = names.length * sensorsOfDevice
    let [entities, withState, since] = [0, 0, performance.now()]
    while (withState < wanted && performance.now() - since < silenceMillis) {
      await delay(3000)
      const before = entities + withState
      ;[entities, withState] = await home.count(state)
      if (entities + withState > before) since = performance.now()
    }
    assert.strictEqual(withState, wanted, `"${state}" in ${entities} entities\n${guide.brokerLogs.slice(-3000)}`)
  }

  const few = devices("hall", 3)
  await retain(few.flatMap(configsOf))
  await report(few, "retained")
  const tls = name === "TCP" ? {} : await home.trust(path.join(guide.folder, "emqttd-ca.crt"))
  await home.addMqtt(port, { transport, keepalive, ...tls })
  await assertStates(few, "retained")
  await report(few, "live")
  await assertStates(few, "live")

  // It has subscribed before its birth message, so these configs come as a burst of live messages.
  await eventually("the birth message", () => births === 1)
  await home.setDiscoveryQos(1)
  await eventually("the second birth message", () => births === 2)
  const many = devices("garden", 300)
  await report(many, "discovered")
  await retain(many.flatMap(configsOf))
  await assertStates(many, "discovered")
})
