// Packets whose end does not come: all clients together can make the broker keep only so much of them.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { publishBytes } from "../support/packets.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../support/innerBroker.ts"

const MIB = 1024 * 1024

describe("clients that begin large packets and do not end them", () => {
  let inner: InnerBroker
  afterEach(() => inner.stop())

  it("are closed above the bound, and ordinary clients go on", async () => {
    inner = await startInnerBrokerWithoutStore((settings) => ({
      ...settings,
      queue: { ...settings.queue, maxMemoryBytes: 8 * MIB }
    }))
    const packet = publishBytes(5, 0x30, "t", { payload: Buffer.alloc(2 * MIB) })
    const stuck = []
    for (let client = 0; client < 4; client++) {
      const one = await inner.connect(5, { clientId: `stuck-${client}` })
      one.send(packet.subarray(0, packet.length - 1))
      stuck.push(one)
    }
    // One of them went above half of the memory.
    const refusals = await Promise.race(stuck.map((one) => one.receive("disconnect")))
    assert.strictEqual(refusals.reasonCode, 0x97)
    const other = await inner.connect(5)
    await other.publish("t", "1", { qos: 1 })
    // The line is written when the socket has gone.
    const isTold = () => inner.lines.some((one) => /^client disconnected .*queue\.max_memory/.test(one))
    while (!isTold()) await other.ping()
  })
})
