// Watches on values, on real brokers.
import { Effect } from "effect"
import { expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../../src/app/settings/catalog.ts"
import { watchDefaults } from "../../../../src/features/devices/settings/watches.ts"
import { WatcherService } from "../../../../src/features/devices/watches/WatcherService.ts"
import { awaitBatch } from "../../../../src/store/whenCommitted.ts"
import { runInProcess } from "../../../cli/runInProcess.ts"
import { BrokerCluster } from "../../../cluster/BrokerCluster.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { eventually } from "../../../support/eventually.ts"
import { jumpClock } from "../../../support/jumpClock.ts"
import { alerts, late, pass, start } from "../gateways/support.ts"

const cold = `[watches.cold]\ntopics = ["rooms/+"]\nwhen = "payload.temp > 8"\nfor = "10m"\n`
const alarms = (node) => late(node, "value_alarm")
const [one, two] = ["rooms/1 (watch cold)", "rooms/2 (watch cold)"]

const say = async (node, payload, { room = 1, retain = false } = {}) => {
  const client = await node.connect(5, { clientId: `room-${room}` })
  const text = typeof payload === "number" ? JSON.stringify({ temp: payload }) : payload
  await client.publish(`rooms/${room}`, text, { qos: 1, retain })
  await client.disconnect()
}

const ctl = ({ broker }, ...args) => runInProcess(["ctl", "--data", broker.currentSettings.node.dataDir, ...args])

it("begins without a further message, names the device and the value, and ends when the value is fine", async () => {
  const node = await start(cold)
  await adminCall(node, "PUT", "/api/v1/devices/room-1", { display_name: "Fish" })
  await say(node, 9)
  await say(node, 9, { room: 2 })
  await pass(6, node)
  await say(node, 9.5)
  for (const value of [8, 9]) await say(node, value, { room: 2 })
  await pass(3, node)
  expect(await alarms(node)).toEqual([])
  await pass(2, node)
  const [alarm, ...others] = await alerts(node, "value_alarm")
  expect([alarm.message.replace(/\d{4}-.* UTC/, "TIME"), others]).toEqual([
    "The topic rooms/1 from Fish (room-1) is in alarm since TIME: payload.temp is 9.5. " +
    "The watch cold looks for payload.temp > 8 for 10m.",
    []
  ])
  expect(alarm.affected).toMatchObject([{ name: "Fish", state: "in_alarm", values: "payload.temp is 9.5." }])
  expect((await ctl(node, "watches", "topics")).stdout).toMatch(/rooms\/1 .* in alarm: .* 9.5 .*\nrooms\/2 .* pending/)
  await pass(6, node)
  await say(node, 4)
  expect(await alarms(node)).toEqual([two])
})

it("a second condition ends the alert, but does not keep the time running", async () => {
  const node = await start(`${cold}until = "payload.temp < 7"`)
  for (const value of [9, 7.5]) await say(node, value)
  await pass(11, node)
  expect(await alarms(node)).toEqual([])
  await say(node, 9)
  await pass(11, node)
  await say(node, 7.5)
  expect(await alarms(node)).toEqual([one])
  await say(node, 6)
  expect(await alarms(node)).toEqual([])
})

it("an alert that returns has the start of the new incident", async () => {
  const node = await start(cold.replace("10m", "1m"))
  for (const value of [9, 4, 9]) {
    await say(node, value)
    await pass(2, node)
    await alarms(node)
  }
  const [{ affected: [{ since }], started_at }] = await alerts(node, "value_alarm")
  expect(Math.abs(started_at - since)).toBeLessThan(60_000)
})

it("a message that it cannot read is reported, and is not fine", async () => {
  const node = await start(cold)
  await say(node, 9)
  const unreadable = ["", `{"temp":"error"}`, Buffer.of(0xff), `{"temp":1,"x":"${"x".repeat(2 ** 20)}"}`, "{}"]
  for (const payload of unreadable) await say(node, payload)
  await pass(11, node)
  expect(await alarms(node)).toEqual([one])
  expect(await alerts(node, "watch_unreadable")).toMatchObject([{ subject: "cold", count: 5 }])
  expect((await ctl(node, "watches", "list")).stdout).toContain("on rooms/1: payload.temp is missing.")
})

it("reports a spike between two scans, and gives each watch of a topic its own alert", async () => {
  const watch = (name, when) => `[watches.${name}]\ntopics = ["rooms/+"]\nwhen = "${when}"\n`
  const node = await start(watch("cold", "payload.temp > 8") + watch("hot", "payload.temp > 20"))
  for (const value of [30, 9]) await say(node, value)
  await eventually("both are raised", async () => {
    await Effect.runPromise(node.broker.monitor.look)
    const { active, ended } = node.broker.log.alerts
    return new Set([...active, ...ended].filter(({ kind }) => kind.name === "value_alarm").map((a) => a.subject))
      .size === 2
  })
  expect(await alarms(node)).toEqual([one])
})

it.each(["restart", "crash"])("keeps the time and the alert through a %s", async (how) => {
  const node = await start(cold)
  await say(node, 9)
  await pass(0, node)
  const again = async () => {
    await Effect.runPromise(awaitBatch(node.broker.journal, node.broker.journal.barrier()))
    await node[how]()
  }
  await again()
  await pass(9, node)
  expect(await alarms(node)).toEqual([])
  await pass(2, node)
  expect(await alarms(node)).toEqual([one])
  await again()
  expect(await alarms(node)).toEqual([one])
  await say(node, 4)
  expect(await alarms(node)).toEqual([])
})

it("after a crash, a retained message corrects a reading that the store lacks", async () => {
  const node = await start(cold)
  await say(node, 9, { retain: true })
  await pass(11, node)
  await node.restart()
  node.broker.extensions.get(WatcherService).stored.isDue = () => false
  await say(node, 4, { retain: true })
  await node.crash()
  expect(await alarms(node)).toEqual([])
})

it("many topics at once make one summary", async () => {
  const node = await start(cold)
  for (let room = 0; room < 25; room++) await say(node, 9, { room })
  await pass(11, node)
  const [{ count, message, subject }, ...others] = await alerts(node, "value_alarm")
  expect([subject, count, others]).toEqual(["(watch cold)", 25, []])
  expect(message).toMatch(/^The watch cold has 25 topics in alarm\./)
})

it("ctl adds, edits and removes a watch while it has an alert", async () => {
  const node = await start("")
  const add = (when) => ctl(node, "watches", "add", "cold", "--topic", "rooms/+", "--when", when)
  await say(node, 9, { retain: true })
  for (const wrong of ["temp > 8", "payload.temp >"]) expect((await add(wrong)).stderr).toContain("watches.cold.when")
  expect((await add("payload.tmp > 8")).stderr).toContain("payload.tmp is missing")
  await ctl(node, "config", "set", "watches.cold.when=payload.temp > 8")
  expect([await alarms(node), await late(node, "watch_unreadable")]).toEqual([[one], []])
  await ctl(node, "config", "set", "watches.cold.severity=error")
  expect(await alerts(node, "value_alarm")).toMatchObject([{ severity: "error" }])
  await ctl(node, "config", "set", "watches.cold.when=payload.temp > 10")
  expect(await alarms(node)).toEqual([])
  await say(node, 11)
  expect(await alarms(node)).toEqual([one])
  await ctl(node, "watches", "forget", "rooms/1")
  expect(await alarms(node)).toEqual([])
  await say(node, 11)
  expect(await alarms(node)).toEqual([one])
  await say(node, "unreadable")
  await ctl(node, "watches", "remove", "cold")
  expect([await alarms(node), await late(node, "watch_unreadable")]).toEqual([[], []])
  expect((await add("payload.temp > 8")).stdout).toContain("matches now: 1 topic")
  expect(await alarms(node)).toEqual([one])
  await say(node, "", { retain: true })
  expect(await alarms(node)).toEqual([])
})

it("follows a device that changes nodes, and outlasts its node", async () => {
  const watch = { ...watchDefaults, name: "cold", topics: ["rooms/+"], when: "payload.temp > 8", forMillis: 600_000 }
  const cluster = new BrokerCluster((all) => ({ ...all, admin: defaultSettings.admin, watches: [watch] }))
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  const both = async (expected) => {
    await eventually(`the alarms are ${expected}`, async () => {
      await pass(0, a, b)
      return [await alarms(a), await alarms(b)].every((found) => found.join() === expected.join())
    })
  }
  // No age may be on its way to the other node during a jump.
  const [ofA, ofB] = [a, b].map(({ broker }) => broker.extensions.get(WatcherService).turn)
  const wait = (minutes) => {
    const jump = Effect.sync(() => [a, b].forEach(({ broker }) => jumpClock(broker, minutes * 60_000)))
    return Effect.runPromise(ofA.withPermit(ofB.withPermit(jump)))
  }
  const lists = (node) => async () => (await adminCall(node, "GET", "/api/v1/watches/topics")).body.total === 2
  await say(a, 9)
  await say(a, 9, { room: 2 })
  await eventually("b knows both", async () => (await pass(0, a), lists(b)()))
  await wait(6)
  await say(b, 10)
  await say(b, 4, { room: 2 })
  await wait(5)
  await both([one])
  await say(a, 4)
  await both([])
  await say(a, 9)
  await wait(11)
  await both([one])
  // The clock of a is an hour ahead, and b has not heard of its last message.
  const { clock } = a.broker.scheduler
  const toSystemTime = clock.toSystemTime.bind(clock)
  clock.toSystemTime = (time) => toSystemTime(time) + 3_600_000
  const skewed = () => new Map([["a", { millis: 3_601_000, since: 0 }]])
  Object.defineProperty(b.broker.clusteredNode.clocks, "skewed", { get: skewed })
  await say(a, 4, { room: 2 })
  await say(b, 9, { room: 2 })
  await wait(11)
  await both([one, two])
  await cluster.kill("a")
  expect(await alarms(b)).toEqual([one, two])
})
