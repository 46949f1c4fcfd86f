// The start and the end of a broker in the host program, and its settings.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { AsyncLocalStorage } from "node:async_hooks"
import { execFile } from "node:child_process"
import * as fs from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { onTestFinished, vi } from "vitest"
import { decodeSettings } from "../../src/app/settings/catalog.ts"
import { formatError } from "../../src/config/decodeSettings.ts"
import { parseSettings } from "../../src/config/parseSettings.ts"
import { type BrokerOptions, createBroker, type LogLine } from "../../src/library/index.ts"
import { sourceProgram } from "../support/brokerCommand.ts"
import { connectErrorOf } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"
import { connect, failureOf, Seen, start, temporaryFolder } from "./withBroker.ts"

const startFailure = (options: unknown) => failureOf(createBroker(options as BrokerOptions))

describe("the settings", () => {
  it("have the messages of the file for their errors, all at once", async () => {
    const file = Result.getOrThrow(parseSettings(
      "e.toml",
      `[listeners.tcp]\nport = 70000\nzone = "none"\n[session]\nmax_inflihgt = 1\n[store]\nengine = "redis"`
    ))
    const ofFile = Result.getOrThrow(Result.flip(decodeSettings([file])))
    const { code, message } = await startFailure(file.tree)
    assert.strictEqual(code, "settings_invalid")
    assert.lengthOf(ofFile, 4)
    assert.sameMembers(message.split("\n"), ofFile.map((error) => formatError({ ...error, origin: "createBroker" })))
  })

  it.each([
    [{ authorizePublish: () => true }, "authorizePublish: unknown key; did you mean authorize?"],
    [{ authenticate: true }, "authenticate: expected a function"],
    [{ node: { watchdog: "1m" } }, `node.watchdog: expected "never"`],
    [{ node: { workers: 2 } }, "node.workers: expected 1"],
    [{ listeners: { handle: { type: "ws" } } }, `listeners.handle.type: expected "tcp"`],
    [{ listeners: 1883 }, "listeners: expected a table"],
    [{ authorization: { sources: [{ type: "toml", path: "/no/such.toml" }] } }, "/no/such.toml"],
    [1883, "expected an object"]
  ])("refuse %j", async (options, text) => {
    const { code, message } = await startFailure(options)
    assert.strictEqual(code, "settings_invalid")
    assert.include(message, text)
  })

  it("open each listener on a free port of loopback, and leave out what is undefined", async () => {
    const broker = await start({ listeners: { tcp: { port: undefined }, ws: {} }, store: undefined, http: {} })
    assert.strictEqual(broker.url, `mqtt://127.0.0.1:${broker.port}`)
    assert.hasAllKeys(broker.urls, ["tcp", "ws"])
    assert.match(broker.urls["ws"]!, /^ws:\/\/127\.0\.0\.1:\d+\/mqtt$/)
    await connect(broker.urls["ws"]!)
    assert.strictEqual((await fetch(`${broker.httpUrl}/readyz`)).status, 200)
  })

  it("give the log to onLog, from log.level on", async () => {
    const lines = new Seen<LogLine>()
    const broker = await start({
      log: { level: "debug" },
      onLog: (line) => line.message === "client connected" && lines.add(line)
    })
    await connect(broker.url, { clientId: "meter" })
    const [line] = await lines.first(1)
    assert.deepStrictEqual([line?.level, line?.fields["client_id"]], ["debug", "meter"])
  })
})

describe("a start", () => {
  it("fails if its port is in use, and does not disturb the broker there", async () => {
    const first = await start()
    const { code, message } = await startFailure({ listeners: { tcp: { port: first.port } } })
    assert.strictEqual(code, "start_failed")
    assert.include(message, `127.0.0.1:${first.port}`)
    await connect(first.url)
  })

  it("fails if the data directory is a file, or belongs to another broker of the process", async () => {
    const data_dir = temporaryFolder()
    await start({ node: { data_dir } })
    assert.strictEqual((await startFailure({ node: { data_dir } })).code, "start_failed")
    fs.writeFileSync(join(data_dir, "file"), "")
    assert.include((await startFailure({ node: { data_dir: join(data_dir, "file") } })).message, "not a directory")
  })
})

describe("several brokers", () => {
  it("share neither sessions, retained messages nor functions", async () => {
    const [one, other] = await Promise.all([start({ onMessage: () => ({ payload: "changed" }) }), start()])
    const [first, second] = [await connect(one.url, { clientId: "c" }), await connect(other.url, { clientId: "c" })]
    await first.publishAsync("t", "one", { qos: 1, retain: true })
    await one.close()
    await second.subscribeAsync("t")
    await second.publishAsync("t", "other", { qos: 1 })
    assert.deepStrictEqual(await second.received.first(1), ["t other"])
  })
})

describe("close", () => {
  it("tells the clients, frees the port, and may be called again", async () => {
    const broker = await start()
    const client = await connect(broker.url)
    const told = new Promise((resolve) => client.on("disconnect", ({ reasonCode }) => resolve(reasonCode)))
    await Promise.all([broker[Symbol.asyncDispose](), broker.close(), broker.closed])
    assert.strictEqual(await told, 0x8b)
    assert.strictEqual((await failureOf(broker.publish("t", ""))).code, "closed")
    assert.throws(() => broker.subscribe("t", () => {}), "closed")
    assert.deepStrictEqual(broker.errors.all, [])
    assert.strictEqual(await connectErrorOf(() => failureOf(connect(broker.url))), "ECONNREFUSED")
  })

  it("does not wait for timers that the host program's test has replaced", async () => {
    const real = { setImmediate, setInterval, setTimeout }
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    // Sockets of earlier tests in this worker can still set timers. Those stay real.
    const isOfThisTest = new AsyncLocalStorage<true>()
    for (const [name, original] of Object.entries(real)) {
      globalThis[name] = new Proxy(globalThis[name], {
        apply: (fake, self, args) => Reflect.apply(isOfThisTest.getStore() ? fake : original, self, args)
      })
    }
    await isOfThisTest.run(true, async () => {
      const broker = await createBroker()
      await broker.publish("t", "", { qos: 1 })
      assert.strictEqual(vi.getTimerCount(), 0)
      await broker.close()
    })
  })

  it("stores the messages that were published before it, for the next broker with this data directory", async () => {
    const options = { node: { data_dir: temporaryFolder() } }
    const session = { clientId: "meter", clean: false, protocolVersion: 4 } as const
    const first = await start(options)
    const meter = await connect(first.url, session)
    await meter.subscribeAsync("valve", { qos: 1 })
    await meter.endAsync()
    await Promise.all([first.publish("valve", "open", { qos: 1, retain: true }), first.close()])
    const second = await start(options)
    const retained = new Seen<string>()
    second.subscribe("valve", (message) => retained.add(message.text()))
    assert.deepStrictEqual(await retained.first(1), ["open"])
    const back = await TestClient.open(second.port, 4, "tcp")
    await back.connect({ clientId: "meter", clean: false })
    await back.receive("publish", { topic: "valve", payload: "open" })
    back.drop()
  })
})

describe("a program with brokers", () => {
  const run = (...words: ReadonlyArray<string>) => {
    const { args, command } = sourceProgram("test/library/hostProgram.ts")
    const [cwd, TMPDIR] = [temporaryFolder(), temporaryFolder()]
    const env = {
      ...process.env,
      TMPDIR,
      EMQTTD_LISTENERS__TCP__ENABLED: "false",
      OTEL_EXPORTER_OTLP_ENDPOINT: "no url"
    }
    const ended = promisify(execFile)(command, [...args, ...words], { cwd, env, timeout: 100_000 })
    const filesIn = (folder: string) =>
      fs.readdirSync(folder).filter((name) => folder === cwd || name.startsWith("emqttd"))
    return ended.then((output) => ({ ...output, files: [cwd, TMPDIR].flatMap(filesIn) }))
  }

  it("ends by itself, has no handler of signals, and leaves no file and no line", async () => {
    assert.deepStrictEqual(await run("quiet"), { stdout: "handlers: 0\n", stderr: "", files: [] })
  })

  it("gets a warning for a failed function without onError, and the log if it has the table", async () => {
    const { stderr } = await run("loud")
    assert.include(stderr, "authenticate has failed: no database")
    assert.match(stderr, /level=warning msg="connection refused"/)
  })
})
