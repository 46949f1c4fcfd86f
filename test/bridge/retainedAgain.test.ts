// A peer that returns without a session gets the retained messages again.
import { expect, it } from "vitest"
import { eventually } from "../support/eventually.ts"
import type { TestClient } from "../support/TestClient.ts"
import { PlayedPeer } from "./support/PlayedPeer.ts"

const topics = [{ filter: "state/#", remotePrefix: "plant/" }, { filter: "end" }]

const retain = async (peer: PlayedPeer, ...names: ReadonlyArray<string>) => {
  const client = await peer.broker.connect(5)
  for (const name of names) await client.publish(`state/${name}`, name, { qos: 1, retain: true })
}

/** Acknowledges the expected number of retained messages, checks that no more follow, and returns their payloads. */
const take = async (peer: PlayedPeer, link: TestClient, count: number) => {
  const payloads: Array<string> = []
  while (payloads.length < count) {
    const packet = await link.receive("publish", { retain: true })
    expect(packet.topic).toBe(`plant/state/${packet.payload}`)
    payloads.push(String(packet.payload))
    await link.acknowledge(packet)
  }
  await eventually("connected", () => peer.status?.connections[0]?.state === "connected")
  await (await peer.broker.connect(5)).publish("end", "", { qos: 1 })
  await link.acknowledge(await link.receive("publish", { topic: "end" }))
  await eventually("the queue is empty", () => peer.status?.connections[0]?.queuedMessages === 0)
  return payloads.sort()
}

const cut = async (peer: PlayedPeer, link: TestClient) => {
  link.drop()
  await eventually("not connected", () => peer.status?.connections[0]?.state !== "connected")
}

it.each([4, 5] as const)("sends each one once, and none if the peer has its session (version %i)", async (version) => {
  const peer = await PlayedPeer.start({ topics, version })
  await retain(peer, "a", "b")
  const first = await peer.accept()
  expect(await take(peer, first, 2)).toEqual(["a", "b"])
  await cut(peer, first)
  const second = await peer.accept({ sessionPresent: true })
  await take(peer, second, 0)
  await cut(peer, second)
  await retain(peer, "c")
  expect(await take(peer, await peer.accept(), 3)).toEqual(["a", "b", "c"])
})

it("sends them if the CONNACK of the new session was lost", async () => {
  const peer = await PlayedPeer.start({ topics })
  await retain(peer, "a")
  const first = await peer.accept()
  await take(peer, first, 1)
  await cut(peer, first)
  ;(await peer.next()).drop()
  expect(await take(peer, await peer.accept({ sessionPresent: true }), 1)).toEqual(["a"])
})

it("finishes after a restart of the broker", async () => {
  const peer = await PlayedPeer.start({ topics })
  await retain(peer, "a", "b", "c")
  const first = await peer.accept()
  await take(peer, first, 3)
  await cut(peer, first)
  await (await peer.accept({ properties: { receiveMaximum: 1 } })).receive("publish")
  await peer.restart()
  const link = await peer.accept({ sessionPresent: true })
  const payloads = new Set<string>()
  while (payloads.size < 3) payloads.add(String((await link.receive("publish", { retain: true })).payload))
  expect([...payloads].sort()).toEqual(["a", "b", "c"])
})
