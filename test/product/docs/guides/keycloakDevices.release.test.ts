// The guide for devices, against real Keycloak.
import { assert, it, onTestFinished } from "vitest"
import { Keycloak, keycloakPath, keycloakStartMillis, mapper, missingKeycloak } from "../../../support/Keycloak.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const options = { skip: missingKeycloak !== undefined, ...canRunGuides, timeout: 2 * keycloakStartMillis }

it("devices log in with the tokens of Keycloak, and renew them", options, async () => {
  const keycloak = await Keycloak.start("http://localhost:8080")
  onTestFinished(() => keycloak.stop())
  const guide = new Guide("docs/guides/keycloak-devices.md")
  await guide.forward(8080, keycloak.port)
  await guide.shell(`export PATH=$PATH:${keycloakPath} KC_OPTS=-Duser.home=$HOME
    mkdir node_modules && ln -s "$REPOSITORY/node_modules/mqtt" node_modules/`)
  assert.notInclude(await guide.run(), "refuses")

  const refusal = (token: string, topic: string) =>
    guide.shell(`emqttd pub -V 5 -u x -P "${token}" -t ${topic} -m 1 -q 1 || true`)
  assert.include(await refusal("$token", "sites/paris/power"), "refuses the message")
  const tokenOf = async (clientId: string, ...protocolMappers: Array<object>) => {
    await keycloak.admin("POST", "clients", { clientId, secret: "s", serviceAccountsEnabled: true, protocolMappers })
    const form = { grant_type: "client_credentials", client_id: clientId, client_secret: "s" }
    return (await keycloak.tokens(form)).access_token
  }
  assert.include(await refusal(await tokenOf("other-application"), "sites/berlin/power"), "localhost:1883 refuses")
  assert.match(guide.brokerLogs, /jwt: .*aud/)
  const withoutRole = await tokenOf(
    "without-role",
    mapper("oidc-audience-mapper", { "included.custom.audience": "mqtt" }),
    mapper("oidc-hardcoded-claim-mapper", { "claim.name": "groups", "claim.value": "berlin" })
  )
  assert.include(await refusal(withoutRole, "sites/berlin/power"), "refuses the message")

  // Each program runs until its first token has expired.
  const [meter] = await keycloak.admin<Array<{ id: string }>>("GET", "clients?clientId=meter-17")
  await keycloak.admin("PUT", `clients/${meter?.id}`, { attributes: { "access.token.lifespan": "20" } })
  const events = "emqttd ctl events meter-17 --json"
  await guide.shell(`node renew.mjs & device=$!
    has_renewed() { emqttd ctl counters | grep -E 'tokens_renewed_total.* [3-9]'; }
    eventually has_renewed
    kill $device`)
  assert.lengthOf((await guide.shell(events)).match(/"connected"/g) ?? [], 1)
  await guide.shell(`node reconnect.mjs & device=$!
    has_reconnected() { [ "$(${events} | grep -o '"connected"' | wc -l)" -ge 5 ]; }
    eventually has_reconnected
    kill $device`)
  assert.notInclude(await guide.shell(events), "expired")
})
