// Scripted runs about the positions of messages in streams and between nodes. scenarios.ts plays them.
import { Effect } from "effect"
import assert from "node:assert/strict"
import type { Stage } from "./Stage.ts"

export const positionScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a message has one position for all peers after a link has ended with a copy for a gap": async (stage) => {
    const { a, b, c, network, world } = stage
    const [mover, resident, publisher] = ["sub0", "sub1", "pub0"].map((id) => stage.client(id))
    mover.topicFilter = resident.topicFilter = "data"
    await stage.visit(mover, a)
    await stage.visit(resident, a)
    await stage.visit(publisher, b)

    const heal = network.cut([["b", "a"], ["a", "b"], ["b", "c"], ["c", "b"]])
    await world.advance(12_000)
    publisher.publish("data", "copied", 2)
    await stage.visit(mover, c, 3_000)
    heal()
    await world.advance(5_000)
    assert.equal(b.broker.services.counters.forward_filled_total, 1)
    for (const socket of network.socketsOf(c.process)) socket.destroy()
    await world.advance(3_000)
    await stage.visit(mover, c)

    // The session gets this message on c, and reaches a before the message does.
    const release = network.cut([["b", "a"]])
    publisher.publish("data", "overtaken", 2)
    await world.advance(100)
    await stage.visit(mover, a, 800)
    release()
    await world.advance(3_000)
    assert.deepEqual(mover.received.map(({ payload }) => payload), ["copied", "overtaken"])
  },

  "a node that reads a jump of the time late stamps messages like its peers": async ({ a, b, world }) => {
    // The first jump is shorter than the pause, so its time is already over when b reads it.
    for (const clockError of [200, 60_000]) {
      b.process.frozen = []
      a.process.clockError = clockError
      await world.advance(700)
      world.thaw(b.process)
      await world.advance(50)
      const times: Array<number> = []
      for (const one of [a, b]) {
        one.run(Effect.sync(() => times.push(one.broker.services.streams.parts.now())), () => {})
      }
      await world.advance(1)
      assert.ok(Math.abs(times[0] - times[1]) < 10, `b is ${times[0] - times[1]} ms behind`)
    }
  }
}
