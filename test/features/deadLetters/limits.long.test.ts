// The retention and the limits of dead letters.
import { expect, it } from "vitest"
import { maxCleanStarts } from "../../../src/features/deadLetters/DeadLetters.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import {
  alertsOf,
  day,
  list,
  missByCleanStart,
  payloadsOf,
  publishAll,
  receiver,
  rows,
  runCtl,
  sleeper,
  start,
  take,
  untilRows
} from "./support.ts"

const ann = { username: "ann", password: Buffer.from("secret") }
const large = (count, bytes = 10_000) => Array.from({ length: count }, (_, index) => String(index).padEnd(bytes))
const storedOf = async (node) => (await adminCall(node, "GET", "/api/v1/store")).body.bytes.dead_letters

it("deletes them after seven days, without an alert", async () => {
  const node = await start()
  await missByCleanStart(node, ["1"])
  jumpClock(node.broker, 7 * day)
  expect(await rows(node)).toEqual(["ingest clean_start 1"])
  jumpClock(node.broker, day / 12)
  expect([await rows(node), await storedOf(node)]).toEqual([[], 0])
  expect(node.broker.services.counters.dead_letters_expired_total).toBe(1)
  expect(alertsOf(node)).not.toContain("dead_letters_displaced")
})

it("previews what a shorter retention deletes, keeps none with 0s, and keeps them again afterwards", async () => {
  const node = await start()
  await missByCleanStart(node, ["1", "2"])
  const set = (value, ...flags) => runCtl(node, "config", "set", `dead_letters.retention=${value}`, ...flags)
  expect((await set("0s", "--dry-run")).stdout).toContain("deletes 2 dead letters")
  expect(await rows(node)).toEqual(["ingest clean_start 2"])
  expect((await set("0s", "--yes")).code).toBe(0)
  expect(await missByCleanStart(node, ["3"])).toBeUndefined()
  expect((await set("1d")).code).toBe(0)
  expect(await payloadsOf(node, (await missByCleanStart(node, ["4"])).id)).toEqual(["4"])
})

it("shortens the largest owner above max_size, from its oldest letter on, and says so", async () => {
  const node = await start("dead_letters.max_size = '256KiB'")
  await missByCleanStart(node, large(3), { clientId: "small", filter: "o", ...ann }, { topic: "o" })
  await sleeper(node, { properties: { sessionExpiryInterval: 600 } })
  await publishAll(node, large(40))
  jumpClock(node.broker, 700_000)
  await untilRows(node, "ingest session_expired 20", "small clean_start 3")
  const kept = await payloadsOf(node, (await list(node, "receiver=ingest"))[0].id)
  expect(kept).toEqual(large(40).slice(20))
  expect(alertsOf(node)).toContain("dead_letters_displaced")
})

it("bounds the queues of a client that always starts clean, without an alert", async () => {
  const node = await start()
  const sensor = await node.connect(5, { clientId: "sensor" })
  for (let round = 0; round < maxCleanStarts + 5; round++) {
    await sleeper(node, { clean: true })
    await sensor.publish("t/1", "x", { qos: 1 })
  }
  expect(await rows(node)).toEqual([`ingest clean_start ${maxCleanStarts}`])
  expect(alertsOf(node).filter((name) => /lost|dead_letters/.test(name))).toEqual([])
})

it("gives the disk to messages that can still be delivered", async () => {
  const node = await start("store.max_size = '16MiB'\ndead_letters.max_size = '16MiB'")
  await missByCleanStart(node, large(100, 100_000))
  await sleeper(node, { clientId: "live", filter: "o" })
  const payloads = large(100, 100_000)
  await publishAll(node, payloads, { topic: "o" })
  await eventually("the letters are gone", async () => (await rows(node)).length === 0)
  const client = await receiver(node, { clientId: "live", filter: null, properties: { receiveMaximum: 1_000 } })
  expect((await take(client, 100)).every((payload, index) => payload === payloads[index])).toBe(true)
})
