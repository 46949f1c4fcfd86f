// Real nodes with default replication, under load. One is killed and its directory deleted, and no acknowledged message
// may be missing afterwards.
import { assert, describe, it } from "@effect/vitest"
import { rmSync } from "node:fs"
import { onTestFinished } from "vitest"
import { Publisher, Subscriber } from "../product/crash/clients.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { releaseOnly } from "../support/releaseCheck.ts"
import { enough } from "./ClusterRun.ts"
import { putToSleep, sendToAll, StoredNode } from "./StoredNode.ts"

const soon = ["--set", "cluster.suspicion_timeout=1s", "--set", "cluster.max_backoff=500ms"]
const patience = { patienceMillis: 90_000, pauseMillis: 100 }

/** Each machine gives its replicas to the next one by name, so the first holds those of the last. */
const machines = async (count: number, ...args: ReadonlyArray<string>) => {
  const first = await freePort(2 * count)
  const addresses = Array.from({ length: count }, (_, at) => `127.0.0.1:${first + 2 * at}`)
  const nodes: Array<StoredNode> = []
  for (const [at, own] of addresses.entries()) {
    const peers = addresses.filter((one) => one !== own).flatMap((one) => ["--cluster", one])
    const name = at === count - 1 ? "lost@test" : `${"abc"[at]}@test`
    nodes.push(
      await StoredNode.make("--node-name", name, "--cluster-listen", own, ...peers, ...soon, ...enough, ...args)
    )
  }
  onTestFinished(() => nodes.forEach((node) => node[Symbol.dispose]()))
  return nodes
}

const membersAt = async (node: StoredNode) =>
  JSON.parse((await node.run("ctl", "cluster", "status", "--json")).stdout).members

const hasReplicas = (node: StoredNode, members: number) =>
  eventually("all replicas are current", async () => {
    const states = (await membersAt(node)).map(({ replica }) => replica?.state)
    return states.length === members && states.every((state) => state === "current")
  }, patience)

/** The sessions are on the last node, and all but one are offline. Each running node has two publishers. */
const startLoad = async (nodes: ReadonlyArray<StoredNode>) => {
  const subscribers = Array.from({ length: 6 }, (_, at) => new Subscriber(`meter-${at}`))
  for (const subscriber of subscribers) {
    await subscriber.connect(nodes.at(-1).port)
    await subscriber.subscribe("load/#", 2)
    if (subscriber !== subscribers[0]) subscriber.client.drop()
  }
  const publishers: Array<Publisher> = []
  for (const [at, { port }] of nodes.entries()) {
    for (const qos of [1, 2] as const) {
      const publisher = new Publisher(`from-${at}-qos-${qos}`, qos)
      publishers.push(publisher)
      await publisher.connect(port)
    }
  }
  const sending = setInterval(() => publishers.forEach((one) => one.open < 20 && one.one()), 10)
  onTestFinished(() => clearInterval(sending))
  const flows = async (some = publishers) => {
    const wanted = some.map(({ acknowledged }) => acknowledged.size + 60)
    await eventually(
      "messages flow",
      () => some.every(({ acknowledged }, at) => acknowledged.size >= wanted[at]),
      patience
    )
  }
  await flows()
  const expectAll = async ({ port }: StoredNode) => {
    clearInterval(sending)
    const acknowledged = publishers.flatMap((one) => [...one.acknowledged])
    await Promise.all(subscribers.map(async (subscriber) => {
      await subscriber.connect(port)
      assert.isFalse(subscriber.sessionLost, subscriber.name)
      await subscriber.seen(acknowledged, 30_000)
      assert.deepStrictEqual(acknowledged.filter((payload) => !subscriber.received.has(payload)), [], subscriber.name)
      const twice = [...subscriber.received].filter(([payload, times]) => times > 1 && payload.includes("qos-2"))
      assert.deepStrictEqual(twice, [], subscriber.name)
      subscriber.client.drop()
    }))
    for (const { client } of publishers) client.drop()
  }
  return { expectAll, goesOn: () => flows(publishers.slice(0, 2)) }
}

const lose = async (node: StoredNode, witness: StoredNode) => {
  await node.kill()
  rmSync(node.data, { recursive: true })
  await eventually(
    "it is dead",
    async () => (await membersAt(witness)).every(({ name, status }) => !name.startsWith("lost") || status === "dead"),
    patience
  )
}

describe("a lost machine", { timeout: 240_000 }, () => {
  const play = async (count: number, workers: number, way: "removed" | "replaced") => {
    const nodes = await machines(count)
    const [lost, operator] = [nodes.at(-1), nodes.at(-2)]
    await Promise.all(nodes.map((node) => node.start(workers)))
    await hasReplicas(operator, count * workers)
    const load = await startLoad(nodes)
    await lose(lost, operator)
    await load.goesOn()
    if (way === "replaced") {
      await lost.start(workers)
      assert.include(lost.log, "waiting for the adoption of the former store")
    } else {
      const plan = await operator.succeeds("ctl", "cluster", "remove", "lost@test", "--dry-run")
      assert.lengthOf(
        plan.match(/^would adopt: lost\S+, on [ab]\S+\n {2}\d sessions?, \d+ queued .* \(current\)$/gm) ?? [],
        workers,
        plan
      )
      assert.match(
        await operator.succeeds("ctl", "cluster", "remove", "lost@test"),
        /These messages go to its sessions/
      )
    }
    await load.goesOn()
    await operator.linked((way === "replaced" ? count : count - 1) * workers)
    await load.expectAll(way === "replaced" ? lost : operator)
    assert.notMatch(await operator.succeeds("ctl", "alerts", "list"), /_lost|_kept|_adopted|member_down/)
  }

  it("of two loses nothing if it is removed", () => play(2, 1, "removed"))

  it.each(
    [
      [2, 1, "replaced"],
      [3, 1, "removed"],
      [3, 1, "replaced"],
      [2, 2, "removed"],
      [2, 2, "replaced"],
      [3, 2, "removed"]
    ] as const
  )("of %i with %i workers each loses nothing if it is %s", releaseOnly, play)

  it("loses nothing while its store is copied to a new holder", releaseOnly, async () => {
    const [a, b, lost] = await machines(3)
    await Promise.all([b.start(1), lost.start(1)])
    await hasReplicas(b, 2)
    await putToSleep(lost.port)
    for (let round = 0; round < 3; round++) await sendToAll(lost.port, "x".repeat(500_000))
    const load = await startLoad([b, lost])
    await a.start(1)
    await eventually("the snapshot", () => /copying the store.* holder=a@test/.test(lost.log), {
      ...patience,
      pauseMillis: 5
    })
    await lose(lost, b)
    assert.match(await a.succeeds("ctl", "cluster", "remove", "lost@test"), /\(current\)/)
    await load.expectAll(a)
  })

  it("loses nothing if the holder is killed during the adoption", releaseOnly, async () => {
    const [a, b, lost] = await machines(3)
    await Promise.all([a, b, lost].map((node) => node.start(1)))
    await hasReplicas(b, 3)
    const load = await startLoad([b, a, lost])
    await lose(lost, b)
    const holder =
      JSON.parse(await b.succeeds("ctl", "cluster", "remove", "lost@test", "--dry-run", "--json")).replicas[0].host
    const [host, other] = holder === "a@test" ? [a, b] : [b, a]
    const removal = other.run("ctl", "cluster", "remove", "lost@test")
    await eventually("a session moves", () => /handed over.*stand_in_for/.test(host.log), {
      ...patience,
      pauseMillis: 1
    })
    await host.kill()
    await host.start(1)
    await removal
    await other.linked(2)
    await load.expectAll(other)
  })

  it("without a replica has its sessions counted and named", releaseOnly, async () => {
    const [a, lost] = await machines(2, "--set", "cluster.replicate_store=false")
    await Promise.all([a.start(1), lost.start(1)])
    await a.linked(2)
    await putToSleep(lost.port)
    await sendToAll(a.port, "early")
    await lose(lost, a)
    const text = await a.succeeds("ctl", "cluster", "remove", "lost@test", "--deliver")
    assert.match(text, /^lost: 24 sessions, .*\n {2}device-0, device-1, .*, and 4 more/m)
  })

  it("that is restored from a backup keeps that backup, and its replica is set aside", releaseOnly, async () => {
    const [a, lost] = await machines(2)
    await Promise.all([a.start(1), lost.start(1)])
    await hasReplicas(a, 2)
    await lost.stop()
    const backup = `${lost.directory}/backup.sqlite`
    await lost.succeeds("store", "backup", backup)
    await lost.start(1)
    await putToSleep(lost.port)
    await hasReplicas(a, 2)
    await lost.stop()
    await lost.succeeds("store", "restore", backup)
    await lost.start(1)
    await eventually("the replica is set aside", () => a.log.includes("is set aside"), patience)
    assert.notInclude(a.log, "adopting")
  })
})
