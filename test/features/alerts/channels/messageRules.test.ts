// Message rules with `notify`, from a publisher to a real webhook.
import { assert, describe, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { sumOf } from "../../../../src/base/std/collections.ts"
import { get, patch } from "../../../manage/config/calls.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"
import { hurryUntil, openInbox } from "./Inbox.ts"
import { MessageRulesService } from "../../../../src/features/messageRules/MessageRulesService.ts"
import { NotifierService } from "../../../../src/features/alerts/channels/NotifierService.ts"

const freezer = {
  sql: `SELECT payload.temp AS temp, topic FROM "freezers/#" WHERE payload.temp > -10`,
  notify: "ops",
  template: "${topic} has ${temp} °C"
}

const start = async (flags: Readonly<Record<string, string>> = {}) => {
  const inner = await startInnerBroker(fromToml("", { "overload.max_event_loop_lag": "0s", ...flags }))
  onTestFinished(inner.stop)
  return inner
}

const startWithRule = async () => {
  const [inbox, inner] = [await openInbox(), await start()]
  const channel = { type: "webhook", url: inbox.url, kinds: ["defect"] }
  const { status } = await patch(inner, { set: { "channels.ops": channel, "message_rules.freezer": freezer } })
  assert.strictEqual(status, 200)
  return { inbox, inner, notices: () => inbox.received.flatMap(({ notices }) => notices) }
}

const publish = async (inner: InnerBroker, ...temperatures: ReadonlyArray<number>) => {
  const client = await inner.connect(5)
  for (const temp of temperatures) await client.publish("freezers/1", JSON.stringify({ temp }), { qos: 1 })
}

const statusOf = ({ broker }: InnerBroker) => broker.extensions.get(MessageRulesService)?.list()[0]

describe("a message rule with notify", () => {
  it("tells of its results, and says how many a notification stands for", async () => {
    const { inner, notices } = await startWithRule()
    await publish(inner, -18, -5)
    await hurryUntil("the first", () => notices().length > 0, inner)
    assert.deepStrictEqual(notices(), [{ rule: "freezer", texts: ["freezers/1 has -5 °C"], count: 1 }])
    await publish(inner, ...Array.from({ length: 50 }, (_, index) => index))
    await hurryUntil("the others", () => statusOf(inner)?.written === 51 && statusOf(inner)?.stored === 0, inner)
    assert.deepStrictEqual(notices().slice(1), [{ rule: "freezer", texts: ["freezers/1 has 49 °C"], count: 50 }])
    assert.include(await get(inner, "message-rules/freezer"), { notify: "ops", state: "running" })
  })

  it("keeps its results while the channel is down, through a change and a restart", async () => {
    const { inbox, inner, notices } = await startWithRule()
    inbox.status = 503
    await publish(inner, 1, 2, 3)
    await hurryUntil("an attempt", () => statusOf(inner)?.state === "troubled", inner)
    assert.match(statusOf(inner)?.reason ?? "", /^the channel ops fails: .*503/)
    await patch(inner, { set: { "message_rules.freezer.template": "${temp}" } })
    await publish(inner, 4)
    await hurryUntil(
      "each counts once",
      () => inner.broker.extensions.get(NotifierService)?.list()[0]?.waiting === 4,
      inner
    )
    await inner.end()
    inbox.status = 200
    const again = await start({ "node.data_dir": inner.broker.currentSettings.node.dataDir })
    await hurryUntil("the results", () => sumOf(notices(), ({ count }) => count) >= 4, again)
    assert.deepStrictEqual(notices().flatMap(({ texts }) => texts), ["1", "2", "3", "4"])
  })

  it("needs its channel", async () => {
    const { inner } = await startWithRule()
    for (const change of [{ unset: ["channels.ops"] }, { set: { "message_rules.freezer.notify": "other" } }]) {
      const { body, status } = await patch(inner, change)
      assert.strictEqual(status, 400)
      assert.match(JSON.stringify(body), /there is no table \[channels\./)
    }
  })
})
