// The steps behind `emqttd bridge test`, with a remote broker that the test plays.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { afterAll } from "vitest"
import { defaultSettings } from "../../../../src/app/settings/catalog.ts"
import { adviceFor } from "../../../../src/features/bridges/dryRun/stepText.ts"
import { type DryRun, type Step, tryRemote } from "../../../../src/features/bridges/dryRun/tryRemote.ts"
import { bridgeDefaults, bridgeTopicDefaults } from "../../../../src/features/bridges/settings/bridges.ts"
import { plainTls } from "../../../base/platform/Dialed.ts"
import { type Accepted, RemoteServers } from "../../../base/platform/RemoteServers.ts"

const servers = new RemoteServers()
afterAll(() => servers.close())

/** The response to each packet by its first byte, in hex. "" = close the connection. */
type Script = Readonly<Record<string, string>>

const play = async (remote: Accepted, script: Script): Promise<void> => {
  for (let at = 0;;) {
    await remote.until(() => remote.receivedBytes > at + 1 || remote.closed)
    if (remote.closed) return
    const [type = 0, length = 0] = remote.bytes.subarray(at)
    await remote.until(() => remote.receivedBytes >= at + 2 + length)
    const packet = remote.bytes.subarray(at, at + 2 + length)
    at += packet.length
    const response = script[type === 0x10 ? `connect ${packet[8]}` : type.toString(16)]
    if (response === "") return remote.end("")
    if (response !== undefined) remote.write(Buffer.from(response.replaceAll(" ", ""), "hex"))
  }
}

const tried = async (script: Script, given: Partial<DryRun> = {}) => {
  const { address } = await servers.listen("mqtt", {}, (remote) => void play(remote, script))
  const steps: Array<Step> = []
  const topic = { ...bridgeTopicDefaults, filter: "in/#", direction: "in" } as const
  const dryRun: DryRun = {
    settings: { ...bridgeDefaults, name: "cloud", addresses: [address], topics: [topic], connectTimeoutMillis: 60_000 },
    access: { tls: plainTls, username: undefined, password: undefined },
    address,
    clientId: "plant-1-test",
    brokerName: undefined,
    connection: defaultSettings.connection,
    isBridgesOwn: false,
    publish: undefined,
    onStep: (step) => steps.push(step),
    ...given
  }
  const result = await Effect.runPromise(Effect.result(tryRemote(dryRun)))
  const failure = Result.isFailure(result) ? result.failure : undefined
  return {
    steps: steps.map(({ step }) => step),
    last: steps.at(-1),
    failed: failure === undefined ? undefined : [failure.step, failure.reason],
    advice: failure === undefined ? undefined : adviceFor(failure, dryRun)
  }
}

const accepted5 = "20 03 00 00 00"
const accepted4 = "20 02 00 00"
const granted4 = "90 03 00 01 01"

describe("tryRemote", () => {
  it("tries MQTT 5, 3.1.1 as a bridge, and 3.1.1, and names each step once", async () => {
    const { failed, last, steps } = await tried({
      "connect 5": "",
      "connect 132": "20 02 00 01",
      "connect 4": accepted4,
      "82": granted4
    })
    assert.isUndefined(failed)
    assert.deepStrictEqual(steps, ["name", "tcp", "connack", "suback"])
    assert.deepStrictEqual(last, { step: "suback", topicFilter: "in/#", qos: 1, granted: 1 })
  })

  it.each([
    ["TLS", "15 03 01 00 02 02 46", "mqtts://"],
    ["HTTP or WebSocket", Buffer.from("HTTP/1.1 400 Bad Request").toString("hex"), "ws://"]
  ])("names a port that expects %s", async (protocol, response, scheme) => {
    const { advice, failed } = await tried({ "connect 5": response })
    assert.deepStrictEqual(failed, ["connack", `this port expects ${protocol}`])
    assert.include(advice, `Use ${scheme}`)
  })

  it("names the reason of a refused client", async () => {
    const refused = await tried({ "connect 5": "20 08 00 87 05 1f 00 02 6e 6f" })
    assert.deepStrictEqual(refused.failed, [
      "connack",
      "the remote broker refuses the client plant-1-test: Not Authorized (no)"
    ])
    assert.match(refused.advice ?? "", /username and .*password.* --same-id/)
    const password = await tried({ "connect 5": "20 03 00 86 00" })
    assert.strictEqual(password.advice, "Check bridges.cloud.username and bridges.cloud.password.")
  })

  it("names a remote broker that closes the connection in every version", async () => {
    const { failed } = await tried({ "connect 5": "", "connect 132": "", "connect 4": "" })
    assert.deepStrictEqual(failed, ["connack", "the remote broker closed the connection"])
  })

  it("names the topic of a refused subscription", async () => {
    const refused = await tried({ "connect 5": accepted5, "82": "90 04 00 01 00 87" })
    assert.deepStrictEqual(refused.failed, ["suback", "the remote broker refuses in/#: Not Authorized"])
    const closed = await tried({ "connect 5": accepted5, "82": "" })
    assert.deepStrictEqual(closed.failed, ["suback", "in/#: the remote broker closed the connection"])
    const ended = await tried({ "connect 5": accepted5, "82": "e0 02 97 00" })
    assert.deepStrictEqual(ended.failed, ["suback", "in/#: the remote broker ended the connection: Quota Exceeded"])
  })

  it("publishes with the QoS that the remote broker accepts, and names a refusal", async () => {
    const publish = "some/topic"
    const refused = await tried({ "connect 5": accepted5, "82": "90 04 00 01 00 01", "32": "40 04 00 02 87 00" }, {
      publish
    })
    assert.deepStrictEqual(refused.failed, ["publish", "the remote broker refuses some/topic: Not Authorized"])
    const onlyQoS0 = "20 05 00 00 02 24 00"
    const sent = await tried({ "connect 5": onlyQoS0, "82": "90 04 00 01 00 00", "30": "", "c0": "d0 00" }, { publish })
    assert.deepStrictEqual(sent.failed, ["publish", "some/topic: the remote broker closed the connection"])
    const good = await tried({ "connect 5": onlyQoS0, "82": "90 04 00 01 00 00", "c0": "d0 00" }, { publish })
    assert.deepInclude(good.last, { step: "publish", topic: publish, qos: 0 })
  })

  it("names a packet above connection.max_packet_size without waiting for its end", async () => {
    const connection = { ...defaultSettings.connection, maxPacketSize: 1_000 }
    const { advice, failed } = await tried({ "connect 5": accepted5, "82": "30 80 80 80 60" }, { connection })
    assert.deepStrictEqual(failed, [
      "suback",
      "in/#: the remote broker sent a packet of 201326597 bytes where 1000 is the limit (Packet Too Large, MQTT5-3.2.2.3.6)"
    ])
    assert.include(advice, "Raise connection.max_packet_size")
  })

  it("does not ask for wildcards if the remote broker has none", async () => {
    const { failed } = await tried({ "connect 5": "20 05 00 00 02 28 00" })
    assert.deepStrictEqual(failed, ["suback", "the remote broker refuses in/#: Wildcard Subscriptions Not Supported"])
  })

  it("does not wait forever for a response", async () => {
    const settings = {
      ...bridgeDefaults,
      name: "cloud",
      addresses: [],
      connectTimeoutMillis: 2_000,
      protocol: "5"
    } as const
    assert.deepStrictEqual((await tried({}, { settings })).failed, ["connack", "the remote broker does not respond"])
  })
})
