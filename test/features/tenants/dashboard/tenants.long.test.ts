// Tenants in Chromium. Two tenants and the operator each have the client "dev1".
import { afterAll, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { startBroker } from "../../../../scripts/dashboard/startBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"

const password = "long enough"
const settings = `authentication.links = ["users", "anonymous"]
access.anonymous = "loopback"
tenant_quotas.sessions = 70
[streams.kept]
filters = ["#"]
per_tenant = true`

describe("tenants in the dashboard", patient, () => {
  let browser, broker, ui
  beforeEach((context) => context.skip(chromiumMissing !== undefined, chromiumMissing))
  beforeAll(async () => {
    if (chromiumMissing !== undefined) return
    browser = await startBrowser()
    broker = await startBroker(settings)
    ui = await openPage(browser, broker.url, await broker.loginLink())
  })
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), broker?.stop()])))

  const rows = (card: string) => ui.region(card).locator("tbody tr")
  const tenantsWith = async (list: string) =>
    (await broker.api("GET", list))[list].filter((row) => row.client_id === "dev1").map(({ tenant }) => tenant ?? "")

  it("shows nothing of tenants until the operator adds the first one", async () => {
    await ui.open("Access")
    await ui.press("Add user")
    assert.notMatch(await ui.page.locator("body").innerHTML(), /tenant/i)
    await ui.confirm("Cancel")
    await ui.open("Settings")
    await ui.page.getByRole("searchbox").fill("tenant")
    await ui.press("Add and manage tenants")
    await ui.press("Add tenant")
    await ui.confirm("Add tenant", { Name: "acme" })
    await ui.sees("Tenants", ui.page.getByRole("navigation"))
    await ui.press("Add user")
    await ui.press("Type my own")
    await ui.confirm("Add user", { Name: "dev1", Password: password })
    await ui.press("Add account")
    await ui.page.getByRole("dialog").getByLabel("Role").selectOption("administrator")
    await ui.confirm("Add account", { Name: "ann", Password: password })

    await broker.api("POST", "tenants", { name: "globex" })
    await broker.api("POST", "users", { name: "dev1", password, tenant: "globex" })
    await broker.connect("dev1")
    for (const tenant of ["acme", "globex"]) {
      const properties = { sessionExpiryInterval: 600 }
      const client = await broker.connect("dev1", { username: `${tenant}/dev1`, password, properties })
      await client.subscribeAsync("jobs", { qos: 1 })
      await client.publishAsync("status", `of ${tenant}`, { qos: 1, retain: true })
    }
  })

  it("warns that a client without a tenant reaches all tenants", async () => {
    const own = await openPage(browser, broker.url, await broker.loginLink())
    const dialog = own.page.getByRole("dialog")
    const warning = "can use the topics of all tenants"
    await own.open("Access")
    await own.press("Add user")
    await dialog.getByLabel("Tenant").waitFor()
    assert.include(await dialog.innerText(), warning)
    await dialog.getByLabel("Tenant").fill("acme")
    await dialog.getByText(warning).waitFor({ state: "detached" })
    await own.confirm("Cancel")
    await own.open("Devices")
    for (const button of ["Add a device", "Import CSV"]) {
      await own.press(button)
      await own.sees(warning, dialog)
      await own.confirm("Cancel")
    }
    await own.close()
  })

  it("sets quotas, and shows their use and the usage", async () => {
    await ui.press("Set quotas")
    await ui.confirm("Set quotas", { Connections: "5", "Queued data": "2" })
    assert.deepStrictEqual((await broker.api("GET", "tenants/acme")).quotas, { connections: 5, queued_bytes: 2 << 20 })
    await rows("Quotas").filter({ hasText: /^Sessions170 \(default\)$/ }).waitFor()
    await rows("Usage").first().waitFor()
    const csv = await ui.download("Export CSV")
    assert.include(csv, "acme")
    assert.notInclude(csv, "globex")
    await ui.checkAccessibility("a tenant", { isNarrow: true })
  })

  it("gives a tenant's account only what is open to it", async () => {
    const own = await openPage(browser, broker.url)
    await own.sees("If you log in at a proxy")
    await own.fill(own.page, { Name: "acme/ann", Password: password }, "Log in")
    await own.page.getByRole("heading", { level: 1, name: "acme" }).waitFor()
    await own.sees("Health: ok")
    const failed: Array<string> = []
    const asked = new Set<string>()
    own.page.on("response", (response) => response.status() >= 400 && failed.push(response.url()))
    own.page.on("request", (one) => one.url().endsWith("/live") && one.postDataJSON().map((path) => asked.add(path)))
    const parts = await own.page.locator("nav .entries button").allTextContents()
    assert.deepStrictEqual(parts, [
      "Alerts",
      "Devices",
      "Topics",
      "Queues",
      "Streams",
      "Dead letters",
      "Try it",
      "Usage",
      "Access"
    ])
    const check = async (what: string) => {
      await own.page.locator("[aria-busy=true]").first().waitFor({ state: "detached" })
      assert.deepStrictEqual(await own.page.getByRole("alert").allTextContents(), [], what)
      assert.notMatch(await own.page.locator("body").innerText(), /globex|tenants\//, what)
    }
    for (const part of parts) await own.open(part).then(() => check(part))
    await own.press("Add user")
    await own.fill(own.page.getByRole("dialog"), { Name: "dev2" }, "Add user")
    await own.sees("Copy the password")
    await own.confirm("Continue")
    await own.open("Usage")
    await own.region("Quotas").locator("tbody tr").filter({ hasText: /^Sessions170$/ }).waitFor()
    await own.show("#settings")
    await own.press("Import CSV")
    const buffer = Buffer.from(`name,password\npump,${password}`)
    await own.page.getByLabel("CSV file").setInputFiles({ name: "devices.csv", mimeType: "text/csv", buffer })
    await own.press("Check file")
    await own.sees("acme/pump")
    await own.press("Import", own.page.getByRole("dialog"))
    await own.sees("Imported 1 device")
    await own.confirm("Continue")
    await own.page.getByLabel("Select dev1").check()
    const actions = own.page.getByRole("group", { name: "Selection" }).getByRole("button")
    assert.deepStrictEqual(await actions.allTextContents(), ["Tag", "Remove", "Clear"])
    await own.press("Tag")
    await own.confirm("Tag", { "Add tags": "ours" })
    assert.deepStrictEqual((await broker.api("GET", "devices?tag=ours")).devices.map(({ tenant }) => tenant), ["acme"])
    await own.press("dev1", own.region("Devices"))
    await own.sees("of acme", own.details)
    await check("device")
    await own.press("status", own.details)
    await own.sees("Publisher", own.details)
    await check("topic")
    await own.open("Try it")
    await own.fill(own.region("Connection"), { User: "acme/dev1", Password: password }, "Connect")
    await own.sees("Connected as acme/dev1")
    await own.press("Disconnect")

    // The responses of the live stream have their status in the body.
    const { secret } = await broker.api("POST", "keys", { name: "probe", tenant: "acme" })
    const headers = { authorization: `Basic ${btoa(`acme/probe:${secret}`)}` }
    for (const path of asked) {
      const response = await fetch(`${broker.url}/api/v1/${path}`, { headers })
      await response.body?.cancel()
      if (!response.ok) failed.push(path)
    }
    assert.isAbove(asked.size, 10)
    assert.deepStrictEqual(failed, [])
    await own.close()
  })

  it("reaches the tenant's client, and not the others of that id", async () => {
    await ui.open("Devices")
    await rows("Devices").filter({ hasText: "globex" }).getByRole("button").click()
    await ui.sees("of globex", ui.details)
    await ui.press("Ban", ui.details)
    await ui.confirm("Ban")
    await eventually("it is gone", async () => (await tenantsWith("clients")).join() === ",acme")
    await broker.api("POST", "publish", { topic: "tenants/globex/jobs", payload: "waits here", qos: 1 })
    await ui.sees("waits here", ui.details)
    await ui.press("Delete session", ui.details)
    await ui.confirm("Delete session")
    assert.deepStrictEqual(await tenantsWith("sessions"), ["", "acme"])
    await ui.press("Remove", ui.details)
    await ui.page.locator("dialog [name=query]").waitFor({ state: "attached" })
    await ui.press("Remove", ui.page.getByRole("dialog"))
    await ui.sees("The device is removed, but")
    await ui.confirm("Close")
    assert.deepStrictEqual(await tenantsWith("devices"), ["", "acme"])

    await ui.show("#clients")
    await ui.press("Connections")
    await rows("Devices").filter({ hasText: "acme" }).waitFor()
    await ui.checkAccessibility("connections with tenants", { isNarrow: true })
    await ui.region("Devices").getByLabel("Tenant").fill("acme")
    await eventually(
      "one tenant is listed",
      async () => !(await rows("Devices").allInnerTexts()).some((row) => !row.includes("acme"))
    )
    await ui.press("dev1", ui.region("Devices"))
    await ui.press("Disconnect", ui.details)
    await ui.confirm("Disconnect")
    await eventually("the operator's stays", async () => (await tenantsWith("clients")).join() === "")
    assert.deepStrictEqual([
      (await broker.api("GET", "bans?tenant=globex")).total,
      (await broker.api("GET", "bans?tenant=acme")).total
    ], [1, 0])
  })

  it("deletes a user with its data, and suspends and removes a tenant", async () => {
    await ui.show("#access?of=acme")
    await ui.press("Delete", rows("Users").filter({ hasText: "acme/dev1" }))
    await ui.page.getByLabel("Also delete its sessions").check()
    await ui.press("Delete", ui.page.getByRole("dialog"))
    await ui.sees("retained messages", ui.page.getByRole("dialog"))
    await ui.confirm("Delete")
    assert.deepStrictEqual(await tenantsWith("sessions"), [""])

    await ui.open("Tenants")
    await rows("Access across tenants").filter({ hasText: /^auth_usersAll tenantsits users without/ }).waitFor()
    await ui.page.getByRole("searchbox").fill("glo")
    await ui.region("Tenants").getByText("acme").waitFor({ state: "detached" })
    await ui.press("globex")
    await ui.press("Suspend")
    await ui.confirm("Suspend")
    await ui.sees("Suspended", ui.details)
    await ui.press("Remove…")
    await ui.sees("retained messages", ui.page.getByRole("dialog"))
    await ui.fill(ui.page.getByRole("dialog"), { "Type the name to confirm": "acme" }, "Remove")
    await ui.sees("This is not the name.")
    await ui.confirm("Remove", { "Type the name to confirm": "globex" })
    assert.deepStrictEqual((await broker.api("GET", "tenants")).tenants.map(({ name }) => name), ["acme"])
  })
})
