// What a bridge and a message rule do together with the start and the reload of their broker.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"
import { withPlugins } from "../plugins/support.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { MessageRulesService } from "../../../src/features/messageRules/MessageRulesService.ts"

const rule = { ...messageRuleDefaults, name: "r", sql: `SELECT payload FROM "t"` }

it("a reload raises queue_messages of a bridge and of a rule", async () => {
  const limited = (settings: Settings, queueMessages: number): Settings => ({
    ...settings,
    bridges: [bridgeSettings("b", "mqtt://127.0.0.1", [{ filter: "t" }], { start: "manual", queueMessages })],
    message_rules: [{ ...rule, sink: "f", queueMessages }],
    // A folder stands where the file should be.
    sinks: [{ ...sinkDefaults, name: "f", type: "file", path: "." }]
  })
  const inner = await startInnerBroker((settings) => limited(settings, 5))
  try {
    const { extensions, services, sessions } = inner.broker
    await Effect.runPromise(inner.broker.reload(limited(services.settings, 50)))
    const client = await inner.connect(5)
    for (let n = 0; n < 30; n++) await client.publish("t", "x", { qos: 1 })
    assert.deepEqual([sessions.get("bridge:b")?.pending, extensions.get(MessageRulesService)?.list()[0]?.stored], [
      30,
      30
    ])
  } finally {
    await inner.stop()
  }
})

for (const moment of ["start", "reload"]) {
  it(`at a ${moment}, the first message of a bridge passes a plugin that loads slowly, and a rule`, async () => {
    const remote = await startInnerBroker()
    try {
      await (await remote.connect(5)).publish("old", "x", { qos: 1, retain: true })
      const address = `mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`
      const withAll = (settings: Settings): Settings => ({
        ...settings,
        bridges: [bridgeSettings("b", address, [{ filter: "old", direction: "in" }])],
        message_rules: [{ ...rule, publishTopic: "again" }]
      })
      await withPlugins({
        files: {
          "p.js": `await new Promise((resolve) => setTimeout(resolve, 300))
            export default { api: 1, topics: ["old"], hooks: { onMessage: () => ({ topic: "t" }) } }`
        },
        change: (settings) =>
          moment === "start" ? withAll(settings) : { ...settings, plugins: { ...settings.plugins, directory: "" } }
      }, async ({ broker, directory }) => {
        const { currentSettings: settings } = broker
        const next = withAll({ ...settings, plugins: { ...settings.plugins, directory } })
        if (moment === "reload") await Effect.runPromise(broker.reload(next))
        await eventually("the rule has it", () => broker.extensions.get(MessageRulesService)?.list()[0]?.matched === 1)
      })
    } finally {
      await remote.stop()
    }
  })
}
