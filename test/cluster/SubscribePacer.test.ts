import { afterEach, assert, describe, it, vi } from "@effect/vitest"
import { burstClients, SubscribePacer } from "../../src/cluster/routes/SubscribePacer.ts"
import { BrokerCluster } from "./BrokerCluster.ts"

afterEach(() => void vi.useRealTimers())

describe("SubscribePacer", () => {
  it.each([[26, 200], [3, 0]])("with %i peers and a client every %i ms, nobody waits", (peers, millis) => {
    const pacer = new SubscribePacer()
    for (let n = 0; n < 10_000; n++) assert.isFalse(pacer.holds(assert.fail, peers, n * millis))
  })

  it("after a burst the clients go on together, and the pauses end with the load", () => {
    vi.useFakeTimers({ toFake: ["setTimeout"] })
    const pacer = new SubscribePacer()
    let released = 0
    const held = Array.from({ length: 1_000 }).filter(() => pacer.holds(() => released++, 26, 0))
    assert.lengthOf(held, 1_000 - burstClients)
    vi.advanceTimersByTime(249)
    assert.strictEqual(released, 0)
    vi.advanceTimersByTime(1)
    assert.strictEqual(released, held.length)
    assert.isFalse(pacer.holds(assert.fail, 26, 2_000))
  })

  it("only the first SUBSCRIBE of a connection waits for its batch", async () => {
    const cluster = new BrokerCluster()
    try {
      const [node] = await cluster.start("a", "b")
      const { router } = node.broker.services
      const held = new Promise((resolve) => node.remote.pacer.holds = (goOn) => (resolve(goOn), true))
      const before = router.subscriptionCount
      const client = await node.connect(5)
      const subscribed = client.subscribe("first", 0)
      const goOn = await held
      await (await node.connect(5)).ping()
      assert.strictEqual(router.subscriptionCount, before)
      goOn()
      await subscribed
      await client.subscribe("second", 0)
      assert.strictEqual(router.subscriptionCount, before + 2)
    } finally {
      await cluster.stop()
    }
  })
})
