// The queues of removed bridges and message rules.
import { it } from "@effect/vitest"
import { TestClient } from "../support/TestClient.ts"
import { FreshNode } from "./FreshNode.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

it("resumes the queue of a message rule, and discards that of a bridge", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const node = await FreshNode.make()
  const [browser] = await Promise.all([startBrowser(), node.start(node.portFlags)])
  context.onTestFinished(async () => void await Promise.all([browser.close(), node.remove()]))
  const rule = [`message_rules.r.sql=SELECT payload FROM "t"`]
  const sink = ["message_rules.r.sink=s", "sinks.s.type=file", "sinks.s.path=out", "sinks.s.batch_time=1m"]
  const bridge = [
    "bridges.b.addresses=mqtt://127.0.0.1:1",
    `bridges.b.topics=[{"filter": "t"}]`,
    "bridges.b.start=manual"
  ]
  await node.ask("config", "set", ...rule, ...sink, ...bridge)
  const client = await (await TestClient.open(node.port, 5)).connect({})
  await client.subscribe("door", 0)
  await client.publish("t", "x", { qos: 1 })
  await node.ask("config", "unset", "message_rules.r", "bridges.b")
  await node.ask("config", "set", ...rule, "message_rules.r.publish_topic=door")

  const ui = await openPage(browser, node.url, await node.loginLink())
  const card = ui.region("Kept queues")
  for (
    const [part, target, verb] of [["Message rules", "sink s", "Resume"], ["Bridges", "mqtt://127.0.0.1:1", "Discard"]]
  ) {
    await ui.open(part)
    await ui.sees(target, card)
    await ui.checkAccessibility(part, { isNarrow: true })
    await ui.checkAccessibility(part)
    await ui.press(verb, card)
    await ui.confirm(verb)
    await card.waitFor({ state: "detached" })
  }
  await client.receive("publish")
  client.drop()
  await ui.close()
})
