// What holds for the whole page in Chromium: text stays text, everybody can use it, and it costs one stream.
import { afterAll, afterEach, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import { createServer } from "node:http"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { openPage, parts, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

/** It is a valid topic level too. */
const hostile = `"'><img src=x onerror=alert(1)><evil>\u202e\u200b`
const marked = `"'><img src=x onerror=alert(1)><evil>U+202EU+200B`

describe("the dashboard", patient, () => {
  let browser, broker, ui, framePort
  beforeAll(async () => {
    if (chromiumMissing !== undefined) return
    browser = await startBrowser()
    framePort = await freePort()
    const plugin = `export default { api: 1, description: ${
      JSON.stringify(hostile)
    }, topics: ["p"], hooks: { onMessage() {} } }`
    broker = await startBroker(
      `
authentication.links = ["users", "anonymous"]
access.anonymous = "loopback"
http.frame_ancestors = ["http://127.0.0.1:${framePort}"]
plugins.directory = "plugins"
message_rules.all = { sql = 'SELECT * FROM "r"', sink = "log" }
sinks.log = { type = "file", path = "all.jsonl" }
bridges.cloud = { addresses = ["mqtt://127.0.0.1:${await freePort()}"], start = "manual", topics = [{ filter = "up" }] }`,
      { "plugins/check.js": plugin }
    )
  })
  beforeEach(async (context) => {
    context.skip(chromiumMissing !== undefined, chromiumMissing)
    if (ui === undefined) ui = await openPage(browser, broker.url, await broker.loginLink())
    else await ui.reopen(await broker.loginLink())
    await ui.sees("Health: ")
  })
  afterEach(() => ui?.checkErrors())
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), broker?.stop()])))

  const retain = (topic: string, payload: string, more = {}) =>
    broker.api("POST", "publish", { topic, payload, retain: true, qos: 1, ...more })

  // This test comes first, because it needs an empty cache.
  it("loads at most 100 KB for its first view, and keeps its navigation in view", async () => {
    await ui.region("Set up").waitFor()
    const bytes = await ui.page.evaluate(
      "performance.getEntries().reduce((sum, { transferSize = 0 }) => sum + transferSize, 0)"
    )
    assert.isAbove(bytes, 20_000)
    assert.isAtMost(bytes, 100_000)
    await ui.open("Settings")
    assert.isBelow((await ui.region("Settings").boundingBox()).y, 100)
    await ui.press("All")
    await ui.page.getByRole("button", { name: "sys.heartbeat" }).scrollIntoViewIfNeeded()
    assert.isAbove(await ui.page.evaluate("scrollY"), 900)
    assert.isAbove((await ui.page.getByRole("button", { name: "Overview" }).boundingBox()).y, 0)
  })

  it("makes no element and no request of hostile text, and axe-core finds no violation in any part", async () => {
    // uPlot places its own elements by styles. It gets only numbers.
    await ui.page.evaluate(`window.made = []; new MutationObserver(() =>
      made.push(...document.querySelectorAll("img, evil, [onerror], body script, [style]:not(.axes .uplot *)"))
    ).observe(document.body, { subtree: true, childList: true, attributes: true })`)
    await ui.open("Try it")
    await ui.press("Connect")
    await ui.fill(ui.region("Subscribe"), { "Topic filter": "#" }, "Subscribe")
    await ui.sees("Subscribed to #")

    const userProperties = { [hostile]: hostile }
    const properties = {
      userProperties,
      contentType: hostile,
      responseTopic: hostile,
      correlationData: Buffer.from(hostile)
    }
    const will = { topic: hostile, payload: hostile, properties }
    const options = {
      username: hostile,
      password: hostile,
      will,
      properties: { userProperties, sessionExpiryInterval: 200_000 }
    }
    await broker.api("POST", "users", { name: hostile, password: hostile })
    await broker.api("POST", "rules", { rule: { effect: "deny", user: hostile, topics: [hostile] } })
    await broker.api("POST", "bans", { kind: "client_id", value: `b${hostile}`, reason: hostile, milliseconds: null })
    await broker.api("POST", "alerts/silences", { subject: `s${hostile}`, note: hostile, milliseconds: null })
    await broker.connect(`r${hostile}`, { ...options, password: "wrong" }).catch(() => {})
    await broker.connect(`m${hostile}`, { properties: { authenticationMethod: hostile } }).catch(() => {})
    const away = await broker.connect(`a${hostile}`, options)
    await away.subscribeAsync(hostile, { qos: 1, properties: { userProperties } })
    await away.endAsync(false, { properties: { reasonString: hostile, userProperties } })
    let client
    for (let round = 0; round < 7; round++) client = await broker.connect(hostile, options)
    await client.subscribeAsync(hostile)
    client.publish(`$SYS/${hostile}`, hostile)
    const publish = (payload) => client.publishAsync(hostile, payload, { qos: 1, retain: true, properties })
    await publish(`<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"/>`)

    // Each view is checked once: wide and light, or narrow and dark. All views are made of the same few widgets.
    let views = 0
    const check = async (...regions: Array<string>) => {
      for (const name of regions) await ui.sees(marked, ui.region(name))
      await ui.checkAccessibility(ui.page.url(), { isNarrow: views++ % 2 === 0 })
    }
    const showing = {
      Overview: ["Active alerts"],
      Alerts: ["Active alerts", "Silences"],
      Devices: ["Devices"],
      Topics: ["Topics"],
      "Try it": ["Messages"],
      Access: ["Users"],
      Plugins: ["Plugins"],
      Log: ["Log"]
    }
    for (const part of parts) {
      await ui.open(part)
      await check(...showing[part] ?? [])
    }
    for (const tab of ["Access rules", "Bans"]) {
      await ui.open("Access", tab)
      await check(tab)
    }
    await ui.show("cluster")
    await ui.sees("Add a node")
    await check()
    await ui.open("Topics")
    await ui.press("Retained")
    await ui.region("Topics").getByRole("table").getByText(marked).click()
    await ui.sees("<svg xmlns", ui.details)
    await publish(JSON.stringify({ [hostile]: hostile }))
    await ui.sees(`${marked}: "${marked}"`, ui.details)
    await check("Details")
    await ui.show(`clients?open=a${encodeURIComponent(hostile)}`)
    await ui.press("Sessions")
    await ui.sees("Next messages for the client")
    await check("Devices", "Details")
    await ui.show(`clients?open=${encodeURIComponent(hostile)}`)
    await ui.sees("Topics of its last messages")
    await ui.press("Trace")
    await eventually(
      "a traced packet",
      () => publish(hostile).then(() => ui.details.getByText("Sends PUBLISH").count())
    )
    await ui.press("Ban")
    await ui.sees(marked, ui.page.getByRole("dialog"))
    await check()
    assert.strictEqual(await ui.page.evaluate("made.length"), 0)
    assert.notMatch(await ui.page.locator("body").textContent(), /[\u202e\u200b]/)
  })

  it("counts the messages of a client, and holds the list of the test client during a pause", async () => {
    await ui.open("Try it")
    await ui.press("Connect")
    await ui.fill(ui.region("Subscribe"), { "Topic filter": "paused" }, "Subscribe")
    await ui.sees("Subscribed to paused")
    await ui.press("Pause")
    const client = await broker.connect("counted")
    await client.subscribeAsync("paused")
    for (const topic of ["paused", "paused", "other"]) await client.publishAsync(topic, "meanwhile", { qos: 1 })
    await ui.sees("Go on (2 new)")
    assert.strictEqual(await ui.page.getByText("meanwhile").count(), 0)
    await ui.press("Go on (2 new)")
    await ui.sees("meanwhile", ui.region("Messages"))
    await ui.show("clients?open=counted")
    await ui.sees(/Messages in3Messages out2/, ui.details)
  })

  it("works with the keyboard", async () => {
    for (const name of ["a", "b"]) await retain(`keys/${name}`, `value ${name}`)
    await ui.open("Topics")
    const keys = async (...names: Array<string>) => {
      for (const name of names) await ui.page.keyboard.press(name)
    }
    await keys("/", "k", "e", "y", "s")
    await eventually("the search has one result", async () => await ui.page.getByRole("treeitem").count() === 1)
    await keys("Tab", "ArrowRight")
    await ui.level("b").waitFor()
    await keys("ArrowDown", "ArrowDown", "Enter")
    await ui.sees("value b", ui.details)
    await retain("keys/a2", "new")
    await ui.level("a2").waitFor()
    await keys("Escape")
    await ui.details.waitFor({ state: "detached" })
    assert.strictEqual(await ui.page.locator(":focus .level").textContent(), "b")
    assert.strictEqual(await ui.page.locator("[role=treeitem][tabindex='0']").count(), 1)
  })

  it("keeps the rows under the pointer in their order", async () => {
    await broker.connect("row-b")
    await ui.open("Devices")
    await ui.page.getByRole("searchbox").fill("row-")
    const names = async () => (await ui.region("Devices").locator("tbody button").allTextContents()).join()
    await eventually("the search has one result", async () => await names() === "row-b")
    await ui.page.getByText("row-b").hover()
    await broker.connect("row-a")
    await ui.sees("row-a")
    assert.strictEqual(await names(), "row-b,row-a")
    await ui.page.mouse.move(0, 0)
    await eventually("the rows are sorted", async () => await names() === "row-a,row-b")
  })

  it("says that a payload is cut, saves all of it, and counts retained messages before it deletes them", async () => {
    const payload = `${"x".repeat(8_000)} the end`
    for (const name of ["large", "other"]) await retain(`old/${name}`, payload)
    await ui.show("topics?open=old/large")
    await ui.sees("the first 4 KiB of 7.8 KiB")
    const [download] = await Promise.all([ui.page.waitForEvent("download"), ui.press("Download")])
    assert.strictEqual(fs.readFileSync(await download.path(), "utf8"), payload)
    await ui.press("Show all", ui.details)
    await ui.sees("the end", ui.details)
    await retain("kept", "1")
    await ui.press("Retained")
    await ui.page.getByRole("searchbox").fill("old/#")
    await ui.sees(/^2 retained messages/)
    await ui.press("Delete all that match")
    await ui.sees("Delete 2 retained messages?")
    await ui.confirm("Delete")
    await ui.sees("No retained message matches")
    assert.strictEqual((await broker.api("GET", "retained/kept")).payload, "1")
  })

  it("names the number of clients before it bans a user", async () => {
    await broker.api("POST", "users", { name: "bob", password: "b" })
    const client = await broker.connect("bob-1", { username: "bob", password: "b" })
    await ui.open("Access", "Bans")
    await ui.press("Add ban")
    await ui.page.getByLabel("Kind").selectOption("user")
    await ui.fill(ui.page.getByRole("dialog"), { Value: "bob" }, "Add ban")
    await ui.sees("Ban and disconnect 1 client?")
    assert.isTrue(client.connected)
    await ui.confirm("Ban")
    await eventually("the client is disconnected", () => !client.connected)
  })

  it("has one stream, and none while it is hidden", async () => {
    await ui.page.evaluate(`{
      const signals = [], send = fetch
      window.fetch = (url, options) => (url.endsWith("live") && signals.push(options.signal), send(url, options))
      window.streams = () => signals.filter((one) => !one.aborted).length
      window.hide = (value) => {
        Object.defineProperty(document, "hidden", { value, configurable: true })
        document.dispatchEvent(new Event("visibilitychange"))
        return new Promise((resolve) => setTimeout(() => resolve(streams()), 50))
      }
      undefined
    }`)
    for (const part of ["Topics", "Access"]) await ui.open(part)
    assert.isAtMost(await ui.page.evaluate("streams()"), 1)
    assert.strictEqual(await ui.page.evaluate("hide(true)"), 0)
    assert.strictEqual(await ui.page.evaluate("hide(false)"), 1)
  })

  it("lets a viewer log in with a new key, without payloads and without buttons that change something", async () => {
    await retain("safe", "the combination")
    await ui.open("Access", "API keys")
    await ui.press("Add key")
    await ui.confirm("Add key", { Name: "guest" })
    const [, secret] = (await ui.region("API keys").locator("code").textContent()).split(":")
    await ui.press("Copy", ui.region("API keys"))
    await ui.press("Log out")
    await ui.press("Use an API key")
    await ui.fill(ui.page, { "Key name": "guest", Secret: "wrong" }, "Log in")
    await ui.sees("The name or the secret is wrong")
    await ui.checkAccessibility("login")
    await ui.fill(ui.page, { Secret: secret }, "Log in")
    await ui.sees("guest", ui.region("API keys"))
    assert.strictEqual(await ui.page.getByRole("button", { name: /^(?:Add|Delete)/ }).count(), 0)
    await ui.open("Topics")
    await ui.level("safe").click()
    await ui.sees("http.viewer_payloads", ui.details)
    assert.notInclude(await ui.page.content(), "the combination")
    await ui.show("rules?open=all")
    await ui.sees("Only administrators can change settings")
    assert.strictEqual(await ui.page.getByRole("button", { name: /^(?:Save|Test|Remove)$/ }).count(), 0)
    await broker.api("DELETE", "keys/guest")
    await ui.sees("Use an API key")
  })

  it("works in a frame of a page that the settings name", async (context) => {
    const server = createServer((_, response) =>
      response.setHeader("content-type", "text/html").end(`<iframe src="${broker.url}/"></iframe>`)
    )
    context.onTestFinished(() => void server.close().closeAllConnections())
    await new Promise((resolve) => server.listen(framePort, "127.0.0.1", resolve))
    ui.page.removeAllListeners("request")
    await ui.page.goto(`http://127.0.0.1:${framePort}/`)
    await ui.sees("Health: ", ui.page.frameLocator("iframe"))
  })
})
