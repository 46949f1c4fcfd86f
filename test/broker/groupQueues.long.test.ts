// The waiting messages of a shared subscription belong to the group: one whole broker with SQLite.
import { Effect } from "effect"
import { afterEach, describe, expect, it } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { contentOf } from "../../src/store/storedMessage.ts"
import { changes, session, subscription } from "../store/rows.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { jobs, peek, publishJobs, range, take } from "../support/groupMembers.ts"

let broker: DurableBroker
afterEach(() => broker.stop())

type Change = { readonly [Table in "queue" | "shared" | "store"]?: Partial<Settings[Table]> }

const start = async ({ queue, shared, store }: Change = {}) => {
  broker = await new DurableBroker((all) => ({
    ...all,
    queue: { ...all.queue, ...queue },
    shared: { ...all.shared, ...shared },
    store: { ...all.store, ...store }
  })).start()
}

const services = () => broker.broker.services
const waiting = () => services().groups.waiting
const member = (clientId: string, receiveMaximum = 65_535) =>
  broker.durable(5, clientId, { properties: { receiveMaximum } })

const join = async (clientId: string, qos: 0 | 1 | 2 = 1, receiveMaximum?: number) => {
  const client = await member(clientId, receiveMaximum)
  await client.subscribe(jobs, qos)
  return client
}

const isAway = (clientId: string) =>
  eventually(`${clientId} is away`, () => broker.broker.sessions.get(clientId)?.connected !== true)

const away = async (...clientIds: ReadonlyArray<string>) => {
  for (const clientId of clientIds) await (await join(clientId, 2)).disconnect()
  for (const clientId of clientIds) await isAway(clientId)
}

const publish = async (payloads: ReadonlyArray<string>, topicOf?: (payload: string) => string) =>
  publishJobs(await broker.connect(5), payloads, topicOf)

const end = async (clientId: string) => {
  broker.broker.sessions.cast({ _tag: "End", clientId, reasonCode: 0x98, reason: "" })
  await eventually(`${clientId} has ended`, () => broker.broker.sessions.get(clientId) === undefined)
}

const committed = () => new Promise<void>((resolve) => services().journal.commits.whenIdle(resolve))

const crash = async () => {
  await committed()
  await broker.crash()
}

describe("while all members are away", () => {
  it.each(["fsync", "memory"] as const)("the one that returns gets all messages in order (%s)", async (durability) => {
    await start({ store: { durability } })
    await away("one", "two", "three")
    await publish(range(1, 12))
    expect(waiting()).toBe(12)
    const one = await member("one", 2)
    await publish(range(13, 15))
    expect(await take(one, 15)).toEqual(range(1, 15))
    await (await member("two")).expectNothing()
  })

  it("[MQTT5-4.8.2-3] a new member gets them with its own QoS and subscription identifier", async () => {
    await start()
    await away("one")
    await (await broker.connect(5)).publish("jobs", "1", { qos: 2, retain: true })
    const fresh = await broker.connect(5)
    await fresh.subscribe(jobs, 1, { identifier: 7 })
    await fresh.receive("publish", { payload: "1", qos: 1, retain: false, properties: { subscriptionIdentifier: 7 } })
  })

  it("messages with QoS 0 wait too, and expired ones are dropped", async () => {
    await start()
    await away("one", "two")
    const publisher = await broker.connect(5)
    await publisher.publish("jobs", "old", { qos: 1, properties: { messageExpiryInterval: 0 } })
    for (const payload of range(1, 4)) await publisher.publish("jobs", payload)
    expect(await take(await member("two"), 4)).toEqual(range(1, 4))
    expect(services().counters.deliveries_dropped_expired_total).toBe(1)
  })

  it("the queue holds as much as the queues of all members, and with drop_oldest drops the rest", async () => {
    await start({ queue: { capacity: 10, whenFull: "drop_oldest" } })
    await away("one", "two", "three")
    await publish(range(1, 35))
    expect(services().counters.deliveries_dropped_queue_full_total).toBe(5)
    await end("two")
    await crash()
    expect(await take(await member("one"), 30)).toEqual(range(6, 35))
  })

  it("a long backlog stays on disk, and goes to the members as fast as each takes it", async () => {
    await start({ queue: { capacity: 2_000, maxMemoryBytes: 1_000_000 } })
    await away("slow", "fast")
    await publish(range(1, 4_000))
    expect(services().memory.used).toBeLessThanOrEqual(1_000_000)
    await crash()
    // Only the objects of the queue are in memory.
    expect([waiting(), services().memory.used]).toEqual([4_000, 3_072])
    expect(await peek(await member("slow", 1), 1)).toEqual(["1"])
    expect(await take(await member("fast"), 3_999)).toEqual(range(2, 4_000))
  })

  it("hash_topic gives each waiting message to the member of its topic", async () => {
    await start({ shared: { strategy: "hash_topic" } })
    await away("one", "two")
    await publish(range(0, 40), (payload) => `jobs/${Number(payload) % 8}`)
    const one = await member("one", 1)
    const first = await one.receive("publish", { payload: "0" })
    const two = await member("two", 1)
    await one.acknowledge(first)
    const got = [one, two].map(() => new Array<number>())
    await eventually("all have come", async () => {
      for (const [index, client] of [one, two].entries()) {
        client.send("c0 00")
        for (let packet = await client.next(); packet.cmd === "publish"; packet = await client.next()) {
          got[index]?.push(Number(packet.payload))
          await client.acknowledge(packet)
        }
      }
      return got.flat().length === 40
    })
    const topics = got.map((numbers) => [...new Set(numbers.map((number) => number % 8))])
    expect(topics.flat().toSorted()).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
    for (const numbers of got) expect(numbers).toEqual(numbers.toSorted((a, b) => a - b))
    expect(got.map(({ length }) => length > 0)).toEqual([true, true])
  })
})

describe("a member that cannot take a message", () => {
  it.each(["round_robin", "random", "local"] as const)("gets no more than its window (%s)", async (strategy) => {
    await start({ shared: { strategy }, store: { durability: "memory" } })
    const stuck = await join("stuck", 1, 2)
    const worker = await broker.connect(5, { properties: { receiveMaximum: 3 } })
    await worker.subscribe(jobs, 1)
    await publish(range(1, 20))
    expect(waiting()).toBe(15)
    const kept = await peek(stuck, 2)
    expect(await take(worker, 18)).toEqual(range(1, 20).filter((one) => !kept.includes(one)))
  })

  it("leaves a message above its Maximum Packet Size to a busy or absent member, and gets the next one", async () => {
    await start()
    const busy = await join("busy", 1, 1)
    const small = await broker.connect(5, { properties: { maximumPacketSize: 100 } })
    await small.subscribe(jobs, 1)
    const large = range(1, 4).map((one) => one.repeat(90))
    await publish([...large.slice(0, 3), "x".repeat(89)])
    expect(await take(small, 1)).toEqual(["x".repeat(89)])
    busy.drop()
    await isAway("busy")
    await publish([...large.slice(3), "y"])
    expect(await take(small, 1)).toEqual(["y"])
    await crash()
    expect((await take(await member("busy"), 4)).toSorted()).toEqual(large)
  })
})

describe("a member of many groups", () => {
  const greedy = async () => {
    const client = await member("greedy")
    for (const name of range(1, 10)) await client.subscribe(`$share/${name}/own`, 1)
    await client.subscribe(jobs, 1)
    await client.disconnect()
    await isAway("greedy")
  }
  const flood = () => publish(range(10, 39), () => "own")

  // A tenth of the limit is a reserve for the shorter queues.
  it.each([{ capacity: 20 }, { maxBytes: 240 }])("brings %o once, and the others bring theirs", async (queue) => {
    await start({ queue: { ...queue, whenFull: "drop_oldest" } })
    await away("modest")
    await greedy()
    await flood()
    expect(waiting()).toBeGreaterThanOrEqual(20)
    expect(waiting()).toBeLessThanOrEqual(22)
    await publish(range(10, 27))
    expect(await take(await member("modest"), 18)).toEqual(range(10, 27))
  })

  it("makes no more queues than it has capacity", async () => {
    await start({ queue: { capacity: 4 }, store: { durability: "memory" } })
    await greedy()
    await publish(["1"], () => "own")
    expect([services().groups.size, services().counters.deliveries_dropped_queue_full_total]).toEqual([4, 6])
  })

  it("is charged for its queues, also after a restart, until they end", async () => {
    await start()
    await greedy()
    await publish(["10"], () => "own")
    const held = () => services().ledger.held.queued_bytes
    expect([...held().byOwner]).toEqual([["address 127.0.0.1", 120]])
    await crash()
    await eventually("it is charged", () => held().of("address 127.0.0.1") >= 120)
    await end("greedy")
    expect([held().total, services().memory.used]).toEqual([0, 0])
  })

  it("gets its capacity back when it reads, and not by a restart", async () => {
    await start({ queue: { capacity: 20, whenFull: "drop_oldest" } })
    await greedy()
    await flood()
    await crash()
    await flood()
    expect(waiting()).toBeLessThanOrEqual(22)
    const count = waiting()
    const client = await member("greedy")
    await take(client, count)
    await client.disconnect()
    await isAway("greedy")
    await publish(range(1, 20))
    expect(waiting()).toBe(20)
  })
})

describe("a member that goes away", () => {
  // With this strategy, messages wait in the session of a busy member.
  const shared = { strategy: "sticky" } as const

  it.each([false, true])("gives back its messages ahead of newer ones (crash: %s)", async (crashes) => {
    await start({ shared })
    const one = await join("one", 1, 2)
    await publish(range(1, 8))
    await peek(one, 2)
    one.drop()
    await isAway("one")
    await publish(range(9, 12))
    expect(waiting()).toBe(10)
    if (crashes) await crash()
    const two = await join("two", 1, 3)
    expect(await peek(two, 3)).toEqual(range(1, 3))
    two.drop()
    await isAway("two")
    expect(await take(await join("three"), 12)).toEqual(range(1, 12))
    await (await member("one")).expectNothing()
  })

  it("[MQTT-4.4.0-1] gets its unacknowledged message again if it returns first", async () => {
    await start()
    const one = await join("one", 1, 1)
    await publish(range(1, 3))
    const { messageId } = await one.receive("publish")
    one.drop()
    await isAway("one")
    const again = await member("one", 1)
    await again.acknowledge(await again.receive("publish", { payload: "1", messageId, dup: true }))
    expect(await take(again, 2)).toEqual(["2", "3"])
  })

  it.each([false, true])("[MQTT5-4.8.2-4] keeps a QoS 2 message that was sent (crash: %s)", async (crashes) => {
    await start()
    const one = await join("one", 2, 1)
    const publisher = await broker.connect(5)
    for (const payload of range(1, 4)) await publisher.publish("jobs", payload, { qos: 2 })
    const { messageId } = await one.receive("publish", { payload: "1" })
    if (crashes) await crash()
    else one.drop()
    const two = await join("two", 2)
    expect(await take(two, 3)).toEqual(range(2, 4))
    await (await member("one")).receive("publish", { payload: "1", messageId, dup: true })
    await two.expectNothing()
  })

  it("cannot make the queue grow without end by taking messages and leaving", async () => {
    await start({ shared, queue: { capacity: 10, whenFull: "drop_oldest" } })
    await away("one")
    for (let round = 0; round < 8; round++) {
      const stuck = await member("one", 1)
      await publish(range(round * 10 + 1, round * 10 + 10))
      stuck.drop()
      await isAway("one")
    }
    expect(waiting()).toBeLessThanOrEqual(30)
    expect(waiting() + 1 + services().counters.deliveries_dropped_queue_full_total).toBe(80)
  })

  it("gives back a long queue from disk, and keeps its own messages", async () => {
    await start({ shared, queue: { capacity: 10_000 } })
    const one = await join("one", 1, 1)
    await one.subscribe("own", 1)
    const isOwn = (payload: string) => Number(payload) % 10 === 0
    const all = range(1, 5_000)
    await publish(all, (payload) => isOwn(payload) ? "own" : "jobs")
    one.drop()
    await isAway("one")
    expect(await take(await join("two"), 4_500)).toEqual(all.filter((payload) => !isOwn(payload)))
    expect(broker.broker.sessions.get("one")?.pending).toBe(500)
    const again = await member("one")
    expect(await take(again, 500)).toEqual(all.filter(isOwn))
    await again.expectNothing()
  })

  it("gives back its unsent messages when it unsubscribes", async () => {
    await start({ shared })
    await away("two")
    const one = await join("one", 1, 1)
    await publish(range(1, 4))
    const sent = await one.receive("publish", { payload: "1" })
    one.send({ cmd: "unsubscribe", messageId: 9, unsubscriptions: [jobs] })
    await one.receive("unsuback")
    await one.acknowledge(sent)
    await one.expectNothing()
    expect(await take(await member("two"), 3)).toEqual(range(2, 4))
  })
})

describe("a member without a stored session", () => {
  it("loses no waiting message in a crash", async () => {
    await start()
    await away("one")
    await publish(range(1, 5))
    const clean = await broker.connect(5)
    await clean.subscribe(jobs, 1)
    const [first] = await clean.receivePublishes(5)
    await clean.acknowledge(first)
    await clean.ping()
    await crash()
    expect(await take(await member("one"), 4)).toEqual(range(2, 5))
  })

  it("[MQTT5-4.8.2-5] takes a QoS 2 message for good, also in a crash", async () => {
    await start()
    await away("one")
    const publisher = await broker.connect(5)
    for (const payload of range(1, 3)) await publisher.publish("jobs", payload, { qos: 2 })
    const clean = await broker.connect(5, { properties: { receiveMaximum: 1 } })
    await clean.subscribe(jobs, 2)
    await clean.receive("publish", { payload: "1" })
    await broker.crash()
    expect(await take(await member("one"), 2)).toEqual(["2", "3"])
  })
})

describe("the queue", () => {
  const stored = async () => {
    await committed()
    const { deliveries, sessions } = await Effect.runPromise(broker.broker.engine.stats)
    return { deliveries, sessions }
  }

  it("outlives all members but the last one", async () => {
    await start()
    await away("one", "two")
    await publish(range(1, 3))
    await end("one")
    expect(waiting()).toBe(3)
    const two = await broker.durable(5, "two", { clean: true })
    await two.subscribe(jobs, 1)
    await two.expectNothing()
    expect(services().counters.deliveries_dropped_session_ended_total).toBe(3)
    expect([waiting(), services().counters.dead_letters_kept_total]).toEqual([0, 3])
    expect(await stored()).toEqual({ deliveries: 3, sessions: 2 })
  })

  it("leaves nothing in the store when it is empty", async () => {
    await start()
    await away("one")
    await publish(range(1, 3))
    await take(await member("one"), 3)
    await eventually("the queue has ended", () => services().groups.size === 0)
    expect(await stored()).toEqual({ deliveries: 0, sessions: 1 })
  })

  it("takes the messages that an earlier release has stored in the sessions of absent members", async () => {
    const engine = Effect.runSync(Effect.scoped(openMemory))
    const numbers = range(1, 12).map(Number)
    const now = Date.now()
    const message = (payload: string) =>
      Message.make({ topic: "jobs", payload, qos: 1, retain: false, publisher: "p", properties: null, now })
    const row = { qos: 1, retain: false, topicFilter: jobs, subscriptionIdentifiers: [], state: 0, packetIdentifier: 0 }
    await Effect.runPromise(engine.commit(
      changes({
        sessions: [1, 2, 3].map((n) => session(n, { clientId: `m${n}`, connected: false, expiresAt: Infinity })),
        subscriptions: [1, 2, 3].map((n) => subscription(n, jobs)),
        messages: numbers.map((n) => ({ message: n, ...contentOf(message(`${n}`)) })),
        deliveries: numbers.map((n) => ({ ...row, session: n % 3 + 1, sequence: n, message: n }))
      }),
      now
    ))
    const highest = { session: 3, message: 12, committedAt: now }
    broker = await new DurableBroker((same) => same, Effect.succeed(Object.assign(engine, { highest }))).start()
    await eventually("the group has them", () => waiting() === 12)
    expect(await take(await member("m1"), 12)).toEqual(range(1, 12))
  })
})
