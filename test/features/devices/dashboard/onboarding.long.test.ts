// An operator imports devices from a spreadsheet in Chromium, and adds one more by hand.
import { assert, it } from "@effect/vitest"
import { startBroker } from "../../../../scripts/dashboard/startBroker.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"

it.skipIf(chromiumMissing !== undefined)(
  "the page imports devices, and shows how one connects",
  patient,
  async (test) => {
    const [browser, broker] = await Promise.all([startBrowser(), startBroker("")])
    test.onTestFinished(async () => void await Promise.all([browser.close(), broker.stop()]))
    const ui = await openPage(browser, broker.url, await broker.loginLink())
    const dialog = ui.page.getByRole("dialog")
    const check = async (text: string) => {
      await ui.page.getByLabel("CSV file").setInputFiles({
        name: "a.csv",
        mimeType: "text/csv",
        buffer: Buffer.from(text)
      })
      await ui.press("Check file")
    }
    await ui.sees("Health: ")
    await ui.open("Devices")
    await ui.press("Import CSV")
    await check("Name\nm1\nm1\n")
    await ui.sees("line 2 has the same name")
    await ui.press("Choose another file")
    await ui.page.getByLabel("Issue a client certificate").check()
    await check("Name;Room;Topics\nm1;hall;plant/m1/#\nm2;hall;plant/m2/#\n")
    await ui.press("Turn on")
    await ui.sees("Room: ignored")
    await ui.press("Change columns")
    await dialog.getByLabel("Room").selectOption("tags")
    await ui.press("Check again")
    await ui.sees("2 to add")
    await ui.checkAccessibility("the plan of an import", { isNarrow: true })
    // The broker imports the batch, but its response is lost.
    const batch = /path=devices%2Fimport$/
    await ui.page.route(batch, (route) => route.fetch().then(() => route.abort()))
    assert.match(
      await ui.download("Download passwords and import"),
      /^name;password;tags;topics;generated\nm1;\w{26};hall;/
    )
    await ui.sees("The import has stopped")
    await ui.page.unroute(batch)
    assert.lengthOf((await ui.download("Try again")).match(/^m\d;"-----BEGIN CERTIFICATE/gm) ?? [], 2)
    await ui.sees("Imported 2 devices")
    await ui.sees("These users cannot log in yet.", dialog)
    await ui.press("Continue")
    await ui.confirm("Turn on")

    await ui.press("Add a device")
    await ui.fill(dialog, { Name: "plug-1", Topics: "tele/%u/#" }, "Add a device")
    await ui.sees(/mosquitto_pub -h .* -u plug-1 -P \w{26} -q 1 -t tele\/plug-1\/test/, dialog)
    await ui.press("Tasmota")
    await ui.sees("MqttUser plug-1", dialog)
    await ui.checkAccessibility("the settings of a new device", { isNarrow: true })
    await ui.confirm("Continue")
    await ui.sees("plug-1", ui.page.getByRole("table"))

    await ui.open("Access")
    await ui.page.getByLabel("Search users").fill("PLUG")
    await ui.region("Users").getByText("m1").waitFor({ state: "detached" })
    await ui.press("Restrict")
    await ui.page.getByLabel("Disabled").check()
    await ui.confirm("Restrict", { "Only this client id": "plug-1" })
    await ui.sees("disabled", ui.region("Users"))
    await ui.close()
  }
)
