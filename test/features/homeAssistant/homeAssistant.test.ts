// The broker's entities, as a client sees them that follows MQTT discovery. test/product/libraries has the real Home Assistant.
import { Effect } from "effect"
import mqtt from "mqtt"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { expect, it, onTestFinished } from "vitest"
import type { Broker } from "../../../src/app/Broker.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { devicesOn } from "../../../src/features/devices/DevicesService.ts"

interface Node {
  readonly broker: Broker
}

const quiet = { "http.enabled": "false", "listeners.ws.enabled": "false" }
const on = "home_assistant.discovery = true\n"
const pumps = `[watches.pumps]\ndevices = ["pump*"]\noffline_for = "1m"\n`
const stateTopic = "emqttd/emqttd/state"

const start = async (toml: string | (() => string)) => {
  const node = new DurableBroker((settings) => fromToml(typeof toml === "string" ? toml : toml(), quiet)(settings))
  onTestFinished(() => node.stop())
  return node.start()
}

const temporaryFolder = () => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-home-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

const change = ({ broker }: Node, own: Partial<Settings["home_assistant"]>, others: Partial<Settings> = {}) => {
  const settings = broker.currentSettings
  return Effect.runPromise(
    broker.change({ ...settings, ...others, home_assistant: { ...settings.home_assistant, ...own } })
  )
}

/** A look at the alerts begins a round. */
const pass = async (seconds: number, ...nodes: ReadonlyArray<Node>) => {
  for (const { broker } of nodes) jumpClock(broker, seconds * 1000)
  for (const { broker } of nodes) await Effect.runPromise(broker.monitor.look)
  await delay(30)
}

const until = (nodes: ReadonlyArray<Node>, what: string, holds: () => boolean) =>
  eventually(what, async () => holds() || (await pass(1, ...nodes), holds()))

const retained = ({ broker }: Node) => [...broker.services.retainer.topics()].sort()

const connect = (node: Pick<DurableBroker, "connect">, clientId: string) => node.connect(5, { clientId, keepalive: 0 })

/** Like Home Assistant, it removes an entity only when it gets the empty message. */
const startHome = async ({ broker }: Node, prefix = "homeassistant", username = "home") => {
  const url = `mqtt://127.0.0.1:${broker.addresses[0]?.port}`
  const client = await mqtt.connectAsync(url, { username, keepalive: 0, reconnectPeriod: 0 })
  client.on("error", () => {})
  onTestFinished(() => void client.end(true))
  const configs = new Map<string, { name?: string; state_topic: string; unique_id?: string }>()
  const states = new Map<string, string>()
  const changes: Array<string> = []
  client.on("message", (topic, payload) => {
    if (!topic.endsWith("/config")) return void states.set(topic, payload.toString())
    changes.push(topic)
    if (payload.length === 0) return void configs.delete(topic)
    const config = JSON.parse(payload.toString())
    configs.set(topic, config)
    client.subscribe(config.state_topic, () => {})
  })
  await client.subscribeAsync([`${prefix}/+/+/config`, `${prefix}/+/+/+/config`])
  return {
    client,
    configs,
    changes,
    states,
    state: () => JSON.parse(states.get(stateTopic) ?? "null"),
    sensors: () =>
      [...configs.values()].flatMap(({ name, state_topic }) => name ? `${name} ${states.get(state_topic)}` : []).sort()
        .join(", ")
  }
}

it("announces nothing by default", async () => {
  const node = await start(pumps)
  await pass(10, node)
  expect(retained(node)).toEqual([])
})

it("shows health, alerts, clients and a device that goes missing and returns", async () => {
  const node = await start(on + pumps)
  await adminCall(node, "PUT", "/api/v1/devices/pump-1", { display_name: "Well" })
  const pump = await connect(node, "pump-1")
  const home = await startHome(node)
  await until([node], "the sensor", () => home.sensors() === "Well ON")
  expect(home.state()).toMatchObject({ clients: 2, missing: { count: 0 }, disk_free: expect.any(Number) })
  const before = home.state().alerts.count

  await pump.disconnect()
  await eventually("it is offline", () => devicesOn(node.broker).find("pump-1")?.isOnline === false)
  await pass(61, node)
  await until([node], "the alert", () => home.sensors() === "Well OFF" && home.state().alerts.count > before)
  expect(home.state()).toMatchObject({ health: "degraded", missing: { count: 1, details: { devices: ["Well"] } } })
  expect(home.state().alerts.summary).toContain("A watched device is offline or silent: pump-1")
  expect(home.state().alerts.details.text).toContain("The device Well (pump-1) is offline since")

  await connect(node, "pump-1")
  await until([node], "its return", () => home.sensors() === "Well ON" && home.state().alerts.count === before)
})

it("writes no state to the store, to a stream or for a persistent session, and nothing after a restart", async () => {
  const node = await start(`${on}[streams.all]\nfilters = ["#"]\n${pumps}`)
  await connect(node, "pump-1")
  const home = await startHome(node)
  await until([node], "the sensor", () => home.sensors() === "pump-1 ON")
  const [present, absent] = [
    await node.durable(5, "present", { keepalive: 0 }),
    await node.durable(5, "absent", { keepalive: 0 })
  ]
  const { journal, router } = node.broker.services
  const publishTo = router.publishTo.bind(router)
  // A state may come before the SUBACK, which `subscribe` does not expect.
  router.publishTo = () => {}
  for (const client of [present, absent]) await client.subscribe("emqttd/#", 1)
  absent.drop()
  await eventually("it is absent", () => node.broker.sessions.get("absent")?.connected === false)
  let written = 0
  const receivers = new Set<string>()
  // The broker writes other things meanwhile, such as its clock.
  router.publishTo = (message, clientIds) => {
    const span = journal.beginSpan()
    publishTo(message, { has: (id) => clientIds.has(id) && Boolean(receivers.add(id)) })
    if (journal.batchOf(span) !== 0) written++
  }
  const kept = async () => [retained(node), (await adminCall(node, "GET", "/api/v1/streams")).body.streams[0].messages]
  const before = await kept()
  expect(before[1]).toBe(2)
  for (let round = 0; round < 3; round++) {
    home.states.clear()
    await pass(30, node)
    await until([node], "the refresh", () => home.states.size === 2)
  }
  await present.receive("publish", { qos: 0, retain: false })
  expect([written, receivers.has("present"), receivers.has("absent"), await kept()]).toEqual([0, true, false, before])

  await node.restart()
  await connect(node, "pump-1")
  const again = await startHome(node)
  await until([node], "the states", () => again.sensors() === "pump-1 ON")
  expect(await kept()).toEqual(before)
})

it("removes a device that is no longer watched, and everything when it is turned off", async () => {
  const node = await start(on + pumps)
  for (const clientId of ["pump-1", "pump-2", "pump-3"]) await connect(node, clientId)
  const home = await startHome(node)
  await until([node], "the sensors", () => home.sensors() === "pump-1 ON, pump-2 ON, pump-3 ON")
  await change(node, {}, {
    watches: node.broker.currentSettings.watches.map((one) => ({ ...one, except: ["pump-2"] }))
  })
  await until([node], "the exception", () => home.sensors() === "pump-1 ON, pump-3 ON")
  await adminCall(node, "DELETE", "/api/v1/devices/pump-3")
  await pass(115, node)
  await until([node], "the removal", () => home.sensors() === "pump-1 ON")
  await change(node, { discovery: false })
  await until([node], "no entities", () => home.configs.size === 0 && retained(node).length === 0)
})

it("removes the entities after a restart, when Home Assistant is back or a day has passed", async () => {
  let toml = `${on}home_assistant.discovery_prefix = "my/home"\n${pumps}`
  const node = await start(() => toml)
  await connect(node, "pump-1")
  await until([node], "the configs", () => retained(node).length === 3)
  toml = ""
  await node.restart()
  await pass(60, node)
  await delay(300)
  const home = await startHome(node, "my/home")
  await until([node], "the removal", () => home.changes.length === 4 && retained(node).length === 0)
  expect(home.configs.size).toBe(0)

  home.client.end(true)
  await change(node, { discovery: true })
  await until([node], "the config", () => retained(node).length === 2)
  await node.restart()
  await eventually("the removal", async () => (await pass(86_400, node), retained(node).length === 0))
})

it("moves to another prefix and ID", async () => {
  const node = await start(on)
  const [old, home] = [await startHome(node), await startHome(node, "ha")]
  await until([node], "the state", () => old.state() !== null)
  await change(node, { prefix: "ha", id: "attic" })
  await until([node], "the move", () => old.configs.size === 0 && home.states.has("emqttd/attic/state"))
  expect(retained(node)).toEqual(["$emqttd/home-assistant", "ha/device/attic/config"])
})

it("keeps odd client IDs out of topics and templates, and bounds the sensors", async () => {
  const node = await start(`${on}home_assistant.max_devices = 3\n${pumps}`)
  const odd = [`pump/+/#`, `pump {{ 1/0 }} "ü" 🚰`, `pump_+_#`]
  for (const clientId of odd) await connect(node, clientId)
  const home = await startHome(node)
  const sensors = odd.map((id) => `${id} ON`).sort().join(", ")
  await until([node], "the sensors", () => home.sensors() === sensors)
  for (const [topic, { state_topic, unique_id }] of home.configs) {
    expect(`${topic}/${state_topic}/${unique_id}`).toMatch(/^[\w/]+$/)
  }
  await connect(node, "pump")
  const { alerts } = node.broker.services.log
  await until([node], "the alert", () => alerts.active.some(({ kind }) => kind.name === "home_assistant_full"))
  expect([home.sensors(), retained(node).length]).toEqual([sensors, 5])
})

it("follows the access rules, repairs a forged config, and deletes no message of a client", async () => {
  const file = join(temporaryFolder(), "acl.config")
  writeFileSync(file, `{deny, {user, "plug"}, pubsub, ["emqttd/#"]}.\n{allow, all}.\n`)
  const node = await start(`${on}authorization.sources = [{ type = "acl_config", path = ${JSON.stringify(file)} }]\n`)
  const [home, plug] = [await startHome(node), await startHome(node, "homeassistant", "plug")]
  await until([node], "the state", () => home.state() !== null)
  const [config, foreign] = ["homeassistant/device/emqttd/config", "homeassistant/binary_sensor/emqttd/own/config"]
  const forger = await connect(node, "rule:$home-assistant")
  for (const topic of [config, foreign]) await forger.publish(topic, `{"state_topic":"a"}`, { qos: 1, retain: true })
  await forger.publish("$emqttd/home-assistant", "[", { qos: 1, retain: true })
  await eventually("the forgery", () => home.configs.has(foreign))
  await pass(60, node)
  await until([node], "the repair", () => home.configs.get(config)?.state_topic === stateTopic)
  await change(node, { discovery: false })
  await until([node], "the removal", () => retained(node).length === 1)
  expect([retained(node), plug.states.size]).toEqual([[foreign], 0])
})

it("shows a cluster as one device, also when its first node is gone", async () => {
  const folder = temporaryFolder()
  const member = async (name: string, peers: string) => {
    const flags = { ...quiet, "node.name": `${name}@t`, "cluster.listen": `unix:${join(folder, name)}` }
    const toml = `cluster.peers = [${peers}]\n${pumps.replace("1m", "1h")}`
    const inner = await startInnerBroker(fromToml(toml, flags))
    onTestFinished(inner.stop)
    return inner
  }
  const [a, b] = [await member("a", ""), await member("b", `"unix:${join(folder, "a")}"`)]
  await eventually("the link", () => [a, b].every(({ broker }) => broker.clusteredNode?.links.peers.size === 1))
  await connect(a, "pump-a")
  await connect(b, "pump-b")
  const home = await startHome(b)
  for (const node of [a, b]) await change(node, { discovery: true })
  await until([a, b], "the sensors", () => home.sensors() === "pump-a ON, pump-b ON")
  expect([home.state().clients, home.changes.length]).toEqual([3, 3])

  await a.end()
  await until([b], "the state of one node", () => home.state().clients === 2)
  await pass(130, b)
  await connect(b, "pump-c")
  await until([b], "a new sensor", () => home.sensors() === "pump-a ON, pump-b ON, pump-c ON")
  expect(home.changes.length).toBe(4)
  await change(b, { discovery: false })
  await until([b], "the removal", () => home.configs.size === 0)
})
