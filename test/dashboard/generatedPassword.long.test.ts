// An operator adds a user with a generated password in Chromium, and replaces that password.
import { assert, it } from "@effect/vitest"
import { expect } from "vitest"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

it("the page generates a password by default, and shows it once", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const [browser, broker] = await Promise.all([startBrowser(), startBroker()])
  context.onTestFinished(async () => void await Promise.all([browser.close(), broker.stop()]))
  const ui = await openPage(browser, broker.url, await broker.loginLink(broker.url))
  const dialog = ui.page.getByRole("dialog")
  const shown = () => dialog.getByText(/^[a-z2-9]{26}$/).innerText()
  await ui.open("Access")
  await ui.press("Add user")
  await ui.checkAccessibility("the dialog for a new user")
  await ui.fill(dialog, { Name: "meter" }, "Add user")
  const first = await shown()
  await ui.checkAccessibility("the dialog with the password")
  await ui.press("Continue", dialog)
  await ui.sees("Let these users log in?", dialog)
  await ui.confirm("Turn on")
  assert.notInclude(await ui.page.content(), first)
  const client = await broker.connect("meter-1", { username: "meter", password: first })
  const closed = new Promise<void>((resolve) => client.once("close", () => resolve()))

  await ui.press("Set password", ui.region("Users"))
  await dialog.getByLabel("Disconnect the clients").check()
  await ui.press("Set password", dialog)
  const second = await shown()
  await closed
  await expect(broker.connect("meter-2", { username: "meter", password: first })).rejects.toThrow()
  assert.isTrue((await broker.connect("meter-2", { username: "meter", password: second })).connected)
  await ui.close()
})
