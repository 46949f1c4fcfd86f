// `emqttd init` with flags, and real clients on the broker that it has set up. product/docs/firstSteps.long.test.ts answers its questions.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import mqtt from "mqtt"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { missing as mosquittoMissing } from "../product/e2e/support/mosquittoClients.ts"
import { freePort } from "../support/freePort.ts"
import { programAt } from "../support/serverProcess.ts"
import { brokerInShell, Terminal, terminalMissing } from "../support/Terminal.ts"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"

const root = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-init-"))
afterAll(() => fs.rmSync(root, { recursive: true }))

const password = "sécret #1"

const newFolder = (files: Readonly<Record<string, string>> = {}): string => {
  const folder = fs.mkdtempSync(path.join(root, "broker-"))
  for (const [name, text] of Object.entries(files)) fs.writeFileSync(path.join(folder, name), text)
  return folder
}

const read = (folder: string, name: string): string => fs.readFileSync(path.join(folder, name), "utf8")

const init = (cwd: string, ...flags: ReadonlyArray<string>) =>
  run(["init", "--user", "ann", ...flags], { cwd, input: `${password}\n` })

/** Python checks this strictly by default from version 3.13 on. */
const pythonClient = `
import socket, ssl, sys
context = ssl.create_default_context(cafile="emqttd-ca.crt")
context.verify_flags |= ssl.VERIFY_X509_STRICT
for name in ["broker.example", "127.0.0.1"]:
    context.wrap_socket(socket.create_connection(("127.0.0.1", int(sys.argv[1]))), server_hostname=name).close()`

describe("a broker with two workers after emqttd init", () => {
  const cwd = newFolder()
  let port = 0
  let report = ""
  let broker: EmqttdProcess
  const succeeds = (program: string, ...args: ReadonlyArray<string>) => {
    const { status, stderr } = spawnSync(program, args, { cwd, encoding: "utf8" })
    assert.strictEqual(status, 0, stderr)
  }
  const connect = (url: string, password: string) =>
    mqtt.connectAsync(url, { username: "ann", password, ca: read(cwd, "emqttd-ca.crt"), reconnectPeriod: 0 }, false)
      .then((client) => client.endAsync().then(() => "connected"), (error: Error) => error.message)

  beforeAll(async () => {
    port = await freePort(3)
    const listeners = ["tls", "tcp", "ws"].flatMap((name, index) => [
      `--set=listeners.${name}.address=127.0.0.1`,
      `--set=listeners.${name}.port=${port + index}`
    ])
    const hosts = "broker.example, localhost,127.0.0.1"
    const { code, stderr, stdout } = await init(cwd, "--hosts", hosts, "--workers", "2", ...listeners)
    assert.strictEqual(code, 0, stderr)
    report = stdout
    assert.deepInclude(await run(["check"], { cwd }), { code: 0, stderr: "" })
    broker = new EmqttdProcess([], { cwd })
    await broker.told(/is ready[^]*is ready/)
  })
  afterAll(async () => {
    broker.signal("SIGTERM")
    await broker.ended
  })

  it("has a short file, and its other settings can be changed", async () => {
    assert.include(report, `The user "ann" can log in with a password`)
    assert.notInclude(report, password)
    assert.deepStrictEqual(
      read(cwd, "emqttd.toml").split("\n").filter((line) => /^[^#]/.test(line)).toSorted(),
      ["[node]", `data_dir = "./data"`, "workers = 2"]
    )
    const changed = await run(["ctl", "config", "set", "listeners.tls.max_connections=7"], { cwd })
    assert.strictEqual(changed.code, 0, changed.stderr)
  })

  it("keeps other users out of its data", () => {
    assert.strictEqual(fs.statSync(`${cwd}/data`).mode & 0o777, 0o700)
  })

  it("lets MQTT.js in with the password, over TLS and over WebSocket without a path", async () => {
    for (const url of [`mqtts://localhost:${port}`, `ws://127.0.0.1:${port + 2}`]) {
      assert.strictEqual(await connect(url, password), "connected")
      assert.match(await connect(url, "wrong"), /Bad user ?name or password/i)
    }
  })

  it.skipIf(mosquittoMissing !== undefined)("is trusted by mosquitto_pub", () => {
    const login = ["-u", "ann", "-P", password, "--cafile", "emqttd-ca.crt"]
    succeeds("mosquitto_pub", "-h", "127.0.0.1", "-p", `${port}`, ...login, "-q", "1", "-t", "a", "-m", "b")
  })

  it.skipIf(programAt("python3") === undefined)("is trusted by Python", () => {
    succeeds("python3", "-c", pythonClient, `${port}`)
  })

  it("gets a new certificate with two commands, and clients keep their CA", async () => {
    const { stdout } = await run(["ctl", "certificates", "create", "127.0.0.1"], { cwd })
    const command = /emqttd (ctl config set .*)/.exec(stdout)?.[1] ?? ""
    assert.strictEqual((await run(command.split(" "), { cwd })).code, 0)
    assert.strictEqual(await connect(`mqtts://127.0.0.1:${port}`, password), "connected")
    assert.match(await connect(`mqtts://localhost:${port}`, password), /altnames/)
    assert.strictEqual((await run(["ctl", "certificates", "authority"], { cwd })).stdout, read(cwd, "emqttd-ca.crt"))
  })

  it("is not set up again, whether it runs or not", async () => {
    const files = () => ["emqttd.toml", "emqttd-ca.crt"].map((name) => read(cwd, name))
    const before = files()
    const running = await init(cwd)
    broker.signal("SIGTERM")
    await broker.ended
    const stopped = await init(cwd)
    assert.deepStrictEqual([running.code, stopped.code], [1, 1])
    assert.include(running.stderr, "a broker runs")
    assert.include(stopped.stderr, "is set up already")
    assert.deepStrictEqual(files(), before)
  })
})

describe("emqttd init", () => {
  it("keeps a settings file, and names the line that keeps the user out", async () => {
    const text = `[authentication]\nlinks = ["anonymous"]\n`
    const cwd = newFolder({ "emqttd.toml": text })
    const { code, stdout } = await init(cwd, "--no-tls")
    assert.strictEqual(code, 0)
    assert.include(stdout, `emqttd.toml:2 sets authentication.links. Give it the value ["users", "anonymous"] there.`)
    assert.notInclude(stdout, "can log in")
    assert.strictEqual(read(cwd, "emqttd.toml"), text)
  })

  it("overwrites no certificate, and takes back its own files", async () => {
    const cwd = newFolder({ "emqttd-ca.crt": "mine" })
    const { code, stderr } = await init(cwd)
    assert.deepStrictEqual([code, read(cwd, "emqttd-ca.crt")], [1, "mine"])
    assert.include(stderr, "emqttd-ca.crt exists already")
    assert.isFalse(fs.existsSync(path.join(cwd, "emqttd.toml")))
  })

  it.each([
    [["--hosts", "a:8883"], 2, "--hosts: expected a host name"],
    [["--account", "boss"], 2, "Add --account-password-file"],
    [["--account-password-file", "missing"], 2, "needs --account"],
    [["--account", "boss", "--account-password-file", "missing"], 2, "cannot read missing"],
    [["--set", "queue.capcity=1"], 2, "did you mean queue.capacity?"],
    [["--set", "store.durability=memory"], 78, "needs stored settings"]
  ])("refuses %j, and leaves no settings and no key behind", async (flags, exitCode, message) => {
    const cwd = newFolder()
    const { code, stderr } = await init(cwd, ...flags)
    assert.include(stderr, message)
    assert.strictEqual(code, exitCode)
    assert.deepStrictEqual(
      fs.readdirSync(cwd, { recursive: true }).filter((name) => /\.(toml|crt|pem)$/.test(`${name}`)),
      []
    )
  })

  it.skipIf(terminalMissing !== undefined)("leaves no settings file after Ctrl-C", async () => {
    const cwd = newFolder()
    const terminal = new Terminal(`exec ${brokerInShell} init`, cwd)
    await terminal.shows("Name of the first user")
    assert.strictEqual(await terminal.interrupt(), 130)
    assert.isFalse(fs.existsSync(path.join(cwd, "emqttd.toml")))
  })
})

it("emqttd init --generate prints a password with which the first user logs in", async (context) => {
  const [cwd, port] = [newFolder(), await freePort()]
  const listeners = ["--host", "127.0.0.1", "--port", `${port}`, "--set=listeners.ws.enabled=false"]
  const { stdout } = await init(cwd, "--generate", "--no-tls", "--set=http.enabled=false", ...listeners)
  const broker = new EmqttdProcess([], { cwd })
  context.onTestFinished(() => broker.kill())
  await broker.told(/is ready/)
  const generated = /^password +(\w{26}) /m.exec(stdout)?.[1] ?? ""
  const options = { username: "ann", password: generated, reconnectPeriod: 0 }
  await (await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, options, false)).endAsync()
})
