// The message rules, MQTT connectors and HTTP authenticator of EMQX after the import, in a running broker with a Mosquitto as its remote broker.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { once } from "node:events"
import { createServer } from "node:http"
import { connect } from "node:net"
import { json } from "node:stream/consumers"
import { onTestFinished } from "vitest"
import { connack } from "../../../product/homeAssistantApp/clients.ts"
import { freePort } from "../../../support/freePort.ts"
import { Mosquitto, mosquittoMissing } from "../../../support/Mosquitto.ts"
import { TestClient } from "../../../support/TestClient.ts"
import { run } from "../../../cli/EmqttdProcess.ts"
import { ImportFolder } from "./converted.ts"

let folder: ImportFolder
let remote: Mosquitto | undefined
beforeEach(() => {
  folder = new ImportFolder()
})
afterEach(async () => {
  await folder.remove()
  await remote?.stop()
  remote = undefined
})

/** `saved` is what the dashboard of EMQX has written. It is saved as on Windows. */
const start = async (saved: string) => {
  const port = await freePort()
  folder.write("etc/emqx.conf", `node {\n  data_dir = "data"\n}\ninclude "listeners.conf"\n`)
  folder.write(
    "etc/listeners.conf",
    `listeners.tcp.default.bind = "127.0.0.1:${port}"\nlisteners.ws.default.enable = false`
  )
  folder.write("etc/acl.conf", "{allow, all}.")
  folder.write("data/configs/cluster.hocon", Buffer.from(`\ufeff${saved.replaceAll("\n", "\r\n")}`, "utf16le"))
  await folder.convert("etc/emqx.conf")
  return { port, broker: await folder.start() }
}

const clientOf = async (port: number, filter?: string) => {
  const client = await (await TestClient.open(port, 5)).connect()
  if (filter !== undefined) await client.subscribe(filter, 1, { rap: true })
  return client
}

const frame = Buffer.from("01030200fab8", "hex")

describe("imported settings of EMQX", () => {
  it("rules publish again with the same bytes, QoS and RETAIN, and do not feed themselves", async () => {
    const { port } = await start(`rule_engine.rules.copy {
      actions = [{ function = republish, args { topic = "copy/\${topic}", retain = "\${flags.retain}" } }]
      sql = """~
        SELECT * FROM "#"
        WHERE qos = 0 OR qos = 1 -- not 2~"""
    }`)
    const [reader, writer] = [await clientOf(port, "copy/#"), await clientOf(port)]
    await writer.publish("a", frame, { qos: 1, retain: true })
    assert.deepStrictEqual((await reader.receive("publish", { topic: "copy/a", qos: 1, retain: true })).payload, frame)
    // A copy of the copy would come before this one.
    await writer.publish("b", "x", { qos: 0 })
    await reader.receive("publish", { topic: "copy/b", qos: 0, retain: false })
  })

  const newer = (server: string) =>
    `connectors.mqtt.c { server = "${server}", proto_ver = v5 }
    actions.mqtt.a { connector = c, parameters { topic = "up/\${topic}", payload = "\${payload}" } }
    sources.mqtt.s { connector = c, parameters.topic = "down/#" }
    rule_engine.rules {
      out { sql = """SELECT * FROM "t/#" """, actions = ["mqtt:a"] }
      in {
        sql = """SELECT topic, payload, retain FROM "$bridges/mqtt:s" WHERE topic = 'down/x'"""
        actions = [{ function = republish, args { topic = "local/\${topic}", qos = 1 } }]
      }
    }`
  const older = (server: string) =>
    `bridges.mqtt.b {
      server = "${server}"
      egress { local.topic = "t/#", remote { topic = "up/\${topic}", payload = "\${payload}", qos = "\${qos}" } }
      ingress { remote.topic = "down/#", local { topic = "local/\${topic}", payload = "\${payload}" } }
    }`

  it.skipIf(mosquittoMissing !== undefined).each([newer, older])(
    "rules carry messages to a remote broker and back",
    async (saved) => {
      remote = await Mosquitto.start()
      const { host, port: remotePort } = new URL(remote.addresses[0] ?? "")
      const [farReader, farWriter] = [await clientOf(Number(remotePort), "up/#"), await clientOf(Number(remotePort))]
      const { broker, port } = await start(saved(host))
      await broker.told(/bridge connected/)
      const [reader, writer] = [await clientOf(port, "#"), await clientOf(port)]
      await writer.publish("t/1", frame, { qos: 1 })
      assert.deepStrictEqual((await farReader.receive("publish", { topic: "up/t/1", qos: 1 })).payload, frame)
      await farWriter.publish("down/x", frame, { qos: 1 })
      await reader.receive("publish", { topic: "t/1" })
      assert.deepStrictEqual((await reader.receive("publish", { topic: "local/down/x", qos: 1 })).payload, frame)

      writer.send({ cmd: "publish", topic: "$outgoing/a/up/x", payload: "forged", qos: 1, messageId: 9 })
      await writer.receive("puback", { reasonCode: 0x87 })
      writer.send({ cmd: "subscribe", subscriptions: [{ topic: "$incoming/+/down/x", qos: 1 }], messageId: 10 })
      await writer.receive("suback", { granted: [0x87] })
    },
    120_000
  )

  it("an HTTP service decides about logins as before", async () => {
    const service = createServer(async (request, response) => {
      const { user } = await json(request) as { readonly user: string }
      response.setHeader("content-type", "application/json")
      response.end(JSON.stringify(user === "meter" ? { result: "allow" } : { code: 401 }))
    })
    const servicePort = await freePort()
    await once(service.listen(servicePort, "127.0.0.1"), "listening")
    onTestFinished(() => void service.close())
    const { port } = await start(`authentication = [{ mechanism = password_based, backend = http, method = post
      url = "http://127.0.0.1:${servicePort}/login", body { user = "\${username}" } }]`)
    const dial = () => connect(port, "127.0.0.1")
    assert.deepStrictEqual([await connack(dial, "meter"), await connack(dial, "stranger")], [0, 0x86])
  })

  it("a damaged file ends the import with its line", async () => {
    folder.write("cluster.hocon", `rule_engine {\n  rules.a.sql = "SELECT\n}`)
    assert.deepStrictEqual(await run(["import", "cluster.hocon"], { cwd: folder.path }), {
      code: 78,
      stdout: "",
      stderr: "emqttd: cluster.hocon:2: the text that begins here has no closing quotes\n"
    })
  })
})
