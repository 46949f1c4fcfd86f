// The last section of the guide for single sign-on: `ctl login` and the API, with the tokens of real Keycloak.
import * as fs from "node:fs"
import * as path from "node:path"
import type { Browser } from "playwright-core"
import { assert } from "vitest"
import { type Keycloak, mapper } from "../../../support/Keycloak.ts"
import type { Guide } from "./Guide.ts"

export const checkCtlLogin = async (guide: Guide, keycloak: Keycloak, browser: Browser, url: string) => {
  const started = await guide.shell(`export XDG_STATE_HOME=$PWD/state
    emqttd ctl login --url $DASHBOARD >login.out 2>&1 &
    prints "The code is" "cat login.out"`)
  const page = await browser.newPage()
  page.setDefaultTimeout(90_000)
  await page.goto(/(http:\S+)\s+The code/.exec(started)![1]!)
  await page.locator("#username").fill("ann")
  await page.locator("#password").fill("ann")
  await page.locator("#kc-login").click()
  await page.getByRole("button", { name: "Yes" }).click()
  await guide.shell(`prints "as ann (administrator)" "cat login.out"`)
  await page.close()

  const folder = path.join(guide.folder, "state/emqttd/logins")
  const file = path.join(folder, fs.readdirSync(folder).find((name) => name.endsWith(".json"))!)
  const stored = () => JSON.parse(fs.readFileSync(file, "utf8"))
  const first = stored()
  fs.writeFileSync(file, JSON.stringify({ ...first, refresh_at: 0 }))
  await guide.shell(`emqttd ctl keys add made-by-ann --url $DASHBOARD
    prints "person ann" "emqttd ctl log audit"`)
  const second = stored()
  assert.notStrictEqual(second.access_token, first.access_token)

  await guide.shell("emqttd ctl logout --url $DASHBOARD")
  const refresh = { grant_type: "refresh_token", client_id: "emqttd-ctl", refresh_token: second.refresh_token }
  assert.include(await keycloak.tokens(refresh).then(() => "refreshed", String), "invalid_grant")

  // This client puts the API's audience into its ID tokens too.
  const audience = { "included.custom.audience": "emqttd-api", "id.token.claim": "true" }
  const client = { clientId: "script", publicClient: true, directAccessGrantsEnabled: true }
  await keycloak.admin("POST", "clients", { ...client, protocolMappers: [mapper("oidc-audience-mapper", audience)] })
  const login = { grant_type: "password", username: "bob", password: "bob", scope: "openid" }
  const tokens = await keycloak.tokens({ ...login, client_id: "script" })
  const responseTo = async (token = "") =>
    (await fetch(`${url}/dashboard/login`, { headers: { authorization: `Bearer ${token}` } })).text()
  assert.match(await responseTo(tokens.access_token), /claim azp: expected .*emqttd-ctl.*, got .*script/)
  await guide.shell("emqttd ctl config set sso.api_clients=script")
  assert.include(await responseTo(tokens.access_token), `"name":"person bob","role":"viewer"`)
  assert.include(await responseTo(tokens.id_token), "this is an ID token")
  assert.include(await responseTo(tokens.refresh_token), "this is a refresh token")
  assert.notInclude(guide.brokerLogs, tokens.access_token.split(".")[2]!)
}
