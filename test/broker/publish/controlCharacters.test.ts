import { assert, describe, it } from "@effect/vitest"
import type { Settings } from "../../../src/config/Settings.ts"
import { hasControl, hasControlBytes } from "../../../src/mqtt/controlCharacters.ts"
import { get } from "../../manage/config/calls.ts"
import { BridgedBrokers } from "../../support/bridgedBrokers.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { publishUnchecked } from "../../support/publishUnchecked.ts"
import { withStream } from "../stream/reading.ts"
import { ackCodeOf, topicsOf, usingBroker, withTopics } from "./rewriteBroker.ts"

const rewriting = withTopics(`[[rewrite.rules]]\nfilter = "own"\npattern = ""\nto = "of/\${username}"`)

const admitting = (settings: Settings): Settings => ({
  ...settings,
  connection: { ...settings.connection, refusesControl: false }
})

const withNewline = { userProperties: [["note", "a\nb"]] } as const

describe("control characters", () => {
  it("are refused at the publisher by default", () =>
    usingBroker({ change: rewriting }, async (at) => {
      const subscriber = await at.connect(5)
      await subscriber.subscribe("#")
      for (
        const [topic, properties, code] of [
          ...["\t", "\x7f", "\x85", "\ufdd0", "\uffff", "\u{1fffe}"].map((one) => [`a/${one}`, {}, 0x90] as const),
          ["a", { userProperties: { note: "a\nb" } }, 0x81],
          ["a", { responseTopic: "a\tb" }, 0x81]
        ] as const
      ) {
        const [publisher, withWill] = [await at.connect(5), await at.open(5)]
        publisher.send({ cmd: "publish", topic, properties, payload: "x", qos: 0, dup: false, retain: true })
        await publisher.expectRefused(code)
        withWill.sendConnect({ will: { topic, properties, payload: Buffer.from("x") } })
        await withWill.expectConnectRefused(code)
      }
      const named = await at.open(5)
      named.sendConnect({ clientId: "a\tb" })
      await named.expectConnectRefused(0x85)
      const user = await at.connect(5, { username: "a\tb" })
      assert.strictEqual(await ackCodeOf(user, "own"), 0x90)
      await user.publish("Küche/\u00a0°C/🌡", "\t\0")
      assert.deepStrictEqual(topicsOf(await subscriber.receivePublishes(1)), ["Küche/\u00a0°C/🌡"])
    }))

  it("need attention if they are admitted, until their retained message is deleted", () =>
    usingBroker({ change: admitting }, async (first) => {
      const device = await first.connect(4, { clientId: "device" })
      await device.publish("home/b\tswitch", "on", { qos: 1, retain: true })
      await device.publish("home/c\r", "on")
      assert.match(
        JSON.stringify(await get(first, "attention")),
        /home\/b\\\\tswitch.*device.*home\/c\\\\r.*device/
      )
      await first.end()
      const second = await startInnerBroker(() => first.broker.services.settings)
      try {
        assert.match(JSON.stringify(await get(second, "attention")), /tswitch.*device/)
        await (await second.connect(4)).publish("home/b\tswitch", "", { qos: 1, retain: true })
        assert.notInclude(JSON.stringify(await get(second, "attention")), "switch")
      } finally {
        await second.stop()
      }
    }))

  it("are found in bytes as in a text, for each code point", () => {
    const bytes = Buffer.alloc(4)
    const wrong = []
    for (let code = 0; code <= 0x10ffff; code++) {
      const text = String.fromCodePoint(code)
      if (hasControlBytes(bytes, 0, bytes.write(text)) !== hasControl(text)) wrong.push(code)
    }
    assert.deepStrictEqual(wrong, [])
  })

  it("raise an alert that names the refused publisher", () =>
    usingBroker({}, async (at) => {
      const device = await at.connect(5, { clientId: "device" })
      device.send({ cmd: "publish", topic: "a\r", payload: "x", qos: 0, dup: false, retain: false })
      await device.expectRefused(0x90)
      assert.match(JSON.stringify(await get(at, "attention")), /a\\\\r.*has refused a message.*device/)
    }))

  it("of a queued message cut a strict subscriber off only once", () =>
    usingBroker({}, async (at) => {
      const resume = () => at.connect(4, { clientId: "strict", clean: false })
      const first = await resume()
      await first.subscribe("#", 1)
      for (const topic of ["a\t", "b"]) publishUnchecked(at, { topic })
      assert.deepStrictEqual(topicsOf([await first.receive("publish"), await first.receive("publish")]), ["a\t", "b"])
      await (await resume()).receive("publish", { topic: "b" })
      assert.strictEqual(at.broker.counters.deliveries_dropped_control_total, 1)
    }))

  it("of a message in a stream do not stop its reader", () =>
    usingBroker({ change: withStream() }, async (at) => {
      for (const topic of ["t/\t", "t/plain"]) publishUnchecked(at, { topic })
      const reader = await at.connect(5)
      await reader.publish("t/last", "", { qos: 1 })
      await reader.subscribe("$s/0/t/#")
      await reader.receive("publish", { topic: "t/plain" })
      assert.strictEqual(at.broker.counters.deliveries_dropped_control_total, 1)
    }))

  it("are refused in the change of a plugin", () => {
    const plugin = `export default { api: 1, topics: ["#"], hooks: { onMessage: (message) =>
      message.topic === "topic" ? { topic: "a\\t" } : { properties: { contentType: message.text() } } } }`
    return usingBroker({ plugin }, async (at) => {
      const client = await at.connect(5)
      const codes = [
        await ackCodeOf(client, "topic"),
        await ackCodeOf(client, "a", "\n"),
        await ackCodeOf(client, "a", "b")
      ]
      assert.deepStrictEqual(codes, [0x90, 0x83, 0x10])
    })
  })

  it("do not come in over a bridge", async ({ onTestFinished }) => {
    const brokers = new BridgedBrokers()
    onTestFinished(() => brokers.stop())
    await brokers.start(2, [{ from: 0, to: 1, topics: [{ direction: "in", filter: "t/#" }] }])
    const reader = await brokers.at(0).connect(5)
    await reader.subscribe("t/#")
    for (const fields of [{ topic: "t/\t" }, { topic: "t/noted", properties: withNewline }, { topic: "t/plain" }]) {
      publishUnchecked(brokers.at(1), fields)
    }
    await reader.receive("publish", { topic: "t/plain" })
  })
})
