// One start with a date in the future destroys nothing, and a real downtime still ends what has expired.
import { Effect } from "effect"
import { afterEach, describe, expect, it, onTestFinished } from "vitest"
import { bridgeSettings } from "../support/bridgedBrokers.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { startInnerBroker } from "../support/innerBroker.ts"
import { jumpClock } from "../support/jumpClock.ts"
import { payloads, readAll, withStream } from "./stream/reading.ts"

const hour = 3_600_000
const year = 365 * 24 * hour
const realNow = Date.now
let ahead = 0
const shiftedNow = () => realNow() + ahead
const setClock = (millis: number) => {
  ahead = millis
  Date.now = shiftedNow
}

let node: DurableBroker
afterEach(async () => {
  await node.stop()
  Date.now = realNow
})

const services = () => node.broker.services
const stop = async () => {
  await Effect.runPromise(node.broker.shutdown)
  await node.end()
}
const restartAt = async (millis: number) => {
  await stop()
  setClock(millis)
  await node.start()
}
/** Both clocks go on. */
const run = (millis: number) => {
  setClock(ahead + millis)
  jumpClock(node.broker, millis)
}
const isCertain = () => eventually("the doubt ends", () => services().scheduler.clock.downtimes.inDoubt === 0)

const forDay = { sessionExpiryInterval: 86_400 }
const forEver = { sessionExpiryInterval: 0xffff_ffff }
const connect = (clientId: string, properties: object) =>
  node.connect(5, { clientId, clean: false, keepalive: 0, properties })
const receivers = [["away", "t/a", forDay], ["back", "t/a", forDay], ["lasting", "t/e", forEver], [
  "worker",
  "$share/g/t/e",
  forEver
]] as const

/** Leaves data of each kind behind, and starts a year later. Three of the clients then connect. */
const bootInFuture = async () => {
  setClock(0)
  node = await new DurableBroker((all) => ({
    ...withStream({ maxAgeMillis: 48 * hour })(all),
    delayed: { ...all.delayed, enabled: true }
  })).start()
  for (const [clientId, filter, properties] of receivers) {
    const client = await connect(clientId, properties)
    await client.subscribe(filter, 1)
    await client.disconnect()
  }
  const publisher = await node.connect(5)
  await publisher.publish("t/a", "queued", { qos: 1 })
  await publisher.publish("t/e", "expiring", { qos: 1, retain: true, properties: { messageExpiryInterval: 86_400 } })
  await publisher.publish("$delayed/86400/later", "delayed", { qos: 1 })
  await publisher.disconnect()
  const [since, until] = [Date.now(), Date.now() + 24 * hour]
  services().bans.add({ kind: "client_id", value: "thief", reason: "", by: "test", since, until })
  await restartAt(year)

  for (const [clientId, , properties] of receivers.slice(1)) {
    const client = await connect(clientId, properties)
    expect(client.connack.sessionPresent).toBe(properties === forEver)
    await eventually("its queue is read", () => node.broker.sessions.get(clientId)?.pending === 0)
    if (clientId === "worker") await eventually("the group is read", () => services().groups.waiting === 0)
    await client.expectNothing()
    await client.disconnect()
  }
  // The sweeps of retained messages, streams and bans run in this time.
  const { wheel, scheduler } = services()
  run(60_000)
  await new Promise<void>((onTimer) => wheel.schedule(scheduler.refresh() + 300, { onTimer }))
  expect(services().retainer.get("t/e")).toBeUndefined()
  expect((await readAll(node.broker, "t/#")).payloads).toEqual([])
  expect(services().counters.delayed_published_total).toBe(0)
  expect(services().scheduler.clock.downtimes.isSuspicious).toBe(true)
}

const expectAllBack = async () => {
  for (const [clientId, filter, properties] of receivers) {
    const client = await connect(clientId, properties)
    expect(client.connack.sessionPresent).toBe(true)
    const packet = await client.receive("publish")
    await client.acknowledge(packet)
    expect(String(packet.payload)).toBe(filter === "t/a" ? "queued" : "expiring")
    if (filter !== "t/a") expect(packet.properties?.messageExpiryInterval).toBeGreaterThan(70_000)
    await client.expectNothing()
    await client.disconnect()
  }
  expect(String(services().retainer.get("t/e")?.payload)).toBe("expiring")
  expect((await readAll(node.broker, "t/#")).payloads).toEqual(["queued", "expiring"])
  expect((services().delayed.first?.dueAt ?? 0) - services().scheduler.now).toBeGreaterThan(20 * hour)
  expect(services().bans.refusal({ clientId: "thief", userName: undefined, address: undefined })).toBeDefined()
  expect(services().scheduler.clock.downtimes.isSuspicious).toBe(false)
}

describe("after a start with a date in the future", () => {
  it("all is back when the clock is corrected while the broker runs", async () => {
    await bootInFuture()
    setClock(60_000)
    await eventually("the broker sees the step", () => services().scheduler.clock.lastStep !== undefined)
    await expectAllBack()
    // The new session has taken the subscription of the old one.
    const back = await connect("back", forDay)
    await (await node.connect(5)).publish("t/a", "new", { qos: 1 })
    expect(await payloads(back, 1)).toEqual(["new"])
  })

  it("all is back after further starts with the wrong and the right date, and expires at its own time", async () => {
    await bootInFuture()
    await restartAt(year + 120_000)
    await restartAt(180_000)
    await restartAt(180_000)
    run(hour)
    await expectAllBack()
    run(24 * hour)
    await eventually("the delayed message is due", () => services().counters.delayed_published_total === 1)
    expect(services().retainer.get("t/e")).toBeUndefined()
  })

  it("a bridge keeps what only seems older than its max_age", async () => {
    setClock(0)
    const far = await startInnerBroker()
    onTestFinished(far.stop)
    const reader = await far.connect(5, { keepalive: 0 })
    await reader.subscribe("t", 1)
    const [address, topics] = [`mqtt://127.0.0.1:${far.broker.addresses[0]?.port}`, [{
      filter: "t",
      maxAgeMillis: 24 * hour
    }]]
    let bridge = bridgeSettings("far", address, topics, { start: "manual" })
    node = await new DurableBroker((all) => ({ ...all, bridges: [bridge] })).start()
    const publish = async (payload: string) => (await node.connect(5)).publish("t", payload, { qos: 1 })
    await publish("before")
    bridge = bridgeSettings("far", address, topics)
    await restartAt(year)
    await publish("after")
    expect(await payloads(reader, 1)).toEqual(["after"])
    setClock(0)
    expect(await payloads(reader, 1)).toEqual(["before"])
  })

  it("the data ends after twelve hours of running time, to which a further downtime does not count", async () => {
    await bootInFuture()
    run(6 * hour)
    await restartAt(ahead + 0.9 * hour)
    run(5.5 * hour)
    await restartAt(ahead)
    expect(node.broker.sessions.get("away")?.pending).toBe(1)
    run(hour)
    await isCertain()
    run(60_000)
    await eventually("all has ended", () => {
      const { bans, counters, retainer, streams } = services()
      return counters.deliveries_dropped_session_ended_total === 2 && counters.deliveries_dropped_expired_total === 2 &&
        counters.delayed_published_total === 1 && retainer.count + bans.list.size === 0 &&
        streams.find("s")?.totals.deletedByAge === 2
    })
    expect(services().log.alerts.active.map(({ kind }) => kind.name)).toContain("abandoned_sessions")
  })
})
