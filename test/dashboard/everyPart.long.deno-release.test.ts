// Bun and Deno bundle the dashboard in different ways, so the release check runs this small file on Deno too.
import { assert, describe, it } from "@effect/vitest"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { openPage, parts, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

describe("the script of the dashboard", patient, () => {
  it("shows every part without an error in the console", async (context) => {
    context.skip(chromiumMissing !== undefined, chromiumMissing)
    const broker = await startBroker()
    context.onTestFinished(() => broker.stop())
    const browser = await startBrowser()
    context.onTestFinished(() => browser.close())
    const ui = await openPage(browser, broker.url, await broker.loginLink())
    const errors: Array<string> = []
    ui.page.on("console", (line) => line.type() === "error" && errors.push(`${line.location().url}: ${line.text()}`))
    for (const part of parts) {
      await ui.open(part)
      await ui.page.locator("main .card").first().waitFor()
    }
    // The navigation of a new broker does not list these.
    for (const [part, text] of [["cluster", "Add a node"], ["tenants", "Add tenant"]]) {
      await ui.show(part)
      await ui.sees(text)
      await ui.loaded()
    }
    assert.deepStrictEqual(errors, [])
    await ui.close()
  })
})
