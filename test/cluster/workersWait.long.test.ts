// The workers of a node keep the promises of one process while one of them is late, dead or frozen. Real processes.
import { assert, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import { connect } from "node:net"
import { join } from "node:path"
import type { EmqttdProcess } from "../cli/EmqttdProcess.ts"
import { onlyIf } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { type ConnectOptions, TestClient } from "../support/TestClient.ts"
import { socketWire } from "../support/Wire.ts"
import { connectDevice, devices, putToSleep, sendToAll, StoredNode, wakeAll } from "./StoredNode.ts"

const durable = { clean: false, properties: { sessionExpiryInterval: 10_000 } }
const serverUnavailable = 0x88

/** Two workers. Only the first one has the listener on a Unix socket. */
class Machine implements Disposable {
  readonly node: StoredNode
  parent: EmqttdProcess

  private constructor(node: StoredNode) {
    this.node = node
    this.parent = node.launch(2)
  }

  static async start(...settings: ReadonlyArray<string>): Promise<Machine> {
    const node = await StoredNode.make()
    const local = ["listeners.local.type=tcp", `listeners.local.address=unix:${join(node.directory, "mqtt.sock")}`]
    node.args = [...local, "access.anonymous=anywhere", ...settings].flatMap((one) => ["--set", one])
    const machine = new Machine(node)
    await machine.parent.told(/all workers are ready/)
    return machine
  }

  async signal(worker: number, signal: NodeJS.Signals): Promise<void> {
    const { pid } = this.parent
    const find = () =>
      fs.readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean)
        .find((child) => fs.readFileSync(`/proc/${child}/cmdline`, "utf8").includes(`node.worker=${worker}`))
    await eventually(`worker ${worker} runs`, () => find() !== undefined)
    process.kill(Number(find()), signal)
  }

  ready(worker: number, times: number): Promise<unknown> {
    return this.parent.told(new RegExp(`(?:is ready" worker=${worker}[^]*){${times}}`))
  }

  /** The parent is frozen first, so that it starts no worker again. */
  async cutPower(): Promise<void> {
    this.parent.signal("SIGSTOP")
    for (const worker of [1, 2]) await this.signal(worker, "SIGKILL")
    await this.node.stop("SIGKILL")
  }

  /** Kills the second worker. It cannot start until the returned function is called. */
  async breakSecond(): Promise<() => void> {
    const folder = join(this.node.data, "worker-2")
    this.parent.signal("SIGSTOP")
    await this.signal(2, "SIGKILL")
    fs.renameSync(folder, `${folder}.away`)
    fs.writeFileSync(folder, "")
    this.parent.signal("SIGCONT")
    await this.parent.told(/cluster: member is dead/)
    return () => {
      fs.rmSync(folder)
      fs.renameSync(`${folder}.away`, folder)
    }
  }

  async atFirst(options: ConnectOptions) {
    const path = join(this.node.directory, "mqtt.sock")
    const client = await TestClient.over((events) => socketWire(connect(path), events), 5)
    client.sendConnect(options)
    return { client, ...await client.receive("connack") }
  }

  /** Each device tries the first worker once. Returns those that are refused. */
  async expectNoNewSession(): Promise<ReadonlyArray<string>> {
    const responses = await Promise.all(devices.map(async (clientId) => {
      const { client, reasonCode, sessionPresent } = await this.atFirst({ clientId, ...durable })
      client.drop()
      return reasonCode === serverUnavailable ? "unavailable" : `present ${sessionPresent}`
    }))
    assert.includeMembers(["present true", "unavailable"], [...new Set(responses)])
    assert.include(responses, "unavailable")
    return devices.filter((_, at) => responses[at] === "unavailable")
  }

  [Symbol.dispose](): void {
    this.node[Symbol.dispose]()
  }
}

describe("the workers of a node", onlyIf(process.platform === "linux"), () => {
  it("accept clients after a power cut only when all have read their stores", async () => {
    using machine = await Machine.start()
    const { node } = machine
    await putToSleep(node.port)
    await sendToAll(node.port, "first")
    // Only the store of the second worker gets these retained messages.
    const publishers = await Promise.all(devices.map(async () => (await TestClient.open(node.port, 5)).connect()))
    await machine.signal(1, "SIGSTOP")
    await Promise.any(publishers.map((one) => one.publish("state", "latest", { qos: 1, retain: true })))
    await machine.cutPower()

    machine.parent = node.launch(2)
    await machine.signal(2, "SIGSTOP")
    await machine.parent.told(/waiting for other workers to start".* workers=2/)
    assert.notMatch(node.log, /is ready|cluster: listening/)
    await machine.signal(2, "SIGCONT")
    await machine.ready(1, 1)
    const { client } = await machine.atFirst({})
    await client.subscribe("state")
    await client.receive("publish", { payload: "latest", retain: true })
    await wakeAll(node.port, ["first"])
  })

  it("wait for one that cannot start, keep its messages through their own restart, and say so", async () => {
    using machine = await Machine.start("cluster.restart_timeout=0s", "cluster.claim_timeout=1s")
    const { node } = machine
    await putToSleep(node.port)
    const repair = await machine.breakSecond()
    await machine.expectNoNewSession()
    assert.match(
      (await node.run("ctl", "alerts", "list")).stdout,
      /^ +emqttd-2@\S+ +since .* This worker does not run/m
    )
    await sendToAll(node.port, "first")
    await machine.signal(1, "SIGKILL")
    await machine.ready(1, 2)
    await machine.expectNoNewSession()
    await sendToAll(node.port, "second")
    repair()
    await machine.ready(2, 2)
    await wakeAll(node.port, ["first", "second"])
  })

  it("stop waiting for one that the operator has removed", async () => {
    using machine = await Machine.start("node.name=n@test")
    await machine.breakSecond()
    await machine.node.succeeds("ctl", "cluster", "remove", "n-2@test")
    assert.deepInclude(await machine.atFirst({ clientId: "new", ...durable }), { reasonCode: 0 })
  })

  it("do not adopt each other", async (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    const store = ["store.engine=postgres", `store.url=${PostgresDatabase.create().url("node")}`]
    using machine = await Machine.start(...store, "cluster.adopt_after=0s", "cluster.claim_timeout=2s")
    await putToSleep(machine.node.port)
    await machine.breakSecond()
    await machine.expectNoNewSession()
    assert.notMatch(machine.node.log, /adopt/)
  })

  it("report one that the database lets them adopt, until it runs again", async (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    const store = ["store.engine=postgres", `store.url=${PostgresDatabase.create().url("node")}`]
    const cluster = ["cluster.ownership=database", `cluster.listen=127.0.0.1:${await freePort(2)}`]
    using machine = await Machine.start("node.name=n@test", ...store, ...cluster)
    const alerts = async () => (await machine.node.run("ctl", "alerts", "list")).stdout
    const repair = await machine.breakSecond()
    await machine.parent.told(/cluster: member adopted/)
    assert.match(await alerts(), /member_down[^]*n-2@test[^]*one worker less/)
    repair()
    await machine.ready(2, 2)
    await eventually("the alert has ended", async () => !(await alerts()).includes("member_down"), { pauseMillis: 500 })
  })

  it("wait for a frozen one that still has its link", async () => {
    const times = ["suspicion_timeout=5m", "heartbeat_interval=1m", "claim_timeout=1s", "takeover_timeout=1s"]
    using machine = await Machine.start(...times.map((one) => `cluster.${one}`))
    await putToSleep(machine.node.port)
    await machine.signal(2, "SIGSTOP")
    await machine.expectNoNewSession()
    await machine.signal(2, "SIGCONT")
    for (const device of devices) {
      await eventually(`${device} is served`, async () => {
        const { client, reasonCode, sessionPresent } = await connectDevice(machine.node.port, device)
        client.drop()
        assert.isTrue(sessionPresent || reasonCode === serverUnavailable, device)
        return sessionPresent
      })
    }
  })

  it("store a clean start before its CONNACK, if the session may be on an absent one", async () => {
    using machine = await Machine.start("store.gather=1m", "cluster.claim_timeout=1s")
    const { node } = machine
    await putToSleep(node.port)
    const repair = await machine.breakSecond()
    const [clientId] = await machine.expectNoNewSession()
    assert.deepInclude(await machine.atFirst({ clientId, clean: true }), { reasonCode: 0 })
    await machine.signal(1, "SIGKILL")
    repair()
    await Promise.all([machine.ready(1, 2), machine.ready(2, 2)])
    assert.deepInclude(await connectDevice(node.port, clientId), { reasonCode: 0, sessionPresent: false })
  })
})
