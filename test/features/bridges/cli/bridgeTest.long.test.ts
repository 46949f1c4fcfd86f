// `emqttd bridge test` as a process: its lines, its JSON and its exit codes, with real remote brokers.
import { assert, describe, it } from "@effect/vitest"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll } from "vitest"
import { bridgeDefaults, bridgeTopicDefaults } from "../../../../src/features/bridges/settings/bridges.ts"
import { defaultListener, type ListenerSettings } from "../../../../src/config/Settings.ts"
import { certificates, opensslMissing } from "../../../support/certificates.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"
import { run } from "../../../cli/EmqttdProcess.ts"
import { Mosquitto, mosquittoMissing } from "../../../support/Mosquitto.ts"

const folder = mkdtempSync(join(tmpdir(), "emqttd-bridge-"))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

let serial = 0
/** Writes settings with one bridge, and tests it. */
const tested = async (
  lines: ReadonlyArray<string>,
  args: ReadonlyArray<string> = [],
  environment: Readonly<Record<string, string>> = {}
) => {
  const file = join(folder, `${++serial}.toml`)
  const topics = [
    `[[bridges.cloud.topics]]\nfilter = "out/#"`,
    `[[bridges.cloud.topics]]\nfilter = "in/#"\ndirection = "in"\nremote_prefix = "there/"`
  ]
  writeFileSync(file, ["[bridges.cloud]", ...lines, ...topics].join("\n"))
  return await run(["bridge", "test", "cloud", "--config", file, ...args], {
    environment
  })
}

/** The system then trusts only the CA of the tests. */
const trusting = () => ({ SSL_CERT_FILE: certificates().file("ca.crt"), SSL_CERT_DIR: folder })

const addressesOf = ({ broker }: InnerBroker): ReadonlyArray<string> =>
  broker.addresses.map(({ port, type }) =>
    `${new Map([["tcp", "mqtt"], ["tls", "mqtts"]]).get(type) ?? type}://127.0.0.1:${port}`
  )

describe.skipIf(opensslMissing !== undefined)("emqttd bridge test", () => {
  it("connects over each transport, and knows the CAs of the system", async () => {
    const files = certificates()
    const listeners = (["tcp", "tls", "ws", "wss"] as const).map((type): ListenerSettings => ({
      ...defaultListener,
      name: type,
      type,
      address: "127.0.0.1",
      port: 0,
      certificate: files.file("server.crt"),
      key: files.file("server.key")
    }))
    const remote = await startInnerBroker((settings) => ({ ...settings, listeners }))
    try {
      const { code, stderr, stdout } = await tested(
        [`addresses = ${JSON.stringify(addressesOf(remote))}`, `client_id = "plant-1"`],
        ["--publish", "some/topic"],
        trusting()
      )
      assert.deepStrictEqual([code, stderr], [0, ""], stdout)
      const steps = stdout.split(/^(?=\w+:)/m).map((part) =>
        part.split("\n").slice(1, -1).map((line) => line.trim().split(/\s+/).slice(0, 2).join(" "))
      )
      const [tcp, tls, ws] = [["ok name", "ok tcp"], ["ok tls"], ["ok websocket"]]
      const mqtt = ["ok connack", "ok suback", "ok publish"]
      assert.deepStrictEqual(steps, [
        [...tcp, ...mqtt],
        [...tcp, ...tls, ...mqtt],
        [...tcp, ...ws, ...mqtt],
        [...tcp, ...tls, ...ws, ...mqtt]
      ])
      assert.match(stdout, /tls +TLSv1\.3, certificate for localhost, 127\.0\.0\.1.*, until \d{4}-.*, by O=emqttd test/)
      assert.match(
        stdout,
        /connack +the remote broker accepts plant-1-test with MQTT 5; its limits: .*packets up to 16 MiB/
      )
      assert.match(stdout, /suback +there\/in\/# with QoS 1$/m)
    } finally {
      await remote.stop()
    }
  })

  it.skipIf(mosquittoMissing !== undefined)("connects to Mosquitto, and prints JSON", async () => {
    const remote = await Mosquitto.start()
    try {
      const { code, stdout } = await tested(
        [`addresses = ${JSON.stringify(remote.addresses)}`],
        ["--publish", "some/topic", "--json"],
        trusting()
      )
      const { addresses, ok } = JSON.parse(stdout)
      assert.deepStrictEqual([code, ok, addresses.length], [0, true, 4], stdout)
      const steps = new Map<string, object>(addresses[3].steps.map((step: { step: string }) => [step.step, step]))
      assert.deepStrictEqual([...steps.keys()], [
        "name",
        "tcp",
        "tls",
        "websocket",
        "connack",
        "suback",
        "publish"
      ])
      assert.deepStrictEqual(steps.get("suback"), {
        step: "suback",
        ok: true,
        topic_filter: "there/in/#",
        qos: 1,
        granted_qos: 1
      })
    } finally {
      await remote.stop()
    }
  })

  it("says for each address which step fails and what to do, exit 69", async () => {
    const files = certificates()
    const remote = await startInnerBroker((settings) => ({
      ...settings,
      listeners: [{
        ...defaultListener,
        type: "tls",
        address: "127.0.0.1",
        port: 0,
        certificate: files.file("other.crt"),
        key: files.file("other.key")
      }]
    }))
    try {
      const addresses = [`mqtts://127.0.0.1:${await freePort()}`, ...addressesOf(remote)]
      const lines = [`addresses = ${JSON.stringify(addresses)}`, `ca = "${files.file("ca.crt")}"`]
      const { code, stdout } = await tested(lines)
      assert.strictEqual(code, 69)
      assert.match(stdout, /FAILED +tcp +nothing listens there.*\n +Check the port in bridges\.cloud\.addresses/)
      assert.match(stdout, /FAILED +tls +the certificate is for other\.example.*, and not for 127\.0\.0\.1\n/)
      assert.match(stdout, /^ +certificate for other\.example, .*\n +Use a name of the certificate.*server_name/m)
      const json = await tested(lines, ["--json"])
      const [refused] = JSON.parse(json.stdout).addresses
      assert.deepInclude(refused.steps.at(-1), { step: "tcp", ok: false, code: "ECONNREFUSED" })
      assert.strictEqual(json.code, 69)
    } finally {
      await remote.stop()
    }
  })

  it("leaves the running bridge alone, unless --same-id is given", async () => {
    const remote = await startInnerBroker()
    const [address = ""] = addressesOf(remote)
    let dataDir = ""
    const near = await startInnerBroker((settings) => {
      dataDir = settings.node.dataDir
      const topics = [{ ...bridgeTopicDefaults, filter: "out/#" }]
      return { ...settings, bridges: [{ ...bridgeDefaults, name: "cloud", addresses: [address], topics }] }
    })
    try {
      const connections = () => remote.broker.listeners.open.flatMap((listener) => [...listener.connections])
      const isThere = () => connections().some(({ clientId }) => clientId.endsWith("-cloud"))
      await eventually("the bridge is connected", isThere)
      const [bridge] = connections()
      const clientId = bridge?.clientId ?? ""
      const clientIdWith = async (...more: ReadonlyArray<string>): Promise<unknown> => {
        const { stdout } = await tested([`addresses = ["${address}"]`], ["--json", "--data", dataDir, ...more])
        return JSON.parse(stdout).addresses[0].steps.find(({ step }: { step: string }) => step === "connack")?.client_id
      }
      assert.strictEqual(await clientIdWith(), `${clientId}-test`)
      assert.include(connections(), bridge)
      assert.strictEqual(await clientIdWith("--same-id"), clientId)
      assert.notInclude(connections(), bridge)
    } finally {
      await near.stop()
      await remote.stop()
    }
  })

  it("names the bridges if there is none of this name, exit 2", async () => {
    const file = join(folder, "clouds.toml")
    writeFileSync(file, `[bridges.clouds]\naddresses = ["mqtt://127.0.0.1"]\n[[bridges.clouds.topics]]\nfilter = "#"`)
    const { code, stderr } = await run(["bridge", "test", "cloud", "--config", file])
    assert.deepStrictEqual([code, stderr], [2, "emqttd: there is no bridge cloud; did you mean clouds?\n"])
  })
})
