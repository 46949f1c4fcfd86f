// One client must not stop the others: large requests, and the end of many clients, are worked off in portions and in the right order.
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { SlowActors } from "../../src/app/start/makeFoundation.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { EventLog } from "../../src/metrics/EventLog.ts"
import { frame, text } from "../support/bytes.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import { props } from "../support/packets.ts"

let inner: InnerBroker

beforeAll(async () => {
  inner = await startInnerBroker((settings) => ({
    ...settings,
    session: { ...settings.session, maxSubscriptions: 1_000_000 },
    connection: { ...settings.connection, maxPacketSize: 16 * 1024 * 1024 }
  }))
})

afterAll(() => inner.stop())

describe("a request with thousands of filters", () => {
  const count = 3_000
  const filters = Array.from({ length: count }, (_, n) => `many/${n}/+`)

  /** Sends the request; returns the reason codes of its one response, and how many filters the router was asked for at a time. */
  const portionsOf = async (request: Buffer) => {
    const { router } = inner.broker.services
    const { subscribe, unsubscribe } = router
    const portions: Array<number> = []
    router.subscribe = (...asked) => {
      portions.push(asked[1].length)
      return subscribe.apply(router, asked)
    }
    router.unsubscribe = (...asked) => {
      portions.push(asked[1].length)
      return unsubscribe.apply(router, asked)
    }
    const client = await inner.connect(5, {
      clientId: "many",
      clean: false,
      properties: { sessionExpiryInterval: 100 }
    })
    client.send(request)
    const response = await client.nextFrame()
    await client.disconnect()
    Object.assign(router, { subscribe, unsubscribe })
    return { header: response[0], codes: [...response.subarray(6)], portions }
  }

  it("[MQTT-3.8.4-4] SUBSCRIBE is done a thousand filters at a time, and acknowledged once", async () => {
    const requests = filters.flatMap((filter, n) => [text(filter), Buffer.of(n % 3)])
    const { codes, header, portions } = await portionsOf(frame(0x82, "00 01", props(5), ...requests))
    assert.strictEqual(header, 0x90)
    assert.deepStrictEqual(codes, filters.map((_, n) => n % 3))
    assert.isAtMost(Math.max(...portions), 1_024)
    assert.strictEqual(inner.session("many").subscriptions?.size, count)
  })

  it("[MQTT-3.10.4-6] UNSUBSCRIBE too", async () => {
    const asked = [...filters, "never/subscribed"].map((filter) => text(filter))
    const { codes, header, portions } = await portionsOf(frame(0xa2, "00 02", props(5), ...asked))
    assert.strictEqual(header, 0xb0)
    assert.deepStrictEqual(codes, [...filters.map(() => 0), 0x11])
    assert.isAtMost(Math.max(...portions), 1_024)
    assert.strictEqual(inner.session("many").subscriptions?.size, 0)
  })
})

describe("clients that leave together and come back at once", () => {
  const names = Array.from({ length: 40 }, (_, n) => `returns-${n}`)
  const connectAll = () =>
    Promise.all(names.map((clientId) =>
      inner.connect(5, {
        clientId,
        clean: false,
        properties: { sessionExpiryInterval: 100 },
        will: { topic: `wills/${clientId}`, payload: Buffer.from("gone"), qos: 0, retain: false }
      })
    ))

  it("[MQTT-3.14.4-3] after DISCONNECT find their sessions, and no will is published", async () => {
    const { counters } = inner.broker
    const before = counters.wills_published_total
    const takenOver = counters.sessions_taken_over_total
    const clients = await connectAll()
    for (const client of clients) {
      client.send({ cmd: "disconnect", reasonCode: 0 })
      client.end()
    }
    const returned = await connectAll()
    assert.isTrue(returned.every(({ connack }) => connack.sessionPresent))
    assert.strictEqual(counters.wills_published_total, before)
    assert.strictEqual(counters.sessions_taken_over_total, takenOver)
    await Promise.all(returned.map((client) => client.disconnect()))
  })

  it("[MQTT-3.1.2-8] without DISCONNECT find their sessions, and each will is published once", async () => {
    const { counters } = inner.broker
    const before = counters.wills_published_total
    const clients = await connectAll()
    for (const client of clients) client.end()
    const returned = await connectAll()
    assert.isTrue(returned.every(({ connack }) => connack.sessionPresent))
    assert.strictEqual(counters.wills_published_total, before + names.length)
    await Promise.all(returned.map((client) => client.disconnect()))
  })
})

describe("an actor that keeps all others waiting", () => {
  it("is named in one line: the one that took longest", () => {
    const lines: Array<unknown> = []
    const counters = new Counters()
    const slow = new SlowActors(
      counters,
      new EventLog((_, message, fields) => void lines.push([message, fields]), () => 0, 0)
    )
    slow.report(inner.session("many"), 150)
    slow.report(inner.broker.services.router, 300)
    slow.report(inner.session("many"), 200)
    for (const now of [1, 2]) slow.tick(now)
    slow.report(inner.session("many"), 120)
    slow.tick(3)
    slow.tick(20_000)
    assert.deepStrictEqual(lines, [
      ["one actor kept all others waiting", { actor: "router", milliseconds: 300, slow_runs: 3 }],
      ["one actor kept all others waiting", { actor: "session", client_id: "many", milliseconds: 120, slow_runs: 1 }]
    ])
    assert.strictEqual(counters.actors_slow_total, 4)
  })
})
