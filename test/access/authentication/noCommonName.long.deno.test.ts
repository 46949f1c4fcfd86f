// Client certificates without a common name, as cert-manager and SPIFFE issue them.
import { assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import { execSync } from "node:child_process"
import { adminCall } from "../../support/adminCall.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"

const issue = (subject: string) =>
  execSync(
    `openssl req -new -key client.key -subj ${subject} -addext subjectAltName=critical,DNS:pump-7 |
      openssl x509 -req -CA ca.crt -CAkey ca.key -copy_extensions copy`,
    { cwd: certificates().folder, stdio: "pipe" }
  )

it.skipIf(opensslMissing).for(
  [
    ["user_name_san", "/", "certificate", /^DNS:pump-7$/],
    ["user_name_san", "/CN=other", "certificate", /^DNS:pump-7$/],
    ["user_name_san", "/", "anonymous", /^DNS:pump-7$/],
    ["user_name_dn", "/O=x/OU=pump-7", "certificate", /^OU=pump-7,O=x$/],
    ["user_name_dn", "/", "certificate", /has no usable subject/],
    ["user_name_cn", "/O=x", "certificate", /has no common name/],
    ["none", "/", "certificate", /has no common name.*user_name_san/],
    ["user_name_san", undefined, "certificate", /no authenticator .* knows this client"/]
  ] as const
)("certificate_as = %s, subject %s, authenticator %s: %s", async ([kind, subject, link, expected], test) => {
  const files = certificates()
  const path = (name: string) => JSON.stringify(files.file(name))
  const inner = await startInnerBroker(fromToml(`
http.enabled = false
access.anonymous = "loopback"
[listeners.tls]
address = "127.0.0.1"
port = 0
certificate = ${path("server.crt")}
key = ${path("server.key")}
ca = ${path("ca.crt")}
client_certificate = "optional"
certificate_as = "${kind}"
authentication = ["${link}"]`))
  test.onTestFinished(() => inner.stop())
  const port = inner.broker.addresses.find(({ name }) => name === "tls")?.port
  const own = subject === undefined ? {} : { cert: issue(subject), key: files.text("client.key") }
  const options = { ...own, ca: files.text("ca.crt"), clientId: "pump", username: "claimed", reconnectPeriod: 0 }
  const client = await mqtt.connectAsync(`mqtts://127.0.0.1:${port}`, options).catch(() => undefined)
  if (client === undefined) return assert.match(inner.lines.join("\n"), expected)
  test.onTestFinished(() => client.endAsync(true))
  // A change of the authenticators checks the connected clients again.
  await adminCall(inner, "PATCH", "/api/v1/config", { set: { "auth_certificate.listeners": ["tls"] } })
  await client.publishAsync("a", "b", { qos: 1 })
  assert.match((await adminCall(inner, "GET", "/api/v1/clients")).body.clients[0].user_name, expected)
})
