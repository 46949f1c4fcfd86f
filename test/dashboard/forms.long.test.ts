// The forms for settings in Chromium: what they show before a change, what they refuse, and what they keep secret.
import { afterAll, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import mqtt from "mqtt"
import { execFileSync } from "node:child_process"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { commandText } from "../../src/dashboard/format/names.ts"
import { brokerProgram } from "../support/brokerCommand.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

const hostile = `<img src=x onerror=alert(1)><evil>\u202e`
const marked = `<img src=x onerror=alert(1)><evil>U+202E`

describe("the forms of the dashboard", patient, () => {
  let browser, broker, ui, form
  beforeAll(async () => {
    if (chromiumMissing !== undefined) return
    ;[browser, broker] = await Promise.all([startBrowser(), startBroker('queue.when_full = "drop_newest"')])
    ui = await openPage(browser, broker.url, await broker.loginLink())
    form = ui.page.locator("form")
    await ui.sees("Health: ")
  })
  beforeEach((context) => context.skip(chromiumMissing !== undefined, chromiumMissing))
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), broker?.stop()])))

  const store = (set: object) => broker.api("PATCH", "config", { set })
  const stored = async (table: string) =>
    Object.fromEntries(
      (await broker.api("GET", "config")).stored.flatMap(({ key, value }) =>
        key.startsWith(table) ? [[key, value]] : []
      )
    )
  const errorAt = (label: string) =>
    form.locator(".setting", { has: ui.page.getByLabel(label, { exact: true }) }).getByRole("alert")
  const changeText = () => ui.region("This change").locator(".command code").textContent()

  it("shows an error at its field, even if that is folded away, and a key of a flag or the file as locked", async () => {
    await ui.show("listeners?open=tcp")
    await ui.sees("Set by --port", form)
    await form.getByText("More settings").click()
    await ui.enter({ "Maximum connections": "many" })
    await form.getByText("More settings").click()
    await ui.sees("expected a whole number from 1 to 10,000,000", errorAt("Maximum connections"))
    await ui.checkAccessibility("a listener with all fields")
    // The last click came before or after the error. This one comes after it.
    await form.getByText("More settings").click()
    await ui.press("Save")
    await form.locator("input:focus[aria-invalid=true]").waitFor()
    assert.isEmpty(await stored("listeners"))

    await ui.show("settings?open=queue.when_full")
    await ui.confirm("Cancel")
    assert.strictEqual(await form.getByLabel("Maximum connections").inputValue(), "many")
    assert.include(ui.page.url(), "#listeners?open=tcp")
    await ui.show("settings?open=queue.when_full")
    await ui.confirm("Discard")
    await ui.sees("Set by emqttd.toml:1", form)
    assert.strictEqual(await form.locator("select").count(), 0)
  })

  it("names the clients that a change disconnects, before it closes a listener", async () => {
    const port = await freePort()
    await store({ "listeners.side": { address: "127.0.0.1", port } })
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0 })
    await ui.show("listeners?open=side")
    await form.getByLabel("Enabled").uncheck()
    await ui.press("Save")
    await ui.sees("disconnects 1 client of listener side", ui.page.getByRole("dialog"))
    assert.isTrue(client.connected)
    await ui.confirm("Save anyway")
    await eventually("the client is disconnected", () => !client.connected)
    await ui.press("side")
    await ui.press("Remove")
    await ui.confirm("Remove")
    assert.isEmpty(await stored("listeners"))
  })

  it("keeps the entries if somebody else was faster, and shows that change", async () => {
    await ui.show("streams?form=new&filter=plant/%2B/state")
    await ui.enter({ "Maximum age": "2h" })
    await ui.sees(/mosquitto_sub -h 127\.0\.0\.1 -p \d+ .*stream\/plant_state@1h/)
    await store({ "connection.receive_maximum": 9 })
    await ui.press("Save")
    await ui.sees("connection.receive_maximum", form.getByRole("alert"))
    assert.isEmpty(await stored("streams"))
    await ui.press("Save")
    await ui.sees("plant/+/state", ui.region("Streams"))
    await broker.api("POST", "publish", { topic: "plant/a/state", payload: "running", qos: 1 })
    assert.include(await ui.download("CSV"), "running")
  })

  it("chooses the key of a certificate, keeps the order of the list, and does not offer the CA", async () => {
    const made = [
      await broker.api("POST", "certificates", { hosts: ["a"] }),
      await broker.api("POST", "certificates", { hosts: ["b"] })
    ]
    await ui.show("listeners?form=new")
    const field = (label: string) => form.getByLabel(label, { exact: true })
    assert.strictEqual(await field("Port").getAttribute("placeholder"), "8883")
    for (const { certificate, key } of made) {
      await field("Certificate").selectOption(certificate)
      await eventually("the key follows", async () => await field("Private key").inputValue() === key)
      const offered = await field("Private key").locator("option").allTextContents()
      assert.deepStrictEqual(offered, ["none", ...made.map((one) => one.key).toSorted()])
    }
    await ui.press("Cancel")
    await ui.confirm("Discard")
  })

  it("marks the empty row of a bridge, and has Test beside Save on a narrow page", async () => {
    await ui.show("bridges?form=new")
    await ui.enter({ Addresses: `mqtt://127.0.0.1:${await freePort()}`, Filter: "a/#" })
    await ui.press("Add a row")
    // The dry run of the half-filled form may still be shown.
    const marked = form.locator("[aria-invalid=true]")
    const isRowMarked = async () => await form.getByLabel("Filter").nth(1).and(marked).count() === 1
    await eventually("only the empty row is marked", async () => await isRowMarked() && await marked.count() === 1)
    await ui.page.setViewportSize({ width: 360, height: 900 })
    await ui.press("Test", form.locator(".foot"))
    await ui.sees("missing: a filter", ui.region("Connection test"))
    await ui.page.setViewportSize({ width: 1440, height: 900 })
    await ui.press("Cancel")
    await ui.confirm("Discard")
  })

  it("moves the password of a pasted URL into its own field", async () => {
    await ui.show("rules?form=new&table=sinks")
    await ui.enter({ URL: "mysql://ann:open%2Fses@me@127.0.0.1/plant" })
    const values = ["Type", "URL", "Password"].map((label) => form.getByLabel(label, { exact: true }).inputValue())
    assert.deepStrictEqual(await Promise.all(values), ["mysql", "mysql://ann@127.0.0.1/plant", "open/ses@me"])
    await form.getByLabel("Type").selectOption("http")
    await ui.enter({ URL: "http://ann:opensesame@127.0.0.1/plant" })
    await ui.sees(`put it into the setting "password"`, errorAt("URL"))
    await ui.press("Cancel")
    await ui.confirm("Discard")
  })

  it("restores an earlier revision", async () => {
    const { revision } = await store({ "connection.receive_maximum": 11 })
    await store({ "connection.receive_maximum": 12 })
    await ui.open("Changes")
    await ui.sees("11 → 12")
    await ui.press(
      "Restore",
      ui.page.getByRole("listitem").filter({ has: ui.page.getByText(`Revision ${revision}`, { exact: true }) })
    )
    await ui.sees("12 → 11", ui.page.getByRole("dialog"))
    await ui.confirm("Restore")
    assert.deepStrictEqual(await stored("connection"), { "connection.receive_maximum": 11 })
  })

  it("shows a command that makes the same change, and no secret in it or in the TOML", async () => {
    const address = `mqtt://127.0.0.1:${await freePort()}`
    await ui.show("bridges?form=new")
    await ui.enter({ Addresses: address, Password: "opensesame", Filter: "it's/#" })
    await ui.sees("adds bridge cloud")
    await ui.press("Test")
    await ui.sees(/^Failed: /, ui.region("Connection test"))
    await ui.checkAccessibility("a bridge", { isNarrow: true })
    const toml = `[bridges.cloud]\naddresses = ["${address}"]\npassword = "********"\ntopics = [{ filter = "it's/#" }]`
    assert.strictEqual(await changeText(), toml)
    await ui.press("Command")
    const command = (await changeText()).replace("emqttd", commandText([brokerProgram.command, ...brokerProgram.args]))
    execFileSync("bash", ["-c", `${command} --data data`], { cwd: broker.folder, input: "opensesame\n" })
    await ui.open("Bridges")
    await ui.confirm("Discard")
    await ui.press("cloud")
    assert.strictEqual(await form.getByLabel("Filter").inputValue(), "it's/#")
    assert.notInclude(await ui.page.locator("body").textContent(), "opensesame")

    await ui.enter({ Addresses: `mqtt://127.0.0.1:${await freePort()}` })
    await ui.sees("does not get the old secret", errorAt("Password"))
    await ui.press("Remove the secret")
    await ui.press("Save")
    await ui.sees(/^Saved as revision/)
    assert.hasAllKeys(await stored("bridges"), ["bridges.cloud.addresses", "bridges.cloud.topics"])
  })

  it("adds, opens and removes watches, and forgets a silent topic", async () => {
    await ui.show("clients")
    await ui.press("Watches")
    await ui.press("Watch devices")
    await ui.fill(form, { "Client IDs": "meter-*" }, "Save")
    await ui.sees("meter-*", ui.region("Watches"))
    await ui.press("Watch topics")
    await ui.fill(form, { "Topic filters": "z/+", "No message for": "1s" }, "Save")
    await ui.sees("z/+", ui.region("Watches"))
    const keys = ["meter.devices", "meter.offline_for", "z.topics", "z.no_message_for"]
    assert.hasAllKeys(await stored("watches"), keys.map((key) => `watches.${key}`))

    await broker.api("POST", "publish", { topic: "z/door", payload: "open" })
    await ui.sees("z/door", ui.region("Failed topics"))
    await ui.checkAccessibility("watches", { isNarrow: true })
    await ui.press("Forget")
    await ui.confirm("Forget")
    await ui.sees("0 topics", ui.region("Watches"))
    await ui.press("z")
    await ui.press("Remove")
    await ui.confirm("Remove")
    await ui.sees("meter-*", ui.region("Watches"))
    await broker.api("PATCH", "config", { unset: ["watches.meter"] })
    assert.isEmpty(await stored("watches"))
  })

  it("sends the results of a message rule to a channel", async () => {
    await broker.api("PATCH", "config", { set: { "channels.ops": { type: "mqtt", topic: "told" } } })
    await ui.show("rules?form=new")
    await form.getByLabel("Write results to").selectOption("a notification to ops")
    await ui.fill(form, { Name: "freezer" }, "Save")
    await ui.sees("the channel ops", ui.region("Message rules"))
    assert.hasAllKeys(await stored("message_rules"), ["message_rules.freezer.sql", "message_rules.freezer.notify"])
    await broker.api("PATCH", "config", { unset: ["message_rules.freezer", "channels.ops"] })
  })

  it("drops the topic of a message rule that changes to a sink", async () => {
    await store({
      "sinks.log": { type: "file", path: "all.jsonl" },
      "message_rules.copy": { sql: `SELECT * FROM "in"`, publish_topic: "out" }
    })
    await ui.show("rules?open=copy")
    await form.getByLabel("Write results to").selectOption("the sink log")
    await ui.press("Save")
    await ui.region("Message rules").waitFor()
    assert.hasAllKeys(await stored("message_rules"), ["message_rules.copy.sql", "message_rules.copy.sink"])
    await broker.api("PATCH", "config", { unset: ["message_rules.copy", "sinks.log"] })
  })

  it("shows the results of a message rule while one types, and text of others stays text", async () => {
    const seesNoElement = async () => {
      assert.strictEqual(await ui.page.locator("img, evil").count(), 0)
      assert.notInclude(await ui.page.locator("body").textContent(), "\u202e")
    }
    await broker.api("POST", "publish", {
      topic: hostile,
      payload: JSON.stringify({ note: hostile }),
      retain: true,
      qos: 1
    })
    await ui.show(`rules?${new URLSearchParams({ form: "new", filter: hostile })}`)
    const results = ui.region("Results for recent messages")
    await ui.sees(marked, results.locator(".effect"))
    await ui.sees("CREATE TABLE", form)
    await ui.checkAccessibility("a message rule")
    await seesNoElement()
    await ui.enter({ SQL: `SELECT payload.note\nFORM "a"` })
    await ui.sees(/^Line 2, column/, errorAt("SQL"))

    await ui.enter({ Name: "notes", SQL: `SELECT payload.n * 2 AS twice, '${hostile}' AS note FROM "in"` })
    await results.getByText("Try a message of your own").click()
    await ui.enter({ Payload: `{"n": 21}` })
    await ui.sees("twice 42", results)
    await form.getByLabel("Write results to").selectOption("another topic")
    await ui.fill(form, { "Publish topic": "out" }, "Save")
    await ui.sees(marked, ui.region("Message rules").locator(".sql"))
    await ui.checkAccessibility("the message rules", { isNarrow: true })
    await seesNoElement()
    await ui.open("Changes")
    await ui.sees(marked)
    await seesNoElement()
  })
})
