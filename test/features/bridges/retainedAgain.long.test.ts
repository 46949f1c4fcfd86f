// A remote broker that returns without a session gets the retained messages again, unless it shows that it has them.
import { expect, it } from "vitest"
import { BridgeSession } from "../../../src/broker/session/bridges/BridgeSession.ts"
import { bridgeClientId } from "../../../src/config/sessionIds.ts"
import { eventually } from "../../support/eventually.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { ScriptedRemote } from "./support/ScriptedRemote.ts"

const topics = [{ filter: "state/#", remotePrefix: "plant/" }, { filter: "end" }]

const start = async (version: 4 | 5 = 5) => {
  const remote = await ScriptedRemote.start({ topics, version })
  remote.respondsToPings = true
  return remote
}

/** Refuses the subscription by which the bridge asks for the values of the remote broker. */
const refuseQuestion = async (link: TestClient) => {
  const { messageId = 0, subscriptions } = await link.receive("subscribe")
  expect(subscriptions).toHaveLength(1)
  link.send({ cmd: "suback", messageId, granted: [0x80] })
  return link
}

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
  const session = remote.broker.session(bridgeClientId("b", 0, ""))
  await eventually("all is confirmed", () => session instanceof BridgeSession && !session.confirmed.isSessionLost)
  return payloads.sort()
}

const cut = async (remote: ScriptedRemote, link: TestClient) => {
  link.drop()
  await eventually("not connected", () => remote.status?.connections[0]?.state !== "connected")
}

it.each([4, 5] as const)(
  "sends each one once, and none if the remote broker has its session (version %i)",
  async (version) => {
    const remote = await start(version)
    await retain(remote, "a", "b")
    const first = await remote.accept()
    expect(await take(remote, first, 2)).toEqual(["a", "b"])
    await cut(remote, first)
    const second = await remote.accept({ sessionPresent: true })
    await take(remote, second, 0)
    await cut(remote, second)
    await retain(remote, "c")
    const third = await remote.accept()
    await third.acknowledge(await third.receive("publish", { topic: "plant/state/c" }))
    expect(await take(remote, await refuseQuestion(third), 2)).toEqual(["a", "b"])
  }
)

it("sends them if the CONNACK of the new session was lost", async () => {
  const remote = await start()
  await retain(remote, "a")
  const first = await remote.accept()
  await take(remote, first, 1)
  await cut(remote, first)
  ;(await remote.next()).drop()
  const link = await refuseQuestion(await remote.accept({ sessionPresent: true }))
  expect(await take(remote, link, 1)).toEqual(["a"])
})

it("finishes after a restart of the broker", async () => {
  const remote = await start()
  await retain(remote, "a", "b", "c")
  const first = await remote.accept()
  await take(remote, first, 3)
  await cut(remote, first)
  await (await refuseQuestion(await remote.accept({ properties: { receiveMaximum: 1 } }))).receive("publish")
  await remote.restart()
  const link = await remote.accept({ sessionPresent: true })
  const payloads = new Set([String((await link.receive("publish", { dup: true })).payload)])
  await refuseQuestion(link)
  while (payloads.size < 3) payloads.add(String((await link.receive("publish", { retain: true })).payload))
  expect([...payloads].sort()).toEqual(["a", "b", "c"])
})
