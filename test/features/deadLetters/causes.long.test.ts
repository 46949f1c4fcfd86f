// What becomes a dead letter, and what does not.
import { Effect } from "effect"
import { describe, expect, it, onTestFinished } from "vitest"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import {
  alertsOf,
  day,
  deny,
  list,
  messagesOf,
  missByCleanStart,
  payloadsOf,
  publishAll,
  receiver,
  resend,
  rows,
  sleeper,
  start,
  take,
  untilRows
} from "./support.ts"

const group = "$share/workers/t/#"

describe("an ended queue", () => {
  it("is kept after a clean start, which raises no alert", async () => {
    const node = await start()
    const { id, ...entry } = await missByCleanStart(node, ["1", "2", "3"])
    expect(entry).toMatchObject({ kind: "client", receiver: "ingest", reason: "clean_start", messages: 3 })
    expect(entry.kept_until - entry.since).toBeCloseTo(7 * day + 3_600_000, -3)
    expect(await payloadsOf(node, id)).toEqual(["1", "2", "3"])
    expect(alertsOf(node)).not.toContain("session_lost")
    await (await receiver(node, { filter: null })).expectNothing()
  })

  it("is kept when its session expires", async () => {
    const node = await start()
    await sleeper(node, { properties: { sessionExpiryInterval: 600 } })
    await publishAll(node, ["1", "2"])
    jumpClock(node.broker, 700_000)
    await untilRows(node, "ingest session_expired 2")
  })

  it("is kept when its session has crashed too often", async () => {
    const node = await start()
    await sleeper(node)
    await publishAll(node, ["1"])
    const session = node.session("ingest")
    const run = () => {
      throw new Error("a fault")
    }
    await eventually("the session ends", () => {
      session.command({ _tag: "Step", run })
      return session.isFinished
    })
    await untilRows(node, "ingest session_crashed 1")
  })

  it("becomes dead letters without a write of its messages", async () => {
    const node = await start()
    await sleeper(node)
    await publishAll(node, Array.from({ length: 50 }, String))
    const { counters } = node.broker.services
    const before = counters.store_deliveries_total
    await sleeper(node, { clean: true })
    expect([await rows(node), counters.store_deliveries_total]).toEqual([["ingest clean_start 50"], before])
  })

  it("leaves out messages with QoS 0, expired ones, and those whose PUBREC has come", async () => {
    const node = await start("queue.store_qos0 = true")
    const client = await receiver(node)
    await publishAll(node, ["received", "in flight"], { qos: 2 })
    const [first] = await client.receivePublishes(2)
    client.send({ cmd: "pubrec", messageId: first.messageId })
    await client.receive("pubrel")
    await client.disconnect()
    await publishAll(node, ["unstored"], { qos: 0 })
    await publishAll(node, ["old"], { properties: { messageExpiryInterval: 60 } })
    jumpClock(node.broker, 120_000)
    await sleeper(node, { clean: true })
    const [{ id, messages }] = await list(node)
    expect(await messagesOf(node, id)).toMatchObject([{ payload: "in flight", in_doubt: true }])
    expect(messages).toBe(1)
  })

  it("on disk loses the message whose PUBREC has come when it is first read", async () => {
    const node = await start()
    const client = await receiver(node)
    await publishAll(node, ["received"], { qos: 2 })
    client.send({ cmd: "pubrec", messageId: (await client.receive("publish")).messageId })
    await client.receive("pubrel")
    await client.disconnect()
    await publishAll(node, ["missed"])
    const { durable, outgoing } = node.session("ingest")
    await Effect.runPromise(awaitBatch(durable.journal, durable.journal.barrier()))
    outgoing.leaveOnDisk(durable, 0)
    await sleeper(node, { clean: true })
    const [{ id }] = await list(node)
    expect(await Promise.all([payloadsOf(node, id), payloadsOf(node, id)])).toEqual([["missed"], ["missed"]])
    expect(await rows(node)).toEqual(["ingest clean_start 1"])
  })

  it("is not kept if an operator deletes its session, or its client ends it", async () => {
    const node = await start()
    for (const filter of ["t/#", group]) {
      await sleeper(node, { filter })
      await publishAll(node, ["1"])
      expect((await adminCall(node, "DELETE", "/api/v1/sessions/ingest")).status).toBeLessThan(300)
    }
    const client = await receiver(node)
    await publishAll(node, ["2"])
    await client.receive("publish")
    await client.disconnect({ properties: { sessionExpiryInterval: 0 } })
    expect(await rows(node)).toEqual([])
    expect(node.broker.services.counters.dead_letters_kept_total).toBe(0)
  })

  it("of a shared group is kept when the last member leaves, and goes to the next one", async () => {
    const node = await start()
    await sleeper(node, { filter: group })
    await publishAll(node, ["1", "2"])
    await sleeper(node, { clean: true, filter: null })
    await untilRows(node, `${group} group_ended 2`)
    const [{ id, kind }] = await list(node)
    expect([kind, await resend(node, id)]).toEqual(["group", { resent: 0, no_session: 2 }])
    const worker = await receiver(node, { clientId: "other", filter: group })
    expect(await resend(node, id)).toEqual({ resent: 2 })
    expect(await take(worker, 2)).toEqual(["1", "2"])
  })

  it("makes no letters of the messages that its group takes back", async () => {
    const node = await start()
    const member = await receiver(node, { filter: group })
    await publishAll(node, ["1"])
    await member.receive("publish")
    await sleeper(node, { clientId: "other", filter: group })
    await sleeper(node, { clean: true, filter: null })
    expect(await take(await receiver(node, { clientId: "other", filter: null }), 1)).toEqual(["1"])
    expect(await rows(node)).toEqual([])
  })
})

describe("a single delivery", () => {
  it.each([[1, "puback"], [2, "pubrec"]])("is kept if its receiver rejects it with QoS %i", async (qos, cmd) => {
    const node = await start()
    const client = await receiver(node)
    const publishing = publishAll(node, ["1"], { qos })
    client.send({ cmd, messageId: (await client.receive("publish")).messageId, reasonCode: 0x80 })
    await publishing
    await untilRows(node, "ingest rejected 1")
    expect(await resend(node, (await list(node))[0].id)).toEqual({ resent: 1 })
    expect(await take(client, 1)).toEqual(["1"])
  })

  it("is kept if it is too large, and a resend that fails again ends", async () => {
    const node = await start()
    const small = await receiver(node, { properties: { maximumPacketSize: 100 } })
    await publishAll(node, ["x".repeat(200), "fits"])
    expect(await take(small, 1)).toEqual(["fits"])
    await untilRows(node, "ingest too_large 1")
    const [{ id }] = await list(node)
    expect(await resend(node, id)).toEqual({ resent: 1 })
    await untilRows(node, "ingest too_large 1")
    const large = await receiver(node, { filter: null })
    expect(await resend(node, id)).toEqual({ resent: 1 })
    expect(await take(large, 1)).toEqual(["x".repeat(200)])
  })

  it("is kept after a week of being withheld", async () => {
    const node = await start()
    await sleeper(node, { properties: { sessionExpiryInterval: 30 * 86_400 }, keepalive: 0 })
    await publishAll(node, ["1"])
    await deny(node, "t/#")
    const client = await receiver(node, { filter: null, keepalive: 0 })
    await client.expectNothing()
    jumpClock(node.broker, 6 * day)
    await adminCall(node, "GET", "/api/v1/alerts")
    expect(await rows(node)).toEqual([])
    jumpClock(node.broker, 2 * day)
    await untilRows(node, "ingest withheld 1")
    expect(await resend(node, (await list(node))[0].id)).toEqual({ resent: 0, denied: 1 })
  })

  it("is kept if a bridge cannot send it, and goes to the remote broker later", async () => {
    const withLimit = (maxPacketSize) => (settings) => ({
      ...settings,
      connection: { ...settings.connection, maxPacketSize }
    })
    const remote = await startInnerBroker(withLimit(1_024))
    onTestFinished(() => remote.stop())
    const { port } = remote.broker.addresses[0]
    const node = await start(`[bridges.cloud]\naddresses = ["mqtt://127.0.0.1:${port}"]\ntopics = [{ filter = "t/#" }]`)
    await eventually("the bridge is connected", () => node.broker.sessions.get("bridge:cloud")?.connected === true)
    await publishAll(node, ["x".repeat(2_000)])
    await untilRows(node, "cloud too_large 1")
    await remote.stop()
    const larger = await startInnerBroker((settings) => ({
      ...settings,
      listeners: settings.listeners.map((listener) => ({ ...listener, port }))
    }))
    onTestFinished(() => larger.stop())
    const cloud = await receiver(larger)
    await eventually("the bridge is back", () => larger.broker.sessions.clientCount === 2)
    const [{ id, kind }] = await list(node)
    await eventually("it is resent", async () => (await resend(node, id)).resent === 1)
    expect([kind, await take(cloud, 1)]).toEqual(["bridge", ["x".repeat(2_000)]])
  })

  it("is kept if the remote broker of a bridge rejects it, and is no duplicate there later", async () => {
    const remote = await start()
    const rule = { effect: "deny", action: "publish", topics: ["t/1"] }
    const { body: { number } } = await adminCall(remote, "POST", "/api/v1/rules/", { rule })
    const { port } = remote.broker.addresses[0]
    const cloud = await receiver(remote)
    const node = await start(
      `[bridges.cloud]\naddresses = ["mqtt://127.0.0.1:${port}"]\ntopics = [{ filter = "t/#", direction = "both" }]`
    )
    await publishAll(node, ["1"])
    await untilRows(node, "cloud rejected 1")
    await adminCall(remote, "DELETE", `/api/v1/rules/${number}`)
    expect(await resend(node, (await list(node))[0].id)).toEqual({ resent: 1 })
    expect(await take(cloud, 1)).toEqual(["1"])
  })

  it("is not kept if its queue overflows", async () => {
    const node = await start("queue.capacity = 2")
    await sleeper(node)
    await publishAll(node, ["1", "2", "3"])
    expect([await rows(node), alertsOf(node).includes("queue_full")]).toEqual([[], true])
  })
})
