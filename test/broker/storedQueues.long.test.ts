// With the automatic capacity, a persistent session or a group stores a long backlog. When the store is short of space,
// abandoned queues give way, and no publisher is refused.
import { Effect } from "effect"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import type { Broker } from "../../src/app/Broker.ts"
import { storedCapacity } from "../../src/config/sections/queue.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { Session } from "../../src/broker/session/Session.ts"
import type { StoredSession } from "../../src/store/Engine.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { BrokerCluster } from "../cluster/BrokerCluster.ts"
import { publishMany } from "../product/state/publishMany.ts"
import { onlyIf } from "../support/applicable.ts"
import { publishBurst, receiveBurst } from "../support/bursts.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { engineWith } from "../support/engineWith.ts"
import { eventually } from "../support/eventually.ts"
import { fromToml } from "../support/fromToml.ts"
import { isReleaseCheck } from "../support/releaseCheck.ts"
import { canMount, SmallDisk } from "../support/SmallDisk.ts"
import type { TestClient } from "../support/TestClient.ts"

const mebibyte = 1024 * 1024
const day = 86_400_000

type Node = Pick<DurableBroker, "broker" | "connect">

const start = async (toml = "", change = (settings: Settings) => settings) => {
  const node = await new DurableBroker((settings) => change(fromToml(toml)(settings).settings)).start()
  onTestFinished(() => node.stop())
  return node
}

const resume = (node: Node, clientId: string) => node.connect(4, { clientId, clean: false })

/** Leaves a session behind whose client has been away for `millis`. */
const abandon = async (node: Node, clientId: string, filter: string, millis = day) => {
  const client = await resume(node, clientId)
  await client.subscribe(filter, 1)
  await client.disconnect()
  const session = node.broker.sessions.get(clientId)
  await eventually("the client has left", () => session?.connected === false)
  if (session === undefined) return
  session.leftAt -= millis
  session.save()
}

const dropsOf = ({ broker: { counters } }: { broker: Broker }) => ({
  queueFull: counters.deliveries_dropped_queue_full_total,
  storeFull: counters.deliveries_dropped_store_full_total
})
const noDrops = { queueFull: 0, storeFull: 0 }

/** Publishes numbered messages of `size` bytes to "t". None may be refused. */
const flood = async (publisher: TestClient, count: number, size: number, atOnce = 50) => {
  for (let sent = 0; sent < count; sent += atOnce) {
    const payloads = Array.from({ length: atOnce }, (_, index) => `${sent + index}`.padEnd(size))
    expect((await publishMany(publisher, "t", payloads)).length).toBe(atOnce)
  }
}

describe.each(["t", "$share/g/t"])("a subscriber of %s that has been away for a day", (filter) => {
  // By default, a full group refuses the publisher (fullReceivers.test.ts).
  const dropping = filter === "t" ? "" : `\nqueue.when_full = "drop_oldest"`

  it("gets a long backlog, which takes no memory, also over a restart and a crash", async () => {
    const node = await start()
    await abandon(node, "reader", filter)
    for (const [round, way] of (["restart", "crash"] as const).entries()) {
      const publisher = await node.connect(4)
      await publishBurst(publisher, 1, 4_999, round * 5_000)
      await publishBurst(publisher, 1, 1, round * 5_000 + 4_999)
      expect(node.broker.services.memory.used).toBeLessThan(200_000)
      expect(dropsOf(node)).toEqual(noDrops)
      await node[way]()
    }
    await receiveBurst(await resume(node, "reader"), 10_000)
  })

  it("keeps 1,000 messages with QoS 0, which push no stored message out", async () => {
    const node = await start(`queue.when_full = "drop_oldest"`)
    await abandon(node, "reader", filter)
    const publisher = await node.connect(4)
    await publishBurst(publisher, 1, 1_500)
    await publishBurst(publisher, 0, 1_200)
    expect(dropsOf(node).queueFull).toBe(200)
    await node.restart()
    await receiveBurst(await resume(node, "reader"), 1_500)
  })

  it.each([`store.durability = "memory"`, "queue.capacity = 1000"])("keeps 1,000 messages with %s", async (toml) => {
    const node = await start(toml + dropping)
    await abandon(node, "reader", filter)
    await publishBurst(await node.connect(4), 1, 1_010)
    await receiveBurst(await resume(node, "reader"), 1_000, 10)
  })

  it("leaves half of its owner's quota to other sessions", async () => {
    const node = await start(`quotas.queued_bytes = "100KiB"${dropping}`)
    await abandon(node, "old", filter)
    const publisher = await node.connect(4)
    for (let sent = 0; sent < 20_000; sent += 500) await publishBurst(publisher, 1, 500, sent)
    const queuedKib = () => node.broker.services.ledger.held.queued_bytes.total / 1024
    await eventually("the queue has settled", () => queuedKib() < 65)
    expect(queuedKib()).toBeGreaterThan(45)
    expect(node.broker.counters.quota_exceeded_total).toBe(0)
  })

  it("keeps the last million messages", onlyIf(isReleaseCheck), async () => {
    const node = await start(dropping)
    await abandon(node, "reader", filter)
    await publishBurst(await node.connect(4), 1, storedCapacity + 10)
    expect(dropsOf(node).queueFull).toBe(10)
    await receiveBurst(await resume(node, "reader"), storedCapacity, 10)
  })
})

it("a session keeps a fixed capacity when QoS 0 messages come between those on disk", async () => {
  const node = await start(`queue.capacity = 8`)
  await abandon(node, "reader", "t")
  await publishBurst(await node.connect(4), 1, 8)
  await node.restart()
  const publisher = await node.connect(4)
  for (let number = 8; number < 30; number++) {
    await publishBurst(publisher, 0, 1, 100 + number)
    await publishBurst(publisher, 1, 1, number)
  }
  await node.restart()
  await receiveBurst(await resume(node, "reader"), 8, 22)
})

it("a session gives way in a short store, keeps its newest messages in order, and is reported", async () => {
  const node = await start(`store.max_size = "4MiB"`)
  await abandon(node, "reader", "t")
  await flood(await node.connect(5), 10_000, 1_000)
  const { counters, log } = node.broker.services
  expect(counters.store_quota_reached_total).toBe(0)
  // The queue may still give way when its client is back.
  const reader = await resume(node, "reader")
  const received: Array<number> = []
  while (received.at(-1) !== 9_999) {
    const packet = await reader.receive("publish")
    received.push(Number(String(packet.payload)))
    await reader.acknowledge(packet)
  }
  expect(received).toEqual(received.toSorted((one, other) => one - other))
  expect(received.at(-1_000)).toBe(9_000)
  expect(received.length).toBeGreaterThan(2_000)
  expect(dropsOf(node)).toEqual({ queueFull: 0, storeFull: 10_000 - received.length })
  expect(log.alerts.active.find(({ kind }) => kind.name === "queue_evicted")?.count).toBe(10_000 - received.length)
  const event = log.history.ofClient("reader").find(({ info }) => info.event === "messages_dropped")
  expect(event?.info.reason).toBe("the store is short of space")
})

describe("abandoned sessions", () => {
  const outliveThem = async (node: DurableBroker, count: number, size: number, atOnce?: number) => {
    for (let at = 0; at < 10; at++) await abandon(node, `app-${at}`, "#", (at + 1) * day)
    await abandon(node, "device", "command", 20 * day)
    await abandon(node, "historian", "plant", 0)
    await (await node.connect(4)).publish("command", "open", { qos: 1 })
    await node.restart()
    const publisher = await node.connect(5)
    await publishMany(publisher, "plant", Array.from({ length: 1_200 }, () => "x"))
    await flood(publisher, count, size, atOnce)
    expect(node.broker.counters.store_quota_reached_total).toBe(0)
    expect(dropsOf(node).storeFull).toBeGreaterThan(0)
    expect(node.broker.sessions.get("historian")?.pending).toBe(1_200)
    await (await resume(node, "device")).receive("publish", { payload: "open" })
  }

  it.each([[12_000, 200, 200], [200, 50_000, 5]])(
    "cause no refusal and no loss for others under store.max_size: %i messages of %i bytes",
    async (count, size, atOnce) => outliveThem(await start(`store.max_size = "3MiB"`), count, size, atOnce)
  )

  it("cause no refusal if each is within a share, and raise an alert", async () => {
    const node = await start(`store.max_size = "3MiB"`)
    await abandon(node, "device", "command", 20 * day)
    const publisher = await node.connect(5)
    await publisher.publish("command", "open", { qos: 1 })
    const payloads = Array.from({ length: 50 }, () => "x".repeat(4_000))
    for (let at = 0; at < 30; at++) {
      await abandon(node, `app-${at}`, `events/${at}`, (40 - at) * day)
      expect(await publishMany(publisher, `events/${at}`, payloads)).toHaveLength(payloads.length)
    }
    const alert = node.broker.services.log.alerts.active.find(({ kind }) => kind.name === "abandoned_sessions")
    expect(alert?.count).toBe(dropsOf(node).storeFull)
    expect(node.broker.sessions.get("app-29")?.pending).toBeGreaterThan(0)
    await (await resume(node, "device")).receive("publish", { payload: "open" })
  })

  it("cause no refusal and no loss for others on a small disk", onlyIf(canMount), async () => {
    const disk = new SmallDisk(6 * mebibyte)
    onTestFinished(() => disk.remove())
    const node = await start("", (all) => ({ ...all, node: { ...all.node, dataDir: disk.directory } }))
    await outliveThem(node, 8_000, 1_000)
    expect(node.broker.counters.store_failures_total).toBe(0)
  })

  it.each(["t", "$share/g/t"])(
    "that expire at the start of a full store make room before another queue gives way: %s",
    async (filter) => {
      let toml = ""
      const node = await start("", (all) => fromToml(toml)(all).settings)
      // Their ends take several batches.
      for (let at = 0; at < 600; at++) await abandon(node, `idle-${at}`, "nothing")
      await abandon(node, "app", filter)
      await abandon(node, "historian", "plant", 20 * day)
      const publisher = await node.connect(5)
      await publishMany(publisher, "plant", Array.from({ length: 1_500 }, () => "x".repeat(500)))
      await flood(publisher, 3_000, 1_000)
      await node.restart()
      const { usedBytes } = node.broker.services.budget
      toml = `store.max_size = ${usedBytes + 100_000}`
      for (const session of node.broker.sessions.ofClients()) {
        if (session.clientId !== "historian") Object.assign(session, { expiresAt: Date.now() - day }).save()
      }
      // On a slow machine, commits return between the ends.
      const { terminate } = Session.prototype
      const ends = vi.spyOn(Session.prototype, "terminate").mockImplementation(function (this: Session, ...cause) {
        this.services.budget.check(this.services.journal.committed)
        terminate.apply(this, cause)
      })
      onTestFinished(() => ends.mockRestore())
      await node.restart()
      await eventually("the space is free", () => node.broker.services.budget.usedBytes < usedBytes / 2)
      expect(node.broker.sessions.get("historian")?.pending).toBe(1_500)
      expect(dropsOf(node)).toEqual(noDrops)
    }
  )

  it("keep their messages at the start of a full store, if expired history makes enough room", async () => {
    let toml = `streams.all.filters = ["t"]`
    const node = await start("", (all) => fromToml(toml)(all).settings)
    await abandon(node, "historian", "plant")
    const publisher = await node.connect(5)
    await publishMany(publisher, "plant", Array.from({ length: 3_000 }, () => "x".repeat(500)))
    await flood(publisher, 2_000, 1_000)
    const expiresAt = Date.now() + 1_100
    await node.restart()
    const { usedBytes } = node.broker.services.budget
    toml += `\nstreams.all.max_age = "1s"\nstore.max_size = ${usedBytes + 100_000}`
    await eventually("the history has expired", () => Date.now() > expiresAt)
    await node.restart()
    const { budget, journal } = node.broker.services
    budget.check(journal.committed)
    await eventually("the space is free", () => budget.usedBytes < usedBytes * 0.7)
    expect(node.broker.sessions.get("historian")?.pending).toBe(3_000)
    expect(dropsOf(node)).toEqual(noDrops)
  })

  it("leave most of the store to a stream", async () => {
    const node = await start(`store.max_size = "4MiB"\nstreams.all.filters = ["t"]`)
    await abandon(node, "app", "t")
    await flood(await node.connect(5), 10_000, 500)
    const { budget, streams } = node.broker.services
    expect(streams.bytes / budget.limitBytes).toBeGreaterThan(0.45)
    expect(node.broker.sessions.get("app")?.pending).toBeGreaterThan(1_500)
  })

  it("with drop_newest stop growing before their oldest messages would give way", async () => {
    const node = await start(`store.max_size = "4MiB"\nqueue.when_full = "drop_newest"`)
    await abandon(node, "app", "t")
    await flood(await node.connect(5), 10_000, 500)
    expect(dropsOf(node).storeFull).toBe(0)
    await (await resume(node, "app")).receive("publish", { payload: "0".padEnd(500) })
  })
})

describe("a store that cannot see its disk", () => {
  /** Stores 3,000 messages. After a restart the store reports the `sums` of a larger queue. */
  const startWith = async (sums: Partial<StoredSession>) => {
    const engine = await Effect.runPromise(Effect.scoped(openMemory))
    const readSessions = (after: number, limit: number) =>
      Effect.map(engine.readSessions(after, limit), (all) => all.map((one) => ({ ...one, ...sums })))
    const node = await new DurableBroker(undefined, Effect.sync(() => engineWith(engine, { readSessions }))).start()
    onTestFinished(() => node.stop())
    await abandon(node, "reader", "t")
    await publishBurst(await node.connect(4), 1, 3_000)
    await node.restart()
    return node
  }

  it("drops the oldest message of a queue with a million", async () => {
    const node = await startWith({ pending: storedCapacity - 5 })
    await publishBurst(await node.connect(4), 1, 15, 3_000)
    expect(dropsOf(node)).toEqual({ queueFull: 10, storeFull: 0 })
    await receiveBurst(await resume(node, "reader"), 3_005, 10)
  })

  it("keeps the queues within a fixed budget", async () => {
    const node = await startWith({ pendingBytes: 10 * 2 ** 30 + 100 })
    await (await node.connect(4)).publish("state", "on", { qos: 1, retain: true })
    // The queue is just above the budget of 10 GiB. A round frees 1/32 of that.
    await eventually("the queue has given way", () => node.broker.sessions.get("reader")?.pending === 2_906)
    expect(dropsOf(node)).toEqual({ queueFull: 0, storeFull: 94 })
    await receiveBurst(await resume(node, "reader"), 2_906, 94)
  })
})

it.each(["reconnects", "is handed over"])("a long queue stays whole when its session %s", async (way) => {
  const cluster = new BrokerCluster((all) => ({ ...all, cluster: { ...all.cluster, suspicionTimeoutMillis: 60_000 } }))
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  await abandon(a, "reader", "t")
  await cluster.settled()
  await publishBurst(await a.connect(4), 1, 10_000)
  if (way === "is handed over") await Effect.runPromise(a.broker.clusteredNode?.leave([]) ?? Effect.die("no cluster"))
  await publishBurst(await b.connect(4), 1, 2_000, 10_000)
  await receiveBurst(await resume(b, "reader"), 12_000)
})
