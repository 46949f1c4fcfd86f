// A publisher that waits for each PUBACK, and a persistent subscriber that is quicker than the disk.
import { Effect } from "effect"
import { expect, it, onTestFinished } from "vitest"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { engineWith } from "../support/engineWith.ts"
import { stopClock } from "../support/stopClock.ts"

const setup = async () => {
  const store = { commits: 0, messages: 0 }
  const open = Effect.map(openMemory, (engine) =>
    engineWith(engine, {
      commit: (changes, now) => {
        store.commits++
        store.messages += changes.messages.length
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
  const send = async (...payloads) => {
    for (const [at, payload] of payloads.entries()) {
      publisher.send({ cmd: "publish", topic: "q", payload, qos: 1, messageId: at + 1, dup: false, retain: false })
    }
    for (const _ of payloads) await take()
    for (const _ of payloads) await publisher.receive("puback")
  }
  return { store, send }
}

it("the subscriber's PUBACKs take the place of most commits", async () => {
  const { send, store } = await setup()
  for (let sent = 0; sent < 100; sent++) await send(`${sent}`)
  expect(store.commits).toBeLessThan(50)
})

it("large messages are rarely written, also with two of them under way", async () => {
  const { send, store } = await setup()
  const picture = Buffer.alloc(512 * 1024)
  for (let sent = 0; sent < 100; sent += 2) await send(picture, picture)
  expect(store.messages).toBeLessThan(10)
})
