// `emqttd ctl --url` against real processes: nodes of a cluster, one that stands still, workers, keys and certificates.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { setTimeout as delay } from "node:timers/promises"
import { onTestFinished } from "vitest"
import { nodeMarginMillis } from "../../src/manage/timeLimits.ts"
import { NodeFarm } from "../cluster/ClusterNode.ts"
import { eventually } from "../support/eventually.ts"
import { certificates, opensslMissing } from "../support/certificates.ts"
import { freePort } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"
import { run } from "./EmqttdProcess.ts"
import { WorkerNode } from "./WorkerNode.ts"

let farm: NodeFarm
let workers: WorkerNode | undefined
beforeEach(() => {
  farm = new NodeFarm()
})
afterEach(() => {
  workers?.close()
  workers = undefined
  farm.close()
})

const httpOn = (port: number) => ["--set", "http.enabled=true", "--set", `http.port=${port}`]

/** Commands to a URL with a key that the node has made. */
const remote = async (
  url: string,
  node: { ctl: (...args: ReadonlyArray<string>) => ReturnType<typeof run> },
  role = "administrator"
) => {
  const { key, secret } = JSON.parse((await node.ctl("keys", "add", role, "--role", role, "--json")).stdout)
  const environment = { EMQTTD_CTL_URL: url, EMQTTD_CTL_KEY: `${key.name}:${secret}` }
  return (...args: ReadonlyArray<string>) => run(["ctl", ...args], { environment, cwd: farm.directory })
}

describe("emqttd ctl --url", () => {
  it("asks one node for all, and names one that stands still", async () => {
    const port = await freePort()
    // The link to a node that stands still stays up for the time of the test.
    const patient = ["--set", "cluster.suspicion_timeout=10m", "--set", "cluster.heartbeat_interval=1m"]
    const a = await farm.start("a@test", ...httpOn(port), ...patient)
    const b = await farm.start("b@test", "--cluster", a.address, ...patient)
    await a.linkedTo("b@test")
    const client = await (await TestClient.open(b.port, 5)).connect({ clientId: "on-b" })
    const ctl = await remote(`http://127.0.0.1:${port}`, a)
    // On a busy machine, a node that has just started can miss the time limit of its first request.
    await eventually("b responds", async () => (await ctl("status")).stderr === "")
    const status = await ctl("status")
    assert.deepInclude(status, { code: 0, stderr: "" })
    assert.match(status.stdout, /^connections +1 connected/m)
    assert.match(status.stdout, /^NODE +HEALTH .*\na@test +ok .*\nb@test +ok .* 1 +1 /m)
    assert.match((await ctl("clients", "list")).stdout, /^on-b .* b@test$/m)
    assert.deepInclude(await ctl("clients", "kick", "on-b"), { code: 0, stdout: "disconnected: on-b\n" })
    await client.receive("disconnect", { reasonCode: 0x98 })
    client.drop()

    b.process.signal("SIGSTOP")
    try {
      // Without a time limit between the nodes, ctl would give up after 10 s.
      const list = await ctl("clients", "list", "--json")
      assert.deepInclude(list, { code: 0, stderr: "emqttd: b@test has not responded: it did not respond in time\n" })
      assert.deepStrictEqual(JSON.parse(list.stdout).missing, [{
        node: "b@test",
        reason: "it did not respond in time"
      }])
      const kick = await ctl("clients", "kick", "on-b")
      assert.deepInclude(kick, { code: 69, stdout: "" })
      assert.match(kick.stderr, /do not have it. These have not responded: b@test.* may still take effect/)
    } finally {
      b.process.signal("SIGCONT")
    }
  })

  it("waits for a holder with a slow disk, and succeeds beside a frozen node", async () => {
    const port = await freePort()
    const patient = ["cluster.suspicion_timeout=10m", "cluster.heartbeat_interval=1m", "cluster.replicate_store=false"]
      .flatMap((one) => ["--set", one])
    const a = await farm.start("a@test", ...httpOn(port), ...patient)
    const [b, c] = await Promise.all(
      ["b", "c"].map((one) => farm.start(`${one}@test`, "--cluster", a.address, ...patient))
    )
    for (const name of ["b@test", "c@test"]) await a.linkedTo(name)
    const ctl = await remote(`http://127.0.0.1:${port}`, a)
    const durable = { clientId: "on-b", clean: false, properties: { sessionExpiryInterval: 1_000 } }
    await (await (await TestClient.open(b.port, 5)).connect(durable)).disconnect()
    const subscribe = (filter: string) => ctl("subscriptions", "add", "on-b", filter)

    const lock = new DatabaseSync(join(b.data, "store.sqlite"))
    lock.exec("PRAGMA busy_timeout = 20000; BEGIN IMMEDIATE")
    const slow = subscribe("slow")
    await eventually("b has the request", async () => (await b.ctl("subscriptions", "list")).stdout.includes("slow"))
    await delay(nodeMarginMillis + 500)
    lock.close()
    assert.deepInclude(await slow, { code: 0, stderr: "" })

    c.process.signal("SIGSTOP")
    onTestFinished(() => c.process.signal("SIGCONT"))
    assert.deepInclude(await subscribe("frozen"), { code: 0, stderr: "" })
  })

  it("asks the workers of a node together", async () => {
    const port = await freePort()
    const node = workers = await WorkerNode.start(...httpOn(port))
    const clients = await node.spread()
    const ctl = await remote(`http://127.0.0.1:${port}`, node)
    const status = JSON.parse((await ctl("status", "--json")).stdout)
    assert.strictEqual(status.connections, clients.length)
    assert.deepStrictEqual(status.nodes.length, 2)
    assert.deepStrictEqual(JSON.parse((await ctl("clients", "list", "--json")).stdout).total, clients.length)
    assert.deepInclude(await ctl("listeners", "stop", "tcp"), { code: 0, stdout: "stopped: tcp\n" })
    for (const client of clients) await client.receive("disconnect", { reasonCode: 0x98 })
    const leave = await ctl("cluster", "leave")
    assert.deepInclude(leave, { code: 1 })
    assert.match(leave.stderr, /Run "emqttd ctl cluster leave" on its machine/)
  })

  it("a worker waits for another one that tests a slow service", async () => {
    const slow = createServer((_, response) => void setTimeout(() => response.end(), nodeMarginMillis + 1_000))
    const [port, slowPort] = [await freePort(), await freePort()]
    slow.listen(slowPort, "127.0.0.1")
    onTestFinished(() => void slow.close())
    const channel = ["--set", "channels.slow.type=webhook", "--set", `channels.slow.url=http://127.0.0.1:${slowPort}/`]
    const node = workers = await WorkerNode.start(...httpOn(port), ...channel)
    const { secret } = JSON.parse((await node.ctl("keys", "add", "k", "--json")).stdout)
    const headers = { authorization: `Basic ${btoa(`k:${secret}`)}` }
    const ask = async (method: string, path: string) =>
      (await fetch(`http://127.0.0.1:${port}/api/v1/${path}`, { method, headers })).json()
    let nodes: ReadonlyArray<{ readonly node: string }> = []
    await eventually(
      "both workers respond",
      async () => (nodes = (await ask("GET", "status")).nodes ?? []).length === 2
    )
    const tests = nodes.map(({ node }) => ask("POST", `channels/slow/test?node=${encodeURIComponent(node)}`))
    for (const result of await Promise.all(tests)) assert.isTrue(result.ok, JSON.stringify(result))
  })

  it.skipIf(opensslMissing !== undefined)("has one line and an exit code for each failure", async () => {
    const port = await freePort()
    const files = certificates()
    const tls = [
      "--set",
      `http.certificate=${files.file("server.crt")}`,
      "--set",
      `http.key=${files.file("server.key")}`
    ]
    const a = await farm.start("a@test", ...httpOn(port), ...tls)
    const url = `https://localhost:${port}`
    const ca = ["--cacert", files.file("ca.crt")]
    const ctl = await remote(url, a, "viewer")
    const one = async (code: number, text: RegExp, args: ReadonlyArray<string>) => {
      const ended = await ctl(...args)
      assert.deepInclude(ended, { code, stdout: "" })
      assert.match(ended.stderr, text)
      assert.strictEqual(ended.stderr.split("\n").length, 2)
    }
    assert.deepInclude(await ctl("clients", "list", ...ca), { code: 0, stderr: "" })
    // A node of this machine that a flag names comes before the variable.
    assert.deepInclude(await ctl("keys", "add", "other", "--data", join(farm.directory, "a@test")), { code: 0 })
    await one(69, /^emqttd: cannot reach https:\/\/localhost:\d+: .*certificate/, ["status"])
    await one(1, /key viewer has the role viewer/, ["clients", "kick", "x", ...ca])
    const file = join(farm.directory, "key")
    writeFileSync(file, "viewer:wrong\n")
    await one(1, /The name or the password is wrong/, ["status", ...ca, "--key-file", file])
    await one(2, /the form NAME:SECRET/, ["status", ...ca, "--key", "viewer"])
    await one(74, /--key-file: .*: no such file/, ["status", ...ca, "--key-file", "nothing"])
    await one(69, /cannot reach https:\/\/localhost:\d+\b/, [
      "status",
      "--url",
      `https://localhost:${await freePort()}`
    ])
    await one(2, /expected a URL such as/, ["status", "--url", "host:18083"])
  })
})
