// An operator adds TLS with RSA in Chromium, issues a client certificate, and revokes it during a rotation of its CA.
import { assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import { X509Certificate } from "node:crypto"
import { startBroker } from "../../../../scripts/dashboard/startBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"

it.skipIf(chromiumMissing !== undefined)("the page issues and revokes a client certificate", patient, async (test) => {
  const [browser, broker, port] = await Promise.all([startBrowser(), startBroker(""), freePort()])
  test.onTestFinished(async () => void await Promise.all([browser.close(), broker.stop()]))
  const ui = await openPage(browser, broker.url, await broker.loginLink())
  await ui.sees("Health: ")
  await ui.show("listeners?form=new")
  await ui.enter({ "Address": "127.0.0.1", "Port": `${port}`, "Host names": "127.0.0.1" })
  await ui.page.getByLabel("Key type").selectOption("rsa")
  await ui.press("Create a certificate")
  const ca = await ui.download("Download emqttd-ca.crt")
  assert.strictEqual(new X509Certificate(ca).publicKey.asymmetricKeyType, "rsa")
  await ui.press("Save")

  const card = ui.region("Client certificates")
  await ui.press("Issue certificate", card)
  await ui.confirm("Issue certificate", { Name: "meter-17" })
  const [cert, key] = [await ui.download("Download meter-17.crt"), await ui.download("Download meter-17.key")]
  await ui.press("Require these certificates", card)
  await ui.confirm("Require these certificates")
  await ui.sees("requires these certificates", card)
  const connect = () => mqtt.connectAsync(`mqtts://127.0.0.1:${port}`, { ca, cert, key, reconnectPeriod: 0 }, false)
  const client = await connect()
  await ui.sees("valid", card)
  await ui.checkAccessibility("a new client certificate", { isNarrow: true })

  const cas = ui.region("The broker's CAs")
  const ofClients = cas.getByRole("group", { name: "CA for clients" })
  await ui.press("Rotate", ofClients)
  await ui.confirm("Rotate")
  await ui.sees("without a successor in use (1): meter-17", cas)
  assert.lengthOf((await ui.download("Download client-ca.crt")).match(/BEGIN CERTIFICATE/g) ?? [], 4)
  await ui.checkAccessibility("a rotation", { isNarrow: true })

  await ui.press("Revoke", card)
  await ui.confirm("Revoke")
  await ui.sees("revoked", card)
  await ui.sees("Wills stopped: 0. Delayed messages stopped: 0.", card)
  await eventually("the client is disconnected", () => !client.connected)
  assert.match(await connect().then(String, String), /Not authorized/)
  await ui.press("Distrust", ofClients)
  await ui.confirm("Distrust")
  await ui.sees("distrusted", cas)
  await ui.close()
})
