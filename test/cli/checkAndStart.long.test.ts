// `emqttd check` fails for each mistake in settings and files that ends a start, and changes nothing.
import { assert, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { onTestFinished } from "vitest"
import { certificates } from "../support/certificates.ts"
import { freePort } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"

type Files = Readonly<Record<string, string>>

interface Mistake {
  readonly toml: string
  /** Both the check and the start say this. */
  readonly says: RegExp
  readonly files?: Files
  readonly prepare?: (folder: string) => unknown
}

const makeFolder = (toml: string, files: Files = {}): string => {
  const folder = fs.mkdtempSync(join(tmpdir(), "emqttd-check-"))
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }))
  const listener = `listeners.tcp = { address = "127.0.0.1", port = 0 }`
  const all = { ...files, "emqttd.toml": `node.data_dir = "data"\n${listener}\n${toml.replace("FOLDER", folder)}\n` }
  for (const [name, text] of Object.entries(all)) {
    fs.mkdirSync(dirname(join(folder, name)), { recursive: true })
    fs.writeFileSync(join(folder, name), text, { mode: 0o600 })
  }
  return folder
}

/** The helper of the processes switches HTTP off. */
const optionsIn = (cwd: string, toml = "") => ({
  cwd,
  environment: { EMQTTD_HTTP__ENABLED: String(/^http\b/m.test(toml)) }
})

const started = async (cwd: string, toml = "") => {
  const broker = new EmqttdProcess([], optionsIn(cwd, toml))
  onTestFinished(() => broker.kill())
  const isReady = await broker.told(/ is ready/).then(() => true, () => false)
  return { broker, isReady }
}

const runOnce = async (folder: string): Promise<void> => {
  const { broker, isReady } = await started(folder)
  assert.isTrue(isReady, broker.stderr)
  broker.signal("SIGTERM")
  await broker.ended
}

/** SQLite makes its two helper files for any reader. */
const listing = (folder: string) =>
  fs.readdirSync(folder, { recursive: true }).map(String).filter((name) => !/-(shm|wal)$/.test(name)).toSorted()

const copyCertificates = (folder: string) => fs.cpSync(certificates().folder, join(folder, "tls"), { recursive: true })

const listener = (keys: string) => `listeners.more = { port = 0, ${keys} }`
const tls = (key: string) => `address = "127.0.0.1", certificate = "tls/server.crt", key = "tls/${key}.key"`
const cluster = (keys: string) => `node.name = "a@127.0.0.1"\ncluster = { listen = "127.0.0.1:0", ${keys} }`
const secret = `secret = "0123456789abcdef0123456789abcdef"`
/** No machine has this address (RFC 5737). It is only bound, never dialed. */
const foreign = "192.0.2.1"
const required = `plugins = { directory = "plugins", on_failure = "refuse" }`
const plugin = `export default { api: 1, hooks: { onConnect() {} } }`

const mistakes: Readonly<Record<string, Mistake>> = {
  "an unknown key": { toml: "node.wrokers = 2", says: /unknown key/ },
  "workers on port 0": { toml: "node.workers = 2", says: /does not work with several processes/ },
  "a file as data directory": { toml: "", files: { data: "" }, says: /cannot use data directory/ },
  "a file as admin socket": { toml: "", files: { "data/emqttd.sock": "" }, says: /it is not a socket/ },
  "a long admin socket": { toml: `admin.socket = "${"s".repeat(120)}"`, says: /too long for a socket/ },
  "an admin socket without directory": { toml: `admin.socket = "gone/admin.sock"`, says: /admin socket/ },
  "a store of a later release": {
    toml: "",
    says: /written by a newer emqttd/,
    prepare: async (folder) => {
      await runOnce(folder)
      const database = new DatabaseSync(join(folder, "data/store.sqlite"))
      database.exec("PRAGMA user_version = 9999")
      database.close()
    }
  },
  "another file as store": { toml: "", files: { "data/store.sqlite": "text ".repeat(2_000) }, says: /store\.sqlite/ },
  "a missing CA of the database": {
    toml: `store = { engine = "postgres", url = "postgres://u@127.0.0.1:PORT/d?sslmode=verify-full", ca = "gone.pem" }`,
    says: /gone\.pem/
  },
  "a missing file of access rules": {
    toml: `authorization.sources = [{ type = "toml", path = "gone.toml" }]`,
    says: /gone\.toml/
  },
  "a missing password file": {
    toml: `authentication.links = ["password_file"]\nauth_password_file.path = "gone.txt"`,
    says: /gone\.txt/
  },
  "a missing file of API keys": { toml: `http = { port = 0, keys_file = "gone.keys" }`, says: /gone\.keys/ },
  "a missing certificate": { toml: listener(`type = "tls", ${tls("server")}`), says: /server\.(crt|key)/ },
  "the key of another certificate": {
    toml: listener(`type = "tls", ${tls("other")}`),
    prepare: copyCertificates,
    says: /listener more/
  },
  "the key of another certificate for HTTPS": {
    toml: `http = { port = 0, ${tls("other")} }`,
    prepare: copyCertificates,
    says: /listener http/
  },
  "a foreign address": { toml: listener(`address = "${foreign}"`), says: /192\.0\.2\.1/ },
  "a foreign address for HTTP": { toml: `http = { port = 0, address = "${foreign}" }`, says: /192\.0\.2\.1/ },
  "a socket without directory": { toml: listener(`address = "unix:FOLDER/gone/mqtt.sock"`), says: /mqtt\.sock/ },
  "a file as socket": {
    toml: listener(`address = "unix:FOLDER/mqtt.sock"`),
    files: { "mqtt.sock": "" },
    says: /not a socket/
  },
  "a foreign address for the cluster": {
    toml: cluster(secret).replace("127.0.0.1:0", `${foreign}:0`),
    says: /cluster\.listen/
  },
  "a missing secret of the cluster": { toml: cluster(`secret_file = "gone.secret"`), says: /gone\.secret/ },
  "the key of another certificate for the cluster": {
    toml: cluster(`${secret}, tls = true, certificate = "tls/server.crt", key = "tls/other.key", ca = "tls/ca.crt"`),
    prepare: copyCertificates,
    says: /cluster\.tls/
  },
  "a token without a node": { toml: cluster(`token = "abcdefghijklmnopqrstuvwxyz"`), says: /token/ },
  "a missing secret of single sign-on": {
    toml: `sso = { issuer = "https://127.0.0.1:PORT", client_id = "a", client_secret = "file://gone.secret" }`,
    says: /gone\.secret/
  },
  "a message rule with wrong SQL": {
    toml:
      `message_rules.r = { sql = "SELECT", sink = "s" }\nsinks.s = { type = "http", url = "http://127.0.0.1:PORT/" }`,
    says: /message_rules\.r\.sql/
  },
  "a required plugin that does not load": {
    toml: required,
    files: { "plugins/a.js": `import "./lib/gone.js"\n${plugin}` },
    says: /plugin a: /
  },
  "two files for a required plugin": {
    toml: required,
    files: { "plugins/a.js": plugin, "plugins/a.mjs": plugin },
    says: /two files/
  },
  "a missing directory of required plugins": { toml: required, says: /plugins\.directory: cannot read/ }
}

describe("emqttd check and the start both fail for", () => {
  it.each(Object.entries(mistakes))("%s", async (_, { files, prepare, says, toml }) => {
    const folder = makeFolder(toml.replace("PORT", String(await freePort())), files)
    await prepare?.(folder)
    const before = listing(folder)
    const checked = await run(["check"], optionsIn(folder, toml))
    assert.deepStrictEqual(listing(folder), before)
    const { broker, isReady } = await started(folder, toml)
    assert.isFalse(isReady)
    assert.match(broker.stderr, says)
    assert.strictEqual(checked.code, 78, broker.stderr)
    assert.match(checked.stderr, says)
  })
})

describe("emqttd check", () => {
  it("passes beside a running broker, which keeps its clients", async () => {
    const [port, http] = [await freePort(), await freePort()]
    const toml = `http.port = ${http}\n${required}\nlisteners.more = { address = "127.0.0.1", port = ${port} }
      listeners.local.address = "unix:FOLDER/mqtt.sock"`
    const folder = makeFolder(toml, { "plugins/a.js": plugin })
    assert.isTrue((await started(folder, toml)).isReady)
    const client = await (await TestClient.open(port, 5, "tcp")).connect()
    onTestFinished(() => client.drop())
    const checked = await run(["check"], optionsIn(folder, toml))
    assert.strictEqual(checked.code, 0, checked.stderr)
    assert.strictEqual(await client.subscribe("t"), 0)
    assert.strictEqual((await run(["ctl", "status"], optionsIn(folder, toml))).code, 0)
  })

  it("fails for a plugin without which the broker would refuse clients, and only for that", async () => {
    const optional = plugin.replace("api: 1,", "api: 1, optional: true,")
    const folder = makeFolder(`plugins.directory = "plugins"`, {
      "plugins/door.js": plugin,
      "plugins/log.js": optional
    })
    await runOnce(folder)
    fs.appendFileSync(join(folder, "plugins/log.js"), "}")
    const withoutLog = await run(["check"], optionsIn(folder))
    assert.strictEqual(withoutLog.code, 0, withoutLog.stderr)
    assert.match(withoutLog.stderr, /warning: plugin log: /)
    fs.appendFileSync(join(folder, "plugins/door.js"), "}")
    const withoutDoor = await run(["check"], optionsIn(folder))
    assert.strictEqual(withoutDoor.code, 78)
    assert.match(withoutDoor.stderr, /plugin door: .* refuses new connections\. Choose one:.*on_failure = "pass"/s)
    fs.appendFileSync(join(folder, "emqttd.toml"), `plugins.on_failure = "pass"`)
    assert.strictEqual((await run(["check"], optionsIn(folder))).code, 0)
  })
})
