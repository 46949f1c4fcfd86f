// Scripted runs about the positions of messages in the streams between nodes. scenarios.ts plays them.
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
  }
}
