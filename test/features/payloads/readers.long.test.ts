// All that looks into a payload sees the value of a declared format, and subscribers get the bytes.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { expect, it } from "vitest"
import { emqttd, start as startTool } from "../../cli/client/clientProgram.ts"
import { run } from "../../cli/EmqttdProcess.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { boilerBirth, boilerData, boilerTopic, encoded, encodedFields } from "../../mqtt/sparkplug/eclipse.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { alerts, late, pass, start } from "../devices/gateways/support.ts"
import { cbor, declareRooms, fileWith, get, ok, room, roomJson, roomProto, send } from "./support.ts"

const meters = `[payloads.meters]\ntopics = ["meters/#"]\nformat = "cbor"\n`

const republished = async (sql: string, template: string, topic: string, payload: Buffer) => {
  const node = await start(
    `${meters}[message_rules.r]\nsql = '''${sql}'''\npublish_topic = "out"\ntemplate = '''${template}'''`
  )
  await declareRooms(node)
  const [reader, device] = [await node.connect(5), await node.connect(5)]
  await reader.subscribe("out")
  await send(device, topic, payload)
  return (await reader.receive("publish")).payload.toString("latin1")
}

it.each([
  [
    `SELECT payload.serial AS s FROM "#" WHERE payload.temp = 8.1`,
    "${s}",
    "rooms/1",
    room(8.1),
    "18446744073709551615"
  ],
  [`SELECT json_decode(payload) AS all FROM "rooms/#"`, "${all}", "rooms/1", room(2), roomJson(2)],
  [`SELECT payload.temp AS t FROM "rooms/#"`, "${t}", "rooms/1", Buffer.alloc(0), "0"],
  [`SELECT * FROM "rooms/#"`, "${payload.temp} ${payload}", "rooms/1", room(2), `2 ${room(2).toString("latin1")}`],
  [`SELECT payload + 1 AS n FROM "meters/#" WHERE payload < 0`, "${n}", "meters/1", cbor(-17), "-16"],
  [`FOREACH payload DO item.a AS a FROM "meters/#"`, "${a}", "meters/1", cbor([{ a: Buffer.from("abc") }]), "YWJj"],
  [`SELECT payload.temp AS t FROM "$events/message_dropped"`, "${t}", "rooms/1", room(3), "3"],
  [`SELECT payload FROM "meters/#"`, "<${payload.a}>", "meters/1", Buffer.from(`{"a":1}`), "<>"]
])("a message rule %s with %s", async (sql, template, topic, payload, result) => {
  expect(await republished(sql, template, topic, payload)).toBe(result)
})

it("the backlog of a message rule keeps its values when the declaration is removed", async () => {
  const file = fileWith("out.txt", "")
  const sink = (path: string) => `[sinks.out]\ntype = "file"\npath = "${path}"\n`
  const node = await start(
    `[message_rules.r]\nsql = 'SELECT * FROM "rooms/#"'\nsink = "out"\ntemplate = "\${payload.temp}"\n${
      sink(`${file}.d/out.txt`)
    }`
  )
  rmSync(`${file}.d`, { recursive: true, force: true })
  writeFileSync(`${file}.d`, "")
  await node.restart()
  await declareRooms(node)
  await send(await node.connect(5), "rooms/1", room(4.5))
  await ok(node, "payloads", "remove", "rooms")
  await node.end()
  rmSync(`${file}.d`)
  mkdirSync(`${file}.d`)
  await node.start()
  await eventually(
    "the result is written",
    () => readFileSync(`${file}.d/out.txt`, { encoding: "utf8", flag: "a+" }) === "4.5\n"
  )
})

it("the editor of a rule shows values, proposes their columns, and names a payload that it cannot read", async () => {
  const node = await start(`[message_rules.r]\nsql = 'SELECT payload.temp FROM "rooms/#"'\npublish_topic = "out"`)
  await declareRooms(node)
  const device = await node.connect(5)
  await send(device, "rooms/1", room(4.5), true)
  const draft = { sql: `SELECT payload FROM "rooms/#"`, template: "${payload.temp}" }
  expect((await adminCall(node, "POST", "/api/v1/trials/rule", draft)).body.messages)
    .toMatchObject([{ payload: roomJson(4.5), results: [{ filled: "4.5" }] }])
  const table = { sql: draft.sql, table: "t", type: "postgres", split_payload: true }
  expect((await adminCall(node, "POST", "/api/v1/trials/table", table)).body.create_table)
    .toMatch(/"serial" numeric,\n {2}"temp" double precision/)
  await send(device, "rooms/1", Buffer.of(8, 1))
  expect(await ok(node, "message-rules", "show", "r")).toMatch(
    /not readable +1 [^]*it is not Protobuf: payload.temp: it is not of the type float\n/
  )
})

it("a watch reads Protobuf and a single value in CBOR, and takes no other payload for fine", async () => {
  const watch = (name, when) => `[watches.${name}]\ntopics = ["${name}/+"]\nwhen = "${when}"\n`
  const node = await start(meters + watch("rooms", "payload.temp > 8") + watch("meters", "payload < 0"))
  await declareRooms(node)
  const device = await node.connect(5, { keepalive: 0 })
  await send(device, "rooms/1", room(8.1))
  await send(device, "meters/1", cbor(-17))
  await send(device, "rooms/1", `{"temp":4}`)
  await pass(1, node)
  expect((await alerts(node, "value_alarm")).map(({ message }) => /UTC: (.*?)\. /.exec(message)[1]).sort())
    .toEqual(["payload is -17", "payload.temp is 8.1"])
  expect((await alerts(node, "watch_unreadable"))[0].message).toMatch(/the payload is not Protobuf: /)
  await send(device, "rooms/1", "")
  expect(await late(node, "value_alarm")).toEqual(["meters/1 (watch meters)"])
})

it("a watch reads a metric of Sparkplug B, and keeps its state through messages without it", async () => {
  const node = await start(`[watches.hot]\ntopics = ["${boilerTopic("DDATA")}"]\nwhen = "payload.Temperature > 90"`)
  const edge = await node.connect(5, { keepalive: 0 })
  await send(edge, boilerTopic("DBIRTH"), boilerBirth())
  await send(edge, boilerTopic("DDATA"), boilerData(95))
  await send(edge, boilerTopic("DDATA"), encodedFields({ metrics: [{ alias: 2, booleanValue: true }] }))
  await pass(1, node)
  expect([(await late(node, "value_alarm")).length, await late(node, "watch_unreadable")]).toEqual([1, []])
  await send(edge, boilerTopic("DDATA"), encodedFields({ metrics: [{ alias: 9, floatValue: 1 }] }))
  expect(await late(node, "watch_unreadable")).toEqual(["hot"])
  await send(edge, boilerTopic("DDATA"), boilerData(70))
  expect(await late(node, "value_alarm")).toEqual([])
})

it("a watch reads a member of a template by either name, and reports a metric that the birth lacks", async () => {
  const conditions = { a: `payload.\\"Motor/rpm\\" > 5`, b: "payload.Motor.rpm > 5", typo: "payload.Moter.rpm > 5" }
  const node = await start(
    Object.entries(conditions).map(([name, when]) =>
      `[watches.${name}]\ntopics = ["spBv1.0/+/DDATA/#"]\nwhen = "${when}"\n`
    ).join("")
  )
  const edge = await node.connect(5, { keepalive: 0 })
  const motor = (value) =>
    encoded({
      metrics: [{ name: "Motor", type: "Template", value: { metrics: [{ name: "rpm", type: "Int32", value }] } }]
    })
  await send(edge, boilerTopic("DBIRTH"), motor(0))
  await send(edge, boilerTopic("DDATA"), motor(9))
  await send(edge, boilerTopic("DDATA"), encoded({ seq: 2, metrics: [] }))
  await pass(1, node)
  expect([(await late(node, "value_alarm")).length, await late(node, "watch_unreadable")]).toEqual([2, ["typo"]])
})

it("queues, streams, exports, charts, retained messages and the topic tree show values of earlier messages", async () => {
  const node = await start(`[streams.history]\nfilters = ["rooms/#"]`)
  const away = await node.durable(5, "away")
  await away.subscribe("rooms/#", 1)
  await away.disconnect()
  const device = await node.connect(5)
  await send(device, "rooms/1", room(2))
  await send(device, "rooms/1", room(4), true)
  await declareRooms(node)
  const stored = { payload: room(2).toString("base64"), decoded: { format: "Protobuf", json: roomJson(2) } }
  expect((await get(node, "streams/history/messages")).messages[0]).toMatchObject(stored)
  expect(await ok(node, "queues", "show", "away")).toContain(`Protobuf:${roomJson(2)}`)
  expect(await ok(node, "retained", "show", "rooms/1")).toContain(`as Protobuf: ${roomJson(4)}`)
  expect((await get(node, "streams/history/chart?topic=rooms/1&field=temp&intervals=1")).points)
    .toMatchObject([{ min: 2, mean: 3, max: 4 }])
  expect((await get(node, "topics/tree?parent=rooms")).branches).toMatchObject([{ preview: roomJson(4) }])
  expect((await get(node, "topics/values?topic=rooms/1")).values).toMatchObject([{ decoded: { json: roomJson(4) } }])
  const exported = async (...args: Array<string>) =>
    (await run(["ctl", "--data", node.broker.currentSettings.node.dataDir, "streams", "export", "history", ...args]))
      .stdout
  expect(JSON.parse((await exported()).split("\n")[0])).toMatchObject(stored)
  expect(await exported("--format", "csv")).toMatch(
    /,decoded\r\n.*,"\{""temp"":2,""serial"":18446744073709551615\}"\r\n/
  )
  expect(await exported("--column", "rooms/1#serial")).toContain(",18446744073709551615,")
  expect((await (await node.durable(5, "away")).receive("publish")).payload).toEqual(room(2))
})

it("an old message of Sparkplug B does not get the names of a later birth", async () => {
  const node = await start(`[streams.history]\nfilters = ["spBv1.0/+/DDATA/#"]`)
  const edge = await node.connect(5, { keepalive: 0 })
  await send(edge, boilerTopic("DDATA"), boilerData(1))
  await pass(1, node)
  await send(edge, boilerTopic("DBIRTH"), boilerBirth())
  await pass(1, node)
  await send(edge, boilerTopic("DDATA"), boilerData(2))
  const { messages } = await get(node, "streams/history/messages")
  expect(messages.map(({ decoded }) => decoded.json.split(",")[0])).toEqual([`{"alias 0":1`, `{"Temperature":2`])
})

it("emqttd sub prints values with --decode, and bytes without it", async () => {
  const node = await start(meters)
  await declareRooms(node)
  const device = await node.connect(5)
  for (const [topic, payload] of [["rooms/1", room(2)], ["rooms/2", "\x08\x01"], ["meters/1", cbor([1])]]) {
    await send(device, topic, payload, true)
  }
  const sub = (...args) =>
    startTool(emqttd("sub"), ["-h", "127.0.0.1", "-p", node.broker.addresses[0].port, ...args]).ended
  expect(await sub("-t", "rooms/1", "-t", "rooms/2", "-t", "meters/1", "-C", 3, "--decode")).toMatchObject({
    stdout: `${roomJson(2)}\n\x08\x01\n[1]\n`,
    stderr: expect.stringContaining("rooms/2 cannot be read as Protobuf")
  })
  expect((await sub("-t", "meters/1", "-C", 1)).stdout).toBe("\x81\x01\n")
})

it("emqttd rule test reads a file in the format of its topic", async () => {
  const proto = fileWith("room.proto", roomProto)
  const config = fileWith(
    "emqttd.toml",
    `[payloads.rooms]\ntopics = ["rooms/+"]\nformat = "protobuf"\nproto = ["${proto}"]`
  )
  const test = [
    "rule",
    "test",
    `SELECT payload.temp AS t FROM "rooms/+"`,
    "--payload-file",
    fileWith("a.bin", room(8.1))
  ]
  expect(await runInProcess(["--config", config, "--data", `${config}.data`, ...test]))
    .toMatchObject({ code: 0, stdout: `{"t":8.1}\n` })
})
