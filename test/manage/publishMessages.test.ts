// Publishing without a socket in a running broker: what the response waits for, and who has to wait.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { AskedSource } from "../../src/access/rules/AskedRules.ts"
import { Authorization } from "../../src/access/rules/Authorization.ts"
import { nobodyKnown } from "../../src/access/rules/Rule.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { publishMessages } from "../../src/manage/messages/publishMessages.ts"
import { readMessage } from "../../src/manage/messages/readMessages.ts"
import type { Principal } from "../../src/manage/Principal.ts"
import { ReasonCode } from "../../src/mqtt/ReasonCode.ts"
import { storeFailure } from "../../src/store/Engine.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { awaitBatch } from "../../src/store/whenCommitted.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { engineWith } from "../support/engineWith.ts"

const principalOf = (name: string): Principal => ({
  name: `user ${name}`,
  role: "user",
  subject: { ...nobodyKnown(`http:${name}`), userName: name, listener: "tcp" },
  mountpoint: ""
})

describe("publishMessages", () => {
  let isFull = false
  /** Commits wait for these. */
  let held: Promise<void> | undefined
  let limits: Partial<Settings["limits"]> = {}
  let broker: DurableBroker
  const openEngine = Effect.map(openMemory, (engine) =>
    engineWith(engine, {
      commit: (changes, now) =>
        Effect.suspend(() =>
          isFull
            ? Effect.fail(storeFailure("full", "no space left"))
            : Effect.andThen(Effect.promise(async () => await held), engine.commit(changes, now))
        )
    }))

  beforeEach(() => {
    isFull = false
    held = undefined
    limits = {}
    broker = new DurableBroker((settings) => ({ ...settings, limits: { ...settings.limits, ...limits } }), openEngine)
  })
  afterEach(() => broker.stop())

  const publisher = () => {
    return async (principal: string, topic: string, qos = 1, count = 1) => {
      const given = Array.from({ length: count }, () => readMessage({ topic, payload: "x", qos }))
      const result = await publishMessages(broker.broker, given, principalOf(principal))
      return "error" in result ? result.error.reasonCode : result.results[0]?.reasonCode
    }
  }

  it("responds for QoS 1 and 2 when the store has the message, and for QoS 0 at once", async () => {
    await broker.start()
    const subscriber = await broker.durable(5, "s")
    await subscriber.subscribe("q", 2)
    const publish = publisher()
    let commit = () => {}
    held = new Promise((resolve) => commit = resolve)
    const order: Array<string> = []
    const one = publish("a", "q", 1).then(() => order.push("one"))
    const two = publish("a", "q", 2).then(() => order.push("two"))
    assert.strictEqual(await publish("a", "q", 0), ReasonCode.Success)
    // The subscriber has the messages, but a crash would still lose them.
    await subscriber.receive("publish", { qos: 1 })
    assert.deepStrictEqual(order, [])
    commit()
    await Promise.all([one, two])
  })

  it("refuses what a failing store cannot take", async () => {
    await broker.start()
    const subscriber = await broker.durable(5, "s")
    await subscriber.subscribe("q", 1)
    const publish = publisher()
    isFull = true
    assert.strictEqual(await publish("a", "q"), ReasonCode.QuotaExceeded)
    assert.strictEqual(await publish("a", "q"), ReasonCode.QuotaExceeded)
    assert.strictEqual(await publish("a", "other"), ReasonCode.NoMatchingSubscribers)
  })

  it("does not call a message refused that may still be delivered", async () => {
    await broker.start()
    // A failed commit of the start would make the store refuse the first message too.
    const { journal } = broker.broker.services
    await Effect.runPromise(awaitBatch(journal, journal.barrier()))
    isFull = true
    const retained = async () => {
      const given = [readMessage({ topic: "r", payload: "x", qos: 1, retain: true })]
      const result = await publishMessages(broker.broker, given, principalOf("a"))
      return "error" in result ? result.error.reasonCode : result.results[0]?.reasonCode
    }
    assert.strictEqual(await retained(), ReasonCode.UnspecifiedError)
    assert.strictEqual(await retained(), ReasonCode.QuotaExceeded)
  })

  it("lets only that request wait for which an access rule is slow", async () => {
    await broker.start()
    const waiting: Array<() => void> = []
    let asked = () => {}
    const isAsked = new Promise<void>((resolve) => asked = resolve)
    const allow = { allowed: true, file: "slow", line: 0, by: "slow" }
    const source: AskedSource = {
      file: "slow",
      now: () => 0,
      cacheSize: 10,
      cacheMillis: 1,
      fetch: (_, questions, onResult, done) => {
        const respond = () => {
          for (const question of questions) onResult(question, { decision: allow, keeps: true })
          done()
        }
        if (questions.some(({ topic }) => topic === "slow")) {
          waiting.push(respond)
          asked()
        } else respond()
        return () => {}
      }
    }
    broker.broker.services.rules.authorization = new Authorization([source], { noMatch: "deny", denyCovers: false })
    const publish = publisher()
    const slow = publish("a", "slow")
    await isAsked
    assert.strictEqual(await publish("a", "fast"), ReasonCode.NoMatchingSubscribers)
    assert.strictEqual(await publish("b", "fast"), ReasonCode.NoMatchingSubscribers)
    for (const respond of waiting) respond()
    assert.strictEqual(await slow, ReasonCode.NoMatchingSubscribers)
  })

  it("holds a user to the rate of one connection, whatever the number of its requests", async () => {
    limits = { messageRate: 1, messageBurst: 5 }
    await broker.start()
    const publish = publisher()
    assert.strictEqual(await publish("a", "t", 0, 1_000), ReasonCode.NoMatchingSubscribers)
    assert.strictEqual(await publish("a", "t", 0), ReasonCode.MessageRateTooHigh)
    assert.strictEqual(await publish("b", "t", 0), ReasonCode.NoMatchingSubscribers)
    assert.strictEqual(broker.broker.counters.messages_rate_refused_total, 1)
  })
})
