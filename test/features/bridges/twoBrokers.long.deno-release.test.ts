// A bridge between two brokers of this process: what goes there, what comes back, and what waits while the remote
// broker is away.
import { assert, describe, it } from "@effect/vitest"
import {
  bridgeDefaults,
  type BridgeSettings,
  type BridgeTopic,
  bridgeTopicDefaults
} from "../../../src/features/bridges/settings/bridges.ts"
import { defaultListener } from "../../../src/config/Settings.ts"
import { TestBroker } from "../../support/broker.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { freePort } from "../../support/freePort.ts"

const topic = (given: Partial<BridgeTopic>): BridgeTopic => ({ filter: "#", ...bridgeTopicDefaults, ...given })

const bridgeTo = (port: number, topics: ReadonlyArray<BridgeTopic>, given: Partial<BridgeSettings> = {}) => ({
  ...bridgeDefaults,
  name: "peer",
  addresses: [`mqtt://127.0.0.1:${port}`],
  retryMinMillis: 100,
  retryMaxMillis: 500,
  topics,
  ...given
})

const withBrokers = async (
  bridge: (port: number) => BridgeSettings,
  run: (here: TestBroker, remote: TestBroker) => Promise<void>
) => {
  const remote = new TestBroker()
  const here = new TestBroker()
  try {
    await remote.start({})
    await here.start({ bridges: [bridge(remote.port)] })
    await run(here, remote)
  } finally {
    await here.stop()
    await remote.stop()
  }
}

describe("a bridge between two brokers", () => {
  for (const protocol of ["5", "3.1.1"] as const) {
    it(`carries messages in both directions with ${protocol}, under the topics of its mappings`, () =>
      withBrokers(
        (port) =>
          bridgeTo(port, [
            topic({ filter: "sensors/#", remotePrefix: "plant/", qos: 2 }),
            topic({ filter: "commands/#", direction: "in", localPrefix: "cloud/", qos: 2 })
          ], { protocol }),
        async (here, remote) => {
          const there = await remote.connect(5)
          await there.subscribe("plant/#", 2)
          const client = await here.connect(5)
          await client.subscribe("cloud/#", 2)
          for (const qos of [0, 1, 2] as const) {
            await client.publish("sensors/a", `out ${qos}`, { qos })
            const received = await there.receive("publish", { topic: "plant/sensors/a", qos })
            assert.strictEqual(String(received.payload), `out ${qos}`)
            await there.acknowledge(received)
          }
          await there.publish("commands/valve", "open", { qos: 1 })
          const received = await client.receive("publish", { topic: "cloud/commands/valve", qos: 1 })
          assert.strictEqual(String(received.payload), "open")
        }
      ))
  }

  it("uses the second address while the first one is away, and goes back to the first", async () => {
    const first = new TestBroker()
    const second = new TestBroker()
    const here = new TestBroker()
    const port = await freePort()
    try {
      await second.start({})
      const addresses = [`mqtt://127.0.0.1:${port}`, `mqtt://127.0.0.1:${second.port}`]
      await here.start({ bridges: [bridgeTo(port, [topic({})], { addresses })] })
      const client = await here.connect(5)
      const atSecond = await second.connect(5)
      await atSecond.subscribe("#", 1)
      await client.publish("a", "1", { qos: 1 })
      await atSecond.acknowledge(await atSecond.receive("publish", { topic: "a" }))
      await first.start({ listeners: [{ ...defaultListener, address: "127.0.0.1", port }] })
      const atFirst = await first.connect(5)
      await atFirst.subscribe("#", 1)
      // The bridge may still send some of these to the second broker.
      let arrived = false
      const coming = atFirst.receive("publish").then(() => arrived = true)
      for (let n = 0; !arrived; n++) {
        await client.publish("b", String(n), { qos: 1 })
        await new Promise((resolve) => setTimeout(resolve, 50))
      }
      await coming
    } finally {
      await here.stop()
      await first.stop()
      await second.stop()
    }
  })
})

const untilPayload = async (client: TestClient, topic: string, payload: string) => {
  for (;;) {
    const received = await client.receive("publish", { topic })
    await client.acknowledge(received)
    if (String(received.payload) === payload) return
  }
}

describe("the status topics", () => {
  it("say here and at the remote broker whether the bridge is connected", () =>
    withBrokers(
      (port) => bridgeTo(port, [topic({})], { localStatusTopic: "up/here", remoteStatusTopic: "up/there" }),
      async (here, remote) => {
        const there = await remote.connect(5)
        const client = await here.connect(5)
        await there.subscribe("up/there", 1)
        await client.subscribe("up/here", 1)
        await untilPayload(there, "up/there", "1")
        await untilPayload(client, "up/here", "1")
        await here.shutdown()
        await here.stop()
        await untilPayload(there, "up/there", "0")
      }
    ))
})
