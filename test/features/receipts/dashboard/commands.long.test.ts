// Receipts in the dashboard. With PICTURES=FOLDER it saves its views.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { startBroker, type StartedBroker } from "../../../../scripts/dashboard/startBroker.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"
import { TestClient } from "../../../support/TestClient.ts"

const password = "a long password"

describe.skipIf(chromiumMissing !== undefined)("receipts in the dashboard", patient, () => {
  let browser: Awaited<ReturnType<typeof startBrowser>>
  let broker: StartedBroker
  let ui: Awaited<ReturnType<typeof openPage>>
  beforeAll(async () => {
    ;[browser, broker] = await Promise.all([
      startBrowser(),
      startBroker(`access.anonymous = "loopback"\nauthentication.links = ["users", "anonymous"]`)
    ])
    ui = await openPage(browser, broker.url, await broker.loginLink())
    await ui.page.getByRole("navigation").waitFor()
  }, patient.timeout)
  afterAll(() => Promise.all([browser?.close(), broker?.stop()]))

  const connect = async (clientId: string, login = {}) =>
    (await TestClient.open(broker.port, 5)).connect({
      clientId,
      clean: false,
      properties: { sessionExpiryInterval: 600 },
      ...login
    })
  const latest = () => ui.details.getByRole("list", { name: "Commands" }).getByRole("listitem").first()
  const topic = () => ui.details.getByLabel("Topic", { exact: true }).inputValue()
  const check = async (name: string) => {
    await ui.checkAccessibility(name, { isNarrow: true })
    for (const width of process.env["PICTURES"] ? [360, 1440] : []) {
      await ui.page.setViewportSize({ width, height: 1200 })
      await ui.page.screenshot({ path: `${process.env["PICTURES"]}/${name}-${width}.png` })
    }
  }
  const logIn = async (name: string, hash: string) => {
    await ui.page.context().clearCookies()
    await ui.show(hash)
    await ui.page.reload()
    await ui.fill(ui.page, { Name: name, Password: password }, "Log in")
  }

  it("follows a command to a sleeping device, through a reload", async () => {
    const valve = await connect("valve")
    for (const filter of ["$share/g/jobs", "valve/set/#", "valve/command"]) await valve.subscribe(filter, 1)
    await valve.disconnect()
    await ui.show("clients?open=valve")
    await ui.press("Send a command…")
    const offered = ui.details.getByLabel("Its subscriptions")
    assert.deepStrictEqual(await offered.locator("option").allTextContents(), ["valve/command", "valve/set/#"])
    assert.strictEqual(await topic(), "valve/command")
    await offered.selectOption("valve/set/#")
    assert.strictEqual(await topic(), "valve/set/")

    await ui.fill(ui.details, { Topic: "valve/+" }, "Send")
    await ui.details.getByRole("alert").waitFor()
    await ui.fill(ui.details, { Topic: "elsewhere", Payload: "open" }, "Send")
    await ui.sees("has no subscription of its own to the topic", ui.details)
    await ui.details.getByLabel("Expires after").selectOption("1 hour")
    await ui.fill(ui.details, { Topic: "valve/command" }, "Send")
    await ui.sees("queued: offline since", latest())
    await check("command")
    assert.notInclude(await ui.page.evaluate("JSON.stringify(localStorage)"), "open")

    await ui.page.reload()
    await ui.sees("queued: offline since", latest())
    const awake = await connect("valve")
    const command = await awake.receive("publish")
    assert.deepStrictEqual([String(command.payload), command.qos], ["open", 1])
    assert.closeTo(command.properties.messageExpiryInterval, 3_600, 600)
    await ui.sees("in flight", latest())
    await awake.acknowledge(command)
    await ui.sees("acknowledged after", latest())
    await awake.disconnect()
  })

  it("shows the commands of a backend, cancels one, and sends a lost one again", async () => {
    const post = (payload: string, properties = {}) =>
      broker.api("POST", "receipts", { topic: "valve/command", payload, properties })
    const confirm = async (verb: string) => {
      await ui.press(verb, latest())
      await ui.press(verb, ui.page.getByRole("dialog"))
    }
    await post("flush")
    await ui.sees("queued", latest())
    await confirm("Cancel command")
    await ui.sees("cancelled", latest())
    const awake = await connect("valve")
    await post("close")
    awake.send({
      cmd: "puback",
      messageId: (await awake.receive("publish", { payload: "close" })).messageId,
      reasonCode: 0x83
    })
    await ui.sees("lost: the receiver refused it", latest())
    await check("lost")
    await confirm("Send again")
    await awake.acknowledge(await awake.receive("publish", { payload: "close" }))
    await ui.sees("acknowledged after", latest())
    await awake.disconnect()
  })

  it("shows all receivers of a message that is published to a topic", async () => {
    await (await broker.connect("logger")).subscribeAsync("valve/command", { qos: 1 })
    await ui.show("topics?open=valve/command")
    await ui.press("Publish…")
    await ui.details.getByLabel("Ask for a receipt").check()
    await ui.fill(ui.details, { Payload: "close" }, "Publish")
    const receivers = ui.details.getByRole("list", { name: "Receivers" })
    await ui.sees(/^logger acknowledged after/, receivers)
    await ui.sees(/^valve queued/, receivers)
    await broker.api("DELETE", "sessions/valve")
    await ui.sees(/^valve lost: /, receivers)
    await ui.sees("a receiver has lost the message", ui.details)
    await check("publish")
  })

  it("sends a tenant's commands for the operator and for the tenant, and none for a viewer", async () => {
    await broker.api("POST", "tenants", { name: "acme" })
    await broker.api("POST", "users", { name: "gate", password, tenant: "acme" })
    await broker.api("POST", "accounts", { name: "ann", password, role: "administrator", tenant: "acme" })
    await broker.api("POST", "accounts", { name: "bob", password, role: "viewer" })
    await (await broker.connect("gate", { username: "acme/gate", password })).subscribeAsync("command", { qos: 1 })
    const send = async (offered: string) => {
      await ui.press("Send a command…")
      assert.strictEqual(await topic(), offered)
      // The tenant does not see the operator's command.
      assert.strictEqual(await latest().count(), 0)
      await ui.press("Send", ui.details)
      await ui.sees("acknowledged after", latest())
    }
    await ui.show("clients?open=gate&tenant=acme")
    await send("tenants/acme/command")
    await logIn("acme/ann", "clients?open=gate")
    await send("command")
    await logIn("bob", "clients?open=logger")
    await ui.sees("valve/command", ui.details)
    await ui.sees("acknowledged after", latest())
    assert.notInclude(await ui.details.innerText(), "Send a command")
    await ui.close()
  })
})
