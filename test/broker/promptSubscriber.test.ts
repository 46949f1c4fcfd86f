// A publisher that waits for each PUBACK, and a persistent subscriber that is quicker than the disk.
import { Effect } from "effect"
import { expect, it, onTestFinished } from "vitest"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { engineWith } from "../support/engineWith.ts"
import { stopClock } from "../support/stopClock.ts"

it("the subscriber's PUBACKs take the place of most commits", async () => {
  let commits = 0
  const open = Effect.map(openMemory, (engine) =>
    engineWith(engine, {
      commit: (changes, now) => {
        commits++
        return Effect.delay(engine.commit(changes, now), 100)
      }
    }))
  const broker = await new DurableBroker(undefined, open).start()
  onTestFinished(() => broker.stop())
  const subscriber = await broker.durable(5, "subscriber")
  await subscriber.subscribe("q", 1)
  const publisher = await broker.connect(5)
  // So the publisher has no slack, and each PUBACK is prompt.
  stopClock(broker.broker)
  const take = async () => subscriber.acknowledge(await subscriber.receive("publish"))
  for (let sent = 0; sent < 100; sent++) await Promise.all([publisher.publish("q", `${sent}`, { qos: 1 }), take()])
  expect(commits).toBeLessThan(50)
})
