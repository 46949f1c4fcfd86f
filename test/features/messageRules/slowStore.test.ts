// A rule and a store whose commits take as long as the test wants.
import { assert, it } from "@effect/vitest"
import { Effect, Latch } from "effect"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { engineWith } from "../../support/engineWith.ts"

it("the result of a QoS 2 message leaves only when it is stored, so a crash cannot give it two ids", async (context) => {
  const disk = Latch.makeUnsafe(true)
  const rule = { ...messageRuleDefaults, name: "r", sql: 'SELECT * FROM "in"', publishTopic: "out" }
  const broker = await new DurableBroker(
    (settings) => ({ ...settings, message_rules: [rule] }),
    Effect.map(
      openMemory,
      (engine) =>
        engineWith(engine, { commit: (changes, now) => Effect.andThen(disk.await, engine.commit(changes, now)) })
    )
  ).start()
  context.onTestFinished(() => broker.stop())
  const [publisher, subscriber] = [await broker.connect(5), await broker.connect(5)]
  await subscriber.subscribe("#", 0)

  disk.closeUnsafe()
  const published = publisher.publish("in", "x", { qos: 2 })
  const before = [(await subscriber.next()).topic]
  for (let round = 0; round < 20; round++) {
    subscriber.send({ cmd: "pingreq" })
    const packet = await subscriber.next()
    if (packet.cmd === "publish") before.push(packet.topic)
  }
  disk.openUnsafe()
  await published
  assert.deepStrictEqual(before, ["in"])
  assert.strictEqual((await subscriber.next()).topic, "out")
})
