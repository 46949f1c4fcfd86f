// `store.gather`: retained messages with QoS 0 wait, and acknowledged changes do not.
import { Effect } from "effect"
import { afterEach, expect, it, vi } from "vitest"
import { DurableBroker } from "../support/durableBroker.ts"

let broker: DurableBroker
afterEach(() => broker.stop())

const start = async (gatherMillis: number, maxPendingBytes = 8 << 20) => {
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
  // On a very slow machine, the empty commit of every ten seconds may fall into this time.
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
