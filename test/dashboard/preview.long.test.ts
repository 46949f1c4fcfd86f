// The dashboard in Chromium asks before a change costs something, and deletes only what it has shown.
import { afterAll, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

describe("the preview of a change", patient, () => {
  let browser, broker, ui, dialog, publisher
  beforeAll(async () => {
    if (chromiumMissing !== undefined) return
    const settings = `[authorization]\nsources = [{ type = "built_in" }, { type = "default" }]`
    ;[browser, broker] = await Promise.all([startBrowser(), startBroker(settings)])
    ui = await openPage(browser, broker.url, await broker.loginLink())
    dialog = ui.page.getByRole("dialog")
    publisher = await broker.connect("publisher")
    await ui.sees("Health: ")
  }, patient.timeout)
  beforeEach((context) => context.skip(chromiumMissing !== undefined, chromiumMissing))
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), broker?.stop()])))

  const publish = async (topic: string, count: number, payload = "x") => {
    for (let left = count; left > 0; left--) await publisher.publishAsync(topic, payload, { qos: 1 })
  }
  const leave = async (clientId: string) => {
    const client = await broker.connect(clientId, { clean: false, properties: { sessionExpiryInterval: 600 } })
    await client.subscribeAsync(clientId, { qos: 1 })
    await client.endAsync()
  }

  it("asks before a lower limit deletes history, and again if that has grown", async () => {
    await broker.api("PATCH", "config", { set: { "streams.s.filters": "s" } })
    await publish("s", 20, "x".repeat(100_000))
    await ui.show("streams?open=s")
    await ui.page.locator("form").getByLabel("Maximum size", { exact: true }).fill("1MiB")
    await ui.press("Save")
    await ui.sees(/deletes 1\d messages .* of stream s/, dialog)
    for (const isNarrow of [false, true]) await ui.checkAccessibility("a preview", { isNarrow })
    await publish("s", 20, "x".repeat(100_000))
    await ui.press("Save anyway", dialog)
    await ui.sees("more than you have confirmed", dialog)
    await ui.sees(/deletes 3\d messages/, dialog)
    assert.strictEqual((await broker.api("GET", "config")).revision, 1)
    await ui.confirm("Save anyway")
    await ui.sees(/deletes 3\d messages/, ui.page.locator(".saved.warn"))
  })

  it("deletes the three messages of the question, and asks again before a session goes with more", async () => {
    await leave("valve")
    await publish("valve", 3)
    await ui.show("clients?open=valve")
    await ui.press("Delete all…", ui.details)
    await ui.sees("Delete 3 messages?")
    await publish("valve", 7)
    await ui.confirm("Delete")
    assert.strictEqual((await broker.api("GET", "queues/sessions/valve")).total, 7)
    await ui.press("Delete session")
    await ui.sees("7 waiting messages", dialog)
    await publish("valve", 2)
    await ui.press("Delete session", dialog)
    await ui.sees("9 waiting messages", dialog)
    await ui.confirm("Delete session")
    assert.strictEqual((await broker.api("GET", "sessions?search=valve")).total, 0)
  })

  it("says which subscriptions an access rule silences", async () => {
    await leave("vault")
    await broker.api("POST", "rules", { rule: { effect: "allow", topics: ["vault"] } })
    await broker.api("POST", "rules", { rule: { effect: "deny", topics: ["vault"] } })
    await ui.open("Access", "Access rules")
    await ui.page.locator(".rule-actions").first().getByText("↓").click()
    await ui.sees("silences 1 subscription", dialog)
    await ui.confirm("Cancel")
    assert.strictEqual((await broker.api("GET", "rules"))[0].number, 1)
  })

  it("warns an administrator of a ban of the own address, and of deleting the last account", async () => {
    await broker.api("POST", "accounts", { name: "ann", password: "a long password" })
    await ui.open("Access", "Accounts")
    await ui.press("Delete", ui.region("Dashboard accounts"))
    await ui.press("Delete", dialog)
    await ui.sees("deletes the last account of an administrator", dialog)
    await ui.confirm("Cancel")
    await ui.open("Access", "Bans")
    await ui.press("Add ban")
    await dialog.getByLabel("Kind").selectOption("address")
    await ui.fill(dialog, { Value: "127.0.0.0/8" }, "Add ban")
    await ui.sees("locks you out", dialog)
    await ui.confirm("Cancel")
    assert.strictEqual((await broker.api("GET", "bans")).total, 0)
    assert.strictEqual((await broker.api("GET", "accounts")).total, 1)
  })
})
