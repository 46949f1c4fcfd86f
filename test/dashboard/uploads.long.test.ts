// An operator uploads PKCS #12 with a passphrase and a large CRL in Chromium.
import { assert, it } from "@effect/vitest"
import { execSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { certificates, opensslMissing } from "../support/certificates.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

it.skipIf(chromiumMissing ?? opensslMissing)(
  "the page asks for a passphrase, and sends a large CRL",
  patient,
  async (test) => {
    const files = certificates()
    execSync("openssl pkcs12 -export -in server.crt -inkey server.key -passout pass:secret -out server.pfx", {
      cwd: files.folder
    })
    writeFileSync(files.file("padded.crl"), `${"# a comment\n".repeat(600_000)}${files.text("crl.pem")}`)
    const [browser, broker] = await Promise.all([startBrowser(), startBroker("")])
    test.onTestFinished(async () => void await Promise.all([browser.close(), broker.stop()]))
    const ui = await openPage(browser, broker.url, await broker.loginLink())
    await ui.open("Listeners")
    await ui.press("Add listener")
    await ui.enter({ Address: "127.0.0.1", Port: "0" })
    await ui.page.locator("input[type=file][name=certificate]").setInputFiles(files.file("server.pfx"))
    const passphrase = ui.page.getByLabel("Passphrase of the file")
    await ui.fill(ui.page, { "Passphrase of the file": "wrong" }, "Decrypt")
    await ui.sees(/another passphrase/)
    await passphrase.fill("secret")
    await passphrase.press("Enter")
    await passphrase.waitFor({ state: "detached" })
    await ui.page.locator("form").getByText("More settings").click()
    await ui.page.getByLabel("Client certificates", { exact: true }).selectOption("required")
    await ui.upload("ca", files.file("ca.crt"))
    await ui.upload("crl", files.file("padded.crl"))
    await ui.press("Save")
    await ui.sees(/^Saved as revision/)
    const used = (await broker.api("GET", "files")).files.flatMap(({ used_by }) => used_by)
    assert.sameMembers(used, ["certificate", "key", "ca", "crl"].map((key) => `listeners.tls.${key}`))
  }
)
