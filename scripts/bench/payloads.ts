// `make bench WHAT=payloads`: what the same message rule costs on each format of payloads, in messages per CPU second.
// The cases take turns, so a busy machine disturbs all of them. Environment: RUNS=5 MESSAGES=1000000.
import { encode as msgpack } from "@msgpack/msgpack"
import { encode as cbor } from "cborg"
import { generate } from "mqtt-packet"
import { once } from "node:events"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { connect } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import protobuf from "protobufjs"
import { startEmqttd } from "./brokers.ts"
import { median } from "./figures.ts"
import { cpuSecondsOf, rule } from "./measureRule.ts"

const runs = Number(process.env["RUNS"] || 5)
const messages = Number(process.env["MESSAGES"] || 1_000_000)
const batch = 1_000

const proto = `syntax = "proto3"; message Reading {
  float temp = 1; float humidity = 2; uint32 battery = 3; uint64 at = 4; string room = 5; bool is_open = 6;
  repeated double history = 7;
}`
const schema = { required: ["temp"], properties: { temp: { type: "number" }, room: { pattern: "^[a-z]+-\\d+$" } } }
const folder = mkdtempSync(join(tmpdir(), "emqttd-bench-"))
process.on("exit", () => rmSync(folder, { recursive: true }))
writeFileSync(join(folder, "a.proto"), proto)
writeFileSync(join(folder, "a.json"), JSON.stringify(schema))

const readingOf = (at: number) => ({
  temp: 4.1 + at % 30 / 10,
  humidity: 61.5,
  battery: 87,
  at: 1_800_000_000_000 + at,
  room: `cold-${at % 100}`,
  is_open: at % 2 === 0,
  history: [4.25, 4.5, 4.75]
})
const type = protobuf.parse(proto, { keepCase: true }).root.lookupType("Reading")
type Encode = (reading: object) => Uint8Array
const json: Encode = (reading) => Buffer.from(JSON.stringify(reading))
const inProtobuf: Encode = (reading) => type.encode(reading).finish()

const warm = rule(`SELECT payload.temp AS temp FROM "rooms/#" WHERE payload.temp > 8`, 'publish_topic = "warm"')
const declared = (
  format: string,
  ...more: ReadonlyArray<string>
) => ["[payloads.p]", `topics = ["rooms/#"]`, `format = "${format}"`, ...more]
const ofProtobuf = declared("protobuf", `proto = ["${join(folder, "a.proto")}"]`)

const cases: ReadonlyArray<readonly [title: string, Encode, settings: ReadonlyArray<string>]> = [
  ["a rule on JSON", json, warm],
  ["a rule on Protobuf", inProtobuf, [...warm, ...ofProtobuf]],
  ["a rule on Protobuf with a schema", inProtobuf, [...warm, ...ofProtobuf, `schema = "${join(folder, "a.json")}"`]],
  ["a rule on CBOR", cbor, [...warm, ...declared("cbor")]],
  ["a rule on MessagePack", msgpack, [...warm, ...declared("msgpack")]],
  ["a rule on JSON, beside a declaration for other topics", json, [...warm, "[payloads.p]", `topics = ["other/#"]`]]
]

const measure = async (encode: Encode, settings: ReadonlyArray<string>): Promise<number> => {
  const packets = Buffer.concat([
    ...Array.from({ length: batch }, (_, at) => {
      const payload = Buffer.from(encode(readingOf(at)))
      return generate({ cmd: "publish", topic: `rooms/${at % 100}`, payload, qos: 0, retain: false, dup: false })
    }),
    generate({ cmd: "pingreq" })
  ])
  const broker = await startEmqttd({ more: settings })
  const socket = connect(broker.port, "127.0.0.1").setNoDelay()
  const exchange = (bytes: Buffer) => (socket.write(bytes), once(socket, "data"))
  const send = async (count: number) => {
    for (let sent = 0; sent < count; sent += batch) await exchange(packets)
  }
  try {
    await exchange(generate({ cmd: "connect", clientId: "bench", keepalive: 0 }))
    await send(messages / 3)
    const before = cpuSecondsOf(broker.pid)
    await send(messages)
    return messages / (cpuSecondsOf(broker.pid) - before)
  } finally {
    socket.destroy()
    await broker.stop()
  }
}

const figures = new Map(cases.map(([title]) => [title, new Array<number>()]))
for (let run = 0; run < runs; run++) {
  for (const [title, encode, settings] of run % 2 === 0 ? cases : cases.toReversed()) {
    figures.get(title)?.push(await measure(encode, settings))
  }
}
const onJson = median(figures.get("a rule on JSON") ?? [])
for (const [title, values] of figures) {
  const figure = median(values)
  console.log(
    `${title}: ${Math.round(figure)} messages a CPU second, ${(figure / onJson).toFixed(2)} of a rule on JSON`
  )
}
