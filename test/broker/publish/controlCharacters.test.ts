import { assert, describe, it } from "@effect/vitest"
import type { Settings } from "../../../src/config/Settings.ts"
import { get } from "../../manage/config/calls.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { ackCodeOf, topicsOf, usingBroker, withTopics } from "./rewriteBroker.ts"

const refusing = (settings: Settings): Settings => ({
  ...withTopics(`[[rewrite.rules]]\nfilter = "own"\npattern = ""\nto = "of/\${username}"`)(settings),
  connection: { ...settings.connection, refusesControl: true }
})

describe("control characters", () => {
  it("are refused at the publisher with connection.refuse_control_characters", () =>
    usingBroker({ change: refusing }, async (at) => {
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

  it("need attention otherwise, until their retained message is deleted", () =>
    usingBroker({}, async (first) => {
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
})
