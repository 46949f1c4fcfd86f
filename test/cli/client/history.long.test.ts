// `emqttd sub --since` and `emqttd ctl streams` as processes.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { streamDefaults } from "../../../src/config/sections/streams.ts"
import { boilerBirth, boilerData, boilerMetrics, boilerTopic } from "../../mqtt/sparkplug/eclipse.ts"
import { adminCall } from "../../support/adminCall.ts"
import { type InnerBroker, startInnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { run as runEmqttd } from "../EmqttdProcess.ts"
import { emqttd, run, start } from "./clientProgram.ts"

let inner: InnerBroker
let client: TestClient

const publish = async (topic: string, payload: string | Buffer): Promise<void> => {
  const properties = { userProperties: { ts: "1" } }
  client.send({ cmd: "publish", topic, payload, qos: 1, messageId: 1, dup: false, retain: false, properties })
  await client.receive("puback")
}

beforeAll(async () => {
  const streams = [{ ...streamDefaults, name: "home", filters: ["home/#"] }, {
    ...streamDefaults,
    name: "plant",
    filters: ["spBv1.0/#"]
  }]
  inner = await startInnerBroker((settings) => ({
    ...settings,
    streams,
    listeners: settings.listeners.map((one) => ({ ...one, type: "tcp" }))
  }))
  // The first request loads the API, which on a busy machine takes longer than ctl waits.
  await adminCall(inner, "GET", "/api/v1/streams")
  client = await inner.connect(5, { clientId: "sensor" })
  for (const [topic, payload] of [["hall", "20"], ["yard", "3"], ["hall", "22"]]) {
    await publish(`home/${topic}`, `${payload}`)
  }
})
afterAll(() => inner.stop())

const at = ({ broker }: InnerBroker, words: string) => ["-p", broker.addresses[0]?.port ?? 0, ...words.split(" ")]
const sub = (words: string, broker = inner) => run(emqttd("sub"), at(broker, words))
const ctl = (words: string) =>
  runEmqttd(["ctl", "streams", ...words.split(" "), "--data", inner.broker.services.settings.node.dataDir])

describe("emqttd sub --since", () => {
  it("ends when the range of each filter is over, also with MQTT 3.1.1", async () => {
    const { code, stderr, stdout } = await sub("-V 311 -t home/hall -t home/yard -t home/none --since 1h --until now")
    assert.deepStrictEqual([code, stderr, stdout.split("\n").sort()], [0, "", ["", "20", "22", "3"]])
  })

  it("prints the time at which the broker received a message, and takes a time zone", async () => {
    const { messages: [kept] } = JSON.parse((await ctl("read home home/yard --json")).stdout)
    const { stdout } = await sub("-t home/yard --since 2020-01-01T00:00+01:00 --until now -F %U")
    assert.strictEqual(Math.round(Number(stdout) * 1000), kept.time)
  })

  it("goes on with live messages, and ends if its connection is lost without a session", async () => {
    const reader = start(emqttd("sub"), at(inner, "-i reader -t home/hall --since last1"))
    await reader.said("22\n")
    await publish("home/hall", "24")
    await reader.said("24\n")
    inner.connection("reader").socket.destroy()
    const { code, stderr, stdout } = await reader.ended
    assert.deepStrictEqual([code, stdout], [7, "22\n24\n"])
    assert.include(stderr, "-c -i ID")
  })

  it("says so if no stream keeps the topic, also if the broker has none at all", async () => {
    const without = await startInnerBrokerWithoutStore()
    const all = await Promise.all([sub("-t other --since 1h"), sub("-V 311 -t other --since 1h", without)])
    await without.stop()
    for (const { code, stderr } of all) assert.match(`${code} ${stderr}`, /^1 emqttd sub: no stream keeps other/)
  })

  it("names the metrics of Sparkplug B by a birth before the range", async () => {
    await publish(boilerTopic("DBIRTH"), boilerBirth())
    await publish(boilerTopic("DDATA"), boilerData())
    const { code, stderr, stdout } = await sub("-t spBv1.0/# --sparkplug --since last1 --until now")
    assert.deepStrictEqual([code, stderr, JSON.parse(stdout).metrics], [0, "", boilerMetrics])
  })

  it("refuses a wrong start", async () => {
    const { code, stderr } = await sub("-t home/hall --since 60")
    assert.match(`${code} ${stderr}`, /^2 emqttd sub: --since 60: expected earliest, latest, an age/)
  })
})

it("emqttd ctl streams shows, exports, reduces and clears a stream", async () => {
  const [show, csv, chart] = await Promise.all(
    ["show home", "export home home/yard --format csv", "chart home home/yard --intervals 1"].map(ctl)
  )
  assert.match(show?.stdout ?? "", /^filters +home\/#\nmax_age +7 d\n[^]*^NODE +MESSAGES/m)
  assert.match(csv?.stdout ?? "", /^time,topic,.*\r\n[\dT:.Z-]+,home\/yard,3,text,1,false,sensor,".*"\r\n$/)
  assert.match(chart?.stdout ?? "", /^FROM +MIN +MEAN +MAX +VALUES\n\S+ +3 +3 +3 +1\n$/)
  const table = await ctl("export home --column home/yard --column home/yard#t --decimal comma --time-zone Asia/Tokyo")
  assert.match(table.stdout, /"time \(Asia\/Tokyo\)";home\/yard;"home\/yard t";unix_ms\r\n[\d :-]{19};3;;\d+\r\n$/)
  assert.match((await ctl("clear home")).stdout, /^deleted messages: [34]\n$/)
  assert.match((await ctl("list")).stdout, /^home +0 +0 bytes +- +- +\d+ +home\/#$/m)
})

describe("a range with a gap", () => {
  it("has the messages behind the gap, and fails an export and sub", async () => {
    inner.broker.services.streams.find("home").ownLog().skip(Date.now())
    await publish("home/gap", "\0behind")
    const [exported, printed] = await Promise.all([ctl("export home home/gap"), sub("-t home/gap --since 1h -C 1")])
    assert.deepStrictEqual([exported.code, JSON.parse(exported.stdout).topic], [69, "home/gap"])
    assert.deepStrictEqual([printed.code, printed.stdout], [1, "\0behind\n"])
    for (const { stderr } of [exported, printed]) assert.include(stderr, "were not kept")
  })
})
