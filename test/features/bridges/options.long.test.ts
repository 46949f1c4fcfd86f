// Settings of a running bridge, from a settings file: its transports, the lazy start, the maximum age and its user.
import { setTimeout as delay } from "node:timers/promises"
import { describe, expect, it, onTestFinished } from "vitest"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { TestClient } from "../../support/TestClient.ts"
import { RestartedBroker } from "./support/RestartedBroker.ts"

const started = async (settings: string) => {
  const broker = await RestartedBroker.start("emqttd", settings)
  onTestFinished(() => broker.stop())
  const client = await (await TestClient.open(broker.port, 5)).connect({ clientId: "client" })
  onTestFinished(() => client.drop())
  return { broker, client }
}

const shown = (broker: RestartedBroker): string => broker.ctl("bridges", "show", "far", "--json")

describe("a bridge", () => {
  it.skipIf(opensslMissing !== undefined)("runs over TLS with a client certificate, and over WebSocket", async () => {
    const files = (name: string) =>
      Object.entries({ ca: "ca.crt", certificate: `${name}.crt`, key: `${name}.key` })
        .map(([key, file]) => `${key} = ${JSON.stringify(certificates().file(file))}`).join("\n")
    const ways = [["tls", "mqtts", await freePort()], ["ws", "ws", await freePort()], ["wss", "wss", await freePort()]]
    const far = await started(
      ways.map(([type, , port]) => `
[listeners.for_${type}]
type = "${type}"
address = "127.0.0.1"
port = ${port}
${type === "ws" ? "" : `client_certificate = "required"\n${files("server")}`}`).join("")
    )
    const near = await started(
      ways.map(([type, scheme, port]) => `
[bridges.${type}]
addresses = ["${scheme}://127.0.0.1:${port}"]
topics = [{ filter = "out/${type}" }, { filter = "in/${type}", direction = "in" }]
${type === "ws" ? "" : `server_name = "localhost"\n${files("client")}`}`).join("")
    )
    await far.client.subscribe("out/#", 0)
    await near.client.subscribe("in/#", 0)
    const payload = "x".repeat(100_000)
    for (const [type] of ways) {
      for (const [from, to, topic] of [[near, far, `out/${type}`], [far, near, `in/${type}`]] as const) {
        await from.client.publish(topic, payload, { qos: 1 })
        expect(String((await to.client.receive("publish", { topic })).payload)).toBe(payload)
      }
    }
  })

  it("with a lazy start connects when enough messages wait, drops those that are too old, and leaves again", async () => {
    const far = await started("")
    const near = await started(`
[bridges.far]
addresses = ["mqtt://127.0.0.1:${far.broker.port}"]
start = "lazy"
lazy_messages = 3
lazy_idle = "1s"
topics = [{ filter = "valve", max_age = "1s" }, { filter = "meter/#" }]`)
    await far.client.subscribe("#", 0)
    for (const topic of ["valve", "meter/1"]) await near.client.publish(topic, "", { qos: 1 })
    await delay(1_200)
    await far.client.expectNothing()
    await near.client.publish("meter/2", "", { qos: 1 })
    for (const topic of ["meter/1", "meter/2"]) await far.client.receive("publish", { topic })
    await eventually("the bridge is idle", () => shown(near.broker).includes('"idle"'))
    expect(shown(near.broker)).toMatch(/"too_old": ?1\b/)
  })

  it("publishes the messages of the remote broker with the rights of its user", async () => {
    const far = await started("")
    const near = await started(`
[authorization]
sources = ["built_in"]
no_match = "allow"
deny_action = "disconnect"
[bridges.far]
addresses = ["mqtt://127.0.0.1:${far.broker.port}"]
user = "neighbour"
topics = [{ filter = "out" }, { filter = "in/#", direction = "in" }]`)
    near.broker.ctl("acl", "add", "deny", "publish", "in/door", "--user", "neighbour")
    await near.client.subscribe("in/#", 0)
    // The bridge subscribes before it sends this message.
    await far.client.subscribe("out", 0)
    await near.client.publish("out", "", { qos: 1 })
    await far.client.receive("publish")
    for (const topic of ["in/door", "in/bell"]) await far.client.publish(topic, "", { qos: 1 })
    await near.client.receive("publish", { topic: "in/bell" })
    expect(shown(near.broker)).toMatch(/"denied": ?1\b/)
  })

  it("forwards again by itself when a denial of its user ends", async () => {
    const far = await started("")
    await far.client.subscribe("out", 0)
    const near = await started(`
[authorization]
sources = ["built_in"]
no_match = "allow"
[bridges.far]
addresses = ["mqtt://127.0.0.1:${far.broker.port}"]
user = "neighbour"
topics = [{ filter = "out" }]`)
    await near.client.publish("out", "before", { qos: 1 })
    await far.client.receive("publish", { payload: "before" })
    near.broker.ctl("acl", "add", "deny", "subscribe", "out", "--user", "neighbour")
    await near.client.publish("out", "during", { qos: 1 })
    near.broker.ctl("acl", "remove", "1")
    await near.client.publish("out", "after", { qos: 1 })
    await far.client.receive("publish", { payload: "after" })
  })
})
