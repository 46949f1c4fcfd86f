// The limits and times of connection records, deduplication windows and copied wills, which the runs of the simulator
// are too small to reach.
import { describe, expect, it } from "vitest"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { HybridClock } from "../../src/cluster/HybridClock.ts"
import { Machines } from "../../src/cluster/membership/Machines.ts"
import { ConnectionRecords } from "../../src/cluster/sessions/reconcile/ConnectionRecords.ts"
import { WillBackup } from "../../src/cluster/sessions/reconcile/WillBackup.ts"
import { WillCopies } from "../../src/cluster/sessions/reconcile/WillCopies.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { DedupWindow, DedupWindows } from "../../src/broker/session/move/DedupWindow.ts"
import { MemoryNetwork } from "./MemoryBus.ts"

const busOf = (network: MemoryNetwork, name: string) => {
  const bus = network.node(name)
  Object.assign(bus.self, { version: 2 })
  return bus
}

const journalOf = (rows: Map<string, Uint8Array>) => ({
  putRecordLazily: (_, key, value) => rows.set(key, value),
  deleteRecordLazily: (_, key) => rows.delete(key)
})

describe("ConnectionRecords", () => {
  const nodeOf = (network: MemoryNetwork, name: string, maxRecords = 100_000, keeps = false) => {
    const [bus, rows, counts] = [busOf(network, name), new Map(), new Counters()]
    const clock = new HybridClock(() => network.now)
    const quiet = { keepsTombstones: () => keeps, post: () => {}, onNews: () => {} }
    const records = new ConnectionRecords({
      bus,
      clock,
      counts,
      journal: journalOf(rows),
      maxRecords,
      rememberMillis: 60_000,
      ...quiet
    })
    bus.add(records)
    return { records, rows, counts }
  }

  it("reach a new peer in many frames after their author has died", () => {
    const network = new MemoryNetwork({ delayMillis: 1 })
    const [a, , c] = ["a", "b", "c"].map((name) => nodeOf(network, name))
    network.connect("a", "b")
    const clientIds = Array.from({ length: 12_000 }, (_, index) => `client-${index}`)
    for (const clientId of clientIds) a.records.record(clientId, { node: "a", token: 7 })
    network.advance(300)
    network.kill("a")
    network.connect("b", "c")
    network.advance(500)
    expect(clientIds.filter((clientId) => c.records.get(clientId).token !== 7)).toEqual([])
  })

  it("are limited in number and age, also in the store", () => {
    const network = new MemoryNetwork({ delayMillis: 1 })
    const { counts, records, rows } = nodeOf(network, "a", 2)
    for (const clientId of ["x", "y", "z"]) records.record(clientId, { endedBefore: 5 })
    network.advance(59_000)
    expect([[...rows.keys()], counts.cluster_facts_dropped_total]).toEqual([["y", "z"], 1])
    network.advance(2_000)
    expect([rows.size, records.get("z").endedBefore]).toEqual([0, 0])
  })

  it("do not age while a worker is absent", () => {
    const network = new MemoryNetwork({ delayMillis: 1 })
    const { records } = nodeOf(network, "a", 2, true)
    records.record("x", { endedBefore: 5 })
    network.advance(120_000)
    expect(records.get("x").endedBefore).toBe(5)
  })
})

describe("DedupWindow", () => {
  it("forget the oldest messages at their limit, and leave nothing behind", () => {
    const [rows, counts] = [new Map(), new Counters()]
    const windows = new DedupWindows(() => 0, 2, counts)
    const dedup = new DedupWindow({ before: [], blocks: [] }, 1, journalOf(rows), windows)
    const add = (sequence: number) => dedup.add({ node: "a", epoch: 1, sequence })
    dedup.save()
    expect([1, 255, 256, 1, 255, 512, 256].map(add)).toEqual([true, true, true, false, false, true, false])
    expect([counts.cluster_receipts_dropped_total, add(1)]).toEqual([1, true])
    dedup.end()
    expect([rows.size, windows.blocks]).toEqual([0, 0])
  })
})

describe("a new client with a will", () => {
  const connect = (isOwnWorker: boolean, result?: object) => {
    const network = new MemoryNetwork({ delayMillis: 1 })
    const [bus] = [busOf(network, "a"), busOf(network, "b")]
    const copies = new WillCopies({
      bus,
      sessions: { clientIds: () => [], get: () => undefined },
      requests: { send: (_kind, _peer, _request, done) => result && done(result) },
      now: () => network.now,
      post: () => {},
      machines: new Machines("a", isOwnWorker ? ["b"] : []),
      runsHere: () => false
    })
    bus.add(copies)
    network.connectAll()
    network.advance(200)
    const client = { network, waits: false }
    copies.willChanged("device")
    client.waits = copies.holdUntilCopied("device", () => client.waits = false)
    return client
  }

  it("does not wait for another worker of its node", () => {
    expect([connect(false).waits, connect(true).waits]).toEqual([true, false])
  })

  it("stops waiting when the last peer is gone", () => {
    const client = connect(false)
    client.network.advance(200)
    expect(client.waits).toBe(true)
    client.network.kill("b")
    client.network.advance(100)
    expect(client.waits).toBe(false)
  })
})

it("the backup node of a worker is on another machine, also if all names have one host", () => {
  const network = new MemoryNetwork({ delayMillis: 1 })
  const [self, ...workers] = Array.from({ length: 9 }, (_, index) => `n-${index + 1}@plant`)
  const bus = busOf(network, self)
  const will = { token: 1, packet: Buffer.from("last words"), by: "", isArmed: false, delayMillis: 0 }
  const lastFrames = new Map<string, Buffer>()
  for (const name of [...workers, "other@plant"]) {
    const receive = (_peer, _kind, body) => lastFrames.set(name, Buffer.from(body))
    busOf(network, name).add({ kinds: [FrameKind.Wills], receive })
  }
  bus.add(
    new WillCopies({
      bus,
      sessions: { clientIds: () => ["device"], get: () => ({ move: { willCopy: will } }) },
      requests: { send: (_kind, _peer, _request, done) => done({ response: undefined }) },
      post: () => {},
      machines: new Machines(self, workers),
      runsHere: () => false
    })
  )
  network.connectAll()
  network.advance(500)
  expect([...lastFrames].filter(([, frame]) => frame.includes("last words")).map(([name]) => name))
    .toEqual(["other@plant"])
})

describe("an inherited will", () => {
  it("goes to a backup node", () => {
    const network = new MemoryNetwork({ delayMillis: 1 })
    const [a, b] = [busOf(network, "a"), busOf(network, "b")]
    const copies = new WillCopies({
      bus: a,
      sessions: { clientIds: () => [], get: () => undefined },
      requests: { send: (_kind, _peer, _request, done) => done({ response: undefined }) },
      post: () => {},
      machines: new Machines("a"),
      runsHere: () => false
    })
    const will = { token: 1, packet: Buffer.from("last words"), by: "", isArmed: true, delayMillis: 0 }
    copies.inherited = {
      clientIds: () => [["device"].values()],
      copyOf: () => ({ ...will, owner: { name: "c", epoch: 1 } })
    }
    const frames: Array<Buffer> = []
    a.add(copies)
    b.add({ kinds: [FrameKind.Wills], receive: (_peer, _kind, body) => frames.push(Buffer.from(body)) })
    network.connectAll()
    network.advance(1_000)
    expect(frames.filter((frame) => frame.includes("last words"))).toHaveLength(1)
  })
})

describe("the backup node of a dead node", () => {
  const afterDeath = (absent: Set<string>) => {
    const network = new MemoryNetwork({ delayMillis: 1 })
    const [a, b] = [busOf(network, "a"), busOf(network, "b")]
    const will = { token: 1, packet: Buffer.from([0x30, 0xff]), by: "", isArmed: false, delayMillis: 0 }
    const wills = new Map([["plain", will], ["delayed", { ...will, delayMillis: 60_000 }], ["cancelled", will]])
    const copies = new WillCopies({
      bus: a,
      sessions: { clientIds: () => wills.keys(), get: (id) => ({ move: { willCopy: wills.get(id) } }) },
      post: () => {},
      machines: new Machines("a"),
      runsHere: () => false
    })
    const published: Array<string> = []
    const publish = (_, clientId, copy) => {
      expect(copy).toEqual(wills.get(clientId))
      published.push(clientId)
    }
    a.add(copies)
    b.add(
      new WillBackup({
        bus: b,
        members: { status: () => "dead" },
        machines: new Machines("b"),
        absences: { absent },
        copies: { inheritanceChanged: () => {}, willChanged: () => {} },
        requests: { serveAtOnce: () => {} },
        now: () => network.now,
        publish
      })
    )
    network.connectAll()
    network.advance(200)
    wills.delete("cancelled")
    copies.willChanged("cancelled")
    network.advance(200)
    network.kill("a")
    return (millis: number) => {
      network.advance(millis)
      return published.splice(0)
    }
  }

  it("publishes each will once, after the time to reconnect and after its delay", () => {
    expect([9_000, 2_000, 48_000, 2_000, 60_000].map(afterDeath(new Set(["a"])))).toEqual([[], ["plain"], [], [
      "delayed"
    ], []])
  })

  it("counts the workers of a lost node as one machine", () => {
    expect(afterDeath(new Set(["n-1@big", "n-2@big", "n-3@big"]))(11_000)).toEqual(["plain"])
  })

  it("waits while it sees less than half of the machines", () => {
    const absent = new Set(["a", "c"])
    const after = afterDeath(absent)
    expect(after(30_000)).toEqual([])
    absent.delete("c")
    expect(after(11_000)).toEqual(["plain"])
  })
})
