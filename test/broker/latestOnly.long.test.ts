// `queue.latest_only`: a newer message replaces the one of its topic that waits.
import { Effect } from "effect"
import { describe, expect, it, onTestFinished } from "vitest"
import { receiptRequestProperty } from "../../src/mqtt/receiptId.ts"
import { storeFailure } from "../../src/store/Engine.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { addCustomer, device as deviceOf } from "../features/tenants/removalSupport.ts"
import { bridgeSettings } from "../support/bridgedBrokers.ts"
import { engineWith } from "../support/engineWith.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { fromToml } from "../support/fromToml.ts"
import { startInnerBroker } from "../support/innerBroker.ts"
import { jumpClock } from "../support/jumpClock.ts"
import { publishBytes } from "../support/packets.ts"
import { drain, group, round, start } from "./latestOnlySupport.ts"

describe.each([["a session", "#"], ["a shared group", group]])("the queue of %s", (_, filter) => {
  it("keeps the latest message of each named topic, and all others", async () => {
    const node = await start({ filter })
    await node.publish("set/a=3", "log=1", "set/a=4", "set/b=1", "log=2")
    await node.publish("set/a=5")
    expect(await node.wake()).toEqual(["log=1", "set/b=1", "log=2", "set/a=5"])
    const { counters, log, memory } = node.services
    expect([counters.deliveries_replaced_total, log.alerts.active]).toEqual([2, []])
    await eventually("the index is closed", () => memory.indexBytes === 0)
  })

  it.each(["restart", "crash"])("replaces messages that are only on disk after a %s", async (how) => {
    const node = await start({ filter })
    await node.publish(...round(1_500, 1), ...round(1_500, 2))
    await node.broker[how]()
    await node.publish(...round(1_500, 3))
    await eventually("one round waits", () => node.waiting === 1_500)
    await node.broker.restart()
    expect(node.waiting).toBe(1_500)
    expect(await node.wake()).toEqual(round(1_500, 3))
  })

  it("needs no room for a replacement, also before it has read its backlog", async () => {
    const node = await start({ filter, queue: { capacity: 3 } })
    await node.publish("set/a=1", "set/b=1", "set/c=1")
    await node.publish("set/c=20")
    await node.broker.restart()
    await node.publish("set/b=20")
    expect(await node.wake()).toEqual(["set/a=1", "set/c=20", "set/b=20"])
    expect(node.services.counters.deliveries_dropped_queue_full_total).toBe(0)
  })

  it("keeps the older message if a larger one does not fit", async () => {
    const node = await start({ filter, queue: { maxBytes: 65_536, whenFull: "drop_newest" } })
    await node.publish("set/a=1", `log=${"x".repeat(40_000)}`, `set/a=${"y".repeat(40_000)}`)
    expect((await node.wake()).map((one) => one.slice(0, 7))).toEqual(["set/a=1", "log=xxx"])
  })

  it("applies a new filter to a backlog on disk before it sends any of it", async () => {
    const node = await start({ filter, queue: { latestOnly: [] } })
    await node.publish(...round(700, 1), ...round(700, 2), ...round(700, 3))
    await node.broker.restart()
    node.setFilters("set/#")
    expect(await node.wake()).toEqual(round(700, 3))
  })

  it("follows an edit of the filters, and stops when they are removed", async () => {
    const node = await start({ filter })
    await node.publish("set/a=1", "log=1")
    await node.broker.restart()
    await node.publish("set/a=2")
    await eventually("the first is replaced", () => node.waiting === 2)
    node.setFilters("log")
    await node.publish("set/a=3", "log=2")
    await eventually("the second is replaced", () => node.waiting === 3)
    node.setFilters()
    await node.publish("log=3")
    expect(await node.wake()).toEqual(["set/a=2", "set/a=3", "log=2", "log=3"])
  })

  it("does not fall back to the older message when the newer one expires, but replaces an expired one", async () => {
    const node = await start({ filter })
    const publisher = await node.broker.connect(5)
    const brief = { qos: 1, properties: { messageExpiryInterval: 60 } }
    await node.publish("set/a=1")
    for (const topic of ["set/a", "set/b"]) await publisher.publish(topic, "2", brief)
    jumpClock(node.broker.broker, 120_000)
    await node.publish("set/b=3")
    expect(await node.wake()).toEqual(["set/b=3"])
  })

  it("tells the receipt of a replaced message, in memory and on disk", async () => {
    const node = await start({ filter })
    const [ids, replaced] = [[], []]
    const observe = () =>
      node.services.observers.set(replaced, {
        queued: (_, { receiptId }) => receiptId !== undefined && ids.push(receiptId),
        note: (_, { receiptId, topic }, { topicFilter }, event) =>
          event === "replaced" && replaced.push([topic, receiptId, topicFilter])
      })
    observe()
    const publisher = await node.broker.connect(5)
    const properties = { userProperties: { [receiptRequestProperty]: "outcomes" } }
    for (const value of "12") await publisher.publish("set/a", value, { qos: 1, properties })
    await node.broker.restart()
    observe()
    await node.publish("set/a=3")
    await node.wake()
    expect(replaced).toEqual([["set/a", ids[0], filter], ["set/a", ids[1], filter]])
  })
})

describe("a session", () => {
  it("lets QoS 0 replace only QoS 0, and QoS 1 and 2 replace any", async () => {
    const node = await start()
    const publisher = await node.broker.connect(5)
    for (const [topic, levels] of Object.entries({ "set/a": [1, 0, 0], "set/b": [2, 0, 1], "set/c": [1, 2] })) {
      for (const [at, qos] of levels.entries()) await publisher.publish(topic, String(at), { qos })
    }
    expect(await node.wake()).toEqual(["set/a=0", "set/a=2", "set/b=2", "set/c=1"])
  })

  it.each([1, 2])("does not take back a message in flight with QoS %i, also after a restart", async (qos) => {
    const node = await start()
    const device = await node.device({ receiveMaximum: 1 })
    const publisher = await node.broker.connect(5)
    for (const value of "345") await publisher.publish("set/a", value, { qos })
    await device.receive("publish", { payload: "3" })
    await node.broker.restart()
    await node.publish("set/a=6")
    expect(await node.wake()).toEqual(["set/a=3", "set/a=6"])
  })

  it("replaces QoS 0 messages that wait behind their topic for a slow client", async () => {
    const node = await start()
    const device = await node.device({ receiveMaximum: 1 })
    await node.publish("log=1", "set/a=1", "set/b=1", "set/c=1")
    const publisher = await node.broker.connect(5)
    for (const value of "234") for (const topic of "abc") await publisher.publish(`set/${topic}`, value)
    await node.publish("set/b=5")
    expect(await drain(node, device)).toEqual(["log=1", "set/a=1", "set/a=4", "set/c=1", "set/c=4", "set/b=5"])
  })

  it("keeps a copy for each Subscription Identifier", async () => {
    const node = await start({ filter: "log" })
    const device = await node.device()
    await device.subscribe("set/+", 1, { identifier: 1 })
    await device.subscribe("set/#", 1, { identifier: 2 })
    await node.leave(device)
    await node.publish("set/a=1", "set/a=2")
    expect(await node.wake()).toEqual(["set/a=2", "set/a=2"])
  })

  it("stays at 10,000 messages for 10,000 topics, and reads nothing to replace them on disk", async () => {
    const node = await start()
    await node.publish(...round(10_000, 1))
    const { reads } = node.services
    const request = reads.request.bind(reads)
    let pages = 0
    reads.request = (wanted) => {
      pages++
      request(wanted)
    }
    expect(node.session.outgoing.onDisk.messages).toBeGreaterThan(9_000)
    await node.publish(...round(10_000, 2).toReversed())
    expect([node.waiting, pages]).toEqual([10_000, 0])
    expect(await node.wake()).toEqual(round(10_000, 2).toReversed())
  })

  it("passes over its queue in memory only once for many replacements", async () => {
    const node = await start({ queue: { capacity: 5_000 } })
    await node.publish(...round(3_000, 1))
    const { queue } = node.session.outgoing
    let passes = 0
    for (const name of ["numberSlots", "removeWhere", "toArray"]) {
      const method = queue[name].bind(queue)
      queue[name] = (...all) => {
        passes++
        return method(...all)
      }
    }
    await node.publish(...round(3_000, 2).toReversed(), ...round(3_000, 3))
    expect([queue.size, passes < 5, queue.items.length <= 6_001]).toEqual([3_000, true, true])
  })

  it("queues the messages of further topics as usual when the index is full", async () => {
    const node = await start()
    node.services.memory.indexBytes = node.services.memory.limit
    await node.publish(...round(33, 1), ...round(33, 2))
    expect(await node.wake()).toEqual(["set/32=1", ...round(33, 2)])
    expect(node.services.counters.latest_only_unindexed_total).toBeGreaterThan(0)
  })
})

it("a message that a member gives back does not come before the newer one of its group", async () => {
  const node = await start({ filter: group })
  const first = await node.broker.connect(5, { properties: { receiveMaximum: 1 } })
  await first.subscribe(group, 1)
  await node.publish("set/a=1")
  await first.receive("publish", { payload: "1" })
  await node.publish("set/a=2")
  await first.disconnect()
  await eventually("both wait for the group", () => node.services.groups.waiting === 2)
  expect(await node.wake()).toEqual(["set/a=2"])
})

it("a bridge sends only the latest message of its outage", async () => {
  const port = await freePort()
  const bridge = bridgeSettings("up", `mqtt://127.0.0.1:${port}`, [{ filter: "set/#", direction: "out", qos: 1 }])
  const node = await start({ filter: "log", more: { bridges: [bridge] } })
  const waiting = () => [...node.broker.broker.sessions.ofBridgesAndRules()].filter((one) => one.subscriptions !== null)
  await eventually("the bridge has its session", () => waiting().length === 1)
  await node.publish("set/a=1", "set/b=1", "set/a=2")
  await node.broker.restart()
  await node.publish("set/a=3")
  await eventually("two messages wait", () => waiting()[0].pending === 2)
  await node.broker.end()
  const remote = await startInnerBroker((all) => ({ ...all, listeners: [{ ...all.listeners[0], port }] }))
  onTestFinished(remote.stop)
  const cloud = await remote.connect(5)
  await cloud.subscribe("set/#", 1)
  await node.broker.start()
  expect(await cloud.receivePublishes(2)).toMatchObject([{ topic: "set/b" }, { payload: Buffer.from("3") }])
})

it("a filter sees the mount point of a tenant, and no tenant replaces the message of another", async () => {
  const toml = `authentication.links = ["users"]\nqueue.latest_only = ["tenants/acme/set/#", "tenants/beta/set/#"]`
  const node = await startInnerBroker(fromToml(toml))
  onTestFinished(node.stop)
  const expected = { acme: ["acme 2"], beta: ["beta 2"], other: ["other 1", "other 2"] }
  for (const tenant of Object.keys(expected)) {
    await addCustomer(node, tenant)
    const device = await deviceOf(node, tenant, "room")
    await device.subscribe("set/#", 1)
    await device.disconnect()
    await eventually("it is offline", () => [...node.broker.sessions.ofClients()].every((one) => !one.connected))
    const backend = await deviceOf(node, tenant, "backend")
    for (const value of "12") await backend.publish("set/a", `${tenant} ${value}`, { qos: 1 })
    await backend.disconnect()
  }
  for (const [tenant, payloads] of Object.entries(expected)) {
    const device = await deviceOf(node, tenant, "room")
    expect((await device.receivePublishes(payloads.length)).map(({ payload }) => String(payload))).toEqual(payloads)
    await device.expectNothing()
  }
})

describe("the store", () => {
  const startWatched = async () => {
    const store = { isFull: false, rows: new Set(), sizes: [] }
    const openEngine = Effect.map(openMemory, (engine) =>
      engineWith(engine, {
        commit: (changes, now) =>
          Effect.suspend(() => {
            if (store.isFull) return Effect.fail(storeFailure("full", "no space left"))
            for (const { sequence } of changes.deliveries) store.rows.add(sequence)
            for (const { sequence } of changes.deliveriesDone) store.rows.delete(sequence)
            store.sizes.push(store.rows.size)
            return engine.commit(changes, now)
          })
      }))
    return { store, node: await start({ openEngine }) }
  }

  it("has a message of the topic after each commit", async () => {
    const { node, store } = await startWatched()
    await node.publish("set/a=0")
    store.sizes.length = 0
    for (const value of "12345") await node.publish(`set/a=${value}`)
    await eventually("only the last one is stored", () => store.rows.size === 1)
    expect(store.sizes).not.toContain(0)
  })

  it("does not withdraw a message that has replaced another, and one that is refused replaces none", async () => {
    const { node, store } = await startWatched()
    await node.publish("set/a=1", "set/b=1")
    const [first, second] = [await node.broker.connect(5), await node.broker.connect(5)]
    store.isFull = true
    first.send(publishBytes(5, 0x32, "set/a", { messageId: 1, payload: "in doubt" }))
    await first.receive("disconnect", { reasonCode: 0x97 })
    second.send(publishBytes(5, 0x32, "set/b", { messageId: 1, payload: "refused" }))
    await second.receive("puback", { reasonCode: 0x97 })
    store.isFull = false
    await eventually("the store is back", () => node.services.journal.failing === null)
    expect(await node.wake()).toEqual(["set/b=1", "set/a=in doubt"])
  })
})
