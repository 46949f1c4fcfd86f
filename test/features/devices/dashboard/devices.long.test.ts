// The list of devices in Chromium: finding, naming, exporting and removing.
import { afterAll, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { startBroker } from "../../../../scripts/dashboard/startBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"

describe("the page of devices", patient, () => {
  let browser, broker, ui, thief
  beforeEach((context) => context.skip(chromiumMissing !== undefined, chromiumMissing))
  beforeAll(async () => {
    if (chromiumMissing !== undefined) return
    browser = await startBrowser()
    broker = await startBroker(`access.anonymous = "loopback"\nauthentication.links = ["users", "anonymous"]`)
    const { users: [{ password }] } = await broker.api("POST", "users/generate", { names: ["fleet"] })
    for (const id of ["meter-2", "meter-1"]) {
      const client = await broker.connect(id, { username: "fleet", password })
      await client.publishAsync(`${id}/power`, `{"watts":410}`, { qos: 1, retain: true })
      await client.endAsync()
      await eventually("it is offline", async () => (await broker.api("GET", `devices/${id}`)).state === "offline")
    }
    thief = await broker.connect("tracker", { username: "fleet", password })
    await thief.publishAsync("tracker/position", "1", { qos: 1, retain: true })
    await broker.connect("", { properties: {} })
    ui = await openPage(browser, broker.url, await broker.loginLink())
    await ui.open("Devices")
  })
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), broker?.stop()])))

  const lists = (...names: Array<string>) =>
    eventually(
      `the list has ${names}`,
      async () => (await ui.region("Devices").locator("tbody button").allTextContents()).join() === names.join()
    )

  it("finds the devices that are offline, in the order in which they were last seen", async () => {
    await lists("meter-1", "meter-2", "tracker")
    await ui.press("2 Offline")
    await lists("meter-1", "meter-2")
    await ui.page.getByRole("button", { name: "Last seen" }).click()
    await ui.page.locator("[aria-sort=descending]").waitFor()
    await ui.page.getByRole("button", { name: "Last seen" }).click()
    await lists("meter-2", "meter-1")
    await ui.press("meter-2")
    await ui.sees("Reason: the client sent DISCONNECT", ui.details)
    await ui.sees("watts 410", ui.details)
    await ui.sees("User fleet", ui.details)
  })

  it("ranks the devices by their traffic, exports it, and shows that of one device", async () => {
    await thief.publishAsync("tracker/photo", "x".repeat(300_000), { qos: 1 })
    await ui.press("Close", ui.details)
    await ui.press("Traffic")
    const ranks = (first: string) =>
      eventually(
        `${first} is first`,
        async () => (await ui.region("Devices").locator("tbody td").allTextContents())[0] === first
      )
    await ranks("tracker")
    const [head, ...rows] = (await ui.download("Export CSV")).trim().split(/\r?\n/)
    assert.include(head, "bytes_in")
    assert.match(rows.find((row) => row.includes("tracker")), /,tracker,,,300\d{3},\d+,2,0$/)
    await ui.press("tracker")
    await ui.press("Days", ui.details)
    await ui.details.getByRole("row", { name: /\d{4}-\d\d-\d\d 293 KiB/ }).waitFor()
    await ui.checkAccessibility("the traffic")
    await ui.checkAccessibility("the traffic", { isNarrow: true })
    await ui.press("Close", ui.details)
    await ui.page.locator("[aria-sort=descending] button").click()
    await ranks("(others)")
    await ui.press("List")
    await ui.press("meter-2")
  })

  it("names and tags a device with the keyboard, and exports what the filter shows", async () => {
    await ui.details.getByRole("button", { name: "Edit" }).press("Enter")
    await ui.page.getByRole("dialog").waitFor()
    await ui.page.keyboard.type("=Cellar")
    await ui.page.keyboard.press("Tab")
    await ui.page.keyboard.type("house, power")
    await ui.page.keyboard.press("Enter")
    await ui.sees("=Cellar", ui.details)
    await ui.checkAccessibility("a device")
    await ui.checkAccessibility("a device", { isNarrow: true })
    await ui.press("Close", ui.details)
    await ui.enter({ Tag: "house" })
    await lists("=Cellar")
    await ui.checkAccessibility("the list", { isNarrow: true })
    const [head, ...rows] = (await ui.download("Export CSV")).trim().split(/\r?\n/)
    assert.include(head, "client_id")
    assert.lengthOf(rows, 1)
    assert.match(rows[0], /^meter-2,.*'=Cellar/)
    await ui.enter({ Tag: "" })
    await ui.press("3 All")
  })

  it("exports with semicolons where Excel expects them", async () => {
    const german = await openPage(browser, broker.url, await broker.loginLink(), { locale: "de-DE" })
    await german.open("Devices")
    assert.match(await german.download("Export CSV"), /^\ufeffclient_id;display_name;/)
    await german.close()
  })

  it("shows a client without an id of its own under Connections", async () => {
    await ui.press("Connections")
    await ui.sees("2 connections")
    await ui.press("List")
  })

  it("shows what a removal takes, and deletes a shared user only on request", async () => {
    await ui.press("tracker")
    await ui.press("Remove")
    const dialog = ui.page.getByRole("dialog")
    await ui.sees("The user fleet stays valid, because other devices use it", dialog)
    await ui.checkAccessibility("the removal", { isNarrow: true })
    await dialog.getByLabel("Revoke fleet anyway").check()
    await dialog.getByLabel("Delete its retained messages").check()
    await ui.sees("Delete 1 retained message", dialog)
    await ui.sees("Delete the user fleet", dialog)
    assert.isTrue(thief.connected)
    await ui.confirm("Remove")
    await ui.sees("The device is removed.")
    await eventually("the device is disconnected", () => !thief.connected)
    await lists("=Cellar", "meter-1")
    assert.deepStrictEqual([(await broker.api("GET", "users")).total, (await broker.api("GET", "retained")).total], [
      0,
      2
    ])
  })
})
