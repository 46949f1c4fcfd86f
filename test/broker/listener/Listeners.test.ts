// Listeners that come, go and change while the broker runs: what each change does to its own clients, and that it does nothing to others.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs"
import { createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { defaultListener, type ListenerSettings, type Settings } from "../../../src/config/Settings.ts"
import type { ListenerFailed } from "../../../src/broker/listener/transport.ts"
import { RawClient } from "../../base/platform/RawClient.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { TestClient } from "../../support/TestClient.ts"

const listener = (name: string, settings: Partial<ListenerSettings> = {}): ListenerSettings => ({
  ...defaultListener,
  name,
  address: "127.0.0.1",
  port: 0,
  ...settings
})

let inner: InnerBroker
let settings: Settings
let folder: string
let clients: Array<TestClient> = []

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), "emqttd-listeners-"))
  inner = await startInnerBrokerWithoutStore((all) => settings = { ...all, listeners: [listener("a"), listener("b")] })
})
afterEach(async () => {
  for (const client of clients) client.drop()
  clients = []
  await inner.stop()
  rmSync(folder, { recursive: true, force: true })
})

const status = (name: string) => inner.broker.listeners.list().find((one) => one.name === name)
const portOf = (name: string): number => status(name)?.port ?? 0

const client = async (name: string, clientId: string): Promise<TestClient> => {
  const opened = await TestClient.open(portOf(name), 5, "tcp")
  clients.push(opened)
  return opened.connect({ clientId })
}

const accepts = async (port: number): Promise<boolean> => {
  const raw = await RawClient.connect(port)
  raw.socket.destroy()
  return raw.connected
}

const reload = (listeners: ReadonlyArray<ListenerSettings>, more: Partial<Settings> = {}): Promise<unknown> =>
  Effect.runPromise(inner.broker.reload(settings = { ...settings, listeners, ...more }))

const failureOf = (effect: Effect.Effect<unknown, ListenerFailed>): Promise<string> =>
  Effect.runPromise(Effect.match(effect, { onFailure: ({ message }) => message, onSuccess: () => "no failure" }))

describe("by name", () => {
  it("stop disconnects only the clients of this listener, and start opens it again", async () => {
    const [here, there] = [await client("a", "here"), await client("b", "there")]
    const port = portOf("a")
    const stopped = Effect.runPromise(inner.broker.listeners.stop("a"))
    await here.expectRefused(0x98)
    assert.isTrue(await stopped)
    assert.isFalse(await accepts(port))
    assert.include(status("a"), { status: "stopped", connections: 0 })
    await there.ping()
    assert.isFalse(await Effect.runPromise(inner.broker.listeners.stop("a")))
    assert.isTrue(await Effect.runPromise(inner.broker.listeners.start("a")))
    assert.isFalse(await Effect.runPromise(inner.broker.listeners.start("a")))
    await (await client("a", "again")).ping()
    assert.include(status("a"), { status: "running", connections: 1 })
    assert.deepStrictEqual(
      inner.broker.tree().children.filter(({ name }) => name.startsWith("listener")).map(({ name }) => name).toSorted(),
      ["listener a", "listener b"]
    )
  })

  it("a listener that is not in the settings cannot be started or stopped", async () => {
    const { start, stop } = inner.broker.listeners
    for (const act of [start, stop]) {
      assert.match(await failureOf(act.call(inner.broker.listeners, "c")), /^listener c: the settings have no listener/)
    }
  })

  it("handles several changes one after the other", async () => {
    const { listeners } = inner.broker
    const wishes = Array.from({ length: 20 }, (_, i) => i % 2 === 0 ? listeners.stop("a") : listeners.start("a"))
    const done = await Effect.runPromise(Effect.all(wishes, { concurrency: "unbounded" }))
    assert.isTrue(done.every((one) => one))
    assert.strictEqual(status("a")?.status, "running")
  })
})

describe("a reload", () => {
  it("starts new listeners, closes removed ones and does not affect the others", async () => {
    const [here, there] = [await client("a", "here"), await client("b", "there")]
    const port = portOf("b")
    const reloaded = reload([listener("b"), listener("c"), listener("d", { enabled: false })])
    await here.expectRefused(0x98)
    await reloaded
    await there.ping()
    assert.strictEqual(portOf("b"), port)
    await (await client("c", "new")).ping()
    assert.deepStrictEqual(inner.broker.listeners.list().map(({ name, status }) => [name, status]), [
      ["b", "running"],
      ["c", "running"],
      ["d", "stopped"]
    ])
  })

  it("applies settings for new clients without a new socket", async () => {
    const early = await client("a", "early")
    const port = portOf("a")
    await reload([listener("a", { maxConnections: 1 }), listener("b", { mountpoint: "m/" })], {
      connection: { ...settings.connection, maxPacketSize: 500 }
    })
    assert.strictEqual(portOf("a"), port)
    await early.ping()
    const second = await TestClient.open(port, 5, "tcp")
    second.sendConnect({ clientId: "second" })
    await second.expectConnectRefused(0x97)
    const mounted = await client("b", "mounted")
    assert.include(mounted.connack.properties, { maximumPacketSize: 500 })
    await mounted.subscribe("x")
    assert.deepStrictEqual([...inner.session("mounted").subscriptions?.topicFilters() ?? []], ["m/x"])
  })

  it("moves a listener to another address and keeps its clients", async () => {
    const path = join(folder, "mqtt.sock")
    const early = await client("a", "early")
    const port = portOf("a")
    await reload([listener("a", { address: `unix:${path}`, unixMode: "0600" }), listener("b")])
    assert.isFalse(await accepts(port))
    assert.strictEqual(statSync(path).mode & 0o777, 0o600)
    await early.ping()
    await reload([listener("a"), listener("b")])
    assert.isFalse(existsSync(path))
    await early.ping()
    assert.strictEqual(status("a")?.connections, 1)
  })

  it("keeps the old address if the new one is not available, and says why", async () => {
    const early = await client("a", "early")
    const port = portOf("a")
    const taken = portOf("b")
    await reload([listener("a", { port: taken }), listener("b")])
    await early.ping()
    assert.isTrue(await accepts(portOf("a")))
    assert.strictEqual(status("a")?.status, "running")
    assert.isAbove(port, 0)
    const reason = `cannot listen on 127.0.0.1:${taken}: the address is in use`
    assert.include(inner.lines, `listener not changed ${JSON.stringify({ listener: "a", reason })}`)
    assert.include(inner.lines, `settings read again {"not_changed":"a"}`)
  })

  it("closes a listener and its clients if the old address is gone too, and says so", async () => {
    const early = await client("a", "early")
    await reload([listener("a", { address: `unix:${join(folder, "mqtt.sock")}` }), listener("b")])
    rmSync(folder, { recursive: true })
    const reloaded = reload([listener("a", { port: portOf("b") }), listener("b")])
    await early.expectRefused(0x98)
    await reloaded
    assert.strictEqual(status("a")?.status, "stopped")
    assert.match(inner.lines.join("\n"), /in use\. The listener is closed, .* former settings failed too: .*mqtt\.sock/)
    await reload([listener("a"), listener("b")])
    await (await client("a", "again")).ping()
  })

  it("tries a failed listener again, but a stopped one stays stopped until its settings change", async () => {
    const other = createServer()
    const path = join(folder, "taken.sock")
    await new Promise<void>((resolve) => other.listen(path, resolve))
    const wanted = [listener("a"), listener("b"), listener("c", { address: `unix:${path}` })]
    await reload(wanted)
    assert.strictEqual(status("c")?.status, "stopped")
    await new Promise((resolve) => other.close(resolve))
    await Effect.runPromise(inner.broker.listeners.stop("a"))
    await reload(wanted)
    assert.deepStrictEqual(["a", "c"].map((name) => status(name)?.status), ["stopped", "running"])
    await reload([listener("a", { maxConnections: 5 }), ...wanted.slice(1)])
    assert.strictEqual(status("a")?.status, "running")
  })

  it("names the settings that need a restart", async () => {
    await reload(settings.listeners, {
      router: { ...settings.router, topicCache: 1024 },
      retain: { ...settings.retain, mailboxCapacity: 50, maxMessages: 7 }
    })
    const keys = inner.lines.filter((line) => line.startsWith("setting changed: needs a restart"))
    assert.deepStrictEqual(
      keys.toSorted(),
      ["retain.mailbox_capacity", "router.topic_cache"].map((key) =>
        `setting changed: needs a restart ${JSON.stringify({ key })}`
      )
    )
  })
})

describe("a Unix socket's file", () => {
  const address = () => `unix:${join(folder, "door.sock")}`
  const startOn = () => {
    settings = { ...settings, listeners: [...settings.listeners, listener("unix", { address: address() })] }
    return reload(settings.listeners)
  }
  const reason = () => inner.lines.find((line) => line.startsWith("listener not changed"))

  it("is replaced if no process listens on it", async () => {
    // What a process leaves that was killed: closed without being removed.
    const path = join(folder, "door.sock")
    const { execPath } = process
    const { spawnSync } = await import("node:child_process")
    const script = join(folder, "leave.mjs")
    writeFileSync(
      script,
      `import { createServer } from "node:net"
       createServer().listen(${JSON.stringify(path)}, () => process.kill(process.pid, "SIGKILL"))`
    )
    spawnSync(execPath, process.versions["bun"] === undefined ? ["run", "-A", script] : [script])
    assert.isTrue(existsSync(path))
    await startOn()
    assert.strictEqual(status("unix")?.status, "running")
  })

  it("is in use if a process listens on it", async () => {
    const other = createServer()
    await new Promise<void>((resolve) => other.listen(join(folder, "door.sock"), resolve))
    await startOn()
    assert.include(reason(), `cannot listen on ${address()}: the address is in use`)
    await new Promise((resolve) => other.close(resolve))
  })

  it("is not touched if it is another kind of file", async () => {
    writeFileSync(join(folder, "door.sock"), "precious")
    await startOn()
    assert.include(reason(), "this path exists and is not a socket")
    assert.isTrue(statSync(join(folder, "door.sock")).isFile())
  })
})
