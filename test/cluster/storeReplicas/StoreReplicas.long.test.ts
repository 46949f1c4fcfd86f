import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { chooseHolder } from "../../../src/cluster/storeReplicas/chooseHolder.ts"
import { removeSecrets } from "../../../src/features/backups/removeSecrets.ts"
import { backlogKind } from "../../../src/store/replication/records.ts"
import { openSqliteReader } from "../../../src/store/sqlite/openReader.ts"
import { openSqlite } from "../../../src/store/sqlite/SqliteEngine.ts"
import { exportStore } from "../../../src/store/transfer/exportStore.ts"
import { Random } from "../../mqtt/generators.ts"
import { RandomBatches } from "../../store/modelBatches.ts"
import { changes, numbers, queued, session } from "../../store/rows.ts"
import { eventually } from "../../support/eventually.ts"
import { hasManySeeds } from "../../support/manySeeds.ts"
import { contentOf, type Member, ReplicaNetwork } from "./ReplicaNetwork.ts"

const run = Effect.runPromise

let network: ReplicaNetwork
beforeEach(() => void (network = new ReplicaNetwork()))
afterEach(() => network.end())

const messages = (first: number, count = 1, size = 64) => queued(numbers(count, first), () => [1], size)

const startPair = async (options = {}) => {
  const a = await network.start("a", options)
  await a.commit(changes({ sessions: [session(1)] }))
  const b = await network.start("b")
  await network.level(a, b)
  await network.level(b, a)
  // These store the names of the holders.
  await Promise.all([a.commit(), b.commit()])
  return [a, b]
}

/** Begins a commit, and returns when the own disk has it. */
const begin = async (owner: Member, batch) => {
  const { commit } = owner.log.position
  const result = { isDone: false, done: owner.commit(batch).then(() => void (result.isDone = true)) }
  await eventually("the own disk has it", () => owner.log.position.commit > commit, { pauseMillis: 1 })
  return result
}

const currencyOn = (member: Member, owner: string) =>
  member.replicas.replicas.find((one) => one.owner === owner)?.currency

const backlogOf = async ({ log }: Member) => (await run(log.engine.readRecords(backlogKind, "", 1_000))).length

describe("a commit", () => {
  it("counts only when the holder has it", async () => {
    const [a, b] = await startPair()
    network.links.stall("a", "b")
    const commit = await begin(a, messages(1))
    network.pass(900)
    await run(contentOf(a.log.engine))
    assert.isFalse(commit.isDone)
    network.links.resume("a", "b")
    await commit.done
    await network.compare(a, b)
    assert.strictEqual(await backlogOf(a), 0)
  })

  it("goes on alone after a second of silence, and the other members hear of that", async () => {
    const [a, b] = await startPair()
    const c = await network.start("c")
    network.links.stall("a", "b")
    const commit = await begin(a, messages(1))
    network.pass(1_200)
    await commit.done
    await a.commit(messages(2))
    assert.strictEqual(a.counters.cluster_replica_timeouts_total, 1)
    await eventually("c knows it", () => currencyOn(c, "a") === "behind")
    network.links.resume("a", "b")
    await network.level(a, b)
    await eventually("c knows it", () => currencyOn(c, "a") === "current")
    assert.strictEqual(a.snapshots, 1)
  })

  it("waits for longer than a second while a large batch makes progress", async () => {
    const [a, b] = await startPair()
    network.links.stall("a", "b")
    const commit = await begin(a, messages(1, 3, 1_000_000))
    for (let round = 0; round < 3; round++) {
      network.pass(700)
      network.links.resume("a", "b")
      // The holder acknowledges what it has got, and the owner sends more.
      network.links.congest("a", "b", true)
      network.pass(0)
      network.links.stall("a", "b")
      network.links.congest("a", "b", false)
    }
    assert.isFalse(commit.isDone)
    network.links.resume("a", "b")
    await commit.done
    assert.strictEqual(a.counters.cluster_replica_timeouts_total, 0)
    await network.compare(a, b)
  })
})

describe("a replica catches up without a snapshot", () => {
  it("after a restart of both members, and the backlog is deleted then", async () => {
    let [a, b] = await startPair()
    await network.stop("b")
    for (const number of numbers(30)) await a.commit(messages(number))
    await network.stop("a")
    a = await network.start("a")
    b = await network.start("b")
    await network.level(a, b)
    await network.level(b, a)
    assert.deepStrictEqual([a.snapshots, b.snapshots], [0, 0])
    await a.commit()
    assert.strictEqual(await backlogOf(a), 0)
  })

  it("after the owner was killed with a commit that the holder lacks", async () => {
    const [a, b] = await startPair()
    network.links.stall("a", "b")
    await begin(a, messages(1))
    await network.kill("a")
    const back = await network.start("a")
    await network.level(back, b)
    assert.deepInclude(await run(back.log.engine.stats), { deliveries: 1 })
    assert.strictEqual(back.snapshots, 0)
  })

  it("and a restarted owner waits for it from its first tick", async () => {
    const [, b] = await startPair()
    await network.stop("a")
    const a = await network.start("a", { isLinked: false })
    await eventually("it ticks", () => a.replicas.owner !== undefined)
    const commit = await begin(a, messages(1))
    await run(contentOf(a.log.engine))
    assert.isFalse(commit.isDone)
    network.links.connect("a", "b")
    await commit.done
    await network.compare(a, b)
  })
})

describe("a replica gets a new snapshot", () => {
  it("after a command has changed the stopped store", async () => {
    const [, b] = await startPair()
    await network.stop("a")
    const file = join(network.folders.get("a"), "store.sqlite")
    await run(Effect.scoped(Effect.flatMap(
      openSqlite({ file, durability: "process", log: () => {} }),
      (engine) => engine.commit(messages(1), engine.highest.committedAt)
    )))
    const a = await network.start("a")
    await network.level(a, b)
    assert.strictEqual(a.snapshots, 1)
    await eventually("the former replica is deleted", () => b.folders().length === 1)
    assert.isEmpty(b.folders("replicas-set-aside"))
  })

  it("if the backlog would take the room of messages", async () => {
    const [a] = await startPair({ maxBytes: 8 * 1024 * 1024 })
    await network.stop("b")
    for (const number of numbers(40)) {
      await a.commit(messages(number, 1, 200_000))
      await a.commit(changes({ deliveriesDone: [{ session: 1, sequence: number }] }))
      assert.isBelow(a.log.engine.usedBytes, 7 * 1024 * 1024)
    }
    await network.level(a, await network.start("b"))
    assert.strictEqual(a.snapshots, 2)
  })

  it("while the former one stays, also if the snapshot breaks off", async () => {
    const [a] = await startPair()
    await a.commit(messages(1, 5))
    await network.stop("b")
    await a.commit(messages(6, 40, 200_000))
    a.log.backlog.release(a.log.position.commit)
    let b = await network.start("b")
    a.replicas.onChange.listen(() => a.status.state === "copying" && network.links.stall("a", "b"))
    await eventually("the snapshot has begun", () => a.snapshots === 2)
    assert.lengthOf(b.folders(), 2)
    await network.kill("b")
    b = await network.start("b", { isLinked: false })
    assert.lengthOf(b.folders(), 1)
    assert.deepInclude(await run(b.replicas.holder.read("a", ({ stats }) => stats)), { deliveries: 5 })
    assert.strictEqual(currencyOn(b, "a"), "unproven")
  })
})

it("neither an export nor a backup without secrets has the backlog", async () => {
  const [a] = await startPair()
  await network.stop("b")
  const secret = (value) => changes({ records: [{ kind: "secret", key: "k", value }] })
  await a.commit(secret(Buffer.from("the former password")))
  await a.commit(secret(null))
  await network.stop("a")
  const file = join(a.folder, "store.sqlite")
  const kinds = []
  await run(Effect.scoped(Effect.flatMap(
    openSqliteReader(file),
    (reader) => exportStore(reader, (lines) => Effect.sync(() => kinds.push(...lines.flatMap(Object.keys))))
  )))
  assert.deepStrictEqual(kinds, ["emqttd_store", "session"])
  assert.isTrue(readFileSync(file).includes("the former password"))
  await removeSecrets(file, { kinds: [], redact: () => Promise.resolve(null) }, () => {})
  assert.isFalse(readFileSync(file).includes("the former password"))
})

describe("a replica with commits that its owner lacks is set aside", () => {
  const deliveriesSetAside = (holder: Member) => {
    const file = join(holder.folder, "replicas-set-aside", holder.folders("replicas-set-aside")[0], "store.sqlite")
    return run(Effect.scoped(Effect.flatMap(openSqliteReader(file), ({ stats }) => stats))).then((all) =>
      all.deliveries
    )
  }

  it("if the owner has an empty disk", async () => {
    const [a, b] = await startPair()
    await a.commit(messages(1, 3))
    await network.stop("a")
    network.folders.delete("a")
    await network.level(await network.start("a"), b)
    assert.strictEqual(await deliveriesSetAside(b), 3)
  })

  it("if the owner has an older disk, whose commits have reached the same numbers", async () => {
    const [a, b] = await startPair()
    const older = network.copyOf("a")
    await a.commit(messages(1, 3))
    await network.stop("a")
    network.folders.set("a", older)
    const back = await network.start("a", { isLinked: false })
    await eventually("it ticks", () => back.replicas.owner !== undefined)
    back.replicas.owner.linkDown("b")
    for (const number of numbers(4, 10)) await back.commit(messages(number))
    network.links.connect("a", "b")
    await network.level(back, b)
    assert.strictEqual(await deliveriesSetAside(b), 3)
  })
})

describe("the holder", () => {
  it("takes no commit after an adoption has sealed the replica, also after its restart", async () => {
    const [a, b] = await startPair()
    await a.commit(messages(1))
    await run(Effect.scoped(b.replicas.holder.take("a")))
    await a.commit(messages(2))
    await network.kill("b")
    const back = await network.start("b")
    await eventually("the offer is refused", () => /adopts/.test(a.replicas.owner.failures.get("b")?.reason))
    assert.isTrue(back.replicas.holder.list()[0].isSealed)
    assert.deepInclude(await run(back.replicas.holder.read("a", ({ stats }) => stats)), { deliveries: 1 })
  })

  it("gives the space back when its disk fills, and takes a replica again when it has room", async () => {
    const [a, b] = await startPair()
    b.freeBytes = 200 * 1024 * 1024
    network.pass(2_100)
    await eventually("the replica is deleted", () => b.folders().length === 0)
    await a.commit(messages(1))
    assert.strictEqual(a.status.state, "none")
    b.freeBytes = 2 ** 30
    network.pass(2_100)
    await network.level(a, b)
  })

  it("keeps the replica of an absent owner, whatever the time and the disk", async () => {
    const [, b] = await startPair()
    await network.stop("a")
    b.freeBytes = 0
    network.pass(3 * 60 * 60_000)
    await run(b.replicas.holder.read("a", ({ stats }) => stats))
    assert.strictEqual(currencyOn(b, "a"), "current")
  })

  it("deletes the replica when its owner switches replicas off, and gets a new one afterwards", async () => {
    const [a] = await startPair()
    await network.stop("b")
    await a.commit(messages(1))
    a.isEnabled = false
    const back = await network.start("b")
    await eventually("both are deleted", () => back.folders().length === 0 && a.folders().length === 0)
    await a.commit(messages(2))
    assert.strictEqual(await backlogOf(a), 0)
    a.isEnabled = true
    await network.level(a, back)
  })
})

describe("the holder changes", () => {
  it("after a join, and each commit has a replica meanwhile", async () => {
    const a = await network.start("a")
    await a.commit(changes({ sessions: [session(1)] }))
    const c = await network.start("c")
    await network.level(a, c)
    await a.commit(messages(1, 30, 200_000))
    const b = await network.start("b")
    await eventually("a has heard of b", () => a.replicas.reports.get("b") !== undefined)
    await network.level(b, c)
    await network.level(c, a)
    const states = new Set<string>()
    a.replicas.onChange.listen(() => states.add(a.status.state))
    network.pass(10_100)
    for (let number = 31; a.status.holder !== "b"; number++) await a.commit(messages(number))
    await network.level(a, b)
    assert.deepStrictEqual([...states], ["current"])
    await eventually("c has deleted its replica of a", () => !c.holds().includes("a"))
  })

  it("after it has been absent for 30 s, and it deletes its outdated replica when it returns", async () => {
    const [a] = await startPair()
    const c = await network.start("c")
    await network.level(c, a)
    await network.stop("b")
    await a.commit(messages(1))
    network.pass(29_000)
    assert.deepInclude(a.status, { state: "absent", successor: "" })
    network.pass(1_100)
    await network.level(a, c)
    const b = await network.start("b")
    await eventually("b has deleted it", () => !b.holds().includes("a"))
    assert.isEmpty(b.folders("replicas-set-aside"))
  })

  it("at once if it leaves", async () => {
    const [a, b] = await startPair()
    const c = await network.start("c")
    b.refusal = "it leaves the cluster"
    await network.level(a, c)
  })
})

describe("chooseHolder", () => {
  const candidates = (...names) => names.map((name) => ({ name, machine: name[0], isOnSameHost: name.endsWith("!") }))

  it("takes the next machine of the ring, and spreads workers over its workers", () => {
    const all = candidates("c1", "a1", "a2", "b2", "b1")
    const holders = [["a", 0], ["a", 1], ["a", 2], ["b", 1], ["c", 0]]
      .map(([machine, worker]) => chooseHolder({ machine, worker }, all))
    assert.deepStrictEqual(holders, ["b1", "b2", "b1", "c1", "a1"])
  })

  it("never takes a worker of the own machine, and a node on the same host only if there is no other", () => {
    const owner = { machine: "a", worker: 0 }
    assert.isUndefined(chooseHolder(owner, candidates("a2")))
    assert.strictEqual(chooseHolder(owner, candidates("b!", "c")), "c")
    assert.strictEqual(chooseHolder(owner, candidates("b!")), "b!")
  })
})

it.each(numbers(hasManySeeds ? 20 : 1))(
  "random commits, restarts and broken links leave equal stores, seed %i",
  async (seed) => {
    const random = new Random(seed)
    const batches = new RandomBatches(random)
    let [a, b] = [await network.start("a"), await network.start("b")]
    await network.level(a, b)
    for (let step = 0; step < 50; step++) {
      const content = await run(contentOf(a.log.engine))
      const fault = random.one(["none", "none", "none", "link", "owner", "holder", "level"])
      if (fault !== "none" && fault !== "level") network.links.stall("a", "b")
      const commit = await begin(a, batches.next(content, step))
      if (fault === "owner") {
        await network.kill("a")
        a = await network.start("a")
        batches.restart(await run(contentOf(a.log.engine)))
        continue
      }
      if (fault === "holder") await network.stop("b")
      if (fault === "link") network.links.disconnect("a", "b")
      if (fault === "holder" || fault === "link") a.replicas.owner?.linkDown("b")
      else network.links.connect("a", "b")
      await commit.done
      if (fault === "holder") b = await network.start("b")
      if (fault === "level") await network.level(a, b)
    }
    network.links.connect("a", "b")
    await network.level(a, b)
    assert.isEmpty(b.folders("replicas-set-aside"))
  }
)
