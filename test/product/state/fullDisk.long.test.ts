// Brokers on a real disk that fills: by their own messages, or by another program that takes each free byte.
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { spaceWarnings } from "../../../src/app/store/spaceWarnings.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { nodeStatus } from "../../../src/manage/node/nodeStatus.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { BrokerProcess } from "../e2e/support/BrokerProcess.ts"
import { onlyIf } from "../../support/applicable.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { canMount, SmallDisk } from "../../support/SmallDisk.ts"
import { TestClient } from "../../support/TestClient.ts"
import { publishMany, publishUntilRefused, receiveAll } from "./publishMany.ts"

const mebibyte = 1024 * 1024
const stream = `[streams.home]\nfilters = ["home/#"]\n`

const diskOf = (mebibytes: number): SmallDisk => {
  const disk = new SmallDisk(mebibytes * mebibyte)
  onTestFinished(() => disk.remove())
  return disk
}

const putToSleep = async (client: TestClient): Promise<void> => {
  await client.subscribe("q", 1)
  await client.disconnect()
}

/** The client "sleeper" has subscribed to "q". With a fixed `capacity` its queue does not give way. */
const start = async (dataDir: () => string | undefined, store: Partial<Settings["store"]> = {}, capacity = 1_000) => {
  const node = new DurableBroker((settings) => ({
    ...settings,
    queue: { ...settings.queue, capacity },
    streams: fromToml(stream)(settings).settings.streams,
    node: { ...settings.node, dataDir: dataDir() ?? settings.node.dataDir },
    store: { ...settings.store, retryIntervalMillis: 100, ...store }
  }))
  onTestFinished(() => node.stop())
  await node.start()
  await putToSleep(await node.durable(5, "sleeper"))
  return node
}

const untilHealth = (node: DurableBroker, ...reasons: ReadonlyArray<string>) =>
  eventually(`health: ${reasons.join()}`, () => nodeStatus(node.broker).health.reasons.join() === reasons.join())
const diskIsFull = "the store refuses new messages, because the disk is full"

describe("a small disk", onlyIf(canMount), () => {
  it.each([0, 3 * mebibyte])("history gives way down to a quarter, with store.max_size %i", async (maxBytes) => {
    const disk = diskOf(5)
    const node = await start(() => disk.directory, { maxBytes })
    const { budget, counters, streams } = node.broker.services
    const publisher = await node.connect(5)
    const history = Array.from({ length: 6 }, () => "x".repeat(10_000))
    for (let round = 0; round < 100; round++) await publishMany(publisher, "home/t", history)
    expect(counters.store_quota_reached_total).toBe(0)
    expect(streams.bytes / budget.limitBytes).toBeGreaterThan(0.6)
    const accepted = await publishUntilRefused(publisher, "q")
    expect(streams.bytes / budget.limitBytes).toSatisfy((part: number) => part > 0.24 && part < 0.33)
    await receiveAll(await node.durable(5, "sleeper"), accepted)
    await untilHealth(node)
    expect(counters.store_failures_total).toBe(0)
  })

  it("clients empty the store while another program takes each free byte, also after a restart", async () => {
    const disk = diskOf(20)
    const node = await start(() => disk.directory, {}, 0)
    const dying = await node.connect(5, { will: { topic: "will", payload: Buffer.from("gone"), retain: true } })
    const publisher = await node.connect(5)
    const before = await publishMany(publisher, "q", Array.from({ length: 200 }, (_, at) => `${at}`.padEnd(10_000)))
    disk.keepFull()
    const after = await publishUntilRefused(publisher, "q")
    await untilHealth(node, diskIsFull)
    dying.drop()
    await eventually("the will is retained", () => node.broker.services.retainer.get("will") !== undefined)
    await node.restart()
    for (let at = 0; at < 50; at++) await (await node.durable(5, `${at}`.padEnd(100, "x"))).disconnect()
    await receiveAll(await node.durable(5, "sleeper"), [...before, ...after])
    await untilHealth(node)
    expect(await publishMany(await node.connect(5), "q", ["again"])).toEqual(["again"])
    expect(node.broker.services.retainer.get("will")).toBeDefined()
    expect(node.broker.counters.store_failures_total).toBe(0)
  })

  it("a short queue stays protected over a restart, until it is small for the disk that is left", async () => {
    const disk = diskOf(20)
    const node = await start(() => disk.directory, {}, 0)
    const payloads = Array.from({ length: 200 }, (_, at) => `${at}`.padEnd(10_000))
    const before = await publishMany(await node.connect(5), "q", payloads)
    disk.fill()
    const after = await publishUntilRefused(await node.connect(5), "q")
    disk.free(1.75 * mebibyte)
    const { shareBytes } = node.broker.services.budget
    await node.restart()
    const later = await publishUntilRefused(await node.connect(5), "q")
    expect(later.length).toBeGreaterThan(0)
    expect(node.broker.services.budget.shareBytes).toBe(shareBytes)
    await receiveAll(await node.durable(5, "sleeper"), [...before, ...after, ...later])
    await eventually("the store has shrunk", () => node.broker.services.budget.usedBytes < 200_000)
    await node.restart()
    expect(node.broker.services.budget.shareBytes).toBeLessThan(shareBytes / 2)
  })

  it("a lower store.max_size ends that protection", async () => {
    const disk = diskOf(20)
    const store = { maxBytes: 0 }
    const node = await start(() => disk.directory, store, 0)
    await publishMany(await node.connect(5), "q", Array.from({ length: 600 }, () => "x".repeat(10_000)))
    store.maxBytes = 8 * mebibyte
    await node.restart()
    expect(node.broker.services.budget.shareBytes).toBe(2 * mebibyte)
  })

  it("a flood of new sessions leaves half of the reserve to the existing ones", async () => {
    const disk = diskOf(10)
    const node = await start(() => disk.directory)
    await publishMany(await node.connect(5), "q", ["kept"])
    disk.fill()
    const will = { topic: "will", payload: Buffer.alloc(10_000) }
    const flood = async () => {
      for (let at = 0; at < 200; at++) await node.durable(5, `new-${at}`, { will })
    }
    await expect(flood()).rejects.toThrow("151")
    await receiveAll(await node.durable(5, "sleeper"), ["kept"])
    expect(node.broker.counters.store_failures_total).toBe(0)
  })

  it("a due message waits while the reserve is low, and then has its whole effect", async () => {
    const disk = diskOf(10)
    const node = await start(() => disk.directory)
    const { counters, delayed, journal, retainer, streams } = node.broker.services
    const publisher = await node.connect(5)
    for (const seconds of [100, 1_000]) {
      await publisher.publish(`$delayed/${seconds}/home/${seconds}`, "on", { retain: true })
    }
    await publisher.publish("$delayed/2000/nobody", "x")
    await publishUntilRefused(publisher, "q")
    jumpClock(node.broker, 100_000)
    await eventually("the first one is due", () => retainer.get("home/100") !== undefined)
    expect(streams.find("home").totals).toMatchObject({ kept: 1, notKept: 0 })

    disk.fill()
    const will = { topic: "will", payload: Buffer.alloc(10_000) }
    for (let at = 0; !journal.admission.isReserveLow; at++) await node.durable(5, `new-${at}`, { will }).catch(() => {})
    jumpClock(node.broker, 900_000)
    await eventually("the second one is due", () => delayed.first?.topic === "nobody")
    expect([delayed.size, retainer.get("home/1000")]).toEqual([2, undefined])
    disk.free()
    await eventually("it is retained", () => retainer.get("home/1000") !== undefined)
    expect(streams.find("home").totals).toMatchObject({ kept: 2, notKept: 0 })
    expect(counters.delayed_dropped_total).toBe(0)
  })

  it("a store without a reserve starts on a full disk, and an idle broker notices new space", async () => {
    const disk = diskOf(5)
    let beforeStart = () => {}
    const node = await start(() => {
      beforeStart()
      return disk.directory
    })
    await publishMany(await node.connect(5), "q", ["kept"])
    beforeStart = () => {
      fs.rmSync(path.join(disk.directory, "store.sqlite.reserve"))
      disk.fill()
    }
    await node.restart()
    await (await node.connect(5)).ping()
    expect(nodeStatus(node.broker).health.ok).toBe(false)
    disk.free()
    await untilHealth(node)
    await eventually("backups can read", () => fs.existsSync(path.join(disk.directory, "store.sqlite-shm")))
    await receiveAll(await node.durable(5, "sleeper"), ["kept"])
  })

  it("workers start on a full disk and deliver their messages", async () => {
    const disk = diskOf(20)
    const startWorkers = async () => {
      const node = await BrokerProcess.start("node.workers = 2\nhttp.enabled = false", { data: disk.directory })
      onTestFinished(() => node.stop())
      return node
    }
    const connect = async ({ port }: BrokerProcess) =>
      (await TestClient.open(port, 4)).connect({ clientId: "sleeper", clean: false })
    const first = await startWorkers()
    const client = await connect(first)
    await client.subscribe("q", 1)
    client.send({ cmd: "publish", topic: "q", payload: "kept", qos: 1, messageId: 1, dup: false, retain: false })
    while ((await client.next()).cmd !== "puback") continue
    client.drop()
    await first.stop()
    disk.keepFull()
    await receiveAll(await connect(await startWorkers()), ["kept"])
    const status = BrokerProcess.run(["ctl", "status", "--json", "--data", disk.directory])
    onTestFinished(() => status.stop())
    await status.ended
    expect(JSON.parse(status.output).workers).toHaveLength(2)
  })

  it("limits that cannot fit get a warning", () => {
    const flags = { "node.data_dir": path.join(diskOf(20).directory, "not/yet") }
    const warnings = (toml: string) => spaceWarnings(fromToml(toml, flags)(defaultSettings).settings).join("\n")
    expect(warnings(stream)).toMatch(/^the streams .* but the disk has room/)
    expect(warnings(`store.max_size = "10MiB"\n${stream}`)).toMatch(/^the streams .* but store.max_size has room/)
    expect(warnings(`store.max_size = "10MiB"\n${stream}max_bytes = "8MiB"`)).toBe("")
    expect(warnings(`store.max_size = "10MiB"\nnode.workers = 2`)).toMatch(/^store.max_size .* for each worker/)
  })

  it("with a full volume of PostgreSQL the broker refuses, reports and recovers", async (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    const disk = diskOf(64)
    const server = PostgresServer.start()
    onTestFinished(() => server.stop())
    server.pause()
    execFileSync("mv", [path.join(server.directory, "data"), disk.directory])
    fs.symlinkSync(path.join(disk.directory, "data"), path.join(server.directory, "data"))
    server.resume()
    const node = await start(() => undefined, { engine: "postgres", url: server.url("emqttd") })
    const publisher = await node.connect(5)
    await publishMany(publisher, "q", ["before"])
    disk.fill()
    const accepted = await publishUntilRefused(publisher, "q")
    await untilHealth(node, "the store cannot write")
    expect(node.broker.services.journal.failing?.kind).toBe("full")
    disk.free()
    await untilHealth(node)
    await publishMany(publisher, "q", ["after"])
    await receiveAll(await node.durable(5, "sleeper"), ["before", ...accepted, "after"])
  })
})

it("a node refuses messages for the sessions of a full peer, which still retains", async () => {
  const cluster = new BrokerCluster((settings) => ({
    ...settings,
    queue: { ...settings.queue, capacity: 1_000 },
    store: { ...settings.store, maxBytes: mebibyte }
  }))
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  if (a === undefined || b === undefined) throw new Error("no node")
  await putToSleep(await b.durable("sleeper"))
  await cluster.settled()
  const publisher = await a.connect(5)
  const accepted = await publishUntilRefused(publisher, "q")
  await publisher.publish("state", "on", { qos: 1, retain: true })
  await eventually("the full node retains it", () => b.broker.services.retainer.get("state") !== undefined)
  await receiveAll(await b.durable("sleeper"), accepted)
  await eventually("a message is accepted", async () => (await publishMany(publisher, "q", ["again"])).length > 0)
})
