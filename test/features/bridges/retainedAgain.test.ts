// A remote broker that returns without a session gets the retained messages again.
import { expect, it } from "vitest"
import { eventually } from "../../support/eventually.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { ScriptedRemote } from "./support/ScriptedRemote.ts"

const topics = [{ filter: "state/#", remotePrefix: "plant/" }, { filter: "end" }]

const retain = async (remote: ScriptedRemote, ...names: ReadonlyArray<string>) => {
  const client = await remote.broker.connect(5)
  for (const name of names) await client.publish(`state/${name}`, name, { qos: 1, retain: true })
}

/** Acknowledges the expected number of retained messages, checks that no more follow, and returns their payloads. */
const take = async (remote: ScriptedRemote, link: TestClient, count: number) => {
  const payloads: Array<string> = []
  while (payloads.length < count) {
    const packet = await link.receive("publish", { retain: true })
    expect(packet.topic).toBe(`plant/state/${packet.payload}`)
    payloads.push(String(packet.payload))
    await link.acknowledge(packet)
  }
  await eventually("connected", () => remote.status?.connections[0]?.state === "connected")
  await (await remote.broker.connect(5)).publish("end", "", { qos: 1 })
  await link.acknowledge(await link.receive("publish", { topic: "end" }))
  await eventually("the queue is empty", () => remote.status?.connections[0]?.queuedMessages === 0)
  return payloads.sort()
}

const cut = async (remote: ScriptedRemote, link: TestClient) => {
  link.drop()
  await eventually("not connected", () => remote.status?.connections[0]?.state !== "connected")
}

it.each([4, 5] as const)(
  "sends each one once, and none if the remote broker has its session (version %i)",
  async (version) => {
    const remote = await ScriptedRemote.start({ topics, version })
    await retain(remote, "a", "b")
    const first = await remote.accept()
    expect(await take(remote, first, 2)).toEqual(["a", "b"])
    await cut(remote, first)
    const second = await remote.accept({ sessionPresent: true })
    await take(remote, second, 0)
    await cut(remote, second)
    await retain(remote, "c")
    expect(await take(remote, await remote.accept(), 3)).toEqual(["a", "b", "c"])
  }
)

it("sends them if the CONNACK of the new session was lost", async () => {
  const remote = await ScriptedRemote.start({ topics })
  await retain(remote, "a")
  const first = await remote.accept()
  await take(remote, first, 1)
  await cut(remote, first)
  ;(await remote.next()).drop()
  expect(await take(remote, await remote.accept({ sessionPresent: true }), 1)).toEqual(["a"])
})

it("finishes after a restart of the broker", async () => {
  const remote = await ScriptedRemote.start({ topics })
  await retain(remote, "a", "b", "c")
  const first = await remote.accept()
  await take(remote, first, 3)
  await cut(remote, first)
  await (await remote.accept({ properties: { receiveMaximum: 1 } })).receive("publish")
  await remote.restart()
  const link = await remote.accept({ sessionPresent: true })
  const payloads = new Set<string>()
  while (payloads.size < 3) payloads.add(String((await link.receive("publish", { retain: true })).payload))
  expect([...payloads].sort()).toEqual(["a", "b", "c"])
})
