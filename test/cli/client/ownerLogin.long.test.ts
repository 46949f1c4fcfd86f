// The built-in clients log in through the data directory, and never send anything about that to a port.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import { type AddressInfo, createServer } from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { expect, onTestFinished } from "vitest"
import { freePort } from "../../support/freePort.ts"
import { EmqttdProcess, run, type SpawnOptions } from "../EmqttdProcess.ts"

const newFolder = (): string => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-owner-"))
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }))
  return folder
}

const spawned = (args: ReadonlyArray<string>, cwd: string): EmqttdProcess => {
  const process = new EmqttdProcess(args, { cwd })
  onTestFinished(async () => {
    if (!process.hasExited) process.signal("SIGTERM")
    await process.ended
  })
  return process
}

/** A broker with authentication in a folder of its own. */
const setUp = async (toml = "") => {
  const [folder, port] = [newFolder(), await freePort(2)]
  const lines = [
    `authentication.links = ["users", "anonymous"]`,
    "listeners.ws.enabled = false",
    `listeners.tcp = { address = "127.0.0.1", port = ${port} }`
  ]
  fs.writeFileSync(path.join(folder, "emqttd.toml"), [...lines, toml].join("\n"))
  const start = async () => {
    const broker = spawned([], folder)
    await broker.told(toml.includes("workers") ? /all workers are ready/ : /is ready/)
    return broker
  }
  const client = (line: string, options: SpawnOptions = {}) => {
    const [command = "", ...words] = line.split(" ")
    return run([command, "-p", `${port}`, ...words], { cwd: folder, ...options })
  }
  return { folder, port, start, client }
}

it.each(["", `node.data_dir = "state"\nadmin.socket = "own.sock"`, "node.workers = 2"])(
  "pub and sub need no password with %j",
  async (toml) => {
    const { client, start } = await setUp(toml)
    await start()
    assert.deepInclude(await client("pub -q 1 -r -t a -m one"), { code: 0, stderr: "" })
    assert.deepInclude(await client("sub -t a -C 1"), { code: 0, stdout: "one\n" })
    assert.deepInclude(await client("sub -t $SYS/# -E"), { code: 0, stderr: "" })
    assert.strictEqual((await client("pub -t a -m two --anonymous")).code, 5)
    assert.strictEqual((await client("pub -t a -m two -u ann -P wrong")).code, 4)
  }
)

it("a client that does not find the data directory, or may not open it, says what to do", async () => {
  const { client, folder, start } = await setUp()
  await start()
  const elsewhere = { cwd: newFolder() }
  const lost = await client("pub -t a -m 1", elsewhere)
  assert.strictEqual(lost.code, 5)
  assert.match(lost.stderr, /-u NAME and -P PASSWORD.* --data/)
  assert.strictEqual((await client(`pub -t a -m 1 --data ${folder}/data`, elsewhere)).code, 0)
  const environment = { EMQTTD_NODE__DATA_DIR: `${folder}/data` }
  assert.strictEqual((await client("pub -t a -m 1", { ...elsewhere, environment })).code, 0)

  fs.chmodSync(folder, 0o777)
  assert.strictEqual((await client("pub -t a -m 1")).code, 5)
  fs.chmodSync(folder, 0o700)
  fs.chmodSync(`${folder}/data/emqttd.sock`, 0)
  const denied = await client("pub -t a -m 1", { unprivileged: true })
  assert.strictEqual(denied.code, 5)
  assert.match(denied.stderr, /with sudo.*may not open .*emqttd\.sock/)
})

it("another program gets the same CONNECT as from an anonymous client", async () => {
  const { folder, start } = await setUp()
  await start()
  const received: Array<string> = []
  const other = createServer((socket) =>
    socket.once("data", (chunk) => {
      received.push(chunk.toString("hex"))
      socket.end(Buffer.from([0x20, 2, 0, 5]))
    })
  )
  await new Promise<void>((resolve) => other.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void other.close())
  const args = ["pub", "-h", "127.0.0.1", "-p", `${(other.address() as AddressInfo).port}`, "-t", "a", "-n"]
  for (const more of [[], ["--anonymous"]]) assert.strictEqual((await run([...args, ...more], { cwd: folder })).code, 5)
  assert.deepStrictEqual(received, ["100c00044d5154540402003c0000", "100c00044d5154540402003c0000"])
})

it("sub stays through a change of the settings, and returns after a restart", async () => {
  const { client, folder, port, start } = await setUp()
  const broker = await start()
  const sub = spawned(["sub", "-p", `${port}`, "-t", "a"], folder)
  const passes = async (payload: string) => {
    await client(`pub -q 1 -r -t a -m ${payload}`)
    await expect.poll(() => sub.stdout, { timeout: 60_000 }).toContain(payload)
  }
  await passes("one")
  assert.strictEqual((await run(["ctl", "config", "set", "access.anonymous=nowhere"], { cwd: folder })).code, 0)
  await passes("two")
  assert.strictEqual(sub.stderr, "")
  broker.signal("SIGKILL")
  await broker.ended
  await start()
  await passes("three")
})

it("bench has more clients than the admin socket has connections", async () => {
  const { client, start } = await setUp()
  await start()
  const { stderr, stdout } = await client("bench -n 300 -r 100 -W 1 --json")
  assert.deepInclude(JSON.parse(stdout), { connections: 300, connections_failed: 0 })
  assert.include(stderr, "admin socket")
})

it("a client with TLS options still checks the certificate", async () => {
  const { client, folder, port, start } = await setUp()
  const flags = ["--user", "ann", "--generate", "--hosts", "127.0.0.1", "--set", `listeners.tls.port=${port + 1}`]
  assert.strictEqual(
    (await run(["init", ...flags, "--set", "listeners.tls.address=127.0.0.1"], { cwd: folder })).code,
    0
  )
  await start()
  const pub = `pub -h 127.0.0.1 -p ${port + 1} -q 1 -t a -m 1`
  assert.deepInclude(await client(`${pub} --cafile emqttd-ca.crt`), { code: 0, stderr: "" })
  assert.strictEqual((await client(`${pub} --tls-use-os-certs`)).code, 1)
})

it("copy retained needs no password for the running node", async () => {
  const [source, target] = [await setUp(`access.anonymous = "loopback"`), await setUp()]
  await Promise.all([source.start(), target.start()])
  await source.client("pub -q 1 -r -t a -m kept")
  const copied = await run(["copy", "retained", "--from", `127.0.0.1:${source.port}`], { cwd: target.folder })
  assert.strictEqual(copied.code, 0, copied.stderr)
  assert.strictEqual((await target.client("sub -t a -C 1")).stdout, "kept\n")
})
