// An operator uses the dashboard in Chromium, directly and behind nginx. The browser has no internet.
import { afterAll, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { eventually } from "../support/eventually.ts"
import { programAt } from "../support/serverProcess.ts"
import { nginxMissing, startNginx } from "./nginx.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

let browser, remote
beforeAll(async () => {
  if (chromiumMissing !== undefined) return
  browser = await startBrowser()
  remote = await startBroker()
})
afterAll(() => Promise.all([browser?.close(), remote?.stop()]))

describe.each(["directly", "behind nginx"])("the dashboard, %s", patient, (way) => {
  const missing = chromiumMissing ?? (way === "directly" ? undefined : nginxMissing)
  let broker, proxy, ui
  beforeEach((context) => context.skip(missing !== undefined, missing))
  beforeAll(async () => {
    if (missing !== undefined) return
    broker = await startBroker(`
authorization.sources = ["default"]
[bridges.cloud]
addresses = ["mqtt://127.0.0.1:${remote.port}"]
topics = [{ filter = "up/#" }]`)
    proxy = way === "directly" ? undefined : await startNginx(broker)
    const { url } = proxy ?? broker
    ui = await openPage(browser, url, await broker.loginLink(url))
  })
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([proxy?.stop(), broker?.stop()])))

  it("shows three commands at the first start, and turns green when one of them runs", async () => {
    await ui.sees("Health: ")
    await ui.sees("Waiting for a client")
    const commands = await ui.region("Connect your first client").locator("code").allTextContents()
    assert.deepStrictEqual(commands.map((one) => one.includes(broker.port)), [true, true, true])
    if (programAt("mosquitto_pub") === undefined) await broker.connect("first")
    else assert.strictEqual(spawnSync("sh", ["-c", commands[1]]).status, 0)
    await ui.sees("The first client has connected")
    if (proxy === undefined) await ui.checkAccessibility("first start")
    await ui.press("Close")
  })

  it("finds a client that keeps reconnecting, and the reason", async () => {
    for (let round = 0; round < 7; round++) await broker.connect("pump-7")
    await ui.press("pump-7", ui.region("Active alerts"))
    await ui.sees("the same client id connected from 127.0.0.1", ui.details)
  })

  it("finds a client, shows its packets, and disconnects it", async () => {
    // In a path, nginx would make another client of this id.
    const meter = await broker.connect("meter/../pump-8")
    await ui.page.getByRole("searchbox").fill("met")
    await ui.region("Devices").getByText("pump-7").waitFor({ state: "detached" })
    await ui.press("meter/../pump-8")
    await ui.press("Trace")
    await eventually("the trace shows the packet", async () => {
      await meter.publishAsync("meter/power", "410", { qos: 1 })
      return await ui.details.getByText("Sends PUBLISH").count() > 0
    })
    const closed = new Promise((resolve) => meter.once("disconnect", ({ reasonCode }) => resolve(reasonCode)))
    await ui.press("Disconnect")
    await ui.confirm("Disconnect")
    assert.strictEqual(await closed, 0x98)
    await ui.sees("disconnected by the administrator", ui.details)
  })

  it("counts offline sessions, and deletes them", async () => {
    const kept = { clean: false, properties: { sessionExpiryInterval: 3_600 } }
    for (const id of ["app-1", "app-2"]) await (await broker.connect(id, kept)).endAsync()
    await ui.page.getByRole("searchbox").fill("app-")
    await ui.press("Sessions", ui.region("Devices"))
    await ui.sees("app-2")
    await ui.press("Delete offline sessions")
    await ui.fill(ui.page.getByRole("dialog"), { "Offline for at least (days)": "0" }, "Count")
    await ui.sees("Delete 2 sessions?")
    await ui.confirm("Delete")
    await ui.sees("No client matches.")
  })

  it("opens a topic, and shows its value and what changes", async () => {
    await ui.open("Topics")
    const boiler = await broker.connect("boiler")
    await boiler.publishAsync("plant/boiler", `{"temperature":81.5}`)
    await ui.level("plant").click()
    await ui.level("boiler").click()
    await ui.sees("temperature: 81.5", ui.details)
    await boiler.publishAsync("plant/boiler", `{"temperature":82}`)
    await ui.sees("temperature 81.5 → 82", ui.details)
  })

  it("creates a user who can log in, and a rule that the test names", async () => {
    await ui.open("Access")
    await ui.press("Add user")
    const dialog = ui.page.getByRole("dialog")
    await ui.press("Type my own", dialog)
    await ui.fill(dialog, { Name: "ann", Password: "sécret" }, "Add user")
    await ui.sees(`The user "ann" can log in with a password`, dialog)
    if (proxy === undefined) await ui.checkAccessibility("the dialog for the first user")
    await ui.confirm("Turn on")
    await ui.page.getByText("These users cannot log in yet").waitFor({ state: "detached" })
    assert.isTrue((await broker.connect("ann-1", { username: "ann", password: "sécret" })).connected)
    await ui.open("Access", "Access rules")
    await ui.press("Add rule")
    await ui.page.getByLabel("Effect").selectOption("deny")
    await ui.fill(dialog, { "Topic filter": "vault/#", User: "ann" }, "Add rule")
    await ui.sees("authorization.sources is set by emqttd.toml:2", dialog)
    const [file, lines] = [`${broker.folder}/emqttd.toml`, await dialog.locator("code").textContent()]
    writeFileSync(file, readFileSync(file, "utf8").replace(/authorization\.sources.*/, lines))
    await ui.confirm("Reload settings")
    await ui.open("Access", "Test")
    await ui.fill(ui.region("May this client do that?"), { User: "ann", Topic: "vault/door" }, "Check")
    await ui.sees("Denied by access rule 1: deny publish and subscribe to vault/# for user ann")
  })

  it("publishes and receives with the rights of this user", async () => {
    await ui.open("Try it")
    await ui.fill(ui.region("Connection"), { User: "ann", Password: "wrong" }, "Connect")
    await ui.sees(/refused the client: Bad User Name or Password/i)
    await ui.fill(ui.region("Connection"), { Password: "sécret" }, "Connect")
    for (const name of ["Subscribe", "Publish"]) await ui.region(name).getByLabel("QoS").selectOption("2")
    await ui.fill(ui.region("Subscribe"), { "Topic filter": "chat/#" }, "Subscribe")
    await ui.sees("Subscribed to chat/# with QoS 2")
    await ui.fill(ui.region("Publish"), { Topic: "chat/a", Payload: "good morning" }, "Publish")
    await ui.sees("good morning", ui.region("Messages"))
    await ui.fill(ui.region("Publish"), { Topic: "vault/door" }, "Publish")
    await ui.sees(/Not published to vault\/door: Not Authorized/i)
  })

  it("shows the state of a bridge, and stops it", async () => {
    await ui.open("Bridges")
    await ui.sees(/^connected$/, ui.region("Bridges"))
    await ui.press("Stop")
    await ui.confirm("Stop")
    await ui.sees(/^stopped$/, ui.region("Bridges"))
  })

  it("says that its data is old when the broker is gone", async () => {
    await broker.stop()
    await ui.sees("No connection")
    await ui.sees(/The data is \d+ \w+ old/)
  })
})
