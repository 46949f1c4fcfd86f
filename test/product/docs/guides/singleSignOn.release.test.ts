// The guide for single sign-on, against real Keycloak and in Chromium.
import { assert, it, onTestFinished } from "vitest"
import { openPage } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { Keycloak, keycloakPath, keycloakStartMillis, missingKeycloak } from "../../../support/Keycloak.ts"
import { checkCtlLogin } from "./ctlLoginAtKeycloak.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const options = {
  skip: (missingKeycloak ?? chromiumMissing) !== undefined,
  ...canRunGuides,
  timeout: 2 * keycloakStartMillis
}

it("people log in and out through Keycloak, and a disabled one loses the page", options, async () => {
  const keycloak = await Keycloak.start()
  onTestFinished(() => keycloak.stop())
  const [guide, port] = [new Guide("docs/guides/single-sign-on.md"), await freePort()]
  const url = `http://127.0.0.1:${port}`
  await guide.forward(keycloak.port, keycloak.port)
  await guide.expose(port, port)
  await guide.shell(`export PATH=$PATH:${keycloakPath} KC_OPTS=-Duser.home=$HOME
    TEST_KEYCLOAK=${keycloak.url} TEST_DASHBOARD=${url}`)
  await guide.run("Switch off local logins")

  const browser = await startBrowser()
  onTestFinished(() => browser.close())
  const ui = await openPage(browser, url, undefined, { provider: keycloak.url })
  const logIn = async (name: string) => {
    await ui.press("Log in with single sign-on")
    await ui.page.locator("#username").fill(name)
    await ui.page.locator("#password").fill(name)
    await ui.page.locator("#kc-login").click()
  }
  const userOf = async (name: string) =>
    `users/${(await keycloak.admin<Array<{ id: string }>>("GET", `users?username=${name}&exact=true`))[0]?.id}`

  await logIn("bob")
  await ui.sees("bob · viewer")
  await Promise.all([ui.page.waitForResponse(`${url}/`), ui.press("Log out")])
  await logIn("ann")
  await ui.sees("ann · administrator")
  await keycloak.admin("POST", `${await userOf("ann")}/logout`)
  await logIn("ann")
  await ui.sees("ann · administrator")
  assert.include(guide.brokerLogs, `person=ann reason="back-channel logout"`)

  await guide.run()
  await checkCtlLogin(guide, keycloak, browser, url)
  await guide.shell("emqttd ctl config set sso.recheck=2s")
  for (const [method, role] of [["POST", "mqtt-viewer"], ["DELETE", "mqtt-admin"]]) {
    await keycloak.admin(method, `${await userOf("ann")}/role-mappings/realm`, [
      await keycloak.admin("GET", `roles/${role}`)
    ])
  }
  const login = `fetch("dashboard/login", { headers: { "emqttd-token": localStorage.getItem("emqttd-token /") } })`
  await eventually(
    "a recheck finds the new role",
    () => ui.page.evaluate(`${login}.then((one) => one.json()).then(({ role }) => role === "viewer")`)
  )
  await keycloak.admin("PUT", await userOf("ann"), { enabled: false })
  await ui.sees("this command prints a link")
  await guide.shell(`prints invalid_grant 'cat "$GUIDE_OWN"/*.log'`)
  assert.notInclude(await guide.shell("emqttd ctl alerts list --json"), "sso_failing")
  await ui.close()
})
