import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { RetainSettings } from "../../../src/config/Settings.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import type { Message } from "../../../src/mqtt/Message.ts"
import { Scheduler } from "../../../src/base/otp/Scheduler.ts"
import { Supervisor } from "../../../src/base/otp/Supervisor.ts"
import { TimerWheel } from "../../../src/base/otp/TimerWheel.ts"
import { RetainedTree } from "../../../src/broker/retain/RetainedTree.ts"
import { Retainer, type RetainerOptions } from "../../../src/broker/retain/Retainer.ts"
import { Journal } from "../../../src/store/Journal.ts"
import { messageOn } from "../router/recorder.ts"

/** The defects to inject: one before anything is touched, one in the middle of a change. */
class Poisoned extends RetainedTree {
  override set(message: Message, expiresAt?: number): Message | undefined {
    if (message.topic !== "poison") return super.set(message, expiresAt)
    super.set(messageOn("half/done"))
    this.size += 100
    throw new Error("poison")
  }
}

const turns = (scheduler: Scheduler): Effect.Effect<void> =>
  Effect.promise(async () => {
    do await new Promise((resolve) => setImmediate(resolve))
    while (scheduler.busy)
  })

/** Counts what the retainer does to its tree, and what it rejects. */
const countersOf = (retainer: Retainer) => {
  const counters = { stored: 0, replaced: 0, deleted: 0, expired: 0, rejected: new Map<string, number>() }
  const tree = retainer["tree"]
  const [set, remove, sweep] = [tree.set.bind(tree), tree.delete.bind(tree), tree.sweep.bind(tree)]
  const reject = retainer["reject"].bind(retainer)
  tree.set = (message, expiresAt) => {
    const former = set(message, expiresAt)
    counters[former === undefined ? "stored" : "replaced"]++
    return former
  }
  tree.delete = (topic) => {
    const former = remove(topic)
    if (former !== undefined) counters.deleted++
    return former
  }
  tree.sweep = (steps, onExpired) =>
    sweep(steps, (message) => {
      counters.expired++
      onExpired?.(message)
    })
  retainer["reject"] = (limit, message) => {
    counters.rejected.set(limit, (counters.rejected.get(limit) ?? 0) + 1)
    return reject(limit, message)
  }
  return counters
}

const supervised = (settings: Partial<RetainSettings> = {}, options: Partial<RetainerOptions> = {}) =>
  Effect.gen(function* () {
    let now = 1_000
    const scheduler = new Scheduler({ clock: () => now })
    const wheel = new TimerWheel<{ onTimer(): void }>(100, 64, now)
    const limits: Array<string> = []
    const crashes: Array<string> = []
    const retainer = new Retainer({
      scheduler,
      settings: { ...defaultSettings.retain, ...settings },
      wheel,
      onLimit: (limit, message) => limits.push(`${limit} ${message.topic}`),
      ...options
    })
    const supervisor = yield* Supervisor.make({
      name: "test",
      intensity: { times: 10, withinMillis: 60_000 },
      onCrash: ({ cause }) => crashes.push(cause)
    })
    supervisor.startChild({ id: "retainer", kind: "worker", restart: "permanent", start: retainer })
    const pass = (millis: number) =>
      Effect.gen(function* () {
        const end = now + millis
        while (now < end) {
          now = Math.min(end, now + 100)
          scheduler.refresh()
          wheel.advance(now, (item) => item.onTimer())
          yield* turns(scheduler)
        }
      })
    return { counters: countersOf(retainer), retainer, scheduler, limits, crashes, wheel, pass }
  })

const topicsOf = (retainer: Retainer, filter = "#"): ReadonlyArray<string> => {
  const topics: Array<string> = []
  const cursor = retainer.cursor(filter)
  for (let message = cursor.next(); message !== undefined; message = cursor.next()) topics.push(message.topic)
  return topics.sort()
}

describe("Retainer", () => {
  it.effect("[MQTT-3.3.1-5] [MQTT-3.3.1-7] [MQTT-3.3.1-10] [MQTT-3.3.1-11] stores and replaces messages of any QoS, and deletes them on an empty payload", () =>
    Effect.gen(function* () {
      const { counters, retainer, scheduler } = yield* supervised()
      assert.isTrue(retainer.store(messageOn("a", { payload: "1", qos: 2 })))
      assert.isTrue(retainer.store(messageOn("b")))
      yield* turns(scheduler)
      const zero = messageOn("a", { payload: "22", qos: 0 })
      retainer.store(zero)
      retainer.store(messageOn("b", { payload: "" }))
      retainer.store(messageOn("c", { payload: "" }))
      yield* turns(scheduler)
      assert.strictEqual(retainer.get("a"), zero)
      assert.deepStrictEqual(topicsOf(retainer), ["a"])
      assert.deepStrictEqual([retainer.count, retainer.payloadBytes], [1, 2])
      const { deleted, replaced, stored } = counters
      assert.deepStrictEqual({ deleted, replaced, stored }, { deleted: 1, replaced: 1, stored: 2 })
    }))

  it.effect("max_messages: refuses a new topic, but replaces a known one, and deleting makes room", () =>
    Effect.gen(function* () {
      const { counters, limits, retainer, scheduler } = yield* supervised({ maxMessages: 2 })
      for (const topic of ["a", "b", "c"]) retainer.store(messageOn(topic))
      yield* turns(scheduler)
      assert.deepStrictEqual(topicsOf(retainer), ["a", "b"])
      assert.isDefined(retainer.limitFor(messageOn("c")))
      assert.isUndefined(retainer.limitFor(messageOn("a")))
      assert.isUndefined(retainer.limitFor(messageOn("c", { payload: "" })))
      const again = messageOn("a", { payload: "again" })
      retainer.store(again)
      retainer.store(messageOn("b", { payload: "" }))
      retainer.store(messageOn("c"))
      yield* turns(scheduler)
      assert.deepStrictEqual(topicsOf(retainer), ["a", "c"])
      assert.strictEqual(retainer.get("a"), again)
      assert.strictEqual(counters.rejected.get("retain.max_messages"), 1)
      assert.deepStrictEqual(limits, ["retain.max_messages c"])
    }))

  it.effect("max_payload: refuses only larger payloads", () =>
    Effect.gen(function* () {
      const { counters, limits, retainer, scheduler } = yield* supervised({ maxPayloadBytes: 4 })
      retainer.store(messageOn("a", { payload: "1234" }))
      retainer.store(messageOn("b", { payload: "12345" }))
      yield* turns(scheduler)
      assert.deepStrictEqual(topicsOf(retainer), ["a"])
      assert.isDefined(retainer.limitFor(messageOn("a", { payload: "12345" })))
      assert.strictEqual(counters.rejected.get("retain.max_payload"), 1)
      assert.deepStrictEqual(limits, ["retain.max_payload b"])
    }))

  it.effect("max_total: counts whole packets, and only the difference for a replacement", () =>
    Effect.gen(function* () {
      const { end, start } = messageOn("a", { payload: "12345" })
      const { counters, retainer, scheduler } = yield* supervised({ maxTotalBytes: 2 * (end - start) })
      retainer.store(messageOn("a", { payload: "12345" }))
      retainer.store(messageOn("b", { payload: "12345" }))
      assert.strictEqual(retainer.limitFor(messageOn("c")), "retain.max_total", "waiting messages count")
      retainer.store(messageOn("c", { payload: "1" }))
      retainer.store(messageOn("a", { payload: "123456" }))
      retainer.store(messageOn("b", { payload: "123" }))
      retainer.store(messageOn("a", { payload: "1234567" }))
      yield* turns(scheduler)
      assert.deepStrictEqual(topicsOf(retainer), ["a", "b"])
      assert.strictEqual(retainer.payloadBytes, 10)
      assert.strictEqual(counters.rejected.get("retain.max_total"), 2)
      assert.isDefined(retainer.limitFor(messageOn("c")))
    }))

  it.effect("counts messages rejected by a full mailbox, and reports each with its limit", () =>
    Effect.gen(function* () {
      const { counters, limits, retainer, scheduler } = yield* supervised({ mailboxCapacity: 2, maxMessages: 2 })
      assert.deepStrictEqual([1, 2, 3, 4].map((n) => retainer.store(messageOn(`${n}`))), [true, true, false, false])
      assert.isDefined(retainer.limitFor(messageOn("1")))
      yield* turns(scheduler)
      assert.strictEqual(counters.rejected.get("retain.mailbox_capacity"), 2)
      retainer.store(messageOn("5"))
      retainer.store(messageOn("5"))
      yield* turns(scheduler)
      assert.deepStrictEqual(limits, [
        "retain.mailbox_capacity 3",
        "retain.mailbox_capacity 4",
        "retain.max_messages 5",
        "retain.max_messages 5"
      ])
    }))

  it.effect("[MQTT5-3.3.2-5] expired messages are not returned and their memory is freed; the default expiry applies to messages without one", () =>
    Effect.gen(function* () {
      const { counters, pass, retainer, scheduler, wheel } = yield* supervised({ expiryMillis: 20_000 })
      retainer.store(messageOn("own", { expirySeconds: 10, now: 1_000 }))
      retainer.store(messageOn("default", { now: 1_000 }))
      retainer.store(messageOn("long", { expirySeconds: 3_600, now: 1_000 }))
      yield* turns(scheduler)
      yield* pass(9_900)
      assert.deepStrictEqual(topicsOf(retainer), ["default", "long", "own"])
      yield* pass(100)
      assert.deepStrictEqual(topicsOf(retainer), ["default", "long"])
      yield* pass(10_000)
      assert.deepStrictEqual(topicsOf(retainer), ["long"])
      yield* pass(6_000)
      assert.strictEqual(retainer.count, 1)
      assert.strictEqual(counters.expired, 2)
      // An expiry set anew counts from the new message.
      retainer.store(messageOn("long", { expirySeconds: 1, now: 27_000 }))
      yield* turns(scheduler)
      yield* pass(12_000)
      assert.strictEqual(retainer.count, 0)
      assert.strictEqual(wheel.size, 0, "nothing expires: no timer is left")
      retainer.store(messageOn("one more", { expirySeconds: 1, now: 39_000 }))
      yield* turns(scheduler)
      yield* pass(8_000)
      assert.strictEqual(retainer.count, 0)
    }))

  it.effect("a retained message does not keep its chunk in memory, and one timer is enough for all", () =>
    Effect.gen(function* () {
      const { retainer, scheduler, wheel } = yield* supervised({ maxMessages: 3 })
      const detached: Array<string> = []
      for (const topic of ["a", "b", "c", "refused"]) {
        const message = messageOn(topic, { expirySeconds: 60, now: 1_000 })
        message.detach = () => detached.push(topic)
        retainer.store(message)
      }
      yield* turns(scheduler)
      assert.deepStrictEqual(detached, ["a", "b", "c"])
      assert.strictEqual(wheel.size, 1)
    }))

  it.effect("sweeps many messages in small steps", () =>
    Effect.gen(function* () {
      const { pass, retainer, scheduler } = yield* supervised()
      for (let n = 0; n < 5_000; n++) retainer.store(messageOn(`t/${n}`, { expirySeconds: 1, now: 1_000 }))
      yield* turns(scheduler)
      yield* pass(5_000)
      assert.isAbove(retainer.count, 2_000)
      assert.isBelow(retainer.count, 5_000)
      yield* pass(300)
      assert.strictEqual(retainer.count, 0)
    }))
})

describe("the journal entries of a retainer", () => {
  it.effect("a rejected message does not overwrite the entry of the next one", () =>
    Effect.gen(function* () {
      const journal = new Journal({ scheduler: new Scheduler(), counters: new Counters(), enabled: true })
      const recorded: Array<string | null> = []
      journal.retained.put = (_topic, message) => recorded.push(message === null ? null : message.payload.toString())
      const { retainer, scheduler } = yield* supervised({ maxPayloadBytes: 3 }, { journal })
      retainer.store(messageOn("a", { payload: "too large" }))
      retainer.store(messageOn("a", { payload: "fit" }))
      yield* turns(scheduler)
      assert.strictEqual(retainer.get("a")?.payload.toString(), "fit")
      assert.strictEqual(recorded.at(-1), "fit")
      retainer.store(messageOn("a", { payload: "too large" }))
      retainer.store(messageOn("a", { payload: "" }))
      yield* turns(scheduler)
      assert.isNull(recorded.at(-1))
    }))
})

describe("a retainer that crashes", () => {
  it.effect("keeps its messages, handles the waiting ones, and rebuilds a damaged tree", () =>
    Effect.gen(function* () {
      const clock = { now: 0 }
      const { crashes, retainer, scheduler } = yield* supervised({}, { tree: new Poisoned(() => clock.now) })
      const kept = messageOn("kept")
      retainer.store(kept)
      retainer.store(messageOn("gone"))
      yield* turns(scheduler)
      const cursor = retainer.cursor("#")
      retainer.store(messageOn("poison"))
      retainer.store(messageOn("gone", { payload: "" }))
      retainer.store(messageOn("after"))
      yield* turns(scheduler)
      assert.strictEqual(crashes.length, 1)
      assert.include(crashes[0], "poison")
      assert.strictEqual(retainer.rebuilds, 1)
      assert.deepStrictEqual(topicsOf(retainer), ["after", "half/done", "kept"])
      assert.strictEqual(retainer.get("kept"), kept)
      assert.strictEqual(retainer.count, 3, "the damaged sum is counted anew")
      assert.strictEqual(retainer["tree"].tallies.messages.total, 3)
      assert.strictEqual(cursor.next(), kept, "an open cursor goes on")
    }))

  it.effect("keeps its tree if the tree was not being changed", () =>
    Effect.gen(function* () {
      const { crashes, pass, retainer, scheduler } = yield* supervised()
      retainer.store(messageOn("a", { expirySeconds: 2, now: 1_000 }))
      yield* turns(scheduler)
      retainer.crash(new Error("injected"))
      assert.isTrue(retainer.store(messageOn("b")))
      yield* turns(scheduler)
      assert.strictEqual(crashes.length, 1)
      assert.strictEqual(retainer.rebuilds, 0)
      assert.deepStrictEqual(topicsOf(retainer), ["a", "b"])
      yield* pass(10_000)
      assert.strictEqual(retainer.count, 1, "the sweep goes on after a crash")
    }))
})
