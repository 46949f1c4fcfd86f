// The account of `emqttd init` in Chromium: its login survives a restart, and the local ctl resets its password.
import { assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import * as fs from "node:fs"
import * as path from "node:path"
import { FreshNode } from "./FreshNode.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

it("an operator logs in with a password, and stays logged in through a restart", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const [node, browser] = [await FreshNode.make(), await startBrowser()]
  context.onTestFinished(() => Promise.all([browser.close(), node.remove()]))
  fs.writeFileSync(path.join(node.folder, "password"), "for péople\n")
  const account = ["--account", "ann", "--account-password-file", "password"]
  await node.run(["init", "--user", "ann", "--no-tls", ...account], "for devices\n")
  await node.start(node.portFlags)

  const ui = await openPage(browser, node.url)
  await ui.fill(ui.page, { Name: "ann", Password: "for devices" }, "Log in")
  await ui.sees("The name or the password is wrong")
  await ui.checkAccessibility("login", { isNarrow: true })
  await ui.fill(ui.page, { Password: "for péople" }, "Log in")
  await ui.sees("Healthy")
  await ui.sees("-u ann -P PASSWORD", ui.region("Connect your first client"))
  const stranger = { clientId: "door", username: "anna", password: "x", reconnectPeriod: 0 }
  await mqtt.connectAsync(`mqtt://127.0.0.1:${node.port}`, stranger).then(() => assert.fail("accepted"), () => {})
  await ui.open("Clients")
  await ui.press("Refused")
  await ui.press("door")
  await ui.sees(`unknown user "anna"`, ui.details)

  await node.stop()
  await ui.sees("No connection")
  await node.start(node.portFlags)
  await ui.sees("Healthy")
  await ui.page.reload()
  await ui.open("Access")
  await ui.press("Add account")
  await ui.page.getByRole("dialog").getByLabel("Role").selectOption("viewer")
  await ui.confirm("Add account", { Name: "wall", Password: "on the wall" })
  await ui.sees("wall", ui.region("Dashboard accounts"))
  assert.match(await node.ask("accounts", "list"), /ann +administrator.*\nwall +viewer/)

  await node.run(["ctl", "accounts", "passwd", "ann"], "a new password\n")
  await ui.sees("Use an API key")
  await ui.fill(ui.page, { Name: "ann", Password: "a new password" }, "Log in")
  await ui.press("Delete", ui.region("Dashboard accounts"))
  await ui.press("Delete", ui.page.getByRole("dialog"))
  await ui.sees("Use an API key")
  await ui.fill(ui.page, { Name: "wall", Password: "on the wall" }, "Log in")
  await ui.region("API keys").waitFor()
  assert.strictEqual(await ui.region("Dashboard accounts").count(), 0)
  await ui.sees("wall · viewer", ui.page.getByRole("navigation"))
  await ui.sees("ann", ui.region("Users"))
  assert.strictEqual(await ui.page.getByRole("columnheader", { name: "Actions" }).count(), 0)

  await ui.press("My password")
  const dialog = ui.page.getByRole("dialog")
  const entries = { "Present password": "wrong", "New password": "off the wall", "New password again": "of the wall" }
  await ui.fill(dialog, entries, "Change password")
  await ui.sees("The two new passwords differ")
  await ui.fill(dialog, { "New password again": "off the wall" }, "Change password")
  await ui.sees("the present password is wrong")
  await ui.checkAccessibility("own password", { isNarrow: true })
  const loggedInAgain = ui.page.waitForResponse((one) => one.url().endsWith("/dashboard/login") && one.ok())
  await ui.fill(dialog, { "Present password": "on the wall" }, "Change password")
  await loggedInAgain
  await ui.page.getByRole("navigation").waitFor()
  await dialog.waitFor({ state: "detached" })
  await ui.press("Log out")
  await ui.fill(ui.page, { Name: "wall", Password: "off the wall" }, "Log in")
  await ui.sees("Healthy")
  await ui.close()
})

it("a dialog keeps its entries through a new login, but not for another user", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const [node, browser] = [await FreshNode.make(), await startBrowser()]
  context.onTestFinished(() => Promise.all([browser.close(), node.remove()]))
  await node.start(node.portFlags)
  for (const name of ["ann", "bob"]) await node.run(["ctl", "accounts", "add", name], "for people\n")
  const ui = await openPage(browser, node.url, await node.loginLink())
  const dialog = ui.page.getByRole("dialog")
  const loseLogin = async () => {
    await ui.page.context().clearCookies()
    await ui.page.evaluate(`document.dispatchEvent(new Event("visibilitychange"))`)
    await ui.sees("Use an API key")
    assert.strictEqual(await ui.page.locator("dialog, nav").count(), 0)
  }
  const logIn = async (name: string) => {
    await ui.fill(ui.page, { Name: name, Password: "for people" }, "Log in")
    await ui.sees("Healthy")
  }
  await ui.open("Access")
  await ui.press("Add account")
  await ui.enter({ Name: "wall", Password: "on the wall" }, dialog)
  await dialog.getByLabel("Role").selectOption("viewer")

  await loseLogin()
  // Another tab opens a new link, and the user comes back to this one.
  await ui.page.context().request.get(await node.loginLink())
  await ui.page.evaluate(`dispatchEvent(new Event("focus"))`)
  await ui.page.locator("dialog:modal").waitFor()
  await loseLogin()
  await logIn("ann")
  await loseLogin()
  await logIn("ann")
  await ui.confirm("Add account")
  assert.match(await node.ask("accounts", "list"), /wall +viewer/)

  await ui.press("Add user")
  await loseLogin()
  await logIn("bob")
  assert.strictEqual(await ui.page.locator("dialog").count(), 0)
  await ui.close()
})
