// `emqttd --workers N`: several processes that are one broker. The real program, started and stopped as a user would.
import { afterEach, describe, expect, it, onTestFinished } from "vitest"
import * as fs from "node:fs"
import * as net from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { once } from "node:events"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { nodeOfWorker, workersError, workerSettings } from "../../src/config/workerSettings.ts"
import { onlyIf } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { signal } from "../support/signal.ts"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"
import { runInProcess } from "./runInProcess.ts"
import { isAlive, until, WorkerNode } from "./WorkerNode.ts"

let node: WorkerNode | undefined
let directory = ""
afterEach(() => {
  node?.close()
  fs.rmSync(directory, { recursive: true, force: true })
})

const start = async (...args: ReadonlyArray<string>): Promise<WorkerNode> => (node = await WorkerNode.start(...args))

describe("the settings of a worker", () => {
  const settings = (worker: number, change: Partial<Settings["cluster"]> = {}): Settings =>
    workerSettings({
      ...defaultSettings,
      node: { ...defaultSettings.node, name: "n@host", dataDir: "data", workers: 3, worker },
      cluster: { ...defaultSettings.cluster, ...change }
    })

  it("a name, a directory and a socket of its own, and the sockets of the others; the first keeps the data directory", () => {
    expect(settings(1).node).toMatchObject({ name: "n-1@host", dataDir: "data" })
    expect(settings(3).node).toMatchObject({ name: "n-3@host", dataDir: "data/worker-3" })
    expect(settings(2).cluster.listen).toBe("unix:data/worker-2/cluster.sock")
    expect(settings(2).cluster.peers).toEqual(["unix:data/cluster.sock", "unix:data/worker-3/cluster.sock"])
  })

  it("in a cluster on the network each has the port after the one before", () => {
    const { listen, peers } = settings(2, { listen: "10.0.0.1:5000", peers: ["10.0.0.2:5000"] }).cluster
    expect(listen).toBe("10.0.0.1:5001")
    expect(peers).toEqual(["10.0.0.2:5000", "10.0.0.1:5000", "10.0.0.1:5002"])
    const everywhere = settings(3, { peers: ["10.0.0.2"], secretFile: "secret", advertise: "203.0.113.1:4370" })
    expect(everywhere.cluster).toMatchObject({ listen: "0.0.0.0:4372", advertise: "203.0.113.1:4372" })
    expect(everywhere.cluster.peers).toEqual(["10.0.0.2", "127.0.0.1:4370", "127.0.0.1:4371"])
  })

  it("without a name of its own it has one of its machine's address, so that those of two machines differ", () => {
    const named = (listen: string, name = "emqttd@127.0.0.1") =>
      workerSettings({
        ...defaultSettings,
        node: { ...defaultSettings.node, name, workers: 2, worker: 2 },
        cluster: { ...defaultSettings.cluster, listen }
      }).node.name
    expect([named("10.0.0.1:4370"), named("10.0.0.2:5000"), named("")]).toEqual([
      "emqttd-2@10.0.0.1",
      "emqttd-2@10.0.0.2:5000",
      "emqttd-2@127.0.0.1"
    ])
    expect(named("10.0.0.1:4370", "n@host")).toBe("n-2@host")
    expect([nodeOfWorker("emqttd-2@10.0.0.1"), nodeOfWorker("n@host")]).toEqual(["emqttd@10.0.0.1", undefined])
  })

  it("a port that the system chooses cannot be shared", () => {
    const listeners = defaultSettings.listeners.map((one) => ({ ...one, port: 0 }))
    expect(workersError({ ...defaultSettings, listeners })).toMatch(/listeners\.tcp\.port = 0/)
    expect(workersError(defaultSettings)).toBeUndefined()
    const error = (listen: string) =>
      workersError({
        ...defaultSettings,
        node: { ...defaultSettings.node, workers: 4 },
        cluster: { ...defaultSettings.cluster, listen }
      })
    expect(error("127.0.0.1:0")).toMatch(/cluster\.listen port 0/)
    expect(error("127.0.0.1:65533")).toMatch(/cluster\.listen port 65533/)
    expect(error("127.0.0.1:65532")).toBeUndefined()
  })
})

describe("workers", () => {
  it("are one broker: messages cross, ctl shows all of it, SIGTERM ends all of them with exit code 0", async () => {
    const node = await start()
    const all = await node.spread()
    for (const client of all) await client.subscribe("t", 1)
    const writer = await node.connect("writer")
    // A subscription is known to the other worker once a message has come by it.
    const missing = new Set(all)
    for (let round = 0; missing.size > 0; round++) {
      await writer.publish("t", `${round}`, { qos: 1 })
      for (const client of [...missing]) {
        client.send({ cmd: "pingreq" })
        for (let packet = await client.next(); packet.cmd !== "pingresp"; packet = await client.next()) {
          if (packet.cmd !== "publish") continue
          missing.delete(client)
          client.send({ cmd: "puback", messageId: packet.messageId ?? 0 })
        }
      }
    }
    const list = await node.ctl("clients", "list")
    for (const client of all) expect(list.stdout).toContain(client.clientId)
    expect((await node.ctlInProcess("clients", "kick", all.at(-1)?.clientId ?? "")).code).toBe(0)
    expect(await node.ctlInProcess("clients", "kick", "nobody")).toMatchObject({ code: 1 })
    const joined = await node.ctl("cluster", "join", "127.0.0.1:4370")
    expect(joined.code).toBe(1)
    expect(joined.stderr).toMatch(/a cluster on the network needs cluster\.listen/)
    expect(joined.stderr.trimEnd().split("\n"), "both workers refuse, and ctl says it once").toHaveLength(1)
    expect((await node.ctl("status")).stdout).toMatch(/WORKER +NODE +PROCESS/)
    const pids = (await node.status()).workers.map((one) => one.process)
    node.process.signal("SIGTERM")
    expect((await node.process.ended).code).toBe(0)
    expect(pids.filter(isAlive)).toEqual([])
    expect(fs.existsSync(path.join(node.directory, "workers"))).toBe(false)
  })

  it("ctl sessions delete takes the sessions of all of them", async () => {
    const node = await start()
    for (let number = 0; number < 16; number++) await node.durable(`app-${number}`)
    expect((await node.ctlInProcess("sessions", "delete", "--prefix", "app-")).stdout).toContain(
      "deleted sessions: 16,"
    )
    expect(JSON.parse((await node.ctlInProcess("sessions", "list", "--json")).stdout).total).toBe(0)
  })

  it("--kick sends the clients of a user away from all of them", async () => {
    const node = await start("--set", "authentication.links=users")
    const data = ["--data", node.directory]
    const added = await run(["ctl", "users", "add", "bob", ...data], { input: "sesame\n" })
    expect(added).toMatchObject({ code: 0, stdout: "added: bob\n" })
    const second = ["--socket", path.join(node.directory, "worker-2", "emqttd.sock")]
    await until(async () => (await runInProcess(["ctl", "users", "list", ...second])).stdout.includes("bob"))
    const all = await node.spread((id) => node.connect(id, { username: "bob", password: Buffer.from("sesame") }))
    const changed = await run(["ctl", "users", "password", "bob", "--kick", ...data], { input: "open\n" })
    expect(changed).toMatchObject({ code: 0, stdout: "password changed: bob\n" })
    for (const client of all) await client.receive("disconnect", { reasonCode: 0x98 })
    const again = await node.spread((id) => node.connect(id, { username: "bob", password: Buffer.from("open") }))
    expect(await node.ctlInProcess("users", "delete", "bob", "--kick")).toMatchObject({
      code: 0,
      stdout: `deleted: bob\ndisconnects ${again.length} clients that may not connect any more\n`
    })
    for (const client of again) await client.receive("disconnect", { reasonCode: 0x98 })
    expect(await node.ctlInProcess("users", "delete", "bob", "--kick")).toMatchObject({ code: 1 })
  })

  it("one that is killed is started again, and costs the clients of the other nothing", async () => {
    const node = await start()
    await node.spread()
    const [, second] = (await node.status()).workers
    if (second === undefined) throw new Error("no second worker")
    process.kill(second.process, "SIGKILL")
    await node.process.told(/worker ended and will be restarted" worker=2 signal=SIGKILL/)
    await node.process.told(/is ready" worker=2[^]*is ready" worker=2/)
    const { workers } = await node.status()
    expect(workers[1]?.process).not.toBe(second.process)
    expect(workers[0]?.connections).toBeGreaterThan(0)
  })

  it("one that crashes again and again gets one line, and then summaries", async () => {
    const node = await start("--set", "log.repeat_interval=1h")
    for (let starts = 2; starts <= 3; starts++) {
      process.kill((await node.status()).workers[1]?.process ?? NaN, "SIGKILL")
      await node.process.told(new RegExp(`(?:is ready" worker=2[^]*){${starts}}`))
    }
    expect(node.process.stderr.match(/worker ended/g)).toHaveLength(1)
    node.process.signal("SIGTERM")
    await node.process.told(/worker ended and will be restarted" worker=2 .* times=1/)
  })

  it("a trace names one that is killed, and goes on with the other", async () => {
    const node = await start()
    const [, second] = (await node.status()).workers
    if (second === undefined) throw new Error("no second worker")
    const trace = new EmqttdProcess(["ctl", "trace", "client", "c", "--data", node.directory])
    onTestFinished(() => trace.kill())
    await until(() => trace.stdout.match(/following client c/g)?.length === 2)
    process.kill(second.process, "SIGKILL")
    await eventually("the trace names the worker", () => trace.stdout.includes("the trace has ended on worker 2"))
    node.process.signal("SIGTERM")
    expect((await trace.ended).code).toBe(0)
  })

  it("while one is away ctl responds for the others and names it; when the parent is killed they end", async () => {
    const node = await start()
    const clients = await node.spread()
    const pids = (await node.status()).workers.map((one) => one.process)
    for (const away of [1, 2]) {
      const folder = away === 1 ? node.directory : path.join(node.directory, `worker-${away}`)
      fs.renameSync(path.join(folder, "emqttd.sock"), path.join(folder, "away"))
      const reason = new RegExp(
        `^emqttd: worker ${away} of the node does not respond on .*\\. It is starting, or restarting`
      )
      const status = await node.ctlInProcess("status")
      expect(status).toMatchObject({ code: 0 })
      expect(status.stderr).toMatch(reason)
      expect(status.stdout).toMatch(/^health +degraded\n +No response from 1 member$/m)
      expect(status.stdout).toMatch(new RegExp(`^${away} +does not respond `, "m"))
      // What all have alike any of them says; what all have to do wants all.
      expect(await node.ctlInProcess("bans", "list")).toMatchObject({ code: 0, stderr: "" })
      if (away === 2) {
        const { missing, workers } = await node.status()
        expect(missing).toMatchObject([{ worker: away }])
        expect(workers).toMatchObject([{ worker: 3 - away }])
        const list = await node.ctlInProcess("clients", "list", "--json")
        expect(list.stderr).toMatch(reason)
        const there = JSON.parse(list.stdout).clients.length
        expect(there).toBeGreaterThan(0)
        expect(there).toBeLessThan(clients.length)
        await run(["ctl", "users", "add", "bob", "--data", node.directory], { input: "sesame\n" })
        const kicked = await node.ctlInProcess("users", "delete", "bob", "--kick")
        expect(kicked.code).toBe(0)
        expect(kicked.stderr).toMatch(reason)
        expect(await node.ctlInProcess("reload")).toMatchObject({ code: 69, stdout: "" })
        const stopped = await node.ctlInProcess("listeners", "stop", "tcp")
        expect(stopped.code).toBe(69)
        expect(stopped.stderr).toMatch(reason)
      }
      fs.renameSync(path.join(folder, "away"), path.join(folder, "emqttd.sock"))
    }
    node.process.signal("SIGKILL")
    await until(() => !pids.some(isAlive))
    const nobody = await node.ctlInProcess("status")
    expect(nobody).toMatchObject({ code: 69, stdout: "" })
    expect(nobody.stderr).toMatch(/^emqttd: no node responds on .*emqttd\.sock\. Start it/)
  })

  it(
    "SIGHUP reaches all of them, also one that has only just been started",
    onlyIf(process.platform === "linux"),
    async () => {
      const node = await start()
      const { process: parent } = node
      parent.signal("SIGHUP")
      for (const worker of [1, 2]) await parent.told(new RegExp(`settings read again".* worker=${worker}`))
      expect(await node.ctl("reload")).toMatchObject({ code: 0, stdout: "settings read again\n" })
      for (const worker of [1, 2]) {
        await parent.told(new RegExp(`(?:settings read again".* worker=${worker}[^]*){2}`))
      }
      const [, second] = (await node.status()).workers
      const before = new Set(node.processes)
      process.kill(second?.process ?? 0, "SIGKILL")
      await until(() => node.processes.some((pid) => !before.has(pid)))
      parent.signal("SIGHUP")
      await parent.told(/settings read again"[^]*is ready" worker=2[^]*settings read again".* worker=2/)
      expect(parent.stderr.match(/worker ended/g)).toHaveLength(1)
    }
  )

  it(
    "a parent that is killed while its workers start leaves none behind",
    onlyIf(process.platform === "linux"),
    async () => {
      node = await WorkerNode.begin()
      const { process: parent } = node
      await until(() => node?.processes.length === 2)
      const pids = node.processes
      parent.signal("SIGKILL")
      await parent.ended
      await until(() => !pids.some(isAlive))
    }
  )

  it(
    "a parent that is killed before it has read their reports leaves none behind",
    onlyIf(process.platform === "linux"),
    async () => {
      node = await WorkerNode.begin()
      const { process: parent } = node
      await until(() => node?.processes.length === 2)
      const pids = node.processes
      onTestFinished(() => pids.forEach((pid) => signal(pid, "SIGKILL")))
      parent.signal("SIGSTOP")
      await parent.told(/is ready" worker=[^]*is ready" worker=/)
      parent.signal("SIGKILL")
      await eventually("the workers end", () => !pids.some(isAlive))
      await parent.ended
      expect(parent.stderr.match(/msg="stopped" worker=/g)).toHaveLength(2)
    }
  )

  it("SIGTERM ends one that does not respond after node.shutdown_timeout and two seconds, with a line in the log", async () => {
    const node = await start("--set", "node.shutdown_timeout=1s")
    const pids = (await node.status()).workers.map((one) => one.process)
    process.kill(pids[1] ?? 0, "SIGSTOP")
    node.process.signal("SIGTERM")
    await node.process.ended
    expect(node.process.stderr).toMatch(
      /killing workers that did not stop within node\.shutdown_timeout" workers=2/
    )
    await until(() => !pids.some(isAlive))
  })

  it("a listener without a port of its own, and a port in use, end it with their exit codes", async () => {
    directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-workers-"))
    const anyPort = await run(["--workers", "2", "--port", "0", "--data", directory])
    expect(anyPort.code).toBe(78)
    expect(anyPort.stderr).toMatch(/listeners\.tcp\.port = 0 does not work with several processes/)
    const taken = net.createServer().listen(0, "127.0.0.1")
    await once(taken, "listening")
    const address = taken.address()
    const port = typeof address === "object" && address !== null ? address.port : 0
    const inUse = await run(["--workers", "2", "--host", "127.0.0.1", "--port", `${port}`, "--data", directory])
    taken.close()
    expect(inUse.code).toBe(69)
    expect(inUse.stderr).toMatch(/listener tcp/)
  })
})
