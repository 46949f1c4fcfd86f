// `emqttd copy retained` as a process, from a real Mosquitto.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { certificates, opensslMissing } from "../../../support/certificates.ts"
import { freePort } from "../../../support/freePort.ts"
import { ended, programAt, untilSocket } from "../../../support/serverProcess.ts"
import { TestClient } from "../../../support/TestClient.ts"
import { EmqttdProcess, run } from "../../../cli/EmqttdProcess.ts"
import { runInProcess } from "../../../cli/runInProcess.ts"

const mosquitto = programAt("mosquitto")
const mosquittoPasswd = programAt("mosquitto_passwd")
const isMissing = mosquitto === undefined || mosquittoPasswd === undefined || opensslMissing !== undefined

let directory = ""
let server: ChildProcess | undefined
let [plainPort, tlsPort] = [0, 0]
const at = (name: string): string => path.join(directory, name)
/** More than the 1,000 that Mosquitto keeps in the queue of a client. */
const meters = 1_200

const retain = async (client: TestClient, topic: string, payload: string, qos: 0 | 1 | 2, properties = {}) => {
  await client.publish(topic, payload, { qos, retain: true, properties })
}

beforeAll(async () => {
  if (isMissing) return
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-copy-"))
  fs.chmodSync(directory, 0o755)
  ;[plainPort, tlsPort] = [await freePort(), await freePort()]
  const { ca, cert, key } = { ca: at("ca.crt"), cert: at("server.crt"), key: at("server.key") }
  for (const [name, file] of [["ca.crt", ca], ["server.crt", cert], ["server.key", key]] as const) {
    fs.writeFileSync(file, certificates().text(name), { mode: 0o644 })
  }
  assert.strictEqual(spawnSync(mosquittoPasswd ?? "", ["-c", "-b", at("users"), "ann", "sesame"]).status, 0)
  fs.chmodSync(at("users"), 0o644)
  // PowerShell writes files like this.
  fs.writeFileSync(at("password"), "\uFEFFsesame\r\n", "utf16le")
  fs.writeFileSync(
    at("mosquitto.conf"),
    [
      "per_listener_settings true",
      "user root",
      `listener ${plainPort} 127.0.0.1`,
      "allow_anonymous true",
      `listener 0 ${at("socket")}`,
      "allow_anonymous true",
      `listener ${tlsPort} 127.0.0.1`,
      `certfile ${cert}`,
      `keyfile ${key}`,
      `password_file ${at("users")}`,
      ""
    ].join("\n")
  )
  server = spawn(mosquitto ?? "", ["-c", at("mosquitto.conf")], { stdio: "ignore" })
  await untilSocket(server, at("socket"))
  const client = await (await TestClient.open(plainPort, 5)).connect({ clientId: "old" })
  await retain(client, "home/lamp", "on", 1, { contentType: "text/plain", userProperties: { room: "hall" } })
  await retain(client, "home/door", "open", 2)
  await retain(client, "home/wind", "4", 0)
  for (let meter = 0; meter < meters; meter++) await retain(client, `meter/${meter}`, `${meter}`, 1)
  await client.disconnect()
})
afterAll(async () => {
  await ended(server, "SIGTERM")
  if (directory !== "") fs.rmSync(directory, { recursive: true, force: true })
})

const copy = (...args: ReadonlyArray<string>) =>
  run(["copy", "retained", "--data", "data", ...args], { cwd: directory })

/** What a new subscriber of the node gets. */
const retainedOn = async (port: number, filter: string, count: number) => {
  const client = await (await TestClient.open(port, 5)).connect({ clientId: "reader" })
  // The subscription that gets a few sees their own QoS; the one that gets many has to acknowledge them.
  await client.subscribe(filter, count > 10 ? 1 : 2)
  const messages = []
  for (let index = 0; index < count; index++) {
    const message = await client.receive("publish")
    messages.push(message)
    if (count > 10) await client.acknowledge(message)
  }
  client.drop()
  return new Map(messages.map((message) => [message.topic, message]))
}

const broker = async (): Promise<{ readonly emqttd: EmqttdProcess; readonly port: number }> => {
  const emqttd = new EmqttdProcess(["--host", "127.0.0.1", "--port", "0", "--data", "data"], { cwd: directory })
  await emqttd.told(/is ready/)
  return { emqttd, port: Number(/listening: tcp:\/\/127\.0\.0\.1:(\d+)/.exec(emqttd.stderr)?.[1]) }
}

describe.skipIf(isMissing)("emqttd copy retained", () => {
  it("brings the messages of a Mosquitto into a stopped node, by TLS and with a password, and later ones into the running node", async () => {
    const secured = ["--from", `127.0.0.1:${tlsPort}`, "--tls", "--ca", at("ca.crt"), "--user", "ann"]
    const stopped = await copy(...secured, "--password-file", "password", "--topic", "home/#")
    assert.strictEqual(stopped.code, 0, stopped.stderr)
    assert.match(stopped.stdout, /to sqlite .*store\.sqlite:\ncopied +3\nalready there +0\n$/)
    const { emqttd, port } = await broker()
    try {
      const home = await retainedOn(port, "home/#", 3)
      assert.deepStrictEqual([...home.values()].map(({ qos, retain, topic }) => [topic, qos, retain]).toSorted(), [
        ["home/door", 2, true],
        ["home/lamp", 1, true],
        ["home/wind", 0, true]
      ])
      const { payload, properties } = home.get("home/lamp") ?? {}
      assert.strictEqual(String(payload), "on")
      assert.strictEqual(properties?.contentType, "text/plain")
      assert.strictEqual(properties?.userProperties?.["room"], "hall")

      const writer = await (await TestClient.open(port, 5)).connect({ clientId: "lamp" })
      await retain(writer, "home/lamp", "off", 1)
      const running = await copy("--from", `127.0.0.1:${plainPort}`, "--json")
      assert.strictEqual(running.code, 0, running.stderr)
      assert.deepInclude(JSON.parse(running.stdout), { copied: meters, already_there: 3, refused: 0, missing: 0 })
      const all = await retainedOn(port, "#", meters + 3)
      assert.strictEqual(String(all.get("home/lamp")?.payload), "off", "what the node had is newer")
      assert.isTrue([...all.values()].filter(({ topic }) => topic.startsWith("meter/")).every(({ qos }) => qos === 1))
      const replaced = await copy("--from", `127.0.0.1:${plainPort}`, "--topic", "home/lamp", "--replace")
      assert.match(replaced.stdout, /^copied +1$/m)
      assert.strictEqual(String((await retainedOn(port, "home/lamp", 1)).get("home/lamp")?.payload), "on")
    } finally {
      emqttd.kill()
      // The next test uses the same data directory, and must not reach the socket of this process.
      await emqttd.ended
    }
  })

  it("says in one line what is wrong", async () => {
    const cases: ReadonlyArray<readonly [ReadonlyArray<string>, number, RegExp]> = [
      [
        ["--from", `127.0.0.1:${tlsPort}`, "--tls", "--ca", at("ca.crt")],
        69,
        /refuses the connection: not authorized$/
      ],
      [["--from", `127.0.0.1:${tlsPort}`, "--tls"], 69, /127\.0\.0\.1:\d+: .*certificate/],
      [["--from", "127.0.0.1:1"], 69, /127\.0\.0\.1:1: .*ECONNREFUSED/],
      [["--from", "a b"], 2, /--from a b: expected HOST or HOST:PORT$/],
      [["--from", "127.0.0.1", "--topic", "a/#/b"], 2, /--topic: expected a topic filter, got a\/#\/b$/]
    ]
    for (const [args, code, line] of cases) {
      const ended = await runInProcess(["copy", "retained", "--data", at("data"), ...args])
      assert.strictEqual(ended.code, code, ended.stderr)
      assert.match(ended.stderr.trimEnd(), line)
      assert.lengthOf(ended.stderr.trimEnd().split("\n"), 1)
    }
  })
})
