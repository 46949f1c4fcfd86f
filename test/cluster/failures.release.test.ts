// Failures and changes of a cluster of real processes under load, with the history checker. They take minutes, so only
// `make test-cluster` and `make release-check` run them.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { connectAsync } from "mqtt"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { Subscriber } from "../product/crash/clients.ts"
import { onlyIf } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { isReleaseCheck } from "../support/releaseCheck.ts"
import { ChaosRun, longWait, noWait } from "./ChaosRun.ts"
import { healed, isWhole, keptTheirSessions, seed, told } from "./chaosChecks.ts"
import type { ClusterNode } from "./ClusterNode.ts"
import { enough } from "./ClusterRun.ts"

class FailureRun extends ChaosRun {
  async hops(count: number): Promise<void> {
    for (let hop = 0; hop < count; hop++) await this.hop()
  }

  /** The clients of the node give up and connect to other nodes. */
  async desert(node: ClusterNode): Promise<void> {
    this.away.add(node.name)
    for (const { client, name } of this.clients) if (this.nodeOfClient.get(name) === node.name) client?.drop()
    await this.evacuate(node)
  }

  async freeze(node: ClusterNode, seconds: number): Promise<void> {
    this.tell(`freeze ${node.name}`)
    node.process.signal("SIGSTOP")
    await Promise.all([this.desert(node), pause(seconds * 1000).then(() => node.process.signal("SIGCONT"))])
    await eventually("the node is back", async () => {
      const { members } = JSON.parse((await node.ctlInProcess("cluster", "status", "--json")).stdout)
      return members.every(({ link, status }) => link !== "down" && status === "alive")
    })
    this.away.delete(node.name)
  }

  async movesEnded(node: ClusterNode): Promise<void> {
    await eventually("no session is moving", async () => {
      const { sessions } = JSON.parse((await node.ctlInProcess("cluster", "status", "--json")).stdout)
      return sessions.moving === 0
    })
  }

  /** The order is promised only if no move is interrupted and the publishers return to their nodes. */
  async powerFailure(): Promise<void> {
    for (const node of this.nodes) await this.movesEnded(node)
    for (const { name } of this.nodes) this.away.add(name)
    await Promise.all(this.nodes.map((node) => node.kill()))
    for (const node of [...this.nodes]) await this.start(node)
    for (const publisher of this.publishers) {
      await publisher.connect(this.nodes.find(({ name }) => name === this.nodeOfClient.get(publisher.name)).door)
    }
    for (const subscriber of this.subscribers) await this.move(subscriber)
  }

  async grow(name: string): Promise<void> {
    const node = await this.farm.start(name, ...enough, "--cluster", this.pick().address)
    for (const other of this.nodes) await node.linkedTo(other.name)
    this.nodes.push(node)
  }

  async shrink(node: ClusterNode): Promise<void> {
    this.away.add(node.name)
    const [{ code, stderr }] = await Promise.all([node.ctlInProcess("cluster", "leave"), this.evacuate(node)])
    assert.strictEqual(code, 0, stderr)
    await node.kill()
    this.nodes.splice(this.nodes.indexOf(node), 1)
  }
}

let run: FailureRun
afterEach(async (context) => {
  if (context.task.result?.state === "fail") await told(run)
  run?.close()
})

const secret = ["--set", "cluster.secret=the secret of this test"]

const begin = async (wait: ReadonlyArray<string> = []): Promise<void> => {
  run = new FailureRun(seed)
  run.farm.args = [...secret, ...wait, "--set", "cluster.outbox_messages=10000000", "--set", "cluster.outbox_size=4GiB"]
  await run.begin(3)
  run.run()
  await run.progress(50 + run.random(200))
}

describe(`failures under load, seed ${seed}`, onlyIf(isWhole || isReleaseCheck), () => {
  it.each([3, 10, 30])("a node is frozen for %i s, and its clients keep their sessions", async (seconds) => {
    await begin(seconds < 30 ? [] : longWait)
    await run.freeze(run.pick(), seconds)
    await run.hops(5)
    await healed(run, `a freeze of ${seconds} s`)
    keptTheirSessions(run)
  })

  it("a node is frozen, and its clients move away without a wait", async () => {
    await begin(noWait)
    await run.freeze(run.pick(), 15)
    await run.hops(5)
    await healed(run, "a freeze without a wait")
  })

  it("all nodes lose power", async () => {
    await begin()
    await run.hops(5)
    await run.powerFailure()
    await run.progress(200)
    await healed(run, "a power failure")
    keptTheirSessions(run)
  })

  it("a node returns with a wiped disk, and the sessions of other nodes lose nothing", async () => {
    await begin()
    const node = run.pick()
    await run.desert(node)
    await run.movesEnded(node)
    await run.kill(node)
    rmSync(join(run.farm.directory, node.name), { recursive: true })
    await run.start(node)
    await run.hops(5)
    await healed(run, "a wiped disk")
    keptTheirSessions(run)
  })

  it("the cluster grows to five nodes and shrinks to two", async () => {
    await begin()
    for (const name of ["n3@test", "n4@test"]) {
      await run.grow(name)
      await run.hops(5)
    }
    while (run.nodes.length > 2) {
      await run.shrink(run.pick())
      await run.hops(3)
    }
    await healed(run, "growing and shrinking")
    keptTheirSessions(run)
  })

  it("a shared group gets every message although the node of a member is killed", async () => {
    await begin(longWait)
    const members = run.nodes.map((_, index) => new Subscriber(`member-${index}`))
    for (const [index, member] of members.entries()) {
      await member.connect(run.node(index).door)
      await member.subscribe("$share/group/load/#", 1)
    }
    await eventually(
      "all nodes know the group",
      () => run.publishers.every(({ name }) => members.every(({ order }) => order.some((one) => one.startsWith(name))))
    )
    await run.settle()
    const acknowledged = () => run.publishers.flatMap((publisher) => [...publisher.acknowledged])
    const before = new Set(acknowledged())
    run.run()
    await run.progress(200)
    const index = run.random(members.length)
    await run.kill(run.node(index), async () => {
      await run.progress(200)
      await members[index].connect((await run.start(run.node(index))).door)
    })
    await run.settle()
    const owed = acknowledged().filter((payload) => !before.has(payload))
    assert.isAtLeast(owed.length, 400)
    await eventually("all have arrived", () => owed.every((one) => members.some(({ received }) => received.has(one))))
    keptTheirSessions(run)
    assert.isFalse(members[index].sessionLost)
  })

  it("devices that have moved stay online when their node returns, and lost ones go offline without it", async () => {
    await begin(noWait)
    const connect = ({ port }: ClusterNode, options = {}) =>
      connectAsync({ host: "127.0.0.1", port, protocolVersion: 5, reconnectPeriod: 0, ...options })
        .then((client) => client.on("error", () => {}))
    const online = async (clientId: string, node: ClusterNode) => {
      const will = { topic: `status/${clientId}`, payload: "offline", qos: 1, retain: true }
      const client = await connect(node, { clientId, will, clean: false, properties: { sessionExpiryInterval: 600 } })
      await client.publishAsync(will.topic, "online", { qos: 1, retain: true })
    }
    const watch = async (node: ClusterNode) => {
      const status = new Map<string, string>()
      const client = await connect(node)
      client.on("message", (topic, payload) => status.set(topic.slice("status/".length), String(payload)))
      await client.subscribeAsync("status/#", { qos: 1 })
      return status
    }
    const moved = Array.from({ length: 36 }, (_, index) => `device-${index}`)
    const node = run.pick()
    for (const clientId of ["lost", ...moved]) await online(clientId, node)
    await run.progress(500)
    await run.kill(node)
    await Promise.all(moved.map((clientId) => online(clientId, run.pick())))
    const seen = await watch(run.pick())
    await eventually("the will of the lost device", () => seen.get("lost") === "offline")
    const back = await run.start(node)
    await eventually(
      "only the session of the lost device is left",
      async () => JSON.parse((await back.ctlInProcess("status", "--json")).stdout).sessions === 1
    )
    for (const status of [seen, await watch(back)]) {
      await eventually("all have a status", () => status.size === 37 && status.get("lost") === "offline")
      assert.deepStrictEqual(moved.filter((clientId) => status.get(clientId) !== "online"), [])
    }
  })
})
