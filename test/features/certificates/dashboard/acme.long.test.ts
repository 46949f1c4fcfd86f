// An operator switches a listener and HTTPS from files to ACME in Chromium. The CA is pebble, and it is down at first.
import { assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import { connect } from "node:tls"
import { startBroker } from "../../../../scripts/dashboard/startBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { pebbleMissing, preparePebble } from "../../../support/Pebble.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"

const domain = "broker.example.test"

it.skipIf(chromiumMissing !== undefined || pebbleMissing)("the page sets up ACME", patient, async (test) => {
  const [pebble, port, httpsPort] = [await preparePebble({}), await freePort(), await freePort()]
  const file = `
[acme]
ca = ${JSON.stringify(pebble.caFile)}
http_address = "127.0.0.1"
http_port = ${pebble.httpPort}`
  const [browser, broker] = await Promise.all([startBrowser(), startBroker(file)])
  test.onTestFinished(async () => void await Promise.all([browser.close(), broker.stop(), pebble.remove()]))
  const { certificate, key } = await broker.api("POST", "certificates", { hosts: ["127.0.0.1"] })
  const { revision } = await broker.api("PATCH", "config", {
    set: {
      // If the form left this key out, the broker would dial Let's Encrypt.
      "acme.directory": `${pebble.directory}-wrong`,
      "listeners.tls": { address: "127.0.0.1", port, certificate, key },
      "http_listeners.secure": { address: "127.0.0.1", port: httpsPort, certificate, key }
    }
  })
  const ui = await openPage(browser, broker.url, await broker.loginLink())
  const save = async () => {
    await ui.press("Save")
    const [asks, saved] = [ui.page.getByRole("dialog"), ui.page.getByText(/^Saved as revision/)]
    await asks.or(saved).first().waitFor()
    if (await asks.isVisible()) await ui.confirm("Save anyway")
    await saved.waitFor()
  }
  await ui.sees("Connect your first client")
  await ui.show("listeners")
  await ui.press("tls")
  await ui.page.getByLabel("Get a certificate").selectOption("acme")
  await ui.press("Save")
  await ui.sees("Name at least one domain.")
  await ui.enter({ "Domains": domain, "Email address": "ann@example.test" })
  const terms = ui.page.getByLabel("Accept the terms of the CA")
  assert.isFalse(await terms.isChecked())
  await ui.sees("read the terms of service of the CA")
  await ui.page.getByLabel("ACME server", { exact: true }).selectOption("staging")
  await terms.check()
  await ui.sees("letsencrypt.org/repository")
  await ui.page.getByLabel("ACME server", { exact: true }).selectOption("Another")
  await ui.enter({ "URL of the directory": pebble.directory })
  assert.isFalse(await terms.isChecked(), "another CA has other terms")
  await terms.check()
  await ui.checkAccessibility("the fields of ACME", { isNarrow: true })
  await ui.sees(`type = "tls"`, ui.region("This change"))
  await ui.sees(`directory = "${pebble.directory}"`, ui.region("This change"))
  await save()
  assert.strictEqual((await broker.api("GET", "config")).revision, revision + 1)

  await ui.sees(/^ACME: The order has failed/)
  await ui.checkAccessibility("a failed order", { isNarrow: true })
  await pebble.start()
  await ui.sees(/^ACME$/)
  const trust = { ca: pebble.root, servername: domain }
  await ui.show("overview")
  await ui.sees(`mqtts://${domain}:${port}`)
  assert.notInclude(await ui.region("Connect your first client").textContent(), "emqttd-ca.crt")
  await eventually(
    "a client verifies the chain",
    () =>
      mqtt.connectAsync(`mqtts://127.0.0.1:${port}`, { ...trust, reconnectPeriod: 0 }, false)
        .then((client) => client.endAsync().then(() => true), () => false)
  )

  await ui.show("settings?open=http_listeners.secure.acme")
  await ui.page.getByRole("switch", { name: "Certificate from ACME" }).check()
  await ui.sees("you may lose this page")
  await save()
  await eventually("HTTPS has the certificate", () =>
    new Promise<boolean>((resolve) => {
      const socket = connect({ host: "127.0.0.1", port: httpsPort, ...trust }, () => {
        resolve(true)
        socket.end()
      }).on("error", () => resolve(false))
    }))
  await ui.close()
})
