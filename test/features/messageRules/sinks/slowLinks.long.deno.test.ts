// Sinks behind a slow link, and behind one that is cut silently.
import { assert, describe, it } from "@effect/vitest"
import { once } from "node:events"
import { createServer } from "node:http"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import { eventually } from "../../../support/eventually.ts"
import { missingPostgres, PostgresDatabase } from "../../../support/PostgresServer.ts"
import { missingRedis, RedisServer } from "../../../support/RedisServer.ts"
import { type Place, Relay, type RelayOptions } from "../../../support/Relay.ts"
import { type GivenSink, results, verdictOf, withSink } from "./withSink.ts"

const relayTo = async (target: Place, options?: RelayOptions) => {
  const relay = await Relay.start(target, options)
  onTestFinished(() => relay.close())
  return relay
}

interface Target {
  readonly place: Place
  readonly sink: (address: string) => GivenSink
  readonly template: string
  /** The length of the longest value that has arrived. */
  readonly longest: () => number
}

const web = async (): Promise<Target> => {
  let longest = 0
  const server = createServer(async (request, response) => {
    longest = Math.max(longest, Buffer.concat(await Array.fromAsync(request)).length)
    response.end()
  }).listen(0, "127.0.0.1")
  server.keepAliveTimeout = 0
  await once(server, "listening")
  onTestFinished(() => void server.close())
  const sink = (address: string) => ({ type: "http", url: `http://${address}/` }) as const
  return { place: server.address().port, sink, template: "${v}", longest: () => longest }
}

const redis = async (): Promise<Target> => {
  const server = await RedisServer.start()
  onTestFinished(() => server.stop())
  const sink = (address: string) => ({ type: "redis", url: `redis://${address}` }) as const
  return { place: server.socket, sink, template: "SET v ${v}", longest: () => Number(server.command("STRLEN", "v")) }
}

const postgres = (): Target => {
  const server = PostgresDatabase.create()
  server.query("CREATE TABLE t (v text)")
  return {
    place: join(server.directory, ".s.PGSQL.5432"),
    sink: (address) => ({ type: "postgres", url: `postgres://emqttd@${address}/${server.name}` }),
    template: "INSERT INTO t (v) VALUES (${v})",
    longest: () => Number(server.query("SELECT max(length(v)) FROM t"))
  }
}

for (const [start, missing] of [[web, undefined], [redis, missingRedis], [postgres, missingPostgres]] as const) {
  describe.skipIf(missing !== undefined)(`the sink for ${start.name}`, () => {
    it("uploads for longer than its time limit", async () => {
      const { longest, place, sink, template } = await start()
      // A relay with a rate needs a port as its target.
      const slow = await relayTo((await relayTo(place)).port, { bytesPerSecond: 16_000 })
      await withSink({ ...sink(slow.host), timeoutMillis: 3_000 }, template, async (write) => {
        assert.strictEqual(verdictOf(await write(results({ v: "x" }))), "written")
        assert.strictEqual(verdictOf(await write(results({ v: "x".repeat(100_000) }))), "written")
      })
      assert.isAtLeast(longest(), 100_000)
    })

    it("fails only once after a silent failover", async () => {
      const { place, sink, template } = await start()
      const relay = await relayTo(place, { delayMillis: 20 })
      await withSink({ ...sink(relay.host), timeoutMillis: 3_000, poolSize: 4 }, template, async (write) => {
        const one = async () => verdictOf(await write(results({ v: "x" })))
        // No write may end before the last one has begun, or that one would reuse its connection.
        relay.stall()
        const filling = Promise.all([one(), one(), one(), one()])
        await eventually("the pool is full", () => relay.connections >= 4)
        relay.restore()
        await filling
        relay.cut()
        assert.strictEqual(await one(), "passing")
        assert.deepStrictEqual(await Promise.all([one(), one(), one(), one()]), Array(4).fill("written"))
      })
    })
  })
}
