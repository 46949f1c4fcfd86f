// From the chart of a field to an alert about its value, in Chromium.
import { assert, it } from "@effect/vitest"
import { FreshNode } from "../../../dashboard/FreshNode.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"
import { TestClient } from "../../../support/TestClient.ts"

it(
  "the chart of a field leads to a watch, whose page shows the alarm and what it cannot read",
  patient,
  async (context) => {
    context.skip(chromiumMissing !== undefined, chromiumMissing)
    const node = await FreshNode.make()
    const [browser] = await Promise.all([startBrowser(), node.start(node.portFlags)])
    context.onTestFinished(async () => void await Promise.all([browser.close(), node.remove()]))
    const room = await (await TestClient.open(node.port, 5)).connect({ clientId: "room-4", keepalive: 0 })
    const say = (value) => room.publish("rooms/4", JSON.stringify({ "air temp": [value] }), { qos: 1, retain: true })
    await say(4)
    const ui = await openPage(browser, node.url, await node.loginLink())
    await ui.open("Topics")
    await ui.show(`topics?chart=${encodeURIComponent("rooms/4#/air temp/0")}`)
    await ui.region("Chart").locator("strong").getByText("4", { exact: true }).waitFor()
    await ui.press("Alert me when…")
    assert.strictEqual(
      await ui.page.getByLabel("Alert when", { exact: true }).inputValue(),
      `payload."air temp"[1] > 4`
    )
    await ui.fill(ui.page, { For: "0s" }, "Save")
    await ui.sees("1 topic", ui.region("Watches"))
    for (const value of [9.5, "error"]) await say(value)
    await ui.sees("is 9.5", ui.region("Failed topics"))
    await ui.sees(/cannot read a message on rooms\/4: .* is "error"/, ui.region("Watches"))
    await ui.checkAccessibility("watches", { isNarrow: true })
    room.drop()
    await ui.close()
  }
)
