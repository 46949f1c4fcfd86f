// Alerts in Chromium, with a broker process that loses messages and a mock of ntfy.
import { afterAll, afterEach, assert, beforeAll, describe, it } from "@effect/vitest"
import { createServer } from "node:http"
import { text } from "node:stream/consumers"
import { startBroker } from "../../../../scripts/dashboard/startBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"

/** Records the paths of the stream, and lets a test change its responses. */
const tapStream = `{
  const send = fetch
  window.changes = JSON.parse(sessionStorage.changes ?? "{}")
  window.fetch = async (url, options) => {
    const response = await send(url, options)
    if (!url.endsWith("live")) return response
    const paths = window.paths = JSON.parse(options.body)
    let rest = ""
    const transform = (chunk, out) => {
      const events = (rest + chunk).split("\\n\\n")
      rest = events.pop()
      for (const event of events.map((one) => JSON.parse(one.slice("data: ".length)))) {
        Object.assign(event.body, changes[paths[event.question]])
        out.enqueue(new TextEncoder().encode("data: " + JSON.stringify(event) + "\\n\\n"))
      }
    }
    return new Response(response.body.pipeThrough(new TextDecoderStream()).pipeThrough(new TransformStream({ transform })))
  }
}`

describe.skipIf(chromiumMissing !== undefined)("alerts in the page", patient, () => {
  let browser, broker, ui, publisher, ntfyUrl
  let ntfyStatus = 200
  const received: Array<string> = []
  const ntfy = createServer(async (request, response) => {
    received.push(`${request.url} ${await text(request)}`)
    response.writeHead(ntfyStatus, { "content-type": "application/json" }).end(`{"id":"1","event":"message"}`)
  })
  const active = () => ui.region("Active alerts")
  const health = (state: string) => ui.sees(`Health: ${state}`, ui.page.getByRole("banner"))
  const publish = async (topic: string, count: number) => {
    for (let sent = 0; sent < count; sent++) await publisher.publishAsync(topic, "x", { qos: 1 })
  }
  const losses = async () =>
    (await broker.api("GET", "alerts")).alerts.filter(({ kind }) => kind === "queue_full")
      .map(({ count, subject }) => `${subject} ${count}`)

  beforeAll(async () => {
    const port = await freePort()
    await new Promise((resolve) => ntfy.listen(port, "127.0.0.1", resolve))
    ntfyUrl = `http://127.0.0.1:${port}`
    browser = await startBrowser()
    broker = await startBroker("queue.capacity = 1")
    // The test's machine may be short of space.
    await broker.api("POST", "alerts/silences", { kind: "disk_nearly_full", milliseconds: null })
    publisher = await broker.connect("publisher")
    ui = await openPage(browser, broker.url, await broker.loginLink())
    await health("ok")
    await ui.page.addInitScript(tapStream)
    await ui.page.reload()
  }, patient.timeout)
  afterEach(() => ui?.checkErrors())
  afterAll(async () => {
    ntfy.close().closeAllConnections()
    await Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), broker?.stop()]))
  })

  it("says once that nobody will be told, and asks for the alerts in place of the concerns", async () => {
    await ui.sees("Nobody will be told")
    const paths = await ui.page.evaluate("paths")
    assert.deepStrictEqual(paths.filter((path) => /^(?:alerts|attention|channels)/.test(path)), ["alerts"])
    await ui.press("Add channel")
    await ui.sees("New channel")
    await ui.open("Overview")
    await ui.press("Dismiss", ui.region("Channels"))
    await ui.page.reload()
    await ui.region("Set up").waitFor()
    await ui.sees("Add TLS")
    assert.strictEqual(await ui.page.getByText("Nobody will be told").count(), 0)
  })

  it("shows the losses of many clients as one row above the charts, which opens with the keyboard", async () => {
    for (let number = 0; number < 12; number++) {
      const options = { clean: false, properties: { sessionExpiryInterval: 3_600 } }
      const meter = await broker.connect(`meter-${number}`, options)
      await meter.subscribeAsync(["all", `meter/${number}`], { qos: 1 })
      await meter.endAsync()
    }
    await publish("all", 4)
    await health("degraded")
    await ui.sees("36 losses in all", active())
    assert.strictEqual(await active().getByRole("heading", { level: 3 }).count(), 1)
    await ui.sees("What to do:", active())
    assert.match(await active().getByRole("link").first().getAttribute("href"), /^manual\/.*\.html#/)

    await ui.page.setViewportSize({ width: 360, height: 740 })
    const [card, charts] = [await active().boundingBox(), await ui.region("Load").boundingBox()]
    assert.isBelow(card.y, 100)
    assert.isAtLeast(charts.y, card.y + card.height)

    await active().getByRole("button", { name: "12 alerts" }).focus()
    await ui.page.keyboard.press("Enter")
    await ui.sees("meter-11", active().getByRole("list", { name: "A full queue" }))
    await ui.checkAccessibility("an open row", { isNarrow: true })
    await active().getByRole("button", { name: "meter-7" }).press("Enter")
    await ui.sees("meter-7", ui.details)
  })

  it("acknowledges one alert, and then all but a loss that came after the click", async () => {
    await ui.page.getByRole("button", { name: "Health: degraded" }).click()
    await ui.press("12 alerts")
    await ui.press("Acknowledge", active().locator(".scroll li", { hasText: "meter-3" }))
    await ui.confirm("Acknowledge")
    await ui.sees(/meter-3.*acknowledged by login link/, ui.region("History").getByRole("row"))
    await ui.sees("11 alerts", active())
    await ui.press("Acknowledge all")
    await publish("meter/5", 2)
    await ui.confirm("Acknowledge all")
    assert.deepStrictEqual(await losses(), ["meter-5 2"])
    await ui.checkAccessibility("the history")
  })

  it("silences a subject for a time, and a kind for good", async () => {
    const silences = async () => (await broker.api("GET", "alerts/silences")).silences.slice(1)
    await ui.sees("count 2", active())
    await ui.press("Silence", active())
    await ui.page.getByLabel("Applies to").selectOption("subject")
    await ui.checkAccessibility("the dialog", { isNarrow: true })
    await ui.confirm("Silence", { Note: "is being replaced" })
    await health("ok")
    await ui.sees("informational or silenced", active())
    assert.isFalse(await active().getByText("meter-5").isVisible())
    const [{ kind, since, subject, until }] = await silences()
    assert.deepStrictEqual([kind, subject, until - since], [null, "meter-5", 3_600_000])
    await ui.press("End", ui.region("Silences").getByRole("row", { name: "is being replaced" }))
    await ui.confirm("End")
    await health("degraded")

    await ui.press("Add silence")
    await ui.page.getByLabel("Kind", { exact: true }).selectOption("bridge_down")
    await ui.page.getByLabel("Duration").selectOption("for good")
    await ui.confirm("Add silence")
    assert.deepInclude((await silences())[0], { kind: "bridge_down", subject: null, until: null })
  })

  it("has only the fields of a channel's type, and sends a test before saving", async () => {
    const labels = async () => (await ui.page.locator(".setting > label").allTextContents()).join()
    await ui.press("Add channel")
    await ui.page.getByLabel("Type").selectOption("email")
    await ui.enter({ Sender: "broker@example.org" })
    assert.strictEqual(
      await labels(),
      "Type,Name,URL,Sender,Recipients,User name,Password,Minimum severity,Kinds of alerts"
    )
    await ui.page.getByLabel("Type").selectOption("ntfy")
    await ui.enter({ Name: "phone", URL: `${ntfyUrl}/home` })
    assert.strictEqual(await labels(), "Type,Name,URL,Minimum severity,Kinds of alerts")
    ntfyStatus = 403
    await ui.press("Send a test", ui.region("Test"))
    await ui.sees("403", ui.region("Test"))
    ntfyStatus = 200
    const shown = Promise.withResolvers<void>()
    await ui.page.route(/path=trials/, (route) => shown.promise.then(() => route.continue()), { times: 1 })
    await ui.press("Send a test", ui.region("Test"))
    await ui.sees("s of at most 70 s", ui.region("Test"))
    shown.resolve()
    await ui.sees("Passed")
    assert.lengthOf(received, 2)
    assert.isEmpty((await broker.api("GET", "config")).stored)
    await ui.checkAccessibility("the form", { isNarrow: true })

    await ui.page.getByLabel("Add a kind").selectOption("queue_full")
    await ui.press("Save")
    await ui.sees(/phone.*ntfy/, ui.region("Channels").getByRole("row"))
    await eventually("the channel gets the active alert", () => received.some((one) => one.includes("meter-5")))
    assert.deepStrictEqual(
      (await broker.api("GET", "config")).stored.map(({ key }) => key).sort(),
      ["channels.phone.kinds", "channels.phone.type", "channels.phone.url"]
    )
  })

  it("sets up the heartbeat", async () => {
    await ui.press("Heartbeat")
    await ui.fill(ui.page, { "Heartbeat URL": `${ntfyUrl}/beat` }, "Save")
    await eventually("the heartbeat arrives", () => received.some((one) => one.startsWith("/beat")))
    await ui.region("Channels").waitFor()
    await ui.checkAccessibility("the page", { isNarrow: true })
  })

  it("is never ok without a node's response", async () => {
    await broker.api("POST", "alerts/acknowledge", { all: true })
    await health("ok")
    const respond = async (changes: object) => {
      await ui.page.evaluate((json) => sessionStorage.setItem("changes", json), JSON.stringify(changes))
      await ui.page.reload()
    }
    const alerts = { missing: [{ node: "old", reason: "it responded with the status 404" }] }
    await respond({ alerts })
    await health("degraded")
    await ui.sees("No response from old", active())

    await respond({ status: { health: { ok: false, reasons: ["the router restarts"] } } })
    await health("failing")
    await respond({})
  })

  it("lets a viewer see everything, and change nothing", async () => {
    await publish("meter/1", 1)
    await broker.api("POST", "accounts", { name: "guest", password: "a long password", role: "viewer" })
    await ui.press("Log out")
    await ui.fill(ui.page, { Name: "guest", Password: "a long password" }, "Log in")
    await ui.open("Alerts")
    await ui.sees("meter-1", active())
    await ui.sees("phone", ui.region("Channels"))
    await ui.sees("bridge_down", ui.region("Silences"))
    await ui.sees("meter-3", ui.region("History"))
    const changing = /^(?:Acknowledge|Silence|Add|End|Send|Save)/
    assert.strictEqual(await ui.page.getByRole("button", { name: changing }).count(), 0)
    await ui.press("phone")
    await ui.sees("Only administrators can change settings")
    assert.strictEqual(await ui.page.getByRole("button", { name: changing }).count(), 0)
  })
})
