// The fibers of the store live through a day on a fake clock, with default settings. Each commit wears a memory card.
import { Effect, Exit, Logger, Scope } from "effect"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished, vi } from "vitest"
import { makeFoundation } from "../../src/app/start/makeFoundation.ts"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { openStore, startStoreWorkers } from "../../src/app/store/openStore.ts"
import { maxSilenceMillis } from "../../src/app/store/StoredClock.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { Supervisor } from "../../src/base/otp/Supervisor.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { engineWith } from "../support/engineWith.ts"

const [minute, hour] = [60_000, 3_600_000]

const start = async (hasDeadlines: boolean) => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setImmediate", "clearImmediate", "performance", "Date"] })
  const dataDir = mkdtempSync(join(tmpdir(), "emqttd-quiet-"))
  const scope = Scope.makeUnsafe()
  onTestFinished(async () => {
    const closed = Effect.runPromise(Scope.close(scope, Exit.void))
    await vi.advanceTimersByTimeAsync(1_000)
    vi.useRealTimers()
    await closed
    rmSync(dataDir, { recursive: true })
  })
  const seen = { commits: [] as Array<number>, tidies: 0 }
  const open = Effect.map(openMemory, (engine) =>
    engineWith(engine, {
      commit: () => Effect.sync(() => void seen.commits.push(performance.now())),
      tidy: Effect.sync(() => ++seen.tidies < 0)
    }))
  const { journal } = await Effect.gen(function* () {
    const foundation = yield* makeFoundation({ ...defaultSettings, node: { ...defaultSettings.node, dataDir } })
    const store = yield* openStore(foundation, open)
    const intensity = { times: 1, withinMillis: 1 }
    const root = yield* Supervisor.make({ name: "test", intensity, onCrash: foundation.onCrash })
    startStoreWorkers(root, foundation, store, () => hasDeadlines)
    return store
  }).pipe(Effect.provideService(Scope.Scope, scope), Effect.provide(Logger.layer([])), Effect.runPromise)
  await vi.advanceTimersByTimeAsync(1_000)
  return { journal, seen }
}

it("an idle store neither commits nor tidies, and wakes less than once a minute", async () => {
  const { seen } = await start(false)
  let wakeUps = 0
  for (const end = performance.now() + 24 * hour; performance.now() < end && wakeUps < 2_000; wakeUps++) {
    await vi.advanceTimersToNextTimerAsync()
  }
  expect(seen).toEqual({ commits: [], tidies: 1 })
  expect(wakeUps).toBeLessThan(24 * 60)
})

it("while a deadline depends on the time, an idle store commits as rarely as the next start assumes", async () => {
  const { seen: { commits } } = await start(true)
  await vi.advanceTimersByTimeAsync(24 * hour)
  const gaps = commits.slice(1).map((at, index) => at - (commits[index] ?? 0))
  expect(Math.max(...gaps)).toBeLessThan(maxSilenceMillis)
  expect(commits.length).toBeGreaterThan(23)
  expect(commits.length).toBeLessThan(30)
})

it("a home commits once for each acknowledged message, and every five minutes for all the rest", async () => {
  const { journal, seen } = await start(true)
  const known = new Map<string, Message>()
  const minutes = 11
  for (let sent = 0; sent < minutes * 180; sent++) {
    const [topic, qos] = [`home/${sent % 60}`, sent % 10 === 0 ? 1 : 0] as const
    const payload = Buffer.from(String(sent))
    const message = Message.make({
      topic,
      payload,
      qos,
      retain: true,
      publisher: "p",
      properties: null,
      now: Date.now()
    })
    if (qos === 0) journal.retained.putLazily(topic, message, known)
    else {
      journal.retained.put(topic, message)
      const delivery = journal.deliver(1, sent + 1, message, 1, false, "#", undefined)
      await vi.advanceTimersByTimeAsync(5)
      journal.done(delivery, true)
    }
    known.set(topic, message)
    await vi.advanceTimersByTimeAsync(qos === 0 ? 333 : 328)
    // The first minute has the new topics and the spare commits.
    if (sent === 179) seen.commits.length = 0
  }
  expect(seen.commits.length).toBeGreaterThanOrEqual((minutes - 1) * 18)
  expect(seen.commits.length).toBeLessThanOrEqual((minutes - 1) * 18 + 3)
  await vi.advanceTimersByTimeAsync(5 * minute + 1_000)
  let isIdle = false
  journal.commits.whenIdle(() => isIdle = true)
  expect(isIdle).toBe(true)
})

it("meters commit every five minutes, and a door among them within 2 s", async () => {
  const { journal, seen } = await start(true)
  const known = new Map<string, Message>()
  const retain = (topic: string, payload: string) => {
    const now = Date.now()
    const message = Message.make({ topic, payload, qos: 0, retain: true, publisher: "p", properties: null, now })
    journal.retained.putLazily(topic, message, known)
    known.set(topic, message)
  }
  retain("door", "closed")
  for (let sent = 0; sent < 11 * 180; sent++) {
    retain(`home/${sent % 60}`, String(sent))
    await vi.advanceTimersByTimeAsync(333)
    // The meters have shown their rhythm by then.
    if (sent === 199) seen.commits.length = 0
  }
  expect(seen.commits.length).toBeLessThanOrEqual(3)
  seen.commits.length = 0
  retain("door", "open")
  await vi.advanceTimersByTimeAsync(2_000)
  expect(seen.commits).toHaveLength(1)
})
