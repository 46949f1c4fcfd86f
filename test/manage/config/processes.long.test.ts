// Stored settings with real processes: the commands, workers, PostgreSQL, and a kill.
// KILLS is the number of kills, 2 by default.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { requestHttpSocket } from "../../../src/broker/http/requestHttpSocket.ts"
import { EmqttdProcess, run } from "../../cli/EmqttdProcess.ts"
import { freePort } from "../../support/freePort.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { TestClient } from "../../support/TestClient.ts"
import { anonymousGets } from "./calls.ts"

let cwd: string
let port: number
let started: Array<EmqttdProcess>

beforeEach(async () => {
  cwd = mkdtempSync(join(tmpdir(), "emqttd-stored-"))
  port = await freePort()
  started = []
  writeSettings()
})
afterEach(() => {
  for (const one of started) one.kill()
  rmSync(cwd, { recursive: true, force: true })
})

const writeSettings = (more = "") =>
  writeFileSync(
    join(cwd, "emqttd.toml"),
    `[http]\nenabled = false\n[listeners.tcp]\naddress = "127.0.0.1"\nport = ${port}\n${more}`
  )

const start = async (...args: ReadonlyArray<string>) => {
  const broker = new EmqttdProcess(args, { cwd })
  started.push(broker)
  await broker.told(args.includes("--workers") ? /all workers are ready/ : /is ready/)
  return broker
}
const stop = (broker: EmqttdProcess) => (broker.signal("SIGTERM"), broker.ended)
const emqttd = (...args: ReadonlyArray<string>) => run(args, { cwd })

/** Asks the socket of ctl without a further process. */
const ask = async (method: string, path: string, body?: unknown) => {
  const sent = { method, headers: {}, ...(body === undefined ? {} : { body: Buffer.from(JSON.stringify(body)) }) }
  const url = new URL(`/api/v1/${path}`, "http://localhost")
  return JSON.parse(await (await Effect.runPromise(requestHttpSocket(join(cwd, "data/emqttd.sock"), url, sent))).text())
}

describe("stored settings", () => {
  it("are changed with ctl, and the other commands know them", async () => {
    const broker = await start()
    const bridge = [
      `bridges.own.addresses=mqtt://127.0.0.1:${port}`,
      `bridges.own.topics=[{ filter = "a/#", direction = "out" }]`
    ]
    const set = await run([
      "ctl",
      "config",
      "set",
      ...bridge,
      "bridges.own.start=manual",
      "bridges.own.protocol=3.1.1",
      "auth_jwt.secret=-"
    ], {
      cwd,
      input: "hunter\n"
    })
    assert.match(
      set.stdout,
      /^revision 1\n\+ auth_jwt\.secret = "\*{8}"\n[^]*: applied\n {2}adds bridge own\n/,
      set.stderr
    )
    const [refused, history, exported, dump, tested] = await Promise.all([
      emqttd("ctl", "config", "set", "listeners.tcp.port=1"),
      emqttd("ctl", "config", "history"),
      emqttd("ctl", "config", "export"),
      emqttd("config", "dump"),
      emqttd("bridge", "test", "own")
    ])
    assert.deepStrictEqual([refused.code, tested.code], [1, 0], tested.stderr)
    assert.match(refused.stderr, /^emqttd: listeners\.tcp\.port: it is set by emqttd\.toml:5/)
    assert.match(history.stdout, /^revision 1, .* by ctl on /)
    for (const { stdout } of [exported, dump]) assert.include(stdout, "[bridges.own]")
    assert.notInclude(JSON.stringify([set, history, exported, dump, broker.stderr]), "hunter")

    const client = await (await TestClient.open(port, 5)).connect({ clientId: "stays" })
    writeSettings("enabled = false")
    const tried = await emqttd("ctl", "reload", "--dry-run")
    assert.match(tried.stdout, /: closes listener tcp\ndisconnects 1 client of listener tcp\n$/)
    await client.ping()
    client.drop()
  })

  it("do not make `check` fail, and it warns of a listener that closes port 8083", async () => {
    const [broker, other] = [await start(), await freePort()]
    await ask("PATCH", "config", { set: { "listeners.b": { address: "127.0.0.1", port: other } } })
    await stop(broker)
    writeFileSync(join(cwd, "emqttd.toml"), `[listeners.own]\naddress = "127.0.0.1"\nport = ${other}`)
    const { code, stderr } = await emqttd("check")
    assert.strictEqual(code, 0)
    assert.match(stderr, /warning: stored settings: listeners\.own\.port: .* in use by listeners\.b/)
    assert.match(stderr, /warning: .* default WebSocket listener on port 8083 is closed/)
    const incomplete = await emqttd("check", "--set", "listeners.b.type=tls")
    assert.match(incomplete.stderr, /listeners\.b\.certificate: missing/)
  })

  it("complete a table of which a flag sets only one key", async () => {
    const [first, other] = [await start(), await freePort()]
    const { certificate, key } = await ask("POST", "certificates", { hosts: ["localhost"] })
    const tls = { address: "127.0.0.1", port: await freePort(), certificate, key }
    await ask("PATCH", "config", { set: { "listeners.tls": tls } })
    await stop(first)
    const second = await start("--set", `listeners.tls.port=${other}`)
    assert.include(second.stderr, `tls://127.0.0.1:${other}`)
    assert.match((await ask("PATCH", "config", { unset: ["listeners.tls"] })).message, /certificate: missing/)
    assert.strictEqual((await emqttd("ctl", "reload")).code, 0)
    await stop(second)
  })

  it("reach all workers, and a new worker starts with them", async () => {
    const alone = await start()
    await ask("PATCH", "config", { set: { "router.topic_cache": 512, "access.anonymous": "nowhere" } })
    await stop(alone)
    const workers = await start("--workers", "2")
    const inForce = (await ask("GET", "config")).nodes
    assert.deepStrictEqual(
      inForce.map(({ need_restart, revision }: Record<string, unknown>) => [revision, need_restart]),
      [[1, []], [1, []]]
    )
    const other = await freePort()
    const { nodes } = await ask("PATCH", "config", {
      unset: ["access"],
      set: { "listeners.b": { address: "127.0.0.1", port: other } }
    })
    assert.deepStrictEqual(nodes.map(({ state }: { state: string }) => state), ["applied", "applied"])
    for (let client = 0; client < 10; client++) assert.strictEqual(await anonymousGets(other), 0)
    assert.match((await ask("PATCH", "config", { set: { "listeners.b.port": 0 } })).message, /several workers/)
    await stop(workers)
  })

  it.skipIf(missingPostgres !== undefined)("are in PostgreSQL, so they outlive the data directory", async () => {
    const database = PostgresDatabase.create()
    writeSettings(`[store]\nengine = "postgres"\nurl = "${database.url("stored")}"`)
    const first = await start()
    await ask("PATCH", "config", { set: { "access.anonymous": "nowhere" } })
    await stop(first)
    rmSync(join(cwd, "data"), { recursive: true })
    const second = await start()
    assert.strictEqual(await anonymousGets(port), 0x87)
    assert.include((await emqttd("config", "dump")).stdout, `anonymous = "nowhere"`)
    await stop(second)
  })

  it("are the old or the new ones after a kill in the middle of a change", async () => {
    const setAll = (value: number) =>
      ask("PATCH", "config", { set: { "limits.message_rate": value, "zones.z.queue.capacity": value } })
    let broker = await start()
    let responded = (await setAll(1)).revision
    for (let kill = 0; kill < Number(process.env["KILLS"] ?? 2); kill++) {
      await setAll(++responded)
      const changing = async () => {
        for (;;) responded = (await setAll(responded + 1)).revision
      }
      const ended = changing().catch(() => "the broker is gone")
      await sleep(20 + kill * 7 % 50)
      broker.signal("SIGKILL")
      await Promise.all([broker.ended, ended])

      broker = await start()
      const { revision } = await ask("GET", "config")
      assert.oneOf(revision, [responded, responded + 1])
      const stored = (await ask("GET", "settings")).filter(({ origin }: { origin: string }) => origin === "stored")
      assert.deepStrictEqual(stored.map(({ value }: { value: number }) => value), [revision, revision])
      responded = revision
    }
  })
})
