// The number of requests with which a node tells its peers of new client ids.
import { setImmediate } from "node:timers/promises"
import { expect, it } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { DeviceSync } from "../../../src/features/devices/DeviceSync.ts"

const withPeers = (count) => {
  /** The requests to one of the peers. */
  const batches = []
  const scheduler = { now: 0, clock: { now: () => scheduler.now } }
  const ask = async (_, peer, { ids }) => {
    if (peer === `peer-${count - 1}`) batches.push(ids)
    return { response: { now: 0, systemNow: 0, entries: [] } }
  }
  const node = { requests: { ask, serve() {} }, cluster: { add() {} }, membership: { self: "self" } }
  const sync = new DeviceSync(node, { peers: { set() {} } }, { currentSettings: defaultSettings, scheduler })
  for (let number = 0; number < count; number++) sync.linkUp({ name: `peer-${number}` })
  let ids = 0
  const run = async ({ idsPerTick, ticks }) => {
    for (let tick = 0; tick < ticks; tick++) {
      for (let left = idsPerTick; left > 0; left--) sync.announce(`meter-${ids++}`)
      scheduler.now += 100
      sync.tick()
      await setImmediate()
    }
  }
  return { batches, run }
}

it("a node of a small cluster asks at each tick", async () => {
  const { batches, run } = withPeers(4)
  await run({ ticks: 600, idsPerTick: 1 })
  expect(batches).toHaveLength(600)
})

it("one of 53 workers asks at once, then each 10 s, and leaves out no id", async () => {
  const { batches, run } = withPeers(52)
  await run({ ticks: 1, idsPerTick: 1 })
  expect(batches).toEqual([["meter-0"]])
  await run({ ticks: 599, idsPerTick: 1 })
  await run({ ticks: 100, idsPerTick: 0 })
  expect(batches.length).toBeLessThan(10)
  expect(new Set(batches.flat()).size).toBe(600)
})

it("a full request does not wait for its round", async () => {
  const { batches, run } = withPeers(52)
  await run({ ticks: 10, idsPerTick: 1 })
  await run({ ticks: 5, idsPerTick: 1_000 })
  expect(batches.filter(({ length }) => length === 1_000)).toHaveLength(5)
})
