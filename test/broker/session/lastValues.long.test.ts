// A subscriber ends with the last value of each retained topic, also if that value was dropped on its way.
import { afterEach, describe, expect, it } from "vitest"
import type { Settings } from "../../../src/config/Settings.ts"
import { OwedStates } from "../../../src/broker/session/outgoing/OwedStates.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { ScriptedRemote } from "../../features/bridges/support/ScriptedRemote.ts"

let broker: DurableBroker | undefined
afterEach(() => broker?.stop())

const start = (queue: Partial<Settings["queue"]> = {}) =>
  (broker = new DurableBroker((all) => ({ ...all, queue: { ...all.queue, ...queue } }))).start()

/** Leaves a persistent session with this subscription. */
const subscribeAndLeave = async (broker: DurableBroker, filter = "s/#", options = {}) => {
  const client = await broker.durable(5, "reader")
  await client.subscribe(filter, 1, options)
  await client.disconnect()
}

const retain = async (broker: Pick<DurableBroker, "connect">, qos: 0 | 1, ...values: ReadonlyArray<string>) => {
  const writer = await broker.connect(5)
  for (const [topic = "", payload] of values.map((value) => value.split("="))) {
    await writer.publish(topic, payload, { qos, retain: true })
  }
}

/** Acknowledges this many messages, and checks that no more follow. */
const take = async (client: TestClient, count: number) => {
  const values: Array<string> = []
  while (values.length < count) {
    const packet = await client.receive("publish")
    values.push(`${packet.topic}=${packet.payload}${packet.retain ? " retained" : ""}`)
    await client.acknowledge(packet)
  }
  await client.ping()
  await client.ping()
  return values
}

const back = (broker: DurableBroker) => broker.durable(5, "reader")

describe("a client that was away", () => {
  it("gets the last QoS 0 values and deletions that were not queued, and only once", async () => {
    const broker = await start({ storeQoS0: false })
    await retain(broker, 0, "s/unchanged=1", "s/gone=1")
    await subscribeAndLeave(broker, "s/#", { rh: 2 })
    await retain(broker, 0, "s/door=open", "s/door=closed", "s/gone=", "other=1")
    const reader = await back(broker)
    expect(await take(reader, 2)).toEqual(["s/gone= retained", "s/door=closed retained"])
    await reader.disconnect()
    await take(await back(broker), 0)
  })

  it("gets nothing twice if its queue had everything", async () => {
    const broker = await start()
    await subscribeAndLeave(broker)
    await retain(broker, 0, "s/a=1", "s/a=2", "s/b=1", "s/b=")
    expect(await take(await back(broker), 4)).toEqual(["s/a=1", "s/a=2", "s/b=1", "s/b="])
  })

  it.each(["restart", "crash"] as const)("gets the QoS 0 values after its queue, after a %s", async (end) => {
    const broker = await start()
    await subscribeAndLeave(broker)
    await retain(broker, 1, "s/plug=offline")
    await retain(broker, 0, "s/plug=online", "s/gone=1", "s/gone=")
    await retain(broker, 1, "s/last=1")
    await broker[end]()
    expect(await take(await back(broker), 4))
      .toEqual(["s/plug=offline", "s/last=1", "s/gone= retained", "s/plug=online retained"])
  })

  it.each(
    [
      ["drop_oldest", false],
      ["drop_oldest", true],
      ["drop_newest", false],
      ["drop_newest", true]
    ] as const
  )("gets the values that a full queue has dropped (%s, restart: %s)", async (whenFull, restarts) => {
    const broker = await start({ capacity: 2, whenFull })
    await subscribeAndLeave(broker)
    await retain(broker, 1, "s/a=1", "s/b=1", "s/c=1", "s/b=2")
    if (restarts) await broker.restart()
    expect(await take(await back(broker), whenFull === "drop_oldest" ? 3 : 4)).toEqual(
      whenFull === "drop_oldest"
        ? ["s/c=1", "s/b=2", "s/a=1 retained"]
        : ["s/a=1", "s/b=1", "s/b=2 retained", "s/c=1 retained"]
    )
  })

  it("gets a value that was dropped from its backlog on disk", async () => {
    const broker = await start({ capacity: 2 })
    await subscribeAndLeave(broker)
    await retain(broker, 1, "s/a=1", "s/b=1")
    await broker.restart()
    await retain(broker, 1, "s/c=1")
    expect(await take(await back(broker), 3)).toEqual(["s/b=1", "s/c=1", "s/a=1 retained"])
  })

  it("gets no value for a shared subscription, or for one that has ended", async () => {
    const broker = await start({ storeQoS0: false })
    await subscribeAndLeave(broker, "$share/g/s/#")
    await retain(broker, 0, "s/a=1")
    await take(await back(broker), 0)
  })
})

describe("a client whose connection has broken", () => {
  it("gets the QoS 0 value again that followed a repeated message", async () => {
    const broker = await start()
    const reader = await back(broker)
    await reader.subscribe("s/#", 1)
    await retain(broker, 1, "s/plug=offline")
    await retain(broker, 0, "s/plug=online")
    await reader.receivePublishes(2)
    await reader.disconnect()
    expect(await take(await back(broker), 2)).toEqual(["s/plug=offline", "s/plug=online retained"])
  })

  it("gets the QoS 0 values that a dead link may have lost, until it leaves in order", async () => {
    const broker = await start()
    await (await back(broker)).subscribe("s/#", 1)
    await retain(broker, 0, "s/door=open", "s/gone=")
    const expected = ["s/gone= retained", "s/door=open retained"]
    expect(await take(await back(broker), 2)).toEqual(expected)
    const third = await back(broker)
    expect(await take(third, 2)).toEqual(expected)
    await third.disconnect()
    await take(await back(broker), 0)
  })
})

it("a connected client gets the value that its full queue has dropped, and none that it has got", async () => {
  const broker = await start({ capacity: 1, whenFull: "drop_newest" })
  const reader = await broker.connect(5, { properties: { receiveMaximum: 1 } })
  await reader.subscribe("s/#", 1)
  await retain(broker, 1, "s/a=1", "s/b=1", "s/c=1", "s/b=")
  expect(await take(reader, 4)).toEqual(["s/a=1", "s/b=1", "s/b= retained", "s/c=1 retained"])
})

describe("the retained messages of a new subscription", () => {
  const values = Array.from({ length: 200 }, (_, n) => `s/${n}=${n}`)

  const takeAll = async (reader: TestClient) => {
    const topics = new Set<string>()
    while (topics.size < values.length) {
      const packet = await reader.receive("publish", { retain: true })
      topics.add(packet.topic)
      await reader.acknowledge(packet)
    }
  }

  it.each(["reconnect", "restart", "crash"] as const)("all arrive after a %s, and then no more", async (end) => {
    const broker = await start()
    await retain(broker, 1, ...values)
    const first = await back(broker)
    await first.subscribe("s/#", 1)
    await first.receivePublishes(32)
    if (end !== "reconnect") await broker[end]()
    const reader = await back(broker)
    await takeAll(reader)
    await eventually("all are acknowledged", () => broker.broker.sessions.get("reader")?.pending === 0)
    await broker.restart()
    await take(await back(broker), 0)
  })

  it("those with QoS 0 come again if the connection breaks soon afterwards", async () => {
    const broker = await start()
    await retain(broker, 0, ...values)
    await (await back(broker)).subscribe("s/#", 1)
    const reader = await back(broker)
    await takeAll(reader)
    await reader.disconnect()
    await broker.restart()
    await take(await back(broker), 0)
  })
})

it("a bridge sends the QoS 0 values and deletions of an outage with RETAIN, also after a restart", async () => {
  broker = undefined
  const remote = await ScriptedRemote.start({ topics: [{ filter: "s/#" }] })
  const link = await remote.accept()
  await eventually("connected", () => remote.status?.connections[0]?.state === "connected")
  await retain(remote.broker, 0, "s/door=open")
  await link.receive("publish")
  link.drop()
  await eventually("not connected", () => remote.status?.connections[0]?.state !== "connected")
  await retain(remote.broker, 0, "s/gate=open", "s/gone=")
  await remote.restart()
  const packets = await (await remote.accept({ sessionPresent: true })).receivePublishes(3)
  expect(packets.map(({ payload, retain, topic }) => `${topic}=${payload} ${retain}`).sort())
    .toEqual(["s/door=open true", "s/gate=open true", "s/gone= true"])
})

it("a session forgets its oldest deletions at the limit", () => {
  const owed = new OwedStates()
  expect(["a", "b", "a", "c"].map((topic) => owed.addDeletion(topic, 40))).toEqual([0, 0, 0, 1])
  expect([...owed.deletions ?? []]).toEqual(["a", "c"])
})
