// QoS 2 for a client that holds packet identifiers which the store has lost.
import { describe, expect, it, onTestFinished } from "vitest"
import { rewindKind, writeRewind } from "../../src/store/Rewind.ts"
import { skip } from "../features/alerts/channels/Inbox.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import type { TestClient } from "../support/TestClient.ts"

/** The session "meter" subscribes to "t" in a store that has a mark. */
const afterRewind = async (before: (node: DurableBroker, meter: TestClient) => Promise<void> = async () => {}) => {
  const node = await new DurableBroker().start()
  onTestFinished(() => node.stop())
  const meter = await node.durable(5, "meter")
  await meter.subscribe("t", 2)
  await before(node, meter)
  const { key, value } = writeRewind({ from: 1_000, until: 2_500 })
  node.broker.services.journal.putRecord(rewindKind, key, value)
  await node.restart()
  return node
}

const publish = async (node: DurableBroker, qos: 1 | 2, ...payloads: ReadonlyArray<string>) => {
  const publisher = await node.connect(5)
  for (const payload of payloads) await publisher.publish("t", payload, { qos })
}

/** Receives as the specification demands until `count` messages have come. Returns those that were no duplicates. */
const take = async (client: TestClient, held: Set<number>, count: number): Promise<ReadonlyArray<string>> => {
  const taken: Array<string> = []
  const open = new Set<number>()
  for (let seen = 0; seen < count || open.size > 0;) {
    const packet = await client.next()
    const messageId = packet.messageId ?? 0
    if (packet.cmd === "pubrel") {
      held.delete(messageId)
      open.delete(messageId)
      client.send({ cmd: "pubcomp", messageId })
    } else if (packet.cmd === "publish") {
      seen++
      if (!held.has(messageId)) taken.push(String(packet.payload))
      held.add(messageId)
      open.add(messageId)
      client.send({ cmd: "pubrec", messageId })
    }
  }
  return taken
}

const numbered = (count: number) => Array.from({ length: count }, (_, index) => `${index}`)

describe("a session whose store has gone back in time", () => {
  it("frees each identifier before it uses it for QoS 2, also after another restart", async () => {
    const node = await afterRewind()
    const held = new Set([1, 2, 3, 64, 65, 66, 140, 150])
    await publish(node, 2, ...numbered(70))
    expect(await take(await node.durable(5, "meter"), held, 70)).toEqual(numbered(70))
    await node.restart()
    await publish(node, 2, ...numbered(160))
    expect(await take(await node.durable(5, "meter"), held, 160)).toEqual(numbered(160))
    const alerts = node.broker.services.log.alerts.active.filter(({ kind }) => kind.name === "commits_lost")
    expect(alerts).toMatchObject([{ count: 1, detail: expect.stringContaining("00:01Z until 1970-01-01T00:00:03Z") }])
  })

  it("does not free an exchange that the store has, and asks again on a new connection", async () => {
    const node = await afterRewind(async (node, meter) => {
      await publish(node, 2, "open")
      await meter.receive("publish", { messageId: 1 })
    })
    await publish(node, 2, "new")
    const first = await node.durable(5, "meter")
    await first.receive("publish", { messageId: 1, dup: true })
    await first.receive("pubrel", { messageId: 2 })
    first.drop()
    expect(await take(await node.durable(5, "meter"), new Set([1, 2]), 2)).toEqual(["new"])
  })

  it("sends no PUBREL for QoS 1, and only one block after many such messages", async () => {
    const node = await afterRewind()
    const meter = await node.durable(5, "meter")
    await publish(node, 1, ...numbered(100))
    for (const payload of numbered(100)) await meter.acknowledge(await meter.receive("publish", { payload }))
    await publish(node, 2, "exact")
    for (let messageId = 1; messageId <= 64; messageId++) await meter.receive("pubrel", { messageId })
    await meter.expectNothing()
  })

  it("serves a client that ignores these PUBRELs after some time", async () => {
    const node = await afterRewind()
    const meter = await node.durable(5, "meter", { keepalive: 0 })
    await publish(node, 2, "late")
    for (let messageId = 1; messageId <= 64; messageId++) await meter.receive("pubrel", { messageId })
    skip(30_000, node)
    expect(await take(meter, new Set(), 1)).toEqual(["late"])
    await meter.ping()
    expect(node.broker.sessions.get("meter")?.pending).toBe(0)
  })
})
