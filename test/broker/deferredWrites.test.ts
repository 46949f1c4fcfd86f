// QoS 1 messages whose commit waits for the PUBACK of a connected subscriber, with a crash or a full store.
import { Effect } from "effect"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it, onTestFinished } from "vitest"
import { storeFailure } from "../../src/store/Engine.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { engineWith } from "../support/engineWith.ts"

const start = async (broker: DurableBroker) => {
  await broker.start()
  onTestFinished(() => broker.stop())
  const subscriber = await broker.durable(5, "s")
  await subscriber.subscribe("q", 1)
  const publisher = await broker.connect(5)
  // Only a message that follows a pause has slack.
  await publisher.publish("nobody", "", { qos: 1 })
  /** Returns the reason code of the PUBACK. */
  const publish = async (payload: Buffer) => {
    await sleep(40)
    publisher.send({ cmd: "publish", topic: "q", payload, qos: 1, messageId: 1, dup: false, retain: false })
    return (await publisher.receive("puback")).reasonCode
  }
  const expectAfterCrash = async (payloads: ReadonlyArray<Buffer>) => {
    await broker.crash()
    expect(broker.broker.sessions.get("s")?.pending).toBe(payloads.length)
    const again = await broker.durable(5, "s")
    for (const sent of payloads) expect(sent.equals(Buffer.from((await again.receive("publish")).payload))).toBe(true)
    await again.expectNothing()
  }
  return { expectAfterCrash, publish }
}

const binary = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
const large = Buffer.alloc(200_000, binary)

describe("a deferred message that its subscriber does not acknowledge", () => {
  it("is unchanged after a crash, with a large, binary or empty payload", async () => {
    const { expectAfterCrash, publish } = await start(new DurableBroker())
    const payloads = [large, binary, Buffer.alloc(0)]
    for (const payload of payloads) expect(await publish(payload)).toBe(0)
    await expectAfterCrash(payloads)
  })

  it("is stored up to store.max_size, and refused from there on", async () => {
    const broker = new DurableBroker((settings) => ({ ...settings, store: { ...settings.store, maxBytes: 2 ** 20 } }))
    const { expectAfterCrash, publish } = await start(broker)
    const taken: Array<Buffer> = []
    // The filler is retained, so it waits for its commit. The small messages between are deferred.
    const filler = await broker.connect(5)
    while (!broker.broker.services.journal.admission.isOverQuota) {
      if (await publish(binary) === 0) taken.push(binary)
      await filler.publish(`filler/${taken.length}`, large, { qos: 1, retain: true })
    }
    expect(taken).not.toEqual([])
    expect(await publish(binary)).toBe(0x97)
    await expectAfterCrash(taken)
  })

  it("is refused if its commit meets a full disk", async () => {
    let isFull = false
    const open = Effect.map(openMemory, (engine) =>
      engineWith(engine, {
        commit: (changes, now) =>
          isFull && changes.messages.length > 0
            ? Effect.fail(storeFailure("full", "no space left"))
            : engine.commit(changes, now)
      }))
    const { publish } = await start(new DurableBroker(undefined, open))
    expect(await publish(binary)).toBe(0)
    isFull = true
    expect(await publish(binary)).toBe(0x97)
  })
})
