// Jobs in the forms of the dashboard that reach beyond one change: a search, an undo, a restart, and a new table in a
// real PostgreSQL.
import { afterAll, assert, beforeAll, beforeEach, describe, it, onTestFinished } from "@effect/vitest"
import mqtt from "mqtt"
import { Relay } from "../support/Relay.ts"
import { eventually } from "../support/eventually.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { FreshNode } from "./FreshNode.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

const missing = chromiumMissing ?? missingPostgres

describe("an operator in the forms", patient, () => {
  let browser, node: FreshNode, ui, form
  beforeAll(async () => {
    if (missing !== undefined) return
    node = await FreshNode.make()
    ;[browser] = await Promise.all([startBrowser(), node.start(node.portFlags)])
    ui = await openPage(browser, node.url, await node.loginLink())
    form = ui.page.locator("form")
    await ui.sees("Health: ")
  })
  beforeEach((context) => context.skip(missing !== undefined, missing))
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), node?.remove()])))

  const field = (label: string) => form.getByLabel(label, { exact: true })
  const stored = async () => JSON.parse(await node.ask("config", "show", "--json")).stored.map(({ key }) => key)

  it("finds a setting by its label, and undoes only the own change", async () => {
    await ui.show("settings")
    await ui.sees("Keep messages for offline clients")
    await ui.sees("queue.capacity")
    await ui.sees("listeners.tcp.port")
    assert.strictEqual(await ui.page.getByText("outbound.allow").count(), 0)
    await ui.checkAccessibility("the common settings", { isNarrow: true })
    await ui.press("All")
    await ui.press("Network")
    await ui.sees("outbound.allow")
    assert.strictEqual(await ui.page.getByText("queue.capacity").count(), 0)
    await ui.page.getByRole("searchbox").fill("message size")
    await ui.page.getByText("outbound.allow").first().waitFor({ state: "detached" })
    assert.include(await ui.page.locator("tbody tr").first().textContent(), "connection.max_packet_size")
    await ui.press("connection.max_packet_size")
    await ui.sees("The largest packet that a client may send.", form)
    await ui.checkAccessibility("the settings", { isNarrow: true })
    await ui.fill(form, { "Maximum message size": "2MiB" }, "Save")
    await ui.sees(/^Saved as revision 1/)
    await node.ask("config", "set", "connection.receive_maximum=9")
    await ui.press("Undo")
    await ui.sees("Revision 1 is undone. Saved as revision 3")
    assert.deepStrictEqual(await stored(), ["connection.receive_maximum"])
    assert.strictEqual(await ui.page.getByText('"2MiB"').count(), 0)
  })

  it("sees only the fields of the chosen type", async () => {
    await ui.show("rules?form=new&table=sinks")
    await form.getByText("More settings of the sink").click()
    await field("Use TLS").waitFor()
    assert.strictEqual(await field("Maximum file size").count(), 0)
    await field("Type").selectOption("file")
    await field("Maximum file size").waitFor()
    assert.strictEqual(await field("Use TLS").count(), 0)
    await ui.press("Cancel")
    await ui.confirm("Discard")
  })

  it("keeps the entries through a restart, and through a new login", async () => {
    const { secret } = JSON.parse(await node.ask("keys", "add", "ann", "--role", "administrator", "--json"))
    const logInAgain = async () => {
      await ui.page.context().clearCookies()
      // The next request of the page finds that the login is gone.
      await ui.page.evaluate(`document.dispatchEvent(new Event("visibilitychange"))`)
      await ui.page.locator("main.login").waitFor()
      for (const button of await ui.page.getByRole("button", { name: "Use an API key" }).all()) await button.click()
      await ui.fill(ui.page, { "Key name": "ann", Secret: secret }, "Log in")
      await ui.page.getByRole("navigation").waitFor()
    }
    await logInAgain()
    await ui.show("streams?form=new")
    await ui.enter({ Name: "kept", Filters: "a/x, b/#" })
    await node.stop()
    await ui.enter({ "Maximum age": "2h" })
    await node.start(node.portFlags)
    await logInAgain()
    assert.strictEqual(await field("Maximum age").inputValue(), "2h")
    await ui.press("Save")
    await ui.sees(/^Saved as revision/)
    assert.include(await node.ask("config", "export"), 'filters = ["a/x", "b/#"]')
  })

  it("creates a table with a column for each JSON field", async () => {
    const database = PostgresDatabase.create()
    const relay = await Relay.start(database.socket)
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.port}`, { reconnectPeriod: 0 })
    onTestFinished(() => {
      client.end(true)
      relay.close()
    })
    const payload = { temp: 21, order: "a", battery: { low: false }, topic: "x", 0: [1], "a b;--": 1, 'c"d': 2 }
    await client.publishAsync("sensors/hall", JSON.stringify(payload), { qos: 1, retain: true })
    await ui.show("rules?form=new")
    await ui.enter({ URL: `postgres://emqttd:unused@${relay.host}/${database.name}` })
    await ui.sees(`"battery_low" boolean`, form)
    await ui.press("Create the table")
    await ui.sees("The table sensors is created.")
    // A field that comes after the table must not get into the template.
    await client.publishAsync("sensors/late", `{"late":1}`, { qos: 1, retain: true })
    await ui.sees("sensors/late", ui.region("Results for recent messages"))
    await ui.checkAccessibility("a new table", { isNarrow: true })
    await ui.press("Save")
    await ui.sees(/^Saved as revision/)
    await client.publishAsync("sensors/hall", JSON.stringify({ ...payload, temp: 21.5 }), { qos: 1 })
    const query = `SELECT topic, temp, "order", battery_low, topic_2, "0", a_b FROM sensors`
    await eventually("PostgreSQL has the row", () => database.query(query) !== "")
    assert.strictEqual(database.query(query), "sensors/hall|21.5|a|f|x|[1]|1")

    await client.publishAsync("sensors/hall", JSON.stringify({ ...payload, temp: "unavailable" }), { qos: 1 })
    await ui.show("rules?open=sensors")
    const refused = ui.region("Refused results")
    await ui.sees("the column temp of the type double precision", refused)
    await ui.checkAccessibility("a refused result", { isNarrow: true })
    await ui.press("Discard", refused)
    await ui.confirm("Discard")
    await refused.waitFor({ state: "detached" })
    assert.deepInclude(JSON.parse(await node.ask("message-rules", "show", "sensors", "--json")), {
      dropped: { discarded: 1 }
    })
  })
})
