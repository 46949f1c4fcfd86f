// An operator adds an issuer of tokens in Chromium, and tests tokens before and after saving it.
import { assert, it } from "@effect/vitest"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { startProvider } from "../access/authentication/provider.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

it("the form of an issuer requires access rules, and tests a token", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const [browser, broker, provider] = await Promise.all([startBrowser(), startBroker(), startProvider()])
  context.onTestFinished(async () => void await Promise.all([browser.close(), broker.stop()]))
  const ui = await openPage(browser, broker.url, await broker.loginLink(broker.url))
  const tester = ui.region("Test a token")
  const token = await provider.token({ acl: { all: ["own/#"] } })
  await ui.open("Access", "Tokens")
  const begin = "Add an issuer"
  await ui.sees("With an issuer, clients log in with tokens")
  await ui.press(begin)
  // The proposals of the form are no entries, so it closes without a question.
  await ui.press("Cancel")
  await ui.press(begin)
  const form = ui.page.getByRole("form", { name: "New issuer of tokens" })
  await ui.enter({ Issuers: provider.issuer, Audiences: "mqtt" }, form)
  await ui.fill(tester, { Token: await provider.token() }, "Test the token")
  await ui.sees("no claim acl", tester)
  await ui.fill(tester, { Token: token, Topic: "own/a" }, "Test the token")
  await ui.sees("token: allow publish and subscribe to own/#", tester)
  await ui.checkAccessibility("the form of an issuer", { isNarrow: true })
  await ui.press("Save", form)
  await ui.sees(provider.issuer, ui.region("Tokens"))
  await broker.connect("ann-1", { username: "x", password: token })
  const { stored } = await broker.api("GET", "config")
  assert.deepInclude(Object.fromEntries(stored.map(({ key, value }) => [key, value])), {
    "jwt_issuers.iot.require_acl": true,
    "jwt_issuers.iot.id_tokens": "refuse",
    "authentication.links": ["jwt", "anonymous"]
  })
  await ui.fill(tester, { Token: await provider.token({ aud: "account" }) }, "Test the token")
  await ui.sees(`expected "mqtt", got "account"`, tester)
  await ui.close()
})
