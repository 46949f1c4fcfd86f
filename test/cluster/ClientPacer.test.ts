import { afterEach, assert, describe, it, vi } from "@effect/vitest"
import { burstClients, ClientPacer, fullBatch } from "../../src/cluster/routes/ClientPacer.ts"
import { TestClient } from "../support/TestClient.ts"
import { BrokerCluster, until } from "./BrokerCluster.ts"

afterEach(() => void vi.useRealTimers())

describe("ClientPacer", () => {
  it.each([[26, 200], [3, 0]])("with %i peers and a client every %i ms, nobody waits", (peers, millis) => {
    const pacer = new ClientPacer()
    for (let n = 0; n < 10_000; n++) assert.isFalse(pacer.holds(assert.fail, peers, n * millis))
  })

  it("after a burst the clients go on together, and the pauses end with the load", () => {
    vi.useFakeTimers({ toFake: ["setTimeout"] })
    const pacer = new ClientPacer()
    let released = 0
    const held = Array.from({ length: 300 }).filter(() => pacer.holds(() => released++, 26, 0))
    assert.lengthOf(held, 300 - burstClients)
    vi.advanceTimersByTime(199)
    assert.strictEqual(released, 0)
    vi.advanceTimersByTime(10)
    assert.strictEqual(released, held.length)
    assert.isFalse(pacer.holds(assert.fail, 26, 2_000))
  })

  it("nodes that came under load at different times begin their batches on the same beat", () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"], now: 0 })
    const began = new Set()
    for (let node = 0; node < 5; node++) {
      const pacer = new ClientPacer()
      while (!pacer.holds(() => began.add(Date.now()), 26, Date.now()));
      vi.advanceTimersByTime(37)
    }
    vi.runAllTimers()
    assert.strictEqual(began.size, 1)
  })

  it.each([[1, 100, 200], [8, 12, 1_000]])(
    "a slowdown of %i lets %i pass, and holds the next for %i ms",
    (slowdown, burst, millis) => {
      vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
      const pacer = new ClientPacer(slowdown, 2)
      let released = 0
      let passed = 0
      while (!pacer.holds(() => released++, 52, 0)) passed++
      assert.strictEqual(passed, burst)
      vi.advanceTimersByTime(millis - 1)
      assert.strictEqual(released, 0)
      vi.advanceTimersByTime(10)
      assert.strictEqual(released, 1)
    }
  )

  it("a full batch does not wait for its beat", () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
    const pacer = new ClientPacer()
    let released = 0
    for (let n = 0; n <= burstClients + fullBatch; n++) pacer.holds(() => released++, 26, 0)
    assert.strictEqual(released, fullBatch)
    vi.runAllTimers()
    assert.strictEqual(released, fullBatch + 1)
  })

  it("a CONNECT waits for its batch, and connected clients do not", async () => {
    const cluster = new BrokerCluster()
    try {
      const [node] = await cluster.start("a", "b")
      const { counters } = node.broker.services
      const earlier = await node.connect(5)
      const client = await TestClient.open(node.broker.addresses[0].port, 5)
      node.clients.push(client)
      await until("both sockets are open", () => counters.connections_opened_total === 2)
      const held = new Promise((resolve) => node.remote.connects.holds = (goOn) => (resolve(goOn), true))
      const connected = client.connect()
      const goOn = await held
      await earlier.ping()
      assert.strictEqual(counters.clients_connected_total, 1)
      goOn()
      await connected
      await client.ping()
    } finally {
      await cluster.stop()
    }
  })

  it("only the first SUBSCRIBE of a connection waits for its batch", async () => {
    const cluster = new BrokerCluster()
    try {
      const [node] = await cluster.start("a", "b")
      const { router } = node.broker.services
      const held = new Promise((resolve) => node.remote.subscribes.holds = (goOn) => (resolve(goOn), true))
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
