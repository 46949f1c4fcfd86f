// A whole broker with default settings carries the load `home` of scripts/bench/measureHome.ts on a fake clock.
// Each commit wears a memory card, whichever part of the broker asks for it.
import { Effect } from "effect"
import { expect, it, onTestFinished, vi } from "vitest"
import type { Changes } from "../../src/store/Engine.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { engineWith } from "../support/engineWith.ts"

const devices = 60
/** The other devices send events with QoS 1. */
const meters = 54
const messagesPerMinute = 180

it("a home commits its meters every five minutes, and neither its events nor its subscriber", async () => {
  vi.useFakeTimers({
    toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "performance", "Date"],
    now: new Date("2026-03-01T12:00:00Z")
  })
  const commits: Array<Changes> = []
  const open = Effect.map(openMemory, (engine) =>
    engineWith(engine, {
      commit: (changes, now) => Effect.tap(engine.commit(changes, now), () => Effect.sync(() => commits.push(changes)))
    }))
  // The ticker runs on the real clock, so it would take the steps of the fake one for a lag.
  const broker = new DurableBroker((all) => ({ ...all, overload: { ...all.overload, maxEventLoopLagMillis: 0 } }), open)
  onTestFinished(async () => {
    await broker.stop()
    vi.useRealTimers()
  })
  await broker.start()
  const hub = await broker.durable(5, "hub", { keepalive: 60 })
  await hub.subscribe("home/#", 1)
  const clients = await Promise.all(
    Array.from({ length: devices }, (_, n) => broker.connect(5, { clientId: `device-${n}`, keepalive: 60 }))
  )
  let sent = 0
  const live = async (minutes: number) => {
    for (const end = sent + minutes * messagesPerMinute; sent < end;) {
      for (const client of clients) {
        const [topic, qos] = [`home/${client.clientId}/state`, sent % 10 === 0 ? 1 : 0] as const
        const payload = String(sent++).padEnd(80)
        client.send({ cmd: "publish", topic, payload, qos, retain: qos === 0, dup: false, messageId: 1 })
        await hub.acknowledge(await hub.receive("publish", { topic }))
        if (qos === 1) await hub.ping()
        await vi.advanceTimersByTimeAsync(60_000 / messagesPerMinute)
        if (qos === 1) await client.receive("puback")
      }
    }
  }

  // The meters have shown their rhythm by then.
  await live(2)
  commits.length = 0
  await live(20)
  const rows = (table: keyof Changes) => commits.flatMap((changes) => changes[table]).length
  expect([rows("sessions"), rows("subscriptions")]).toEqual([0, 0])
  // The retained values and the curves are written every five minutes, and the devices every ten.
  const regular = commits.filter(({ records, retained }) => records.length + retained.length > 0)
  expect(regular.length).toBeLessThanOrEqual(4 + 4 + 2)
  // Such a commit also writes an event that is in flight just then, and a further one ends that delivery.
  const caught = regular.filter(({ messages }) => messages.length > 0).length
  expect(rows("messages")).toBe(caught)
  expect(commits.length).toBeLessThanOrEqual(regular.length + caught)
  expect(rows("retained")).toBeGreaterThanOrEqual(4 * meters)
  expect(rows("records")).toBeLessThanOrEqual(4 * 10 + 2 * (devices + 1))
})
