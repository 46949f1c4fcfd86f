// `emqttd import` as a process, and the broker with what came of it.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { formatPasswordHash } from "../../../../src/access/authentication/passwords/PasswordHash.ts"
import { hashPassword } from "../../../../src/access/authentication/passwords/verifyPassword.ts"
import { loadSettings } from "../../../../src/app/settings/catalog.ts"
import { freePort } from "../../../support/freePort.ts"
import { TestClient } from "../../../support/TestClient.ts"
import { EmqttdProcess, run } from "../../../cli/EmqttdProcess.ts"
import { importFiles } from "./converted.ts"

let directory = ""
beforeAll(() => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-import-"))
})
afterAll(() => fs.rmSync(directory, { recursive: true, force: true }))

const write = (name: string, ...lines: ReadonlyArray<string>) => {
  fs.mkdirSync(path.dirname(path.join(directory, name)), { recursive: true })
  fs.writeFileSync(path.join(directory, name), `${lines.join("\n")}\n`)
}

describe("emqttd import", () => {
  it("converts a whole mosquitto.conf, and the broker serves the same clients with the result", async () => {
    const port = await freePort()
    const hash = await Effect.runPromise(hashPassword("mosquitto", new TextEncoder().encode("secret"), 1000))
    write("passwords", `bob:${formatPasswordHash(hash)}`)
    write("acl", "user bob", "topic readwrite home/#")
    write("mosquitto.conf", "# Broker", "pid_file /run/mosquitto.pid", "persistence true", "include_dir conf.d")
    write("conf.d/1.conf", `listener ${port} 127.0.0.1`, "allow_anonymous false", "password_file passwords")
    write("conf.d/2.conf", "acl_file acl", "max_queued_messages 50", "auto_id_prefix a")
    const imported = await run(["import", "mosquitto.conf", "--output", "emqttd.toml"], { cwd: directory })
    assert.deepInclude(imported, { code: 0, stderr: "" })
    assert.include(fs.readFileSync(path.join(directory, "emqttd.toml"), "utf8"), "#   2.conf:3: auto_id_prefix a")
    const again = await run(["import", "mosquitto.conf", "-o", "emqttd.toml"], { cwd: directory })
    assert.deepInclude(again, { code: 74, stdout: "" })
    assert.deepInclude(await run(["check"], { cwd: directory }), { code: 0, stdout: "ok: emqttd.toml\n", stderr: "" })
    const broker = new EmqttdProcess([], { cwd: directory })
    try {
      await broker.told(/is ready/)
      const client = await TestClient.open(port, 4)
      await client.connect({ clientId: "a", username: "bob", password: Buffer.from("secret") })
      client.send({
        cmd: "subscribe",
        messageId: 1,
        subscriptions: [{ topic: "home/x", qos: 1 }, { topic: "other", qos: 1 }]
      })
      assert.deepStrictEqual((await client.receive("suback")).granted, [1, 128])
      const stranger = await TestClient.open(port, 4)
      stranger.sendConnect({ clientId: "b" })
      assert.strictEqual((await stranger.receive("connack")).returnCode, 5)
    } finally {
      broker.kill()
    }
  })

  it("converts a bridge, and the settings are valid as they are", async () => {
    const [address, topic] = ["address 127.0.0.1:8883", "topic # both 1 local/ remote/"]
    write("bridge/mosquitto.conf", "connection cloud", address, topic, "bridge_tls_use_os_certs true")
    const options = { cwd: path.join(directory, "bridge") }
    assert.deepInclude(await run(["import", "mosquitto.conf", "-o", "emqttd.toml"], options), { code: 0, stderr: "" })
    assert.deepInclude(await run(["check"], options), { code: 0, stdout: "ok: emqttd.toml\n" })
    const { stdout } = await run(["config", "dump"], options)
    assert.include(stdout, `\naddresses = ["mqtts://127.0.0.1"]\n`)
    assert.include(stdout, `\n[[bridges.cloud.topics]]\nfilter = "#"\ndirection = "both"\nqos = 1\n`)
  })

  it("reads a mosquitto.conf without any line that only Mosquitto knows", async () => {
    write("short/mosquitto.conf", "sys_interval 5")
    const { code, stdout } = await run(["import", "short/mosquitto.conf"], { cwd: directory })
    assert.strictEqual(code, 0)
    assert.include(stdout, 'interval = "5s"')
  })

  it("reads a file of conf.d that has only limits", async () => {
    write("short/limits.conf", "max_queued_messages 5000")
    assert.include((await run(["import", "short/limits.conf"], { cwd: directory })).stdout, "capacity = 5000")
  })

  it("leaves no part of the settings when there is no room for them", async () => {
    write("mosquitto.conf", "listener 1883")
    const within = ["sh", "-c", `trap "" XFSZ; ulimit -f 0; exec "$@"`, "sh"]
    const { code, stderr } = await run(["import", "mosquitto.conf", "-o", "small.toml"], { cwd: directory, within })
    assert.strictEqual(code, 74)
    assert.match(stderr, /^emqttd: cannot write small\.toml: the file would be larger .*\n$/)
    assert.isFalse(fs.existsSync(path.join(directory, "small.toml")))
  })

  it("takes the address of an interface for its name", async () => {
    const name = Object.entries(os.networkInterfaces()).find(([, all]) => all?.some(({ internal }) => internal))?.[0]
    const { tree } = await importFiles({ "mosquitto.conf": `allow_anonymous true\nlistener 9001 ${name}` })
    assert.deepStrictEqual(tree.listeners.tcp, { address: "127.0.0.1", port: 9001 })
  })

  it("opens nothing without the files of include_dir", async () => {
    const { tree } = await importFiles({ "mosquitto.conf": `include_dir ${directory}/lost` })
    assert.isFalse(tree.listeners.tcp.enabled)
  })

  it("says when a file is none of those", async () => {
    write("other.txt", "hello")
    const { code, stderr, stdout } = await run(["import", "other.txt"], { cwd: directory })
    assert.deepStrictEqual([code, stdout], [78, ""])
    assert.match(stderr, /^emqttd: other\.txt: these are not settings of /)
  })
})

describe("settings of another broker given to ours", () => {
  const errorsOf = (name: string, ...lines: ReadonlyArray<string>) => {
    write(name, ...lines)
    return loadSettings({ file: path.join(directory, name), environment: {} }).pipe(
      Effect.flip,
      Effect.map(({ errors }) => errors.join("\n").replaceAll(directory, "")),
      Effect.provide(NodeFileSystem.layer)
    )
  }

  it.effect("are recognised, and the command that converts them is named", () =>
    Effect.gen(function* () {
      assert.strictEqual(
        yield* errorsOf("mosquitto.conf", "listener 1883", "allow_anonymous true"),
        "/mosquitto.conf: settings of Mosquitto. Convert them: emqttd import /mosquitto.conf --output emqttd.toml"
      )
      assert.match(yield* errorsOf("emq.conf", "node.cookie = x", "mqtt.acl_nomatch = allow"), /settings of EMQ 2/)
      assert.match(yield* errorsOf("emqttd.config", "%% x", "[{kernel, []},", " {emqttd, []}]."), /the original emqttd/)
      assert.match(yield* errorsOf("emqx.conf", "node {", '  name = "a@b"', "}"), /settings of EMQX 5/)
      assert.match(
        yield* errorsOf("my mosquitto.conf", "listener 1883"),
        /emqttd import '\/my mosquitto\.conf' --output/
      )
    }))

  it.effect("a slip in our own file is told as such", () =>
    Effect.gen(function* () {
      assert.match(yield* errorsOf("a.toml", "[listeners.tcp]", "port 1883"), /^\/a\.toml:2: syntax: expected '='/)
      assert.match(yield* errorsOf("b.toml", "[node]", "nme = 'a@b'"), /^\/b\.toml:2: node\.nme: unknown key/)
    }))
})
