// The rules work on a large message in slices, while its publisher waits. Nobody else may notice a difference.
import { assert, describe, it } from "@effect/vitest"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import { inProcess, withPlugins } from "../plugins/support.ts"
import { eventually } from "../../support/eventually.ts"
import { withRulesFor } from "./sinks/withSink.ts"
import { withService } from "./withService.ts"
import { MessageRulesService } from "../../../src/features/messageRules/MessageRulesService.ts"

const rule = { name: "each", sql: `FOREACH payload AS n DO n AS n FROM "t"`, template: "${n}" }
const numbers = (from: number, count: number) => Array.from({ length: count }, (_, index) => from + index)

const withRule = (
  run: (...given: [...Parameters<Parameters<typeof withRulesFor>[2]>, () => Array<number>]) => Promise<void>
) =>
  withService(
    (_, response) => response.writeHead(204).end(),
    (url, seen) =>
      withRulesFor({ type: "http", url, body: "lines" }, [rule], (at, statuses) =>
        run(at, statuses, () =>
          seen.flatMap(({ body }) => body.trim().split("\n").map(Number))))
  )

const publish = (payload: ReadonlyArray<number>) =>
  ({ cmd: "publish", topic: "t", payload: JSON.stringify(payload), qos: 0, dup: false, retain: false }) as const

describe("a message with thousands of results", () => {
  it("leaves turns for other clients before it is delivered", () =>
    withRule(async (at) => {
      const { observers, scheduler } = at.broker.services
      const client = await at.connect(5)
      let deliveredIn = 0
      observers.set(client, { messageAccepted: () => void (deliveredIn = scheduler.turns) })
      const sentIn = scheduler.turns
      await client.publish("t", JSON.stringify(numbers(0, 10_000)), { qos: 1 })
      assert.isAbove(deliveredIn - sentIn, 100)
    }))

  it("is seen once by a plugin, and the rule gets what the plugin has made of it", () =>
    withPlugins({
      files: {
        "grow.ts": `let calls = 0
          export default { api: 1, topics: ["t"], hooks: { onMessage: () => ({ payload: JSON.stringify(Array(3000).fill(++calls)) }) } }`
      },
      own: [inProcess("grow")],
      change: (all) => ({ ...all, message_rules: [{ ...messageRuleDefaults, ...rule, publishTopic: "out" }] })
    }, async (at) => {
      const client = await at.connect(5)
      await client.subscribe("out")
      await (await at.connect(5)).publish("t", "[]", { qos: 1 })
      assert.strictEqual((await client.receive("publish")).payload.toString(), "1")
      assert.strictEqual(at.broker.extensions.get(MessageRulesService)?.list()[0]?.matched, 3_000)
    }))

  it("keeps its place among the messages of a publisher that leaves at once", () =>
    withRule(async (at, _, written) => {
      const client = await at.connect(5)
      client.send(publish([0]), publish(numbers(1, 3_000)), publish([3_001]), publish(numbers(3_002, 3_000)))
      await client.disconnect()
      await eventually("all results are written", () => written().length >= 6_002)
      assert.deepStrictEqual(written(), numbers(0, 6_002))
    }))
})
