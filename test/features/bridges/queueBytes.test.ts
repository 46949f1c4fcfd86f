// The limit for the bytes of a bridge's queue also holds for messages that were stored before a restart.
import { expect, it } from "vitest"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"

it.each(
  [
    // Two large messages fit beside the 700 small ones.
    ["drop_newest", 702, 702],
    // Five large messages leave room for 500,000 bytes of small ones.
    ["drop_oldest", 440, 480]
  ] as const
)("queue_bytes holds after a restart with %s", async (whenFull, fewest, most) => {
  const limits = { queueBytes: 1_000_000, whenFull, start: "manual" } as const
  const bridge = bridgeSettings("far", `mqtt://127.0.0.1:${await freePort()}`, [{ filter: "t" }], limits)
  const at = await new DurableBroker((settings) => ({
    ...settings,
    store: { ...settings.store, durability: "process" },
    bridges: [bridge]
  })).start()
  const publish = async (count: number, bytes: number) => {
    const client = await at.connect(5, { clientId: "p" })
    for (let left = count; left > 0; left--) await client.publish("t", "x".repeat(bytes), { qos: 1 })
  }
  const pending = () => at.broker.sessions.get("bridge:far")?.pending ?? NaN
  try {
    await publish(700, 1_000)
    await at.restart()
    await publish(5, 100_000)
    await eventually("the queue is within its limit", () => pending() <= most)
    expect(pending()).toBeGreaterThanOrEqual(fewest)
    expect(at.broker.services.zoneDrops.of("bridge:far")).toEqual({ queue_full: 705 - pending() })
  } finally {
    await at.stop()
  }
})
