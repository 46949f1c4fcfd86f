// The steps behind `emqttd bridge test`, with a peer that the test plays.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { afterAll } from "vitest"
import { adviceFor } from "../../../src/bridge/dryRun/advice.ts"
import type { Step } from "../../../src/bridge/dryRun/Step.ts"
import { type DryRun, tryPeer } from "../../../src/bridge/dryRun/tryPeer.ts"
import { bridgeDefaults, bridgeTopicDefaults } from "../../../src/config/sections/bridges.ts"
import { defaultSettings } from "../../../src/config/Settings.ts"
import { plainTls } from "../../platform/Dialed.ts"
import { type Accepted, PeerServers } from "../../platform/PeerServers.ts"

const servers = new PeerServers()
afterAll(() => servers.close())

/** The answer to each packet by its first byte, in hex. "" = close the connection. */
type Script = Readonly<Record<string, string>>

const play = async (peer: Accepted, script: Script): Promise<void> => {
  for (let at = 0;;) {
    await peer.until(() => peer.receivedBytes > at + 1 || peer.closed)
    if (peer.closed) return
    const [type = 0, length = 0] = peer.bytes.subarray(at)
    await peer.until(() => peer.receivedBytes >= at + 2 + length)
    const packet = peer.bytes.subarray(at, at + 2 + length)
    at += packet.length
    const answer = script[type === 0x10 ? `connect ${packet[8]}` : type.toString(16)]
    if (answer === "") return peer.end("")
    if (answer !== undefined) peer.write(Buffer.from(answer.replaceAll(" ", ""), "hex"))
  }
}

const tried = async (script: Script, given: Partial<DryRun> = {}) => {
  const { address } = await servers.listen("mqtt", {}, (peer) => void play(peer, script))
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
  const result = await Effect.runPromise(Effect.result(tryPeer(dryRun)))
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

describe("tryPeer", () => {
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

  it("names the reason of a refused client", async () => {
    const refused = await tried({ "connect 5": "20 08 00 87 05 1f 00 02 6e 6f" })
    assert.deepStrictEqual(refused.failed, ["connack", "the peer refuses the client plant-1-test: Not Authorized (no)"])
    assert.match(refused.advice ?? "", /username and .*password.* --same-id/)
    const password = await tried({ "connect 5": "20 03 00 86 00" })
    assert.strictEqual(password.advice, "Check bridges.cloud.username and bridges.cloud.password.")
  })

  it("names a peer that closes the connection in every version", async () => {
    const { failed } = await tried({ "connect 5": "", "connect 132": "", "connect 4": "" })
    assert.deepStrictEqual(failed, ["connack", "the peer closed the connection"])
  })

  it("names the topic of a refused subscription", async () => {
    const refused = await tried({ "connect 5": accepted5, "82": "90 04 00 01 00 87" })
    assert.deepStrictEqual(refused.failed, ["suback", "the peer refuses in/#: Not Authorized"])
    const closed = await tried({ "connect 5": accepted5, "82": "" })
    assert.deepStrictEqual(closed.failed, ["suback", "in/#: the peer closed the connection"])
    const ended = await tried({ "connect 5": accepted5, "82": "e0 02 97 00" })
    assert.deepStrictEqual(ended.failed, ["suback", "in/#: the peer ended the connection: Quota Exceeded"])
  })

  it("publishes with the QoS that the peer accepts, and names a refusal", async () => {
    const publish = "some/topic"
    const refused = await tried({ "connect 5": accepted5, "82": "90 04 00 01 00 01", "32": "40 04 00 02 87 00" }, {
      publish
    })
    assert.deepStrictEqual(refused.failed, ["publish", "the peer refuses some/topic: Not Authorized"])
    const onlyQoS0 = "20 05 00 00 02 24 00"
    const sent = await tried({ "connect 5": onlyQoS0, "82": "90 04 00 01 00 00", "30": "", "c0": "d0 00" }, { publish })
    assert.deepStrictEqual(sent.failed, ["publish", "some/topic: the peer closed the connection"])
    const good = await tried({ "connect 5": onlyQoS0, "82": "90 04 00 01 00 00", "c0": "d0 00" }, { publish })
    assert.deepInclude(good.last, { step: "publish", topic: publish, qos: 0 })
  })

  it("names a packet above connection.max_packet_size without waiting for its end", async () => {
    const connection = { ...defaultSettings.connection, maxPacketSize: 1_000 }
    const { advice, failed } = await tried({ "connect 5": accepted5, "82": "30 80 80 80 60" }, { connection })
    assert.deepStrictEqual(failed, [
      "suback",
      "in/#: the peer sent a packet of 201326597 bytes where 1000 is the limit (Packet Too Large, MQTT5-3.2.2.3.6)"
    ])
    assert.include(advice, "Raise connection.max_packet_size")
  })

  it("does not ask for wildcards if the peer has none", async () => {
    const { failed } = await tried({ "connect 5": "20 05 00 00 02 28 00" })
    assert.deepStrictEqual(failed, ["suback", "the peer refuses in/#: Wildcard Subscriptions Not Supported"])
  })

  it("does not wait forever for an answer", async () => {
    const settings = {
      ...bridgeDefaults,
      name: "cloud",
      addresses: [],
      connectTimeoutMillis: 2_000,
      protocol: "5"
    } as const
    assert.deepStrictEqual((await tried({}, { settings })).failed, ["connack", "the peer does not answer"])
  })
})
