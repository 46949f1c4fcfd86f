// Real Home Assistant gets the state of each entity. A connection alone proves nothing: its client reads only one
// packet each time the socket is readable.
import { assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import * as fs from "node:fs"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { expect, onTestFinished } from "vitest"
import { canRunGuides, Guide } from "../docs/guides/Guide.ts"
import { withDocker } from "../docs/guides/withDocker.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { eventually } from "../../support/eventually.ts"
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
    emqttd ctl config set access.anonymous=loopback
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

it(
  "the guide shows the broker's own entities, and the switch removes them",
  { ...canRunGuides, timeout: 900_000 },
  async () => {
    const guide = await withDocker("docs/guides/home-assistant.md")
    await guide.run("Remove an entity that keeps coming back")
    const reference = fs.readFileSync(path.join(projectRoot, "docs/reference/home-assistant.md"), "utf8")
    const automation = /```yaml\n([^]*?)```/.exec(reference)![1]!.replaceAll(/^/gm, "  ")
    const home = await HomeAssistant.start(guide, `notify:\nautomation:\n${automation}`)
    const password = await guide.shell("echo -n $MQTT_PASSWORD")
    await home.addMqtt(1883, {}, password)
    const patience = { timeout: silenceMillis, interval: 500 }
    const shows = (states: object) => expect.poll(() => home.states(), patience).toMatchObject(states)
    const hasOnly = (...entities: Array<string>) =>
      expect.poll(async () => {
        const registry = await home.command<Array<{ entity_id: string; platform: string }>>(
          "config/entity_registry/list"
        )
        return registry.filter(({ platform }) => platform === "mqtt").map(({ entity_id }) => entity_id).sort()
      }, patience).toEqual(entities.sort())
    const healthy = {
      "sensor.test": "21.5",
      "sensor.emqttd_health": "ok",
      "binary_sensor.emqttd_problem": "off",
      "sensor.emqttd_alerts": "0",
      "sensor.emqttd_alert_summary": "No alerts",
      "sensor.emqttd_clients": "1",
      "sensor.emqttd_missing_devices": "0",
      "sensor.emqttd_silent_topics": "0",
      "sensor.emqttd_disk_free": expect.stringMatching(/^\d+\.\d\d?$/)
    }
    await shows(healthy)

    const url = `mqtt://127.0.0.1:${await guide.expose(1883)}`
    await guide.shell("echo PASSWORD | ctl users password plug-1")
    const login = { username: "plug-1", password: "PASSWORD", protocolVersion: 5, reconnectPeriod: 0 } as const
    const clientId = 'plug-{{ 6 * 7 }}/+"ü'
    const sensor = "binary_sensor.emqttd_plug_6_7_u"
    const plug = await mqtt.connectAsync(url, { ...login, clientId })
    onTestFinished(() => void plug.end(true))
    await shows({ [sensor]: "on", "sensor.emqttd_clients": "2" })
    expect(await home.attribute(sensor, "friendly_name")).toBe(`emqttd ${clientId}`)
    await guide.shell("ctl config set watches.plugs.offline_for=2s")
    await plug.endAsync()
    const summary = `A watched device is offline or silent: ${clientId}`
    const missing = {
      [sensor]: "off",
      "sensor.emqttd_health": "degraded",
      "binary_sensor.emqttd_problem": "on",
      "sensor.emqttd_alerts": "1",
      "sensor.emqttd_alert_summary": summary,
      "sensor.emqttd_missing_devices": "1"
    }
    await shows(missing)
    expect(await home.attribute("sensor.emqttd_alerts", "text")).toContain(`The device ${clientId} is offline since`)
    expect(await home.attribute("sensor.emqttd_missing_devices", "devices")).toEqual([clientId])
    await expect.poll(() => home.command("persistent_notification/get"), patience)
      .toContainEqual(expect.objectContaining({ title: "MQTT broker", message: summary }))

    await home.restart()
    await shows(missing)
    await guide.shell("kill -9 $container; wait $container || container=")
    await shows({ "sensor.emqttd_health": "unavailable", [sensor]: "unavailable" })
    await guide.shell("docker compose up -d; ctl watches remove plugs")
    await shows(healthy)
    await hasOnly(...Object.keys(healthy))

    await guide.shell("ctl config set home_assistant.discovery=false")
    await hasOnly("sensor.test")
    await guide.shell("ctl config set home_assistant.discovery=true")
    await shows(healthy)

    await guide.run()
    await home.addMqtt(8883, await home.trust(path.join(guide.folder, "emqttd-ca.crt")), password)
    const { "sensor.test": _, ...own } = healthy
    await shows(own)
    await guide.shell(`docker compose down; image+=(EMQTTD_HOME_ASSISTANT__DISCOVERY=false); docker compose up -d`)
    await hasOnly()
    assert.notInclude(await guide.shell("ctl retained list"), "emqttd")
    const complaint =
      /(?:WARNING|ERROR).*\[homeassistant\.(?:components\.(?:mqtt\.(?!client|util)|sensor|automation)|helpers\.template).*/g
    expect(guide.brokerLogs.match(complaint)).toBeNull()

    // The guide's device may neither read nor forge the state.
    const stranger = await mqtt.connectAsync(url, login)
    onTestFinished(() => void stranger.end(true))
    await expect(stranger.subscribeAsync("emqttd/emqttd/state")).rejects.toThrow("Not authorized")
    await expect(stranger.publishAsync("emqttd/emqttd/state", "{}", { qos: 1 })).rejects.toThrow("Not authorized")
  }
)
