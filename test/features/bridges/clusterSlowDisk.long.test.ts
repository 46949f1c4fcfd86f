// A long queue moves only as fast as the next node stores it. Otherwise it would gather in the memory of that node.
import { Effect } from "effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { FrameKind } from "../../../src/cluster/Bus.ts"
import { asksForRoom } from "../../../src/cluster/sessions/SessionSender.ts"
import { readSessionPart } from "../../../src/cluster/sessions/sessionFrames.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { Publisher } from "../../product/crash/clients.ts"
import { acknowledgedOf, storeAll } from "../../product/crash/longOutage.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"

it("a moving queue waits while the store of the next node has no room", async () => {
  const bridge = bridgeSettings("far", `mqtt://127.0.0.1:${await freePort()}`, [{ filter: "load/#" }])
  const cluster = new BrokerCluster((settings) => ({
    ...settings,
    cluster: { ...settings.cluster, suspicionTimeoutMillis: 60_000, takeoverTimeoutMillis: 60_000 },
    store: { ...settings.store, durability: "process", maxPendingBytes: 100_000 },
    bridges: [bridge]
  }))
  onTestFinished(() => cluster.stop())
  const { broker: first } = await cluster.startOne("a")
  await eventually("the first node runs the bridge", () => Boolean(first.sessions.get("bridge:far")?.subscriptions))
  const { broker: next } = await cluster.startOne("b")
  await cluster.settled()
  const publishers = Array.from({ length: 10 }, (_, index) => new Publisher(`p${index}`, 1))
  for (const publisher of publishers) await publisher.connect(first.addresses[0]?.port ?? 0)
  await storeAll(publishers, 9_000)
  for (const { client } of publishers) client?.drop()

  // The disk of the next node stops as soon as that node has messages.
  const taken = () => next.sessions.get("bridge:far")?.pending ?? 0
  const { journal } = next.services
  const commit = journal.commits.run.bind(journal.commits)
  const stopped = vi.spyOn(journal.commits, "run").mockImplementation(() => taken() === 0 ? commit() : undefined)
  const node = first.clusteredNode
  if (!node) throw new Error("no cluster")
  const send = node.links.send.bind(node.links)
  const seen = { messages: 0, questionsInARow: 0 }
  node.links.send = (peer, kind, body) => {
    if (kind === FrameKind.SessionPart) {
      const part = readSessionPart(body, 0)
      seen.messages += part.deliveries.length
      seen.questionsInARow = asksForRoom(part) && journal.admission.isFull ? seen.questionsInARow + 1 : 0
    }
    return send(peer, kind, body)
  }
  const stopping = Effect.runPromise(node.prepareStop())
  await eventually("the move waits or ends", () => seen.questionsInARow >= 5 || seen.messages >= 9_000)
  const sentMeanwhile = seen.messages
  stopped.mockRestore()
  commit()
  await stopping

  expect(sentMeanwhile).toBeLessThan(9_000)
  await eventually("the whole queue has moved", () => taken() === acknowledgedOf(publishers))
})
