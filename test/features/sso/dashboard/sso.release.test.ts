// Single sign-on in Chromium. The provider is on `localhost` and the broker on 127.0.0.1, so they are different sites.
import { assert, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { patch } from "../../../manage/config/calls.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { password } from "../../../support/browserLogin.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { startHttpBroker } from "../../../support/httpBroker.ts"
import { jumpClock } from "../../../support/jumpClock.ts"
import { OidcProvider } from "../../../support/OidcProvider.ts"
import { FreshNode } from "../../../dashboard/FreshNode.ts"
import { nginxMissing, startNginx } from "../../../dashboard/nginx.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"

const logIn = "Log in with single sign-on"

const start = async () => {
  const [provider, browser] = await Promise.all([OidcProvider.start(), startBrowser()])
  onTestFinished(() => Promise.all([browser.close(), provider.stop()]))
  // The pages of one context share their cookies.
  const open = async (base: string, link?: string) =>
    openPage(await browser.newContext({ viewport: { width: 1440, height: 900 } }), base, link, {
      provider: provider.issuer
    })
  return { provider, open }
}

it("an operator sets up single sign-on in its form, and people log in and out", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const [{ open, provider }, node] = [await start(), await FreshNode.make()]
  onTestFinished(() => node.remove())
  await node.start(node.portFlags)
  await provider.allow(`${node.url}/`)
  const ui = await open(node.url)
  await ui.sees("Use an API key")
  assert.notMatch(await ui.page.locator("main").innerText(), /sign-on/i)

  await ui.reopen(await node.loginLink())
  await ui.open("Access", "Accounts")
  await ui.press("Single sign-on")
  await ui.sees(`${node.url}/sso/callback`, ui.page.getByRole("group", { name: "Redirect URI", exact: true }))
  const entries = { "Client ID": "dashboard", "Client secret": "secret-dashboard", Administrators: "admins" }
  await ui.enter({ Issuer: `${provider.issuer}/wrong`, ...entries })
  const test = ui.region("Test login")
  await ui.press("Test", test)
  await ui.sees(/Failed: discovery/, test)
  await ui.enter({ Issuer: provider.issuer })
  await ui.press("Test", test)
  const [tab] = await Promise.all([ui.page.context().waitForEvent("page"), test.getByRole("link").click()])
  await ui.fill(tab, { User: "bob" }, "Sign in")
  await ui.sees("bob has no role", test)
  await ui.sees(/"realm_access"[^]*"staff"/, test.getByRole("group", { name: "Claims of the access token" }))
  await ui.checkAccessibility("test login", { isNarrow: true })
  await ui.sees("add offline_access to sso.scopes", test)
  await ui.page.getByText("More settings").click()
  await ui.enter({ Viewers: "staff", Scopes: provider.settings.scopes.join("\n") })
  await ui.press("Test", test)
  await test.getByRole("link").click()
  await ui.sees("viewer", test)
  await ui.sees("Passed", test)
  await ui.press("Save")
  await ui.region("Dashboard accounts").waitFor()
  await ui.press("Log out")

  // The provider still knows bob, and the page returns to its part.
  await ui.press(logIn)
  await ui.sees("bob · viewer")
  await ui.region("Users").waitFor()
  await node.stop()
  await node.start(node.portFlags)
  await ui.page.reload()
  await ui.press("Log out")
  await ui.press("Sign out")
  await ui.press(logIn)
  await ui.fill(ui.page, { User: "eve" }, "Sign in")
  await ui.sees(/eve has no role on this broker.*guests/)
  await ui.checkAccessibility("refused login", { isNarrow: true })
  await ui.press("Log in as somebody else")
  await ui.fill(ui.page, { User: "ann" }, "Sign in")
  await ui.sees("ann · administrator")

  const other = await ui.page.context().newPage()
  await other.goto(`${provider.issuer}/session/end`)
  await ui.press("Sign out", other)
  await ui.sees(logIn)
  await ui.reopen(`${node.url}/sso/callback?code=a&state=b`)
  await ui.sees("This login has not begun in this tab")
  await ui.close()
})

it("behind nginx, a disabled person loses the page, and a local account remains", patient, async (context) => {
  const missing = chromiumMissing ?? nginxMissing
  context.skip(missing !== undefined, missing)
  const [{ open, provider }, broker] = [await start(), await startHttpBroker(fromToml())]
  const nginx = await startNginx({ folder: broker.broker.currentSettings.node.dataDir, url: broker.url })
  onTestFinished(() => nginx.stop().then(broker.stop))
  await provider.allow(`${nginx.url}/`)
  const { administrators, client_id, client_secret, issuer, scopes } = provider.settings
  await patch(broker, { set: { sso: { issuer, client_id, client_secret, scopes, administrators } } })
  await adminCall(broker, "POST", "/api/v1/accounts", { name: "boss", password })

  const ui = await open(nginx.url)
  await ui.press(logIn)
  await ui.fill(ui.page, { User: "ann" }, "Sign in")
  await ui.sees("Health: ")
  provider.users.set("ann", { groups: ["admins"], isDisabled: true })
  jumpClock(broker.broker, 5 * 60_000)
  await ui.sees(logIn)

  provider.isDown = true
  jumpClock(broker.broker, 10 * 60_000)
  await ui.press(logIn)
  await ui.sees("Single sign-on does not work at the moment")
  await ui.press("Use a local account")
  await ui.fill(ui.page, { Name: "boss", Password: password }, "Log in")
  await ui.sees("Health: degraded")
  await patch(broker, { set: { "sso.local_logins": false } })
  await ui.sees("this command prints a link")
  assert.strictEqual(await ui.page.getByRole("button", { name: "Use a local account" }).count(), 0)
  await ui.close()
})
