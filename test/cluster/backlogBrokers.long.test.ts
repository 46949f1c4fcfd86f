// Whole brokers whose sessions are owned through PostgreSQL: node c returns, and a waiting client takes its session to
// node b at once. Node a has kept messages for it. BACKLOG=100000 runs the first test with so many, at full speed.
import { afterEach, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { Refusal } from "../../src/cluster/links/handshake.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"
import { killAndWait, subscribe } from "./deadMembers.ts"
import { numbered, publishAll, takeUntil } from "./streamsOfMessages.ts"

const backlog = Number(process.env["BACKLOG"] ?? 0)

let database: PostgresDatabase
let cluster: BrokerCluster
let serial = 0

const makeCluster = (name: string) =>
  new BrokerCluster((settings) => ({
    ...settings,
    store: { ...settings.store, engine: "postgres", url: database.url(`${name}_${settings.node.name}`) },
    queue: { ...settings.queue, capacity: 1_000_000 },
    cluster: { ...settings.cluster, name, ownership: "database", claimTimeoutMillis: 60_000, outboxMessages: 1_000_000 }
  }))

const keepForC = async (payloads: ReadonlyArray<string>) => {
  const nodes = await cluster.start("a", "b", "c")
  const [a, b, c] = nodes
  await until("the table is in use", () => nodes.every((node) => takeoverOf(node).ownership.hasBegun))
  await subscribe(c, "device", "t")
  await killAndWait(cluster, "c")
  const publisher = await a.connect(5)
  await publishAll(publisher, () => "t", payloads)
  return { a, b, publisher }
}

const takeoverOf = ({ broker }: ClusteredBroker) => broker.clusteredNode.takeover

/** The node sends one frame of messages to c in 200 ms. */
const slowDown = ({ broker: { clusteredNode: { links } } }: ClusteredBroker): void => {
  const [send, isCongested] = [links.send.bind(links), links.isCongested.bind(links)]
  let freeAt = 0
  links.isCongested = (peer) => isCongested(peer) || (peer === "c" && performance.now() < freeAt)
  links.send = (peer, kind, body) => {
    if (peer === "c" && kind === FrameKind.Messages) freeAt = performance.now() + 200
    return send(peer, kind, body)
  }
}

/** The node refuses links with c. Returns the function that ends this. */
const shutOut = ({ broker: { clusteredNode: { links } } }: ClusteredBroker) => {
  const { admits } = links.options
  links.options.admits = (name, version) => name === "c" ? Refusal.Full : admits(name, version)
  return () => void (links.options.admits = admits)
}

/** Returns when the client has its session on b, and a sends new messages there. */
const resume = async (a: ClusteredBroker, b: ClusteredBroker) => {
  const [device, c] = await Promise.all([b.durable("device"), cluster.startOne("c")])
  assert.isTrue(device.connack.sessionPresent)
  await until("a sends to b", () => a.remote.routes.table.match("t").nodes.includes(a.remote.routes.numberOf("b")))
  return { c, device }
}

const numbersOf = (payloads: ReadonlyArray<string>) => payloads.map((payload) => payload.replace(/^x+/, ""))

describe.skipIf(missingPostgres)("a session that leaves a node which has just returned", { timeout: 600_000 }, () => {
  beforeAll(() => void (database = PostgresDatabase.create()), 60_000)
  beforeEach(() => void (cluster = makeCluster(`test_${++serial}`)))
  afterEach(() => cluster.stop())

  it("gets a long backlog before newer messages", async () => {
    const kept = backlog > 0 ? numbered("x", backlog) : numbered("x".repeat(32_000), 40)
    const { a, b, publisher } = await keepForC(kept)
    if (backlog === 0) slowDown(a)
    const { device } = await resume(a, b)
    await publishAll(publisher, () => "t", ["newer"])
    await until("the move is over", () => takeoverOf(b).moving === 0)
    assert.deepStrictEqual(numbersOf(await takeUntil(device, "newer")), numbersOf([...kept, "newer"]))
    await device.expectNothing()
  })

  it("loses nothing if a member gets its link only after the move", async () => {
    const kept = numbered("m", 200)
    const { a, b, publisher } = await keepForC(kept)
    const letIn = shutOut(a)
    const { c, device } = await resume(a, b)
    await publishAll(publisher, () => "t", ["newer"])
    await until("the move is over", () => takeoverOf(b).moving === 0)
    letIn()
    await until("c has all", () => a.remote.forwarder.pendingFor("c").messages === 0)
    await until("the copy has ended", () => c.broker.sessions.departingCount + takeoverOf(c).departures.relaying === 0)
    await publishAll(publisher, () => "t", ["end"])
    const got = await takeUntil(device, "end")
    assert.sameMembers([...got], [...kept, "newer", "end"])
    assert.deepStrictEqual(got.filter((payload) => payload.startsWith("m")), kept)
  })
})
