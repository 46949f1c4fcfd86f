// `emqttd ctl message-rules`, as processes against a real broker.
import { assert, it } from "@effect/vitest"
import { messageRuleDefaults } from "../../../../src/features/messageRules/settings/messageRules.ts"
import { eventually } from "../../../support/eventually.ts"
import { startInnerBroker } from "../../../support/innerBroker.ts"
import { run } from "../../../cli/EmqttdProcess.ts"
import { MessageRulesService } from "../../../../src/features/messageRules/MessageRulesService.ts"

it("emqttd ctl message-rules exports, retries and discards all refused results", async () => {
  const rule = { ...messageRuleDefaults, name: "r", sql: `FOREACH payload.l FROM "t"`, publishTopic: "${missing}" }
  const inner = await startInnerBroker((settings) => ({ ...settings, message_rules: [rule] }))
  const { extensions, services: { settings } } = inner.broker
  const ctl = async (command: string) =>
    JSON.parse((await run(["ctl", "message-rules", command, "r", "--json", "--data", settings.node.dataDir])).stdout)
  const l = Array.from({ length: 1_200 }, (_, n) => n)
  const refused = () =>
    eventually("all are dead-lettered", () => extensions.get(MessageRulesService)?.deadLetters.count("r") === l.length)
  try {
    await (await inner.connect(5)).publish("t", JSON.stringify({ l }), { qos: 1 })
    await refused()
    assert.deepEqual((await ctl("refused")).results.map(({ result }: { result: { item: number } }) => result.item), l)
    assert.deepEqual(await ctl("retry"), { results: l.length })
    await refused()
    assert.deepInclude(await ctl("discard"), { results: l.length })
    assert.deepInclude(await ctl("show"), { matched: l.length, set_aside: 0, dropped: { discarded: l.length } })
  } finally {
    await inner.stop()
  }
})
