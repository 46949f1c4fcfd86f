// The export of chosen fields as a table for a spreadsheet.
import { afterAll, assert, beforeAll, it, vi } from "@effect/vitest"
import { streamDefaults } from "../../src/config/sections/streams.ts"
import { EmptyColumns } from "../../src/manage/streams/EmptyColumns.ts"
import { commonFilter } from "../../src/manage/streams/fieldTable.ts"
import { encoded } from "../mqtt/sparkplug/eclipse.ts"
import { type HttpBroker, startHttpBroker } from "../support/httpBroker.ts"
import type { TestClient } from "../support/TestClient.ts"

let broker: HttpBroker
let client: TestClient

beforeAll(async () => {
  const streams = [{ ...streamDefaults, name: "all", filters: ["#"] }]
  broker = await startHttpBroker((settings) => ({ ...settings, streams }))
  client = await broker.connect(5, { clientId: "sensor", username: "ann", password: Buffer.from("secret") })
})
afterAll(() => broker.stop())

const start = Math.floor(Date.now() / 60_000) * 60_000 - 3_600_000
let seconds = 0

/** Each message comes one second after the one before. Returns its time. */
const publish = async (topic: string, payload: string | Uint8Array): Promise<number> => {
  const now = start + 1_000 * seconds++ + 250
  vi.useFakeTimers({ toFake: ["Date"], now })
  client.send({ cmd: "publish", topic, payload: Buffer.from(payload), qos: 1, messageId: 1, dup: false, retain: false })
  await client.next("puback").finally(() => vi.useRealTimers())
  return now
}

const request = (
  columns: ReadonlyArray<string>,
  query: Record<string, string> = {},
  headers = broker.as.administrator
) => {
  const search = new URLSearchParams([...columns.map((one) => ["column", one]), ...Object.entries(query)])
  return fetch(`${broker.url}/api/v1/streams/all/export?${search}`, {
    headers: { ...headers, "emqttd-gaps": "append" }
  })
}

const linesOf = async (response: Promise<Response>) =>
  Buffer.from(await (await response).arrayBuffer()).toString().split("\r\n")

/** The cells between the two times. */
const valuesOf = async (response: Promise<Response>) =>
  (await linesOf(response)).slice(1, -1).map((line) => line.slice(20, -14))

it("has a byte order mark, local times, and every digit of each field", async () => {
  const first = await publish("Küche/1", `{"t":-0.12345678901234567890123,"n":{"id":12345678901234567891}}`)
  await publish("Küche/1", `{"other":1}`)
  await publish("Küche/2", `{"t":5}`)
  const second = await publish("door", "geöffnet")
  const columns = ["Küche/1#t", "Küche/1#/n/id", "door"]
  const local = (time: number) => new Date(time + 5.5 * 3_600_000).toISOString().slice(0, 19).replace("T", " ")
  assert.deepStrictEqual(await linesOf(request(columns, { decimal: "comma", time_zone: "Asia/Kolkata" })), [
    `\ufeff"time (Asia/Kolkata)";"Küche/1 t";"Küche/1 n/id";door;unix_ms`,
    `${local(first)};-0,12345678901234567890123;12345678901234567891;;${first}`,
    `${local(second)};;;geöffnet;${second}`,
    ""
  ])
  assert.deepStrictEqual(await valuesOf(request(columns, { since: String(second) })), [",,geöffnet"])
  const withCommas = request(["Küche/2#t", "Küche/1#t"], { decimal: "comma", separator: "comma" })
  assert.deepStrictEqual(await valuesOf(withCommas), [`,"-0,12345678901234567890123"`, "5,"])
})

it("has no formula and no zero byte", async () => {
  for (const payload of ["=1+1", "a,@b", 'x;"y"', "nul\0", "[1,true]", Buffer.from([0xfb, 0xff])]) {
    await publish("=a", payload)
  }
  const style = { separator: "semicolon" }
  assert.include((await linesOf(request(["=a"], style)))[0], ";'=a;")
  assert.deepStrictEqual(await valuesOf(request(["=a"], style)), [
    "'=1+1",
    `"a,'@b"`,
    `"x;""y"""`,
    "nul\\u0000",
    `"[1,true]"`,
    "base64:+/8="
  ])
})

it("reads Sparkplug B with the birth before each message", async () => {
  const metrics = (...all: ReadonlyArray<object>) =>
    encoded({ metrics: all.map((one) => ({ type: "Int32", value: 0, ...one })) })
  for (const alias of [1, 2]) {
    await publish("spBv1.0/g/NBIRTH/n", metrics({ name: "rpm", alias }))
    await publish("spBv1.0/g/NDATA/n", metrics({ alias: 1, value: 11 }, { alias: 2, value: 22 }))
  }
  assert.deepStrictEqual(await valuesOf(request(["spBv1.0/g/NDATA/n#rpm"])), ["11", "22"])
})

it("reports a payload that is too large as a gap", async () => {
  await publish("large", JSON.stringify({ t: 1, pad: "x".repeat(1024 * 1024) }))
  assert.match((await linesOf(request(["large#t"]))).at(-1) ?? "", /^\0a payload of large is above 1 MiB/)
})

it("names the parameter that is wrong, and hides payloads from viewers", async () => {
  const cases = [
    ["column", request(["a/+"])],
    ["column", request([], { decimal: "comma" })],
    ["column", request(Array.from({ length: 33 }, () => "a"))],
    ["filter", request(["a"], { filter: "a" })],
    ["format", request(["a"], { format: "jsonl" })],
    ["time_zone", request(["a"], { time_zone: "Mars/Olympus" })]
  ] as const
  for (const [name, response] of cases) assert.match((await (await response).json()).message, new RegExp(`^${name}: `))
  assert.strictEqual((await request(["a"], {}, broker.as.viewer)).status, 403)
})

it("finds the columns without a value, wherever the parts of the table end", async () => {
  await publish("typo", JSON.stringify({ n: 1.5, text: 'a;"b",\nc;d', last: 1 }))
  const columns = ["typo#n", "typo#m", "typo#text", "tpyo#n", "typo#last"]
  for (const decimal of ["point", "comma"] as const) {
    const empty = new EmptyColumns(columns, { decimal })
    for (const byte of await (await request(columns, { decimal })).bytes()) empty.read(Uint8Array.of(byte))
    assert.deepStrictEqual(empty.names, ["typo#m", "tpyo#n"])
  }
})

it("one filter covers several topics", () => {
  const lists = [["a/b"], ["a/b/c", "a/x/c"], ["a/b", "a/b/c"], ["a/+/c", "a/#"], ["a/b", "$x/b"]]
  assert.deepStrictEqual(lists.map(commonFilter), ["a/b", "a/+/c", "a/b/#", "a/#", "#"])
})
