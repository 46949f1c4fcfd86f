// The listeners of the HTTP API: their transports, several of them, and changes while the broker runs.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { connect, createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { decodeSettings } from "../../../src/app/settings/catalog.ts"
import { formatError } from "../../../src/config/decodeSettings.ts"
import { parseSettings } from "../../../src/config/parseSettings.ts"
import { httpDefaults, httpListenerDefaults } from "../../../src/config/sections/http.ts"
import type { HttpSettings, NamedHttpListener, Settings } from "../../../src/config/Settings.ts"
import { run } from "../../cli/EmqttdProcess.ts"
import { needs } from "../../support/applicable.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { curl } from "./curl.ts"
import { type HttpBroker, httpPort, startHttpBroker } from "./httpBroker.ts"

const withBroker = async (
  change: (settings: Settings) => Settings,
  use: (broker: HttpBroker, settings: Settings) => Promise<void>
): Promise<void> => {
  const broker = await startHttpBroker(change)
  try {
    await use(broker, broker.broker.services.settings)
  } finally {
    await broker.stop()
  }
}

const http = (more: Partial<HttpSettings>) => (settings: Settings) => ({
  ...settings,
  http: { ...settings.http, ...more }
})
const listener = (name: string, more: Partial<NamedHttpListener> = {}): NamedHttpListener => ({
  ...httpListenerDefaults,
  port: 0,
  name,
  ...more
})
const withFolder = async (use: (folder: string) => Promise<void>): Promise<void> => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-http-"))
  try {
    await use(folder)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
const sent = (port: number, bytes: string): Promise<string> =>
  new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => socket.write(bytes))
    let text = ""
    socket.on("data", (chunk: Buffer) => (text += chunk.toString()))
    socket.on("error", () => {})
    socket.on("close", () => resolve(text))
  })

describe("a listener of the API", () => {
  it("serves a Unix socket", needs("curl"), () =>
    withFolder((folder) => {
      const path = join(folder, "http.sock")
      return withBroker(http({ address: `unix:${path}` }), async () => {
        assert.strictEqual(await curl("--unix-socket", path, "http://localhost/livez"), "ok\n")
      })
    }))

  it.skipIf(opensslMissing !== undefined)(
    "serves HTTPS, and a reload takes a renewed certificate",
    needs("curl"),
    () =>
      withFolder((folder) => {
        const [certificate, key] = [join(folder, "a.crt"), join(folder, "a.key")]
        const use = (name: string) => {
          copyFileSync(certificates().file(`${name}.crt`), certificate)
          copyFileSync(certificates().file(`${name}.key`), key)
        }
        use("other")
        return withBroker(http({ certificate, key }), async (broker, settings) => {
          const url = `https://localhost:${httpPort(broker)}/livez`
          const ask = () => curl("--ipv4", "--cacert", certificates().file("ca.crt"), url)
          assert.match(await ask(), /curl: \(60\)/)
          use("server")
          await Effect.runPromise(broker.broker.reload(settings))
          assert.strictEqual(await ask(), "ok\n")
          // The client reads the refusal although it has not sent everything.
          const large = join(folder, "large")
          writeFileSync(large, new Uint8Array(5_000_000))
          const upload = ["--ipv4", "--cacert", certificates().file("ca.crt"), "-H", "Expect:", "--data-binary"]
          assert.include(await curl(...upload, `@${large}`, url), "http.max_body")
          assert.match(await sent(httpPort(broker), "GET / HTTP/1.1\r\n\r\n"), /^$|^\x15/)
        })
      })
  )

  it("takes the client's address from a PROXY header, and closes connections without one", () =>
    withBroker(http({ proxyProtocol: true }), async (broker) => {
      const port = httpPort(broker)
      assert.strictEqual(await sent(port, "GET /livez HTTP/1.1\r\n\r\n"), "")
      const response = await sent(port, "PROXY TCP4 192.0.2.7 127.0.0.1 5 6\r\nGET /livez HTTP/1.1\r\n\r\n")
      assert.include(response, "one Host header")
      assert.isTrue(broker.lines.some((line) => line.includes("HTTP request refused") && line.includes("192.0.2.7")))
    }))

  it(
    "admits only the networks of allow and not those of deny, also after a reload",
    needs("curl"),
    () =>
      withBroker(http({ allow: ["127.0.0.0/8"] }), async (broker, settings) => {
        const url = `http://127.0.0.1:${httpPort(broker)}/livez`
        const reload = (more: Partial<HttpSettings>) =>
          Effect.runPromise(broker.broker.reload({ ...settings, http: { ...settings.http, ...more } }))
        assert.strictEqual(await curl(url), "ok\n")
        assert.deepStrictEqual((await reload({ deny: ["127.0.0.1"] })).need_restart, [])
        assert.match(await curl(url), /curl: \((?:7|52|56)\)/)
        await reload({ allow: ["192.0.2.0/24"] })
        assert.match(await curl(url), /curl: \((?:7|52|56)\)/)
        await reload({})
        assert.strictEqual(await curl(url), "ok\n")
      })
  )

  it(
    "can be added, moved and closed by a reload, and limits change at once",
    needs("curl"),
    () =>
      withBroker((settings) => ({ ...settings, http_listeners: [listener("second")] }), async (broker, settings) => {
        const reload = (next: Partial<Settings>) => Effect.runPromise(broker.broker.reload({ ...settings, ...next }))
        const listed = () => broker.broker.httpAddresses.map(({ setting }) => setting)
        assert.deepStrictEqual(listed(), ["http", "http_listeners.second"])
        const [first, second] = [httpPort(broker), httpPort(broker, "http_listeners.second")]
        await reload({ http: { ...settings.http, maxBody: 1024 }, http_listeners: [listener("third")] })
        assert.deepStrictEqual(listed(), ["http", "http_listeners.third"])
        assert.strictEqual(httpPort(broker), first)
        assert.match(await curl(`http://127.0.0.1:${second}/livez`), /curl: \(7\)/)
        const large = await curl("-d", "x".repeat(1025), `http://127.0.0.1:${first}/`)
        assert.include(large, "http.max_body")
        const third = httpPort(broker, "http_listeners.third")
        const { faults } = await reload({ http_listeners: [listener("third", { port: first })] })
        assert.match(faults.join(), /http_listeners\.third not changed: .*in use/)
        // Its port was chosen by the system, so it may be another one.
        assert.isAbove(third, 0)
        assert.deepStrictEqual(listed(), ["http", "http_listeners.third"])
      })
  )

  it("is reported as closed if a reload can open neither its new nor its old address", () =>
    withFolder((folder) => {
      const http_listeners = [listener("second", { address: `unix:${join(folder, "http.sock")}` })]
      return withBroker((settings) => ({ ...settings, http_listeners }), async (broker, settings) => {
        rmSync(folder, { recursive: true })
        const next = { ...settings, http_listeners: [listener("second", { port: httpPort(broker) })] }
        const { faults } = await Effect.runPromise(broker.broker.reload(next))
        assert.match(faults.join(), /in use\. The listener is closed, .* former settings failed too: .*http\.sock/)
        assert.deepStrictEqual(broker.broker.httpAddresses.map(({ setting }) => setting), ["http"])
      })
    }))
})

describe("a port that is in use", () => {
  const withTaken = async (port: number, use: (port: number) => Promise<void>): Promise<void> => {
    const other = createServer()
    // If another program has the port, it is in use too.
    await new Promise<void>((resolve) => other.once("error", () => resolve()).listen(port, "127.0.0.1", resolve))
    const address = other.address()
    try {
      await use(typeof address === "object" && address !== null ? address.port : port)
    } finally {
      other.close()
    }
  }

  it("ends the start if the settings have a table [http]", () =>
    withTaken(0, async (port) => {
      const failure = await startInnerBrokerWithoutStore(http({ enabled: true, port })).then(() => undefined, (error) =>
        error)
      assert.strictEqual(failure.exitCode, 69)
      assert.include(failure.message, String(port))
    }))

  it("is a warning otherwise, and the broker starts without the API", () =>
    withTaken(httpDefaults.port, async () => {
      const inner = await startInnerBrokerWithoutStore((settings) => ({ ...settings, http: httpDefaults }))
      try {
        assert.deepStrictEqual(inner.broker.httpAddresses, [])
        assert.isTrue(inner.lines.some((line) => line.startsWith("HTTP API not started") && line.includes("http.port")))
        assert.isTrue(inner.broker.services.log.alerts.active.some(({ subject }) => subject === "HTTP API not started"))
        await inner.connect(5)
      } finally {
        await inner.stop()
      }
    }))
})

describe("the default listener", () => {
  it("leaves its port to an MQTT listener", async () => {
    const inner = await startInnerBrokerWithoutStore((settings) => ({
      ...settings,
      http: httpDefaults,
      // An address that no other test uses, so the port is free there.
      listeners: settings.listeners.map((one) => ({ ...one, address: "127.18.0.83", port: httpDefaults.port }))
    }))
    try {
      assert.deepStrictEqual(inner.broker.httpAddresses, [])
      assert.deepStrictEqual(inner.broker.addresses.map(({ port }) => port), [httpDefaults.port])
    } finally {
      await inner.stop()
    }
  })
})

describe("an error in the settings", () => {
  const errors = (text: string): ReadonlyArray<string> =>
    Result.match(decodeSettings([Result.getOrThrow(parseSettings("e.toml", text))]), {
      onFailure: (found) => found.map(formatError),
      onSuccess: () => []
    })

  it.each([
    [`[http]\nport = 1883\naddress = "0.0.0.0"`, /^e\.toml:2: http\.port: port 1883 is in use by listeners\.tcp/],
    [`[http]\nport = 1\n[http_listeners.a]\nport = 1`, /^e\.toml:4: http_listeners\.a\.port: .*in use by http;/],
    [`[http]\naddress = "0.0.0.0"\n[http_listeners.a]`, /^e\.toml:3: http_listeners\.a\.port: port 18083 is in use/],
    [`[http]\ncertificate = "a.crt"`, /^e\.toml:2: http\.key: missing: certificate needs it/],
    [`[http_listeners.a]\nport = 2\nkey = "a.key"`, /^e\.toml:3: http_listeners\.a\.certificate: missing/],
    [`[http_listeners."A b"]\nport = 2`, /^e\.toml:1: http_listeners\.A b: a listener's name has/],
    [`[http]\nusers_of = "tpc"`, /^e\.toml:2: http\.users_of: there is no table \[listeners\.tpc\]/]
  ])("%s", (text, pattern) => {
    const found = errors(text)
    assert.strictEqual(found.length, 1, found.join("\n"))
    assert.match(found.join(), pattern)
  })

  it("and of the files that they name is found by emqttd check", () =>
    withFolder(async (folder) => {
      const [settings, keys] = [join(folder, "e.toml"), join(folder, "keys")]
      writeFileSync(keys, "shop:secret\nshop\n")
      writeFileSync(settings, `[http]\nkeys_file = "${keys}"\ncertificate = "${folder}/no.crt"\nkey = "no.key"\n`)
      const { code, stderr } = await run(["check", "--config", settings], {
        environment: { EMQTTD_HTTP__ENABLED: "true" }
      })
      assert.strictEqual(code, 78)
      assert.match(stderr, /listener http: certificate .*no\.crt: no such file/)
      assert.include(stderr, `${keys}:2: `)
    }))

  it("is none if the default listener gives way to another one", () => {
    assert.deepStrictEqual(errors(`[http_listeners.public]\naddress = "0.0.0.0"`), [])
    // The container image sets the address.
    assert.deepStrictEqual(errors(`[listeners.ws]\nport = 18083\n[http]\naddress = "0.0.0.0"`), [])
  })
})
