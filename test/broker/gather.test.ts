// `store.gather`: retained messages with QoS 0 wait, and acknowledged changes do not.
import { Effect } from "effect"
import { afterEach, describe, expect, it, vi } from "vitest"
import type { Gather } from "../../src/store/CommitPolicy.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { stopClock } from "../support/stopClock.ts"

let broker: DurableBroker
afterEach(() => broker.stop())

const start = async (gatherMillis: Gather, maxPendingBytes = 8 << 20) => {
  broker = new DurableBroker((all) => ({ ...all, store: { ...all.store, gatherMillis, maxPendingBytes } }))
  return (await broker.start()).connect(5, { clientId: "sensor" })
}

const retained = (topic: string) => broker.broker.services.retainer.get(topic)?.payload.toString()
const commits = () => broker.broker.counters.store_groups_total

it("a crash costs the gathered values and nothing that was acknowledged", async () => {
  const sensor = await start(600_000)
  await sensor.publish("kept", "acknowledged", { qos: 1, retain: true })
  await sensor.publish("kept", "gathered", { retain: true })
  await sensor.publish("replaced", "gathered", { retain: true })
  await sensor.publish("replaced", "acknowledged", { qos: 1, retain: true })
  expect(retained("kept")).toBe("gathered")
  await broker.crash()
  expect([retained("kept"), retained("replaced")]).toEqual(["acknowledged", "acknowledged"])
})

it("an orderly stop writes the last value of each topic, and deletions", async () => {
  const sensor = await start(600_000)
  await sensor.publish("gone", "old", { qos: 1, retain: true })
  await sensor.publish("gone", "", { retain: true })
  await sensor.publish("replaced", "gathered", { retain: true })
  await sensor.publish("replaced", "acknowledged", { qos: 1, retain: true })
  const before = commits()
  for (let value = 1; value <= 50; value++) {
    await sensor.publish("level", `${value}`, { retain: true })
    await sensor.ping()
  }
  expect(commits() - before).toBeLessThan(5)
  await broker.restart()
  expect([retained("level"), retained("gone"), retained("replaced")]).toEqual(["50", undefined, "acknowledged"])
})

for (
  const [why, gatherMillis, bytes] of [["its time has passed", 200, 1], ["they are many", 600_000, 600_000]] as const
) {
  it(`gathered values are written when ${why}`, async () => {
    const sensor = await start(gatherMillis, 1 << 20)
    await sensor.publish("level", "x".repeat(bytes), { retain: true })
    const { engine } = broker.broker
    await vi.waitFor(async () => expect(await Effect.runPromise(engine!.readRetained("", 1))).toHaveLength(1), 30_000)
  })
}

describe('with "auto"', () => {
  /** The clock stands still, so nothing is written because of its age. */
  const startBusy = async () => {
    const sensor = await start("auto")
    stopClock(broker.broker)
    const commit = () => sensor.publish("other", "x", { qos: 1, retain: true })
    for (const topic of ["level", "door", "gone", "again", "status"]) {
      await sensor.publish(topic, "old", { retain: true })
    }
    for (let change = 0; change <= 24; change++) {
      await commit()
      await sensor.publish("level", `old ${change}`, { retain: true })
    }
    return { commit, sensor }
  }

  it("a crash costs the value of a busy topic, but no rare change, no new or deleted topic, and no will", async () => {
    const { commit, sensor } = await startBusy()
    const will = { topic: "status", payload: Buffer.from("offline"), retain: true, qos: 0 } as const
    await sensor.subscribe("status", 0)
    await sensor.receive("publish")
    const device = await broker.connect(5, { will })
    device.drop()
    await sensor.receive("publish")
    const changes = [["level", "new"], ["door", "open"], ["new", "1"], ["new", "2"], ["gone", ""], ["again", ""], [
      "again",
      "new"
    ]] as const
    for (const [topic, payload] of changes) await sensor.publish(topic, payload, { retain: true })
    await commit()
    await broker.crash()
    expect(["door", "gone", "again", "status"].map(retained)).toEqual(["open", undefined, "new", "offline"])
    expect(retained("level")).toMatch(/^old/)
    expect(retained("new")).toBeDefined()
  })

  it("an acknowledged message is not overtaken, and a clean stop writes the rest", async () => {
    const { sensor } = await startBusy()
    await sensor.publish("level", "acknowledged", { qos: 1, retain: true })
    await sensor.publish("status", "gathered", { retain: true })
    await sensor.ping()
    await broker.restart()
    expect(["level", "status"].map(retained)).toEqual(["acknowledged", "gathered"])
  })
})

it('with "0s", each retained message is in the next commit', async () => {
  const sensor = await start(0)
  for (let value = 1; value <= 20; value++) {
    await sensor.publish("level", `${value}`, { retain: true })
    await sensor.publish("other", "x", { qos: 1, retain: true })
  }
  await broker.crash()
  expect(retained("level")).toBe("20")
})
