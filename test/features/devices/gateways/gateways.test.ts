// Time fields, availability topics and the presets for gateways, on real brokers.
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { concernsDevice } from "../../../../src/features/devices/state/concernsDevice.ts"
import { watchErrors } from "../../../../src/features/devices/settings/watchErrors.ts"
import { watchDefaults } from "../../../../src/features/devices/settings/watches.ts"
import { encoded } from "../../../mqtt/sparkplug/eclipse.ts"
import { adminCall } from "../../../support/adminCall.ts"
import type { DurableBroker } from "../../../support/durableBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { startInnerBroker } from "../../../support/innerBroker.ts"
import { alerts, late, pass, quiet, start, states } from "./support.ts"

const zigbee = `[watches.z]\npreset = "zigbee2mqtt"\ntopics = ["z/#"]\noffline_for = "2m"\n`
const [online, offline] = [`{"state":"online"}`, `{"state":"offline"}`]
const listOf = (...names: ReadonlyArray<string>) => JSON.stringify(names.map((friendly_name) => ({ friendly_name })))
const paired = { "z/bridge/state": online, "z/bridge/devices": listOf("a", "b") }

const publisher = async (node: Pick<DurableBroker, "connect">) => {
  const client = await node.connect(5, { clientId: "gateway", keepalive: 0 })
  return async (messages: Record<string, string | Buffer>, retain = false) => {
    for (const [topic, payload] of Object.entries(messages)) await client.publish(topic, payload, { qos: 1, retain })
  }
}

it("a device shows the summary that counts it, also if that has no room for its name", async () => {
  const node = await start(
    `[watches.s]\ntopics = ["+"]\nonline_payload = "1"\noffline_payload = "0"\noffline_for = "1m"`
  )
  const publish = await publisher(node)
  await publish({ well: "1", ...Object.fromEntries(Array.from({ length: 51 }, (_, at) => [`s${at}`, "0"])) })
  await pass(2, node)
  const [summary] = await alerts(node)
  const isShown = async (id) => concernsDevice(summary, (await adminCall(node, "GET", `/api/v1/devices/${id}`)).body)
  expect(summary.affected?.map(({ subject }) => subject)).not.toContain("s50")
  expect([await isShown("s50"), await isShown("well")]).toEqual([true, false])
})

it("a repeated time field is no sign of life, also after a restart", async () => {
  const node = await start(`[watches.t]\ntopics = ["t/+"]\nno_message_for = "2m"`)
  const same = { "t/same": `{"last_seen":1}`, "t/null": `{"last_seen":null}`, "t/inner": `{"x":{"last_seen":1}}` }
  await (await publisher(node))({ ...same, "t/new": `{"last_seen":2}` })
  await pass(3, node)
  await node.restart()
  await (await publisher(node))({ ...same, "t/new": `{"last_seen":1}` })
  expect(await late(node, "topic_silent")).toEqual(["t/same"])
})

it("a new watch reads retained availability, and a repeat does not reset its time", async () => {
  const node = await start("")
  const send = await publisher(node)
  await send({ "a/LWT": "Offline", "b/LWT": "Online", "c/LWT": "other" }, true)
  const watch = { topics: ["+/LWT"], online_payload: "Online", offline_payload: "Offline", offline_for: "3m" }
  const set = Object.fromEntries(Object.entries(watch).map(([key, value]) => [`watches.w.${key}`, value]))
  await adminCall(node, "PATCH", "/api/v1/config", { set })
  await pass(2, node)
  expect(await late(node)).toEqual([])
  await send({ "a/LWT": "Offline" })
  await pass(2, node)
  expect(await late(node)).toEqual(["a/LWT"])
  await send({ "a/LWT": "Online", "b/LWT": "" }, true)
  expect([await late(node), await states(node)]).toEqual([[], { "a/LWT": "online" }])
})

const addWatch = async (node, name, watch) => {
  const set = Object.fromEntries(Object.entries(watch).map(([key, value]) => [`watches.${name}.${key}`, value]))
  expect((await adminCall(node, "PATCH", "/api/v1/config", { set })).status).toBe(200)
}
const tasmota = { topics: ["+/LWT"], online_payload: "Online", offline_payload: "Offline", offline_for: "3m" }

it("no new watch revives the retained will of a device that has returned", async () => {
  const node = await start("")
  const connect = (clientId) =>
    node.connect(5, { clientId, keepalive: 0, will: { topic: `${clientId}/LWT`, payload: "Offline", retain: true } })
  for (const name of ["back", "gone"]) (await connect(name)).drop()
  await eventually("both wills are retained", () => node.broker.retainer.count === 2)
  await connect("back")
  // This gateway reports for a sensor, so its own return says nothing.
  await (await publisher(node))({ "sensor/LWT": "Offline" }, true)
  const send = await publisher(node)
  await addWatch(node, "w", tasmota)
  await pass(4, node)
  expect(await late(node)).toEqual(["gone/LWT", "sensor/LWT"])
  await send({ "sensor/LWT": "Online" })
  await addWatch(node, "other", { devices: ["x"], offline_for: "1h" })
  await pass(4, node)
  expect(await late(node)).toEqual(["gone/LWT"])
})

it("reports a payload that it does not know, and keeps the state", async () => {
  const node = await start("")
  await addWatch(node, "w", tasmota)
  const send = await publisher(node)
  for (const payload of ["Offline", "online"]) await send({ "a/LWT": payload })
  expect(await states(node)).toEqual({ "a/LWT": "announced_offline" })
  expect(await alerts(node, "watch_unreadable")).toMatchObject([{
    count: 1,
    message: `The watch w cannot read a message on a/LWT: "online" is neither online_payload nor offline_payload.`
  }])
})

it("conditions describe the states of Homie, and JSON with a time", async () => {
  const node = await start("")
  const conditions = (filter, online_when, offline_when) => ({
    topics: [filter],
    online_when,
    offline_when,
    offline_for: "1m"
  })
  await addWatch(node, "homie", conditions("homie/+/$state", "payload IN ('init', 'ready')", "payload = 'lost'"))
  await addWatch(node, "radio", conditions("radio/+", "payload.value", "NOT payload.value"))
  const send = await publisher(node)
  await send({ "homie/a/$state": "ready", "homie/b/$state": "lost", "homie/c/$state": "alert" })
  await send({ "radio/a": `{"value":true,"time":1}`, "radio/b": `{"value":false,"time":2}`, "radio/c": `{"time":3}` })
  await pass(2, node)
  expect(await late(node)).toEqual(["homie/b/$state", "radio/b"])
  expect((await alerts(node, "watch_unreadable")).map(({ message }) => message.split(": ")[1]).sort()).toEqual([
    `payload is "alert", which meets neither online_when nor offline_when.`,
    "payload.value is missing."
  ])
})

it.for(
  [
    [{ onlineWhen: "payload = 1", offlinePayload: "0", topics: ["a"] }, "two different conditions"],
    [{ when: "payload > 1" }, "the filters of the topics"],
    [{ when: "payload > 1", topics: ["a"], silentMillis: 1_000 }, "Make two watches"],
    [{ forMillis: 1_000, topics: ["a"], silentMillis: 1_000 }, "needs a condition in when"],
    [{ preset: "zigbee2mqtt", topics: ["zigbee2mqtt/+"] }, "zigbee2mqtt/#"],
    [{ preset: "sparkplug", topics: ["spBv1.0/g/DDATA/#"] }, "spBv1.0/#"],
    [{ preset: "sparkplug", topics: ["site/spBv1.0/g/#"] }, "needs offline_for"],
    [{ onlinePayload: "1", topics: ["a"] }, "two different payloads"]
  ] as const
)("refuses the watch %j", ([given, text]) => {
  expect(watchErrors([{ ...watchDefaults, name: "w", ...given }])[0]?.message).toContain(text)
})

describe("Zigbee2MQTT", () => {
  it("a sensor has a row, a label and a timeline, and can be removed", async () => {
    const node = await start(zigbee)
    const send = await publisher(node)
    await send({ ...paired, "z/group": "{}", "z/a/set": "{}" }, true)
    await send({ "z/bridge/devices": "[", "z/bridge/info": "null" })
    await adminCall(node, "PUT", "/api/v1/devices/z%2Fa", { display_name: "Freezer" })
    await pass(1, node)
    await send({ "z/a/availability": offline, "z/a": "{}" })
    await pass(3, node)
    expect(await alerts(node)).toMatchObject([{ affected: [{ name: "Freezer", cause: "reported_offline" }] }])
    expect((await adminCall(node, "GET", "/api/v1/devices?search=/")).body.devices).toMatchObject([
      { client_id: "z/a", display_name: "Freezer", gateway: "z/bridge", state: "offline" },
      { client_id: "z/b", reported_name: "b", state: "online" },
      { client_id: "z/bridge" }
    ])
    await adminCall(node, "DELETE", "/api/v1/devices/z%2Fb")
    await node.restart()
    expect([await late(node), Object.keys(await states(node))]).toEqual([["z/a"], ["z/a", "z/bridge"]])
    const { timeline } = (await adminCall(node, "GET", "/api/v1/devices/z%2Fa")).body
    expect(timeline?.changes.map(({ status }) => status)).toEqual(["offline", "online"])
  })

  it("a dead gateway is one alert, and neither hides nor causes that of a sensor", async () => {
    const node = await start(`${zigbee}no_message_for = "5m"`)
    const send = await publisher(node)
    await send(paired)
    await pass(6, node)
    await send({ "z/b": "{}", "z/bridge/state": offline })
    await pass(8, node)
    expect(await late(node)).toEqual(["z/a", "z/bridge"])
    await send(paired)
    await pass(4, node)
    expect(await late(node)).toEqual(["z/a"])
    await pass(2, node)
    expect(await late(node)).toEqual(["z/a", "z/b"])
  })

  it("a gateway that restarts often does not hide a silent sensor for ever", async () => {
    const node = await start(`${zigbee}no_message_for = "5m"`)
    const send = await publisher(node)
    for (let round = 0; round < 4; round++) {
      await send({ "z/bridge/state": offline })
      await pass(1, node)
      await send({ ...paired, "z/b": "{}" })
      await pass(4, node)
    }
    expect(await late(node)).toEqual(["z/a"])
  })

  it("a gateway that does not return after the broker's restart is offline without a will", async () => {
    const node = await start(zigbee)
    await (await publisher(node))(paired, true)
    await node.restart()
    await pass(3, node)
    expect(await late(node)).toEqual(["z/bridge"])
    await (await publisher(node))(paired)
    expect(await late(node)).toEqual([])
  })

  it("a sensor is back when its time field moves on, but not by one cached state", async () => {
    const node = await start(zigbee)
    const send = await publisher(node)
    await send({ ...paired, "z/a": `{"last_seen":1}`, "z/a/availability": offline })
    for (const time of [2, 2]) await send({ "z/a": `{"last_seen":${time}}` })
    expect((await states(node))["z/a"]).toBe("reported_offline")
    await send({ "z/a": `{"last_seen":3}` })
    expect((await states(node))["z/a"]).toBe("online")
  })

  it.each([
    [{ availability: { enabled: true } }],
    [{ availability: { enabled: false }, device_options: { availability: { timeout: 120 } } }]
  ])("with %j, a state revives only the sensor whose availability is off", async (general) => {
    const node = await start(zigbee)
    const send = await publisher(node)
    const devices = { "0x1": { friendly_name: "a" }, "0x2": { friendly_name: "b", availability: false } }
    await send({ "z/bridge/info": JSON.stringify({ config: { ...general, devices } }), ...paired })
    await send({ "z/a/availability": offline, "z/b/availability": offline, "z/a": "{}", "z/b": "{}" })
    expect(await states(node)).toMatchObject({ "z/a": "reported_offline", "z/b": "online" })
    expect(await late(node, "gateway_option_off")).toEqual([])
  })

  it("reads only the beginning of a list that is far too long, and forgets nobody for it", async () => {
    const node = await start(`${zigbee}max_topics = 3`)
    const send = await publisher(node)
    await send(paired)
    await send({ "z/bridge/devices": listOf(...Array.from({ length: 20_000 }, (_, at) => `n${at}`), "a", "b") })
    expect(node.broker.counters.watched_topics_refused_total).toBe(1_003)
    expect(Object.keys(await states(node))).toEqual(["z/a", "z/b", "z/bridge"])
  })

  it("keeps to max_topics, and forgets a sensor that is no longer paired", async () => {
    const node = await start(`${zigbee}max_topics = 3`)
    const send = await publisher(node)
    await send({ ...paired, "z/bridge/devices": listOf("a", "b", "c") })
    expect(await late(node, "watch_full")).toEqual(["z"])
    await send({ "z/bridge/devices": listOf("b") })
    expect(Object.keys(await states(node))).toEqual(["z/b", "z/bridge"])
  })

  it("two nodes tell a failure once, through a move of the gateway and the loss of a node", async () => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-gateways-"))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    const member = async (name: string, peers: string) => {
      const flags = { ...quiet, "node.name": `${name}@t`, "cluster.listen": `unix:${join(folder, name)}` }
      const inner = await startInnerBroker(fromToml(`cluster.peers = [${peers}]\n${zigbee}`, flags))
      onTestFinished(inner.stop)
      return inner
    }
    const [a, b] = [await member("a", ""), await member("b", `"unix:${join(folder, "a")}"`)]
    await eventually("the link", () => [a, b].every(({ broker }) => broker.clusteredNode?.links.peers.size === 1))
    await (await publisher(b))({ ...paired, "z/a/availability": offline, "z/bridge/state": offline })
    await pass(0, b)
    await (await publisher(a))({ "z/bridge/state": online })
    await pass(3, a, b)
    expect([...await late(a), ...await late(b)]).toEqual(["z/a"])
    await a.end()
    await eventually("the link is down", () => b.broker.clusteredNode?.links.peers.size === 0)
    await pass(3, b)
    expect(await late(b)).toEqual(["z/a", "z/bridge"])
    expect(await states(b)).toEqual({ "z/a": "reported_offline", "z/b": "gateway_down", "z/bridge": "node_down" })
  })
})

it("follows the births and deaths of Sparkplug B", async () => {
  const node = await start(`[watches.s]\npreset = "sparkplug"\ntopics = ["spBv1.0/#"]\noffline_for = "2m"`)
  const send = await publisher(node)
  const play = async (value: number, ...topics: ReadonlyArray<string>) => {
    const payload = encoded({ metrics: [{ name: "bdSeq", type: "Int64", value }] })
    for (const topic of topics) await send({ [`spBv1.0/g/${topic}`]: payload })
    await pass(3, node)
    return (await late(node)).map((id) => id.replace("spBv1.0/g/", ""))
  }
  expect(await play(1, "NBIRTH/e", "DBIRTH/e/a", "DBIRTH/e/b", "DDEATH/e/a", "DCMD/e/a")).toEqual(["e/a"])
  expect(await play(0, "DBIRTH/e/a", "NDEATH/e")).toEqual([])
  expect(await play(1, "NDEATH/e", "NCMD/e")).toEqual(["e"])
  expect(await play(2, "NBIRTH/e", "DBIRTH/e/a")).toEqual(["e/b"])
})

it("the will of the connection that has sent the birth counts, whatever its bdSeq", async () => {
  const node = await start(`[watches.s]\npreset = "sparkplug"\ntopics = ["spBv1.0/#"]\noffline_for = "2m"`)
  const withSequence = (value) => Buffer.from(encoded({ metrics: [{ name: "bdSeq", type: "Int64", value }] }))
  const edge = await node.connect(5, { keepalive: 0, will: { topic: "spBv1.0/g/NDEATH/e", payload: withSequence(4) } })
  await edge.publish("spBv1.0/g/NBIRTH/e", withSequence(5), { qos: 1 })
  await (await publisher(node))({ "spBv1.0/g/NDEATH/e": withSequence(3) })
  expect(await states(node)).toEqual({ "spBv1.0/g/e": "online" })
  edge.drop()
  await eventually("it is offline", async () => (await states(node))["spBv1.0/g/e"] === "announced_offline")
})
