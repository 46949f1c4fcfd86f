// History survives a leave and more workers, and readers learn of history that is gone.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { removeMember } from "../../../src/manage/cluster/handlers.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { blockKind } from "../../../src/broker/stream/log/records.ts"
import { Position } from "../../../src/broker/stream/reading/Position.ts"
import { forever } from "../../../src/broker/stream/streamFilter.ts"
import { BrokerCluster, type ClusteredBroker, until, withoutReplicas } from "../../cluster/BrokerCluster.ts"
import { payloads, publishInside, readAll, withStream } from "./reading.ts"

const mebibyte = 1024 * 1024
const day = 24 * 3_600_000

let cluster: BrokerCluster
afterEach(() => cluster.stop())
const start = (names: string, change = withStream()) => (cluster = new BrokerCluster(change)).start(...names.split(" "))

const streams = ({ broker }: ClusteredBroker) => broker.services.streams
const handOver = ({ broker }: ClusteredBroker) => broker.clusteredNode.leaving.handOvers.get("streams")
const held = (node: ClusteredBroker) => handOver(node).held()
/** Returns the reason of a failure. */
const move = (from: ClusteredBroker, ...to: Array<string>) =>
  Effect.runPromise(Effect.catch(handOver(from).move(() => to), ({ message }) => Effect.succeed(message)))
const leave = ({ broker }: ClusteredBroker) => Effect.runPromise(broker.clusteredNode.leave([]))
const committed = ({ broker: { services: { journal } } }: ClusteredBroker) =>
  Effect.runPromise(awaitBatch(journal, journal.barrier()))
const publish = async (node: ClusteredBroker, count: number, size = 0) => {
  const all = Array.from({ length: count }, (_, index) => `${node.name}${index}`)
  for (const one of all) publishInside(node.broker, "t/a", one.padEnd(size))
  await committed(node)
  return all
}
const restart = async (node: ClusteredBroker) => {
  await committed(node)
  await cluster.kill(node.name)
  return (await cluster.start(node.name))[0]
}
const letTimePass = (node: ClusteredBroker, millis: number) => {
  const { parts } = streams(node)
  const { steadyNow } = parts
  parts.steadyNow = () => steadyNow() + millis
  streams(node).onSecond()
}
/** Replaces the result of the parts that `isLost` selects. */
const loseResponses = ({ broker: { clusteredNode: { requests } } }: ClusteredBroker, isLost) => {
  const ask = requests.ask.bind(requests)
  requests.ask = async (kind, peer, request, options) => {
    const result = await ask(kind, peer, request, options)
    return kind.name === "stream log" && isLost(request.part) ? { error: "link down", reason: "lost" } : result
  }
}

describe("a hand-over of history", () => {
  it("gives readers each message once, whenever they read", async () => {
    const [a, b, c] = await start("a b c")
    const live = await a.connect(4)
    await live.subscribe("$s/latest/t/#", 1)
    const all = await publish(b, 4, 300_000)
    const options = { subject: { stream: "s", filter: "#" }, until: forever, owner: "user test" }
    const slow = streams(c).open({ ...options, position: new Position(0) })
    await Effect.runPromise(slow.next(1))
    const leaving = leave(b)
    do {
      const { losses, payloads } = await readAll(a.broker, "#")
      assert.deepStrictEqual([payloads.map((one) => one.trim()), losses], [all, []])
    } while (held(b) > 0)
    const { losses, messages, missing } = await Effect.runPromise(slow.next(10))
    assert.deepStrictEqual([messages.length, losses, missing, await leaving], [3, [], [], []])
    await until("b has left", () => !streams(a).sources.nodes.includes("b"))
    assert.deepInclude(await readAll(a.broker, "none"), { losses: [], missing: [] })
    await publish(c, 1)
    assert.deepStrictEqual((await payloads(live, 5)).map((one) => one.trim()), [...all, "c0"])
  })

  it("leaves one copy after lost responses and crashes", async () => {
    let [a, b] = await start("a b")
    const all = await publish(b, 3)
    loseResponses(b, (part) => part !== undefined)
    assert.include(await move(b, "a"), "lost")
    a = await restart(a)
    await committed(a)
    assert.isEmpty(await Effect.runPromise(a.broker.engine.readRecords(blockKind, "", 1)))
    loseResponses(b = await restart(b), () => held(a) > 0)
    assert.include(await move(b, "a"), "lost")
    assert.deepStrictEqual((await readAll(a.broker, "#", { _tag: "Last", count: 3 })).payloads, all)
    b = await restart(b)
    await until("one copy is left", () => held(a) + held(b) === 3)
    assert.deepInclude(await readAll(b.broker, "#"), { payloads: all, losses: [] })
  })

  it("needs space on the receiver, but not the stream, and keeps the age of the messages", async () => {
    const [a, b, c] = await start("a b c", (settings) => {
      const { node: { name }, store } = settings
      return name === "b"
        ? withStream()(settings)
        : { ...settings, store: { ...store, maxBytes: name === "a" ? mebibyte : 0 } }
    })
    await publish(b, 2, 500_000)
    assert.include(await move(b, "a"), "no space")
    letTimePass(c, 100 * day)
    await move(b, "a", "c")
    letTimePass(c, 6 * day)
    assert.deepStrictEqual([a, b, c].map(held), [0, 0, 2])
    letTimePass(c, 2 * day)
    assert.strictEqual(held(c), 0)
  })

  it("keeps the age of deleted messages, so only earlier readers are told", async () => {
    const [a, b] = await start("a b")
    await publish(b, 1)
    await Effect.runPromise(streams(b).clear("s"))
    await publish(b, 1)
    letTimePass(a, 100 * day)
    await move(b, "a")
    const { now, steadyNow } = streams(a).parts
    streams(a).local.parts.steadyNow = steadyNow
    streams(a).parts.now = () => now() + day
    const lossesAfter = async (millis: number) =>
      (await readAll(a.broker, "#", Object.assign(new Position(0), { beganAt: now() + day - millis }))).losses
    assert.deepStrictEqual([await lossesAfter(60_000), await lossesAfter(-1_000)], [["expired"], []])
  })

  it("exceeds max_bytes until new messages displace the old ones", async () => {
    const [first, b] = await start("a b", withStream({ maxBytes: mebibyte }))
    for (const node of [first, b]) await publish(node, 80, 10_000)
    await leave(b)
    await cluster.kill("b")
    const a = await restart(first)
    await publish(a, 1)
    streams(a).onSecond()
    assert.strictEqual(held(a), 161)
    await publish(a, 30, 10_000)
    assert.isAbove(held(a), 130)
    await publish(a, 60, 10_000)
    assert.isAtMost(streams(a).bytes, mebibyte)
  })
})

it("a worker uses the part of max_bytes that the others leave", async () => {
  const [one, two] = await start("n-1@h n-2@h", (settings) => ({
    ...withStream({ maxBytes: mebibyte })(settings),
    node: { ...settings.node, workers: 2, worker: Number(settings.node.name[2]) },
    cluster: { ...settings.cluster, peers: [settings.cluster.listen.replace("n-2@", "n-1@")] }
  }))
  await publish(one, 80, 10_000)
  assert.strictEqual(held(one), 80)
  await publish(two, 40, 10_000)
  await until("the node is within its limit", () => streams(one).bytes + streams(two).bytes <= mebibyte)
  assert.strictEqual(held(two), 40)
})

it("messages get the cluster's time, and older ones keep their age", async () => {
  const [a, b] = await start("a b")
  await publish(a, 1)
  b.broker.clusteredNode.time.follow(Date.now() + 120_000)
  await until("a follows", () => streams(a).parts.now() > Date.now() + 60_000)
  await publish(b, 1)
  const timestamp = streams(b).parts.now()
  await until("a is past the timestamp", () => streams(a).parts.now() > timestamp)
  const reader = await a.connect(4)
  await reader.subscribe("$s/1m..now/t/#", 1)
  assert.deepStrictEqual(await payloads(reader, 2), ["a0", "b0"])
  await cluster.kill("a")
  assert.isAbove(streams(await restart(b)).parts.now(), timestamp - 60_000)
})

describe("readers learn", () => {
  const startWithHistory = async () => {
    const [a, b] = await start("a b", (all) => withStream()(withoutReplicas(all)))
    const { position } = await readAll(a.broker, "#")
    await publish(b, 1)
    await cluster.kill("b")
    return { a, position }
  }

  it("of a removed node, also after a hand-over and a restart, until it returns", async () => {
    const { a: witness, position } = await startWithHistory()
    const live = await witness.connect(4)
    await live.subscribe("$s/earliest/t/#", 1)
    await until("b is dead", () => witness.broker.clusteredNode.membership.status("b") === "dead")
    await Effect.runPromise(removeMember(witness.broker.clusteredNode, "b"))
    assert.deepInclude(JSON.parse((await payloads(live, 1))[0]), { event: "damaged", cause: "gone", node: "b" })
    const [c] = await cluster.start("c")
    await leave(witness)
    await cluster.kill("a")
    await until("a has left", () => streams(c).sources.nodes.length === 1)
    const a = await restart(c)
    for (const losses of [["gone"], []]) assert.deepInclude(await readAll(a.broker, "#", position), { losses })
    assert.deepInclude(await readAll(a.broker, "#", { _tag: "Last", count: 1 }), { losses: ["gone"] })
    assert.deepInclude(await readAll(a.broker, "#", { _tag: "Since", since: Date.now() + 60_000 }), { losses: [] })
    await cluster.start("b")
    for (const from of [position, undefined]) {
      assert.deepInclude(await readAll(a.broker, "#", from), { payloads: ["b0"], losses: [] })
    }
  })

  it("of a node that returns with an empty disk", async () => {
    const a = await restart((await startWithHistory()).a)
    for (const file of ["store.sqlite", "store.sqlite-wal"]) {
      rmSync(join(cluster.folders.get("b"), file), { force: true })
    }
    const [b] = await cluster.start("b")
    for (const { broker } of [a, b]) assert.deepInclude(await readAll(broker, "#"), { losses: ["gone"], missing: [] })
  })

  it("of messages that have expired on a node that joined after them", async () => {
    const [a] = await start("a")
    const { position } = await readAll(a.broker, "#")
    const [b] = await cluster.start("b")
    await publish(b, 1)
    letTimePass(b, 8 * day)
    assert.deepInclude(await readAll(a.broker, "#", Position.parse(`${position}`)), { losses: ["expired"] })
    assert.deepInclude(await readAll(a.broker, "#"), { losses: [] })
  })
})
