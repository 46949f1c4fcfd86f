// The sink for InfluxDB with a real server: times, points that replace each other, partial writes and wrong addresses.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { eventually } from "../../../support/eventually.ts"
import { InfluxServer, missingInflux } from "../../../support/InfluxServer.ts"
import { reasonsOf, results, verdictOf, withRulesFor, withSink, writeOnce } from "./withSink.ts"

describe.skipIf(missingInflux !== undefined)("the sink for InfluxDB", () => {
  let server: InfluxServer
  beforeAll(async () => void (server = await InfluxServer.start()))
  afterAll(() => server.stop())
  const sink = (query = "") => ({ type: "influx", url: `${server.origin}/write?db=d${query}` }) as const
  const points = async (name: string): Promise<ReadonlyArray<ReadonlyArray<number>>> =>
    JSON.parse(await server.query(`SELECT v FROM ${name}`)).results[0].series?.[0].values ?? []
  const positions = (failure: Parameters<typeof reasonsOf>[0]) => reasonsOf(failure).map(([index]) => index)

  it("writes a time in the unit of its address, and refuses one that this unit cannot hold", async () => {
    const times = [
      "2025-03-01T10:00:00+02:00",
      "1740816001",
      "2025-03-01T08:00:02.5Z",
      1740816003.5,
      "2025-03-01T08:00:04",
      1740816005000
    ]
    const failure = await writeOnce(sink("&precision=s"), "times v=${v} ${at}", ...times.map((at, v) => ({ at, v })))
    assert.deepStrictEqual(positions(failure), [2, 3, 4, 5])
    assert.deepStrictEqual(await points("times"), [[1740816000e9, 0], [1740816001e9, 1]])
    assert.strictEqual(verdictOf(await writeOnce(sink(), "times v=1 ${at}", { at: 1740816005000 })), "data")
    assert.strictEqual(verdictOf(await writeOnce(sink("&precision=sec"), "times v=1 ${at}", { at: 1 })), "setting")
    await writeOnce(sink("&precision=us"), "micro v=1 ${at}", { at: 1740816000e6 })
    assert.deepStrictEqual(await points("micro"), [[1740816000e9, 1]])
  })

  it("refuses the points that InfluxDB would lose, also in the next batch", () =>
    withSink(sink("&precision=ms"), "burst v=${v} ${timestamp}", async (write) => {
      const batch = results(...[1, 2, 3, 4].map((v) => ({ v, timestamp: 1740816000000 })))
      assert.deepStrictEqual(positions(await write(batch.slice(0, 3))), [0, 1])
      assert.deepStrictEqual(positions(await write(batch.slice(3))), [0])
      assert.isUndefined(await write(batch.slice(2, 3)))
      assert.deepStrictEqual(await points("burst"), [[1740816000e9, 3]])
    }))

  it("keeps each point without a time once, also after a partial write", () => {
    const rule = { name: "r", sql: `FOREACH payload.l AS v FROM "t"`, template: "partial v=${v}" }
    return withRulesFor(sink("&precision=s"), [rule], async (at, statuses) => {
      await (await at.connect(5)).publish("t", `{"l": [0, 1, 2, "three", 4, 5]}`, { qos: 1 })
      await eventually("all are settled", () => statuses()[0]?.written === 5 && statuses()[0]?.deadLetters === 1)
      assert.deepStrictEqual((await points("partial")).map(([, v]) => v), [0, 1, 2, 4, 5])
    })
  })

  it("causes no dead letters if the address is wrong", async () => {
    for (const path of ["/write", "/write?db=other", "/wirte?db=d", "/query?db=d", "/write?db=d&rp=none"]) {
      const failure = await writeOnce({ type: "influx", url: server.origin + path }, "m v=${v}", { v: 1 })
      assert.oneOf(verdictOf(failure), ["setting", "doubtful", "passing"], path)
    }
  })
})
