// When memory or sessions run out, a client that resumes its own session gets in before a stranger.
import { expect, it, onTestFinished, vi } from "vitest"
import type { Broker } from "../../src/app/Broker.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { BrokerCluster } from "../cluster/BrokerCluster.ts"
import { durably, login, withTakeovers, withUsers } from "../metrics/ledger/quotaSettings.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { type ConnectOptions, TestClient } from "../support/TestClient.ts"

const [resumed, busy, full, badPassword] = ["resumed", 0x89, 0x97, 0x86]

const outcome = async (broker: Broker, options: ConnectOptions) => {
  const client = await TestClient.open(broker.addresses[0]?.port ?? 0, 5)
  onTestFinished(() => client.drop())
  client.sendConnect(options)
  const { reasonCode, sessionPresent } = await client.receive("connack")
  return sessionPresent ? resumed : reasonCode
}

const wrongly = (options: ConnectOptions): ConnectOptions => ({ ...options, password: Buffer.from("wrong") })

it("above the watermark, only the authenticated owner of a session gets in", async () => {
  let memoryHighWatermark = 0
  const change = (all: Settings) => withTakeovers({ ...all, node: { ...all.node, memoryHighWatermark } })
  const node = await new DurableBroker(change).start()
  onTestFinished(() => node.stop())
  await (await node.connect(5, durably("ann", "meter"))).subscribe("a")
  memoryHighWatermark = 0.000_01
  await node.crash()
  const { broker } = node
  await eventually("memory is high", () => broker.overload.isMemoryHigh)
  const attempts = [
    [durably("ann", "new"), busy],
    [durably("eve", "meter"), busy],
    [wrongly(durably("ann", "meter")), badPassword],
    [login("ann", "meter"), busy],
    // A clean start gets no password check.
    [wrongly(login("ann", "meter")), busy],
    [durably("ann", "meter"), resumed]
  ] as const
  for (const [options, expected] of attempts) expect(await outcome(broker, options)).toBe(expected)
  expect(broker.overload.reachedLimits).toMatchObject([{ setting: "node.memory_high_watermark", refused: 4 }])
})

const twoNodes = async () => {
  const cluster = new BrokerCluster(withUsers)
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  if (a === undefined || b === undefined) throw new Error("a node is missing")
  for (const id of ["one", "two"]) await (await a.connect(5, durably("ann", id))).disconnect()
  return { a: a.broker, b: b.broker }
}

it("a node above its watermark takes a session from another node only for its owner", async () => {
  const { a, b } = await twoNodes()
  vi.spyOn(b.overload, "isMemoryHigh", "get").mockReturnValue(true)
  expect([await outcome(b, durably("ann", "new")), await outcome(b, durably("eve", "one"))]).toEqual([busy, busy])
  expect(a.sessions.clientCount).toBe(2)
  expect(await outcome(b, durably("ann", "one"))).toBe(resumed)
})

it("a node at its limit of sessions lets owners bring some more, and tells the operator", async () => {
  const { b } = await twoNodes()
  Object.assign(b.services.nodeLimits, { sessions: 1, resumedSessions: 2 })
  expect(await outcome(b, durably("ann", "local"))).toBe(0)
  const outcomes = []
  for (const id of ["new", "one", "two"]) outcomes.push(await outcome(b, durably("ann", id)))
  expect(outcomes).toEqual([full, resumed, full])
  expect(b.overload.reachedLimits).toMatchObject([{ setting: "session.max_sessions", refused: 2 }])
})

it("all stored sessions are restored and resumed, also above the limit", async () => {
  let maxSessions = 0
  const change = (all: Settings) => withUsers({ ...all, session: { ...all.session, maxSessions } })
  const node = await new DurableBroker(change).start()
  onTestFinished(() => node.stop())
  const ids = ["a", "b", "c"]
  for (const id of ids) await (await node.connect(5, durably("ann", id))).subscribe("t")
  maxSessions = 1
  await node.crash()
  expect(await outcome(node.broker, durably("ann", "new"))).toBe(full)
  for (const id of ids) expect(await outcome(node.broker, durably("ann", id))).toBe(resumed)
})
