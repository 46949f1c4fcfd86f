// Which dropped messages raise which alert. An alert that is always on teaches people to ignore it.
import { Effect } from "effect"
import { describe, expect, it, onTestFinished } from "vitest"
import { withStream } from "../../broker/stream/reading.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { dayMillis, leave, type Node, publish, resume, withToml } from "./losing.ts"
import { jumpClock } from "../../support/jumpClock.ts"

const start = async (toml = "") => {
  const node = await startInnerBroker(withToml(toml))
  onTestFinished(node.stop)
  return node
}

const pass = ({ broker }: Node, millis: number) => jumpClock(broker, millis)

const raised = ({ broker }: Node) =>
  broker.services.log.alerts.active.filter(({ kind }) => kind.concern === "dropped")
    .map(({ count, kind, subject }) => `${kind.name} ${subject} ${count}`)

const ended = ({ broker: { counters } }: Node, messages: number) =>
  eventually("the messages are dropped", () => counters.deliveries_dropped_session_ended_total === messages)

const forMinute = { properties: { sessionExpiryInterval: 60 } }

describe.each(["t", "$share/g/t"])("messages for %s raise no alert", (filter) => {
  it("at a clean start", async () => {
    const node = await start()
    await leave(node, filter)
    await publish(node, 2)
    await node.connect(4, { clientId: "reader" })
    await ended(node, 2)
    expect(raised(node)).toEqual([])
  })

  it("at the end of a clean session", async () => {
    const node = await start()
    const reader = await node.connect(5, { properties: { receiveMaximum: 1 } })
    await reader.subscribe(filter, 1)
    await publish(node, 3)
    reader.drop()
    await ended(node, 3)
    expect(raised(node)).toEqual([])
  })

  it("if an operator deletes their session", async () => {
    const node = await start()
    await leave(node, filter)
    await publish(node, 2)
    await adminCall(node, "DELETE", "/api/v1/sessions/reader")
    await ended(node, 2)
    expect(raised(node)).toEqual([])
  })

  it("at their own expiry", async () => {
    const node = await start()
    await leave(node, filter)
    await (await node.connect(5)).publish("t", "", { qos: 1, properties: { messageExpiryInterval: 1 } })
    pass(node, 2_000)
    await resume(node)
    await eventually("it has expired", () => node.broker.counters.deliveries_dropped_expired_total === 1)
    expect(raised(node)).toEqual([])
  })

  it.each([true, false])("with QoS 0 for an absent client (store_qos0 = %s)", async (stores) => {
    const node = await start(`queue = { capacity = 10, store_qos0 = ${stores} }`)
    await leave(node, filter)
    const publisher = await node.connect(4)
    for (let sent = 0; sent < 12; sent++) await publisher.publish("t")
    expect(node.broker.counters.deliveries_dropped_queue_full_total).toBe(stores ? 2 : 0)
    expect(raised(node)).toEqual([])
  })
})

describe("the alerts about drops", () => {
  it.each(["t", "$share/g/t"])("report an expiry that the client of %s has chosen", async (filter) => {
    const node = await start()
    await leave(node, filter, 5, forMinute)
    await publish(node, 2)
    pass(node, 60_000)
    await ended(node, 2)
    expect(raised(node)).toEqual(["abandoned_sessions  2"])
  })

  it("are one warning for all abandoned sessions and groups, up to their expiry", async () => {
    const node = await start(`queue = { capacity = 10, when_full = "drop_oldest" }`)
    for (const [clientId, filter] of Object.entries({ a: "t", b: "t", c: "$share/g/t" })) {
      await leave(node, filter, 4, { clientId })
    }
    pass(node, 8 * dayMillis)
    await publish(node, 12)
    expect(raised(node)).toEqual(["abandoned_sessions  6"])
    expect((await adminCall(node, "GET", "/api/v1/alerts")).body.health).toBe("degraded")
    pass(node, 82 * dayMillis)
    await ended(node, 30)
    expect(raised(node).map((one) => one.split(" ")[0])).toEqual(["abandoned_sessions"])
  })

  it("leave out messages under $SYS", async () => {
    const node = await start(`sys = { presence = true, presence_qos = 1 }\nqueue.capacity = 10`)
    await leave(node, "$SYS/brokers/+/clients/#")
    for (let clients = 0; clients < 12; clients++) await node.connect(4)
    await eventually("the queue is full", () => node.lines.some((line) => line.startsWith("queue full")))
    expect(raised(node)).toEqual([])
  })

  it("leave out the messages of a stream that an operator has cleared", async () => {
    const node = await startInnerBroker(withStream({ filters: ["t"] }))
    onTestFinished(node.stop)
    await leave(node, "$stream/s")
    await publish(node, 2)
    await adminCall(node, "DELETE", "/api/v1/streams/s/messages")
    await resume(node)
    await eventually("the reader is told", () => node.lines.some((line) => line.includes("reader has missed")))
    expect(raised(node)).toEqual([])
  })

  it.for([[30, 2], [3_600, undefined]])(
    "report an expiry during downtime only if the stop has sent the client away (%j)",
    async ([seconds, count]) => {
      const node = await new DurableBroker().start()
      onTestFinished(() => node.stop())
      await leave(node, "t", 5, { properties: { sessionExpiryInterval: seconds } })
      await publish(node, 2)
      const session = node.broker.sessions.get("reader") ?? expect.unreachable()
      session.expiresAt = node.broker.services.scheduler.now
      session.save()
      await node.restart()
      await ended(node, 2)
      expect(node.broker.services.log.alerts.active.find(({ subject }) => subject === "reader"))
        .toEqual(count && expect.objectContaining({ count, detail: "the session expired while the broker was down" }))
    }
  )

  it("report the messages of a session that has crashed", async () => {
    const node = await start()
    await (await node.connect(4, { clientId: "reader" })).subscribe("t", 1)
    await publish(node, 2)
    node.session("reader").crash(new Error("a fault"))
    await ended(node, 2)
    expect(raised(node)).toEqual(["session_lost reader 2"])
  })

  it("report the stop of a broker without a store", async () => {
    const node = await start(`store.durability = "memory"`)
    await leave(node)
    await publish(node, 2)
    await Effect.runPromise(node.broker.shutdown)
    expect(raised(node)).toEqual(["session_lost reader 2"])
  })
})
