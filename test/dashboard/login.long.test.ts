// The account of `emqttd init` in Chromium: its login survives a restart, and the local ctl resets its password.
import { assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import * as fs from "node:fs"
import { createServer } from "node:http"
import * as path from "node:path"
import { send } from "../support/browserLogin.ts"
import { freePort } from "../support/freePort.ts"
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
  await ui.sees("Health: ")
  await ui.sees("-u ann -P PASSWORD", ui.region("Connect your first client"))
  const stranger = { clientId: "door", username: "anna", password: "x", reconnectPeriod: 0 }
  await mqtt.connectAsync(`mqtt://127.0.0.1:${node.port}`, stranger).then(() => assert.fail("accepted"), () => {})
  await ui.open("Devices")
  await ui.press("Refusals")
  await ui.press("door")
  await ui.sees(`unknown user "anna"`, ui.details)

  await node.stop()
  await ui.sees("No connection")
  await node.start(node.portFlags)
  await ui.sees("Health: ")
  await ui.page.reload()
  await ui.open("Access", "Accounts")
  await ui.press("Add account")
  await ui.page.getByRole("dialog").getByLabel("Role").selectOption("viewer")
  await ui.confirm("Add account", { Name: "wall", Password: "on the wall" })
  await ui.sees("wall", ui.region("Dashboard accounts"))
  assert.match(await node.ask("accounts", "list"), /ann +administrator.*\nwall +viewer/)

  await node.run(["ctl", "accounts", "passwd", "ann"], "a new password\n")
  await ui.sees("Use an API key")
  await ui.fill(ui.page, { Name: "ann", Password: "a new password" }, "Log in")
  await node.ask("keys", "add", "lost")
  await node.ask("users", "add", "lost", "--generate")
  for (const card of ["API keys", "Users"]) {
    const dialog = ui.page.getByRole("dialog")
    await ui.open("Access", card)
    await ui.press("Delete", ui.region(card).getByRole("row").filter({ hasText: "lost" }))
    await dialog.getByLabel("It has leaked").check()
    await ui.press("Delete", dialog)
    await ui.sees("Wills stopped: 0. Delayed messages stopped: 0.", dialog)
    await ui.press("Close", dialog)
  }
  await ui.open("Access", "API keys")
  await ui.press("Add key")
  await ui.confirm("Add key", { Name: "script" })
  await ui.sees("account ann", ui.region("API keys"))
  await ui.press("Accounts", ui.page.locator(".part > .switch"))
  await ui.confirm("Discard")
  await ui.press("Delete", ui.region("Dashboard accounts"))
  await ui.page.getByRole("dialog").getByLabel("Also delete the API keys that it has made (1): script").check()
  await ui.press("Delete", ui.page.getByRole("dialog"))
  await ui.press("Delete anyway", ui.page.getByRole("dialog"))
  await ui.sees("Use an API key")
  await ui.fill(ui.page, { Name: "wall", Password: "on the wall" }, "Log in")
  await ui.open("Access", "API keys")
  await ui.sees("There is no key", ui.region("API keys"))
  assert.strictEqual(await ui.page.getByRole("button", { name: "Accounts", exact: true }).count(), 0)
  await ui.open("Access", "Users")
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
  await ui.sees("Health: ")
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
    await ui.sees("Health: ")
  }
  await ui.open("Access", "Accounts")
  await ui.press("Add account")
  await ui.enter({ Name: "wall", Password: "on the wall" }, dialog)
  await dialog.getByLabel("Role").selectOption("viewer")

  await loseLogin()
  // Another tab opens a new link, and the user comes back to this one.
  const opened = ui.page.waitForEvent("popup")
  await ui.page.evaluate(`void open(${JSON.stringify(await node.loginLink())})`)
  const tab = await opened
  await tab.getByText("Health: ").first().waitFor()
  await tab.close()
  await ui.page.evaluate(`dispatchEvent(new Event("focus"))`)
  await ui.page.locator("dialog:modal").waitFor()
  await loseLogin()
  await logIn("ann")
  await loseLogin()
  await logIn("ann")
  await ui.confirm("Add account")
  assert.match(await node.ask("accounts", "list"), /wall +viewer/)

  await ui.open("Access", "Users")
  await ui.press("Add user")
  await loseLogin()
  await logIn("bob")
  assert.strictEqual(await ui.page.locator("dialog").count(), 0)
  await ui.close()
})

it("a login works after HTTPS and in a new tab, and its cookie alone gives no access", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const [node, browser] = [await FreshNode.make(), await startBrowser()]
  const [port, otherPort] = [await freePort(), await freePort()]
  let cookie = ""
  const other = createServer((request, response) => response.end(cookie = request.headers.cookie ?? ""))
  await new Promise<void>((resolve) => other.listen(otherPort, "127.0.0.1", resolve))
  context.onTestFinished(async () => void await Promise.all([browser.close(), node.remove(), other.close()]))
  // Browsers treat 127.0.0.1 as secure even without HTTPS, so the test uses a name.
  await node.start([...node.portFlags, "--set", "http.hosts=broker.test"])
  await node.run(["ctl", "accounts", "add", "ann"], "for people\n")
  const { certificate, key } = JSON.parse(await node.ask("certificates", "create", "broker.test", "--json"))
  const lan = "http_listeners.lan"
  await node.ask("config", "set", `${lan}.port=${port}`, `${lan}.certificate=${certificate}`, `${lan}.key=${key}`)
  const profile = await browser.newContext({ ignoreHTTPSErrors: true })
  const openTab = (url: string) => openPage(profile, url)
  const logIn = async (url: string) => {
    const tab = await openTab(url)
    await tab.fill(tab.page, { Name: "ann", Password: "for people" }, "Log in")
    await tab.sees("Health: ")
    return tab
  }
  await (await logIn(`https://broker.test:${port}`)).close()
  assert.match((await profile.cookies()).map(({ name }) => name).join(), /^__Secure-emqttd_\w{8}$/)
  await node.ask("config", "unset", `${lan}.certificate`, `${lan}.key`)
  const url = `http://broker.test:${port}`
  const first = await logIn(url)

  // Another port of the broker has its own login, which leaves the first one alone.
  await (await logIn(`http://broker.test:${node.port + 1}`)).close()
  await first.page.reload()
  await first.sees("Health: ")
  await first.close()
  const second = await openTab(url)
  await second.open("Access", "Accounts")
  await second.press("Add account")
  await second.confirm("Add account", { Name: "wall", Password: "on the wall" })

  await second.page.goto(`http://broker.test:${otherPort}`)
  assert.strictEqual(await second.page.evaluate("localStorage.length"), 0)
  const headers = { cookie, host: `broker.test:${port}`, origin: url }
  assert.match(cookie, /emqttd_/)
  for (const path of ["dashboard/login", "api/v1/accounts", "api/v1/messages?topic=a"]) {
    assert.include(await send("GET", `http://127.0.0.1:${port}/${path}`, headers), { status: 401 })
  }
  for (const path of ["api/v1/rules/reload", "api/v1/dashboard/link", "login", "logout"]) {
    assert.include(await send("POST", `http://127.0.0.1:${port}/${path}`, headers), { status: 403, token: undefined })
  }
})
