// Streams over HTTP: their list, pages, exports and charts, and who may read them.
import { afterAll, afterEach, assert, beforeAll, describe, it, vi } from "@effect/vitest"
import { once } from "node:events"
import * as net from "node:net"
import { streamDefaults } from "../../src/config/sections/streams.ts"
import type { Chart, KeptMessage, MessagesPage, StreamsList } from "../../src/manage/streams/api.ts"
import { readCsv } from "../../src/base/platform/readCsv.ts"
import { encoded } from "../mqtt/sparkplug/eclipse.ts"
import { eventually } from "../support/eventually.ts"
import { type HttpBroker, startHttpBroker } from "../support/httpBroker.ts"
import type { TestClient } from "../support/TestClient.ts"

const streams = [
  { ...streamDefaults, name: "home", filters: ["home/#", "=sum/#"] },
  { ...streamDefaults, name: "plant", filters: ["spBv1.0/#"] },
  { ...streamDefaults, name: "large", filters: ["large/#"] }
]

let broker: HttpBroker
let client: TestClient

beforeAll(async () => {
  broker = await startHttpBroker((settings) => ({ ...settings, streams, http: { ...settings.http, maxStreams: 2 } }))
  client = await broker.connect(5, { clientId: "@sensor", username: "ann", password: Buffer.from("secret") })
})
afterEach(() => vi.useRealTimers())
afterAll(() => broker.stop())

type Query = Readonly<Record<string, string | number>>

const request = (path: string, query: Query = {}, init: RequestInit = {}): Promise<Response> => {
  const search = new URLSearchParams(Object.entries(query).map(([name, value]) => [name, String(value)]))
  return fetch(`${broker.url}/api/v1/streams${path}?${search}`, { headers: broker.as.administrator, ...init })
}

const get = async <A>(path: string, query?: Query): Promise<A> => {
  const response = await request(path, query)
  assert.strictEqual(response.status, 200, await response.clone().text())
  return response.json()
}

const publish = async (topic: string, payload: string | Uint8Array, properties = {}): Promise<void> => {
  const bytes = Buffer.from(payload)
  client.send({ cmd: "publish", topic, payload: bytes, qos: 1, messageId: 1, dup: false, retain: false, properties })
  await client.next("puback")
}

const minute = 60_000
const noon = Math.floor(Date.now() / minute) * minute - 60 * minute

/** Publishes each payload at its minute after `noon`. */
const record = async (topic: string, payloads: ReadonlyArray<readonly [number, string | Uint8Array]>) => {
  for (const [at, payload] of payloads) {
    vi.useFakeTimers({ toFake: ["Date"], now: noon + at * minute })
    await publish(topic, payload)
  }
  vi.useRealTimers()
}

const payloadsOf = ({ messages }: MessagesPage) => messages.map(({ payload }) => payload)

const readers = async (name: string) => (await get<StreamsList>("")).streams.find((one) => one.name === name)?.readers

describe("a range", () => {
  beforeAll(() => record("home/hall", [0, 1, 2, 3, 4].map((at) => [at, `m${at}`])))
  const read = (query: Query) => get<MessagesPage>("/home/messages", { filter: "home/hall", ...query })

  it("begins and ends at a time, an age or the last messages", async () => {
    const until = new Date(noon + 3 * minute).toISOString()
    assert.deepStrictEqual(payloadsOf(await read({ since: noon + minute, until })), ["m1", "m2", "m3"])
    assert.deepStrictEqual(payloadsOf(await read({ since: "last2", until })), ["m2", "m3"])
    assert.lengthOf((await read({ since: "2h" })).messages, 5)
    assert.isEmpty((await read({ since: "30m" })).messages)
  })

  it("has pages that end with the first request's end, and a cursor for later messages", async () => {
    const first = await read({ limit: 3 })
    assert.deepStrictEqual(payloadsOf(first), ["m0", "m1", "m2"])
    const askedAt = Date.now()
    await eventually("the next millisecond", () => Date.now() > askedAt)
    await publish("home/hall", "later")
    const second = await read({ limit: 3, cursor: first.next ?? "" })
    assert.deepInclude({ ...second, messages: payloadsOf(second) }, { messages: ["m3", "m4"], next: null, missing: [] })
    assert.deepStrictEqual(payloadsOf(await read({ cursor: second.cursor })), ["later"])
  })

  it("names the parameter that is wrong", async () => {
    const wrong = { since: "yesterday", until: "latest", filter: "a/#/b", cursor: "1.2.3" }
    const cases: ReadonlyArray<readonly [string, Query, string]> = [
      ...Object.entries(wrong).map(([name, value]) => ["messages", { [name]: value }, name] as const),
      ["export", { since: "1h", until: "2h" }, "since"],
      ["chart", { topic: "home/+" }, "topic"],
      ["chart", { topic: "home/hall", intervals: 5_001 }, "intervals"],
      ["chart", { topic: "spBv1.0/g/NDATA/n" }, "field"]
    ]
    for (const [path, query, name] of cases) {
      const response = await request(`/home/${path}`, query)
      assert.strictEqual(response.status, 400, name)
      assert.match((await response.json()).message, new RegExp(`^${name}`))
    }
    assert.strictEqual((await request("/other/messages")).status, 404)
    assert.strictEqual(await readers("home"), 0)
  })

  it("is hidden from viewers without http.viewer_payloads, unlike the list", async () => {
    const asViewer = async (path: string, query?: Query) =>
      (await request(path, query, { headers: broker.as.viewer })).status
    const all = [asViewer("/home/messages"), asViewer("/home/export"), asViewer("/home/chart", { topic: "home/hall" })]
    assert.deepStrictEqual(await Promise.all([...all, asViewer("")]), [403, 403, 403, 200])
  })
})

describe("an export", () => {
  const payloads = [
    ...["=1+1", " @x", "'quoted", "-5.25", "-1+1", 'a,"b"\r\nc', "\ufeff21 °C", "nul\0", ""].map((one) =>
      Buffer.from(one)
    ),
    ...["x;=1+1;y", "x\n @A1", 'x\t"+A1', "x;-5;y"].map((one) => Buffer.from(one)),
    // Its base64 begins with a plus sign.
    Buffer.from([0xfb, 0xff, 0xfe, 0x00])
  ]
  beforeAll(async () => {
    for (const payload of payloads) await publish("=sum/1", payload, { contentType: "x/y" })
  })
  const exported = async (format: string) => (await request("/home/export", { filter: "=sum/#", format })).text()
  const bytesOf = (payload = "", encoding = "") => Buffer.from(payload, encoding === "text" ? "utf8" : "base64")

  it("in JSON lines has every byte, the publisher and the properties", async () => {
    const lines = (await exported("jsonl")).trimEnd().split("\n").map((line): KeptMessage => JSON.parse(line))
    assert.deepStrictEqual(lines.map(({ payload, payload_encoding }) => bytesOf(payload, payload_encoding)), payloads)
    assert.deepInclude(lines[0], { topic: "=sum/1", qos: 1, publisher: "@sensor", properties: { content_type: "x/y" } })
  })

  it("in CSV has every byte, and no formula", async () => {
    const table = readCsv((await exported("csv")).replaceAll(/(publisher,properties|\}")\r\n/g, "$1\n"))
    assert.ok(!("message" in table))
    const [head, ...rows] = table.map(({ fields }) => fields.map(({ text }) => text))
    assert.strictEqual(head?.join(), "time,topic,payload,payload_encoding,qos,retain,publisher,properties")
    assert.deepStrictEqual(rows.flat().filter((cell) => /^\s*[=+\-@]/.test(cell)), ["-5.25"])
    assert.deepStrictEqual(
      rows.map(([, , payload, encoding]) => bytesOf(payload?.replace(/^'/, ""), encoding)),
      payloads
    )
  })
})

it("an export begins with a byte order mark only on request", async () => {
  const start = async (query: Query) =>
    Buffer.from(await (await request("/home/export", { format: "csv", ...query })).arrayBuffer()).toString("utf8", 0, 4)
  assert.deepStrictEqual([await start({}), await start({ bom: "true" })], ["time", "\ufefft"])
})

it("an export has no formula for a spreadsheet that splits at semicolons or tabs", async () => {
  await publish("=sum/a;=3*3;", "x", { contentType: "x;=4*4;" })
  const cells = (await (await request("/home/export", { filter: "=sum/#", format: "csv" })).text()).split(/[;\t\r\n]/)
  assert.deepStrictEqual(cells.filter((cell) => /^[\s"]*[=+\-@]/.test(cell)), ["-5"])
  assert.include(cells, "'=3*3")
})

describe("a long export", () => {
  /** These messages are more than the buffers of a connection hold. */
  const count = 96
  beforeAll(async () => {
    for (let n = 0; n < count; n++) await publish("large/1", "x".repeat(250_000))
  })

  /** Reads only the start of the response. `fetch` may read ahead. */
  const stalledExport = async (): Promise<net.Socket> => {
    const { host, hostname, port } = new URL(broker.url)
    const socket = net.connect(Number(port), hostname)
    const { authorization } = broker.as.administrator
    socket.write(
      `GET /api/v1/streams/large/export HTTP/1.1\r\nhost: ${host}\r\nauthorization: ${authorization}\r\n\r\n`
    )
    await once(socket, "readable")
    assert.strictEqual(String(socket.read(12)), "HTTP/1.1 200")
    return socket
  }

  it("takes a share of its principal until the client leaves", async () => {
    const open = [await stalledExport(), await stalledExport()]
    const refused = await request("/large/messages")
    assert.strictEqual(refused.status, 409)
    assert.include((await refused.json()).message, "http.max_streams")
    for (const socket of open) socket.destroy()
    await eventually("the cursors are closed", async () => await readers("large") === 0)
    assert.lengthOf((await (await request("/large/export")).text()).trimEnd().split("\n"), count)
  })

  it("breaks off if its messages are deleted, and a page tells of the loss", async () => {
    const { next } = await get<MessagesPage>("/large/messages", { limit: 1 })
    const exporting = await stalledExport()
    const cleared = await request("/large/messages", {}, { method: "DELETE" })
    assert.deepInclude(await cleared.json(), { deleted: count })
    let last = ""
    exporting.on("data", (chunk) => last = (last + chunk).slice(-10)).on("error", (error) => last = error.message)
    await new Promise((resolve) => exporting.resume().on("close", resolve))
    assert.notInclude(last, "\r\n0\r\n", "the last chunk would say that the response is complete")
    assert.isTrue(broker.lines.some((line) => line.startsWith("stream: export broken off")))
    const { lost } = await get<MessagesPage>("/large/messages", { cursor: next ?? "" })
    assert.deepStrictEqual(lost.map(({ reason }) => reason), ["expired"])
  })
})

describe("a chart", () => {
  const means = async (stream: string, query: Query) => {
    const range = { since: noon, until: noon + 10 * minute, intervals: 10 }
    return (await get<Chart>(`/${stream}/chart`, { ...range, ...query })).points.map(({ mean }) => mean)
  }

  it("has the minimum, mean and maximum of each interval with values", async () => {
    const values = [[0, 1], [1, 6], [1.5, 2], [2, null], [5, -4], [6, 8]] as const
    await record("home/meter", values.map(([at, Power]) => [at, JSON.stringify({ ENERGY: { Power } })]))
    const query = { topic: "home/meter", field: "ENERGY.Power", until: noon + 6 * minute, intervals: 3 }
    assert.deepStrictEqual(await get<Chart>("/home/chart", query), {
      since: noon,
      until: noon + 6 * minute,
      interval_millis: 2 * minute,
      points: [
        { time: noon, min: 1, mean: 3, max: 6, count: 3 },
        { time: noon + 4 * minute, min: -4, mean: 2, max: 8, count: 2 }
      ],
      skipped: 1,
      lost: [],
      missing: []
    })
  })

  it("has the states from before the range, but no numbers", async () => {
    await record("home/door", [[0, "open"], [1, "closed"], [5, "open"]])
    await record("home/level", [[0, "7"], [1, "0"]])
    const earlier = async (topic: string, since: number) =>
      (await get<Chart>("/home/chart", { topic, since: noon + since * minute })).earlier_states
    const states = [{ time: noon, seen: ["open"] }, { time: noon + minute, seen: ["closed"] }]
    assert.deepStrictEqual(await earlier("home/door", 5), states)
    assert.deepStrictEqual(await earlier("home/door", 6), [...states, { time: noon + 5 * minute, seen: ["open"] }])
    assert.isUndefined(await earlier("home/door", 0))
    assert.isUndefined(await earlier("home/level", 5))
  })

  it("reads plain numbers, switches, lists and keys with dots, also in long payloads", async () => {
    const plain = ["21.5", " -3e2\n", "true", "OFF", '"7"', "0x10", "", "1e999", "9007199254740993"]
    await record("home/plain", plain.map((payload, at) => [at, payload]))
    assert.deepStrictEqual(await means("home", { topic: "home/plain" }), [21.5, -300, 1, 0, 7, 2 ** 53])
    const nested = (value: unknown, pad = "") => JSON.stringify({ pad, "a.b/c": [0, value] })
    await record("home/nested", [[0, nested(true)], [1, nested("4.5")], [2, nested(9, "x".repeat(5_000))], [3, "{"]])
    assert.deepStrictEqual(await means("home", { topic: "home/nested", field: "/a.b~1c/1" }), [1, 4.5, 9])
    assert.deepStrictEqual(await means("home", { topic: "home/nested", field: "/a.b~1c/length" }), [])
  })

  it("reads each message of Sparkplug B with the birth before it", async () => {
    const [birth, topic] = ["spBv1.0/g/NBIRTH/n", "spBv1.0/g/NDATA/n"]
    const payloadOf = (...metrics: ReadonlyArray<{ name?: string; alias: number; value: number }>) =>
      encoded({ metrics: metrics.map((one) => ({ ...one, type: "Int32" })) })
    const data = (first: number, second: number) => payloadOf({ alias: 1, value: first }, { alias: 2, value: second })
    await record(topic, [[0, data(10, 20)]])
    await record(birth, [[1, payloadOf({ name: "Motor/rpm", alias: 1, value: 0 })]])
    await record(topic, [[2, data(-11, 21)]])
    await record(birth, [[3, payloadOf({ name: "Motor/rpm", alias: 2, value: 0 })]])
    await record(topic, [[4, data(12, 22)]])
    assert.deepStrictEqual(await means("plant", { topic, field: "Motor/rpm", since: noon + minute }), [-11, 22])
    assert.deepStrictEqual(await means("plant", { topic, field: "Motor/rpm", alias: 1 }), [10, -11, 22])
  })
})

it("the list and the metrics say what each stream keeps", async () => {
  await publish("spBv1.0/STATE/host", "online")
  const { messages } = await get<MessagesPage>("/plant/messages")
  const { streams: [plant, ...others] } = await get<StreamsList>("", { covering: "spBv1.0/+/NDATA/#" })
  assert.isEmpty(others)
  const content = { messages: messages.length, oldest_at: messages[0]?.time, newest_at: messages.at(-1)?.time }
  assert.deepInclude(plant, { name: "plant", filters: ["spBv1.0/#"], max_age_seconds: 7 * 86_400, ...content })
  assert.deepInclude(plant?.nodes[0], content)
  const metrics = await (await fetch(`${broker.url}/metrics`)).text()
  for (const name of ["messages", "kept_total"]) {
    assert.include(metrics, `\nemqttd_stream_${name}{stream="plant"} ${messages.length}\n`)
  }
})
