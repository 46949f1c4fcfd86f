// Declarations on real brokers: their checks, their files, and their changes.
import { rmSync, writeFileSync } from "node:fs"
import { expect, it, onTestFinished } from "vitest"
import { runInProcess } from "../../cli/runInProcess.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { alerts, late, pass, quiet, start } from "../devices/gateways/support.ts"
import { cbor, ctl, declareRooms, fileWith, get, ok, room, roomJson, roomProto, roomSchema, send } from "./support.ts"

const withSchema = () => ["--schema", fileWith("room.json", roomSchema)]
const [noSubscriber, invalid] = [0x10, 0x99]

it("delivers an invalid payload, and raises one alert that names the device and the field", async () => {
  const node = await start("")
  await declareRooms(node, ...withSchema())
  const reader = await node.connect(5)
  await reader.subscribe("rooms/1")
  const [quiet, loud] = [await node.connect(4, { clientId: "quiet" }), await node.connect(5, { clientId: "loud" })]
  await send(quiet, "rooms/1", room(99))
  expect((await reader.receive("publish")).payload).toEqual(room(99))
  for (const payload of [room(20), ...Array(20).fill(room(61))]) await send(loud, "rooms/2", payload)
  await send(loud, "rooms/2", "", true)
  await send(loud, "halls/2", "anything")
  expect(await alerts(node, "payload_invalid")).toMatchObject([{
    subject: "rooms",
    count: 21,
    message: "The payload from loud on rooms/2 is invalid: payload.temp must be <= 60. The message was delivered."
  }])
  expect((await get(node, "payloads/rooms/samples")).messages).toMatchObject([
    { publisher: "loud", decoded: { json: roomJson(61) } },
    { publisher: "quiet", payload: room(99).toString("base64"), error: "payload.temp must be <= 60" }
  ])
  expect(await ok(node, "payloads", "list")).toMatch(/rooms +protobuf +yes +2 +21 +rooms\/\+/)
  expect(node.broker.services.counters.payloads_invalid_total).toBe(21)
  for (let index = 0; index < 9; index++) await send(await node.connect(5), "rooms/3", Buffer.alloc(9_000, 255))
  expect((await get(node, "payloads/rooms/samples")).messages).toMatchObject(Array(5).fill({ truncated: true }))
})

it("refuses an invalid payload by choice, on each way into the broker but a will", async () => {
  const node = await start("")
  await declareRooms(node, ...withSchema(), "--refuse")
  const reader = await node.connect(5, { keepalive: 0 })
  await reader.subscribe("rooms/1")
  const [modern, old] = [await node.connect(5), await node.connect(4, { clientId: "old" })]
  expect(await send(modern, "rooms/1", room(99), true)).toBe(invalid)
  expect(await send(modern, "$delayed/1/rooms/1", room(99))).toBe(invalid)
  await modern.publish("rooms/1", room(99))
  await send(old, "rooms/1", room(99))
  const overHttp = { topic: "rooms/1", payload: "x", qos: 1 }
  expect(JSON.stringify((await adminCall(node, "POST", "/api/v1/publish", overHttp)).body)).toContain(
    "that is declared"
  )
  expect((await alerts(node, "refused_untold"))[0]).toMatchObject({
    subject: "old",
    message: expect.stringContaining("declared format")
  })
  expect((await get(node, "retained")).total).toBe(0)
  await send(modern, "$delayed/1/rooms/1", room(20))
  await pass(1, node)
  expect((await reader.receive("publish")).payload).toEqual(room(20))
  const dying = await node.connect(5, { will: { topic: "rooms/1", payload: "offline" } })
  dying.drop()
  await reader.receive("publish", { payload: "offline" })
  expect((await get(node, "payloads")).payloads).toMatchObject([{ valid: 1, invalid: 6 }])
})

it("follows a change, a narrower filter, a restart and a removal", async () => {
  const node = await start("")
  await declareRooms(node, ...withSchema(), "--refuse")
  const result = async (topic: string, payload) => send(await node.connect(5), topic, payload)
  expect(await result("rooms/status", "online")).toBe(invalid)
  await ok(node, "payloads", "add", "status", "--topic", "rooms/status", "--format", "raw")
  expect([await result("rooms/status", "online"), await late(node, "payload_invalid")]).toEqual([noSubscriber, [
    "rooms"
  ]])
  expect((await ctl(node, "payloads", "add", "halls", "--topic", "+/1")).stderr).toContain(
    "neither is the narrower one"
  )
  await node.restart()
  expect(await result("rooms/1", room(99))).toBe(invalid)
  const [{ name }] = (await get(node, "files")).files.filter(({ name }) => name.endsWith(".proto"))
  expect((await ctl(node, "files", "delete", name)).stderr).toContain("is in use: payloads.rooms.proto")
  await ok(node, "payloads", "add", "rooms", "--topic", "rooms/+", "--format", "cbor", "--refuse", "--replace")
  expect([await result("rooms/1", cbor({ temp: 99 })), await late(node, "payload_invalid")]).toEqual([noSubscriber, []])
  expect(await result("rooms/1", room(1))).toBe(invalid)
  for (const one of ["rooms", "status"]) await ok(node, "payloads", "remove", one)
  expect([await result("rooms/1", room(1)), await late(node, "payload_invalid")]).toEqual([noSubscriber, []])
  expect(node.broker.services.publish.hooks.payloads).toBeNull()
  await ok(node, "files", "delete", name)
})

it("tries a declaration on the latest messages, and stores none that fits no message", async () => {
  const node = await start("")
  const device = await node.connect(5)
  await send(device, "rooms/1", room(20), true)
  await send(device, "rooms/2", room(99), true)
  const utf16 = fileWith("room.proto", Buffer.from(`\ufeff${roomProto.replaceAll("\n", "\r\n")}`, "utf16le"))
  const tried = await ctl(node, "payloads", "try", "--topic", "rooms/+", "--proto", utf16, ...withSchema())
  expect(tried.code).toBe(1)
  expect(tried.stdout).toContain(`Protobuf:${roomJson(99)}\n  invalid: payload.temp must be <= 60\n`)
  expect(tried.stdout).toContain(`Protobuf:${roomJson(20)}\n`)
  const wrong = await ctl(node, "payloads", "add", "rooms", "--topic", "rooms/+", "--format", "cbor")
  expect([wrong.code, wrong.stderr]).toEqual([1, expect.stringContaining("all recent messages are invalid")])
  const broken = await ctl(
    node,
    "payloads",
    "add",
    "rooms",
    "--topic",
    "a",
    "--proto",
    fileWith("a.proto", "\nmesage A {}")
  )
  expect([broken.code, broken.stderr]).toEqual([2, expect.stringMatching(/a\.proto: .*line 2/)])
  expect([(await get(node, "files")).files, (await get(node, "payloads")).payloads]).toEqual([[], []])
})

it("a trial reads no file outside the folder of the uploads", async () => {
  const draft = { topics: ["a"], format: "protobuf", proto: [fileWith("secret", "password")] }
  const { body, status } = await adminCall(await start(""), "POST", "/api/v1/payloads/trial", draft)
  expect([status, body.message]).toEqual([400, expect.stringContaining("expected a path within")])
})

it("a file with an error ends a check, and a reload keeps the former version", async () => {
  const proto = fileWith("room.proto", roomProto)
  const toml = `[payloads.rooms]\ntopics = ["rooms/+"]\nformat = "protobuf"\nproto = ["${proto}"]\ninvalid = "refuse"\n`
  const node = await start(toml)
  writeFileSync(proto, "message {")
  await ctl(node, "config", "set", "queue.capacity=7")
  expect(await send(await node.connect(5), "rooms/1", "\x08\x01")).toBe(invalid)
  const config = fileWith("emqttd.toml", toml)
  const check = () => runInProcess(["--config", config, "--data", `${config}.data`, "check"])
  expect((await check()).code).toBe(78)
  rmSync(proto)
  expect((await check()).code).toBe(78)
})

it("a declaration and its files reach all nodes, also one that joins later", async () => {
  const cluster = new BrokerCluster((settings) =>
    fromToml("", {
      ...quiet,
      "node.name": settings.node.name,
      "cluster.listen": settings.cluster.listen,
      "cluster.peers": settings.cluster.peers.map((peer) => peer.replace(".sock", "@t.sock")).join()
    })(settings)
  )
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a@t", "b@t")
  await declareRooms(a, ...withSchema(), "--refuse")
  const [c] = await cluster.start("c@t")
  for (const node of [b, c]) {
    await eventually("the node has the declaration", () => node.broker.services.publish.hooks.payloads !== null)
    expect(await send(await node.connect(5), "rooms/1", room(99))).toBe(invalid)
  }
  const reader = await a.connect(5)
  await reader.subscribe("rooms/1")
  await send(await b.connect(5), "rooms/1", room(20))
  await reader.receive("publish")
  const counts = await Promise.all([a, b].map(async (node) => (await get(node, "payloads")).payloads[0]))
  expect(counts).toMatchObject([{ valid: 0, invalid: 0 }, { valid: 1, invalid: 1 }])
})
