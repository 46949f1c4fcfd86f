// A queue of several pages moves between real brokers. simulator/pageScenarios.ts has the crashes and the retries.
import { assert, it, onTestFinished } from "vitest"
import { PageBudget } from "../../src/broker/session/move/PageBudget.ts"
import type { TestClient } from "../support/TestClient.ts"
import { BrokerCluster, until } from "./BrokerCluster.ts"

const payloadOf = (number: number) => Buffer.alloc(number === 20 ? 0 : 200_000, number + 200)

const publish = async (client: TestClient, first: number, end: number) => {
  for (let number = first; number < end; number++) await client.publish("t", payloadOf(number), { qos: 1 })
}

it("[MQTT5-4.6.0-6] a long queue follows its CONNACK in pages, and new messages wait on disk behind it", async () => {
  const cluster = new BrokerCluster()
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  const first = await a.durable("historian")
  await first.subscribe("t", 1)
  await first.disconnect()
  await publish(await a.connect(5), 0, 30)
  const { arrivals } = b.broker.clusteredNode.takeover
  const release = arrivals.budget.request(Infinity, () => {})

  const client = await b.durable("historian")
  const session = b.broker.sessions.get("historian")
  await until("the sender waits for room", () => [...arrivals.moves.all][0]?.room === "queued")
  await publish(await b.connect(5), 30, 40)
  assert.isBelow(session.pending, 10)
  assert.strictEqual(session.inbox.messageCount, 0)

  release()
  for (let number = 0; number < 40; number++) {
    const { messageId, payload } = await client.receive("publish")
    assert.isTrue(payloadOf(number).equals(payload), `message ${number}`)
    client.send({ cmd: "puback", messageId })
  }
  await until("no copy is left", () => [a, b].every(({ broker }) => broker.sessions.departingCount === 0))
  assert.deepStrictEqual([arrivals.budget.used, a.broker.sessions.transfers.budget.used], [0, 0])
})

it("the budget of pages grants requests in their order, up to its limit", () => {
  const budget = new PageBudget(10)
  const granted: Array<string> = []
  const ask = (name: string, bytes: number) => budget.request(bytes, () => granted.push(name))
  const [first, withdrawn] = [ask("first", 6), ask("withdrawn", 6), ask("large", 99), ask("small", 1), ask("empty", 0)]
  assert.deepStrictEqual(granted, ["first", "empty"])
  withdrawn()
  first()
  first()
  assert.deepStrictEqual(granted, ["first", "empty", "large"])
})
