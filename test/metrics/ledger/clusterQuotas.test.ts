// Quotas over the nodes of a cluster, and CONNECTs that are refused there.
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { FrameKind } from "../../../src/cluster/Bus.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { BrokerCluster, type ClusteredBroker, until } from "../../cluster/BrokerCluster.ts"
import { type ConnectOptions, TestClient } from "../../support/TestClient.ts"
import { changeQuotas, durably, heldBy, login, withQuotas, withUsers } from "./quotaSettings.ts"
import { features } from "../../../src/app/features.ts"
import { loadDefinition } from "../../../src/manage/resources.ts"

const { combiningAt } = await loadDefinition(features)

const makeCluster = (change: (settings: Settings) => Settings) => {
  const cluster = new BrokerCluster((settings) => withUsers(change(settings)))
  onTestFinished(() => cluster.stop())
  return cluster
}

const codeOf = async (node: ClusteredBroker, options: ConnectOptions) => {
  const client = await TestClient.open(node.broker.addresses[0].port, 5)
  node.clients.push(client)
  client.sendConnect(options)
  return (await client.receive("connack")).reasonCode
}

/** Waits until the node knows that ann has so many on the other nodes. */
const knows = ({ broker, name }: ClusteredBroker, resource: "connections" | "sessions", count: number) =>
  until(
    `${name} knows ${count} ${resource}`,
    () => broker.sessions.admission.remote.value.countOf(resource, "user ann") === count
  )

/** Keeps the claims of a node back until the result is called. */
const holdClaims = ({ broker: { sessions: { remote } } }: ClusteredBroker) => {
  const spy = vi.spyOn(remote, "claim").mockImplementation(() => {})
  return () => {
    const calls = [...spy.mock.calls]
    spy.mockRestore()
    for (const call of calls) remote.claim(...call)
  }
}

describe("quotas in a cluster", () => {
  it("count all nodes that run, and let a client move with its connection or its session", async () => {
    const cluster = makeCluster(withQuotas("connections = 1\nsessions = 2"))
    const [a] = await cluster.start("a")
    const sleeper = await a.connect(5, { ...durably("ann", "sleeper"), clean: true })
    await sleeper.subscribe("t")
    await sleeper.disconnect()
    const meter = await a.connect(5, { ...durably("ann", "meter"), clean: true })
    const bob = await a.connect(5, login("bob", "panel"))
    const [b] = await cluster.start("b")
    await knows(b, "sessions", 2)
    for (const id of ["new", "panel", "sleeper"]) expect(await codeOf(b, login("ann", id))).toBe(0x97)
    await bob.ping()

    const moved = await b.connect(5, durably("ann", "meter"))
    await meter.expectRefused(0x8e)
    await moved.disconnect()
    expect(await codeOf(b, login("ann", "new"))).toBe(0x97)
    expect((await b.connect(5, durably("ann", "sleeper"))).connack.sessionPresent).toBe(true)
    expect([a, b].map(({ broker }) => heldBy(broker, "ann"))).toEqual([[0, 0, 0], [1, 2, 1]])

    await knows(a, "connections", 1)
    await cluster.kill("b")
    await knows(a, "connections", 0)
    expect(await codeOf(a, login("ann", "new"))).toBe(0)
  })

  it("send nothing until one is set, ask nobody below it, and count CONNECTs that wait", async () => {
    const nodes = await makeCluster((same) => same).start("a", "b")
    const [a, b] = nodes
    const send = vi.spyOn(a.broker.clusteredNode.links, "send")
    const asked = vi.spyOn(a.broker.clusteredNode.requests, "send")
    const kinds = () => send.mock.calls.map(([, kind]) => kind)
    await a.connect(5, login("ann", "1"))
    expect(kinds()).not.toContain(FrameKind.OwnerCounts)
    for (const { broker } of nodes) await changeQuotas(broker, "connections = 2")
    await knows(b, "connections", 1)
    const release = holdClaims(a)
    const waiting = codeOf(a, login("ann", "2"))
    await knows(b, "connections", 2)
    expect(asked.mock.calls.map(([{ name }]) => name)).not.toContain("session lookup")
    expect(await codeOf(a, login("ann", "3"))).toBe(0x97)
    // After its claim a CONNECT is not refused, because the claim may have ended a session.
    await changeQuotas(a.broker, "connections = 1")
    release()
    expect(await waiting).toBe(0)
    await changeQuotas(a.broker, "")
    await knows(b, "connections", 0)
  })

  it("a stranger that waits for its refusal does not keep the user of the session out", async () => {
    const [a, b] = await makeCluster((settings) => ({
      ...settings,
      authentication: { ...settings.authentication, takeover: "same_user" }
    })).start("a", "b")
    await (await a.connect(5, durably("ann", "meter"))).disconnect()
    const release = holdClaims(b)
    const add = vi.spyOn(b.broker.sessions.claiming, "add")
    const eve = codeOf(b, login("eve", "meter"))
    await until("eve waits", () => add.mock.calls.length === 1)
    const ann = b.connect(5, durably("ann", "meter"))
    await until("ann waits", () => add.mock.calls.length === 2)
    release()
    expect([await eve, (await ann).connack.sessionPresent]).toEqual([0x85, true])
    expect(heldBy(b.broker, "eve")).toEqual([0, 0, 0])
  })

  it("the list of owners adds the nodes up, but counts retained messages once", () => {
    const of = (...owners: ReadonlyArray<object>) => ({
      node: "",
      response: { sort: "sessions", limit: 1, truncated: false, owners }
    })
    const ann = { owner: "user ann", sessions: 2, retained_messages: 5 }
    expect(combiningAt("GET", "/api/v1/owners").merge([of({ owner: "user bob", sessions: 3 }), of(ann), of(ann)]))
      .toMatchObject({ truncated: true, owners: [{ ...ann, sessions: 4 }] })
  })
})
