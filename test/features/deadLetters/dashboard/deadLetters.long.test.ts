// The page of dead letters in Chromium. With PICTURES=FOLDER it saves its views.
import { afterAll, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { createServer } from "node:http"
import { startBroker } from "../../../../scripts/dashboard/startBroker.ts"
import { runInProcess } from "../../../cli/runInProcess.ts"
import { openPage, patient } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"
import { TestClient } from "../../../support/TestClient.ts"
import { publishAll, receiver, sleeper, take } from "../support.ts"

const password = "long enough"
const hostile = "<img src=x onerror=alert(1)>"
const settings = (sinkPort: number) =>
  `authentication.links = ["users", "anonymous"]
access.anonymous = "loopback"
queue.capacity = 20
sinks.web = { type = "http", url = "http://127.0.0.1:${sinkPort}/", batch_size = 1 }
message_rules.copy = { sql = 'SELECT payload FROM "copied/#"', sink = "web" }`

describe("dead letters in the dashboard", patient, () => {
  let browser, broker, ui
  let sinkStatus = 400
  const sink = createServer((request, response) =>
    request.resume().on("end", () => response.writeHead(sinkStatus).end())
  )
  beforeEach((context) => context.skip(chromiumMissing !== undefined, chromiumMissing))
  beforeAll(async () => {
    if (chromiumMissing !== undefined) return
    browser = await startBrowser()
    await new Promise((resolve) => sink.listen(0, "127.0.0.1", resolve))
    broker = await startBroker(settings(sink.address().port))
    ui = await openPage(browser, broker.url, await broker.loginLink())
  }, patient.timeout)
  afterAll(() =>
    Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), broker?.stop(), sink.close()]))
  )

  const node = { connect: async (version, options) => (await TestClient.open(broker.port, version)).connect(options) }
  /** The client misses these messages by a clean start, and is away again. */
  const miss = async (clientId: string, payloads, message = {}, filter = `${clientId}/#`) => {
    await sleeper(node, { clientId, filter })
    await publishAll(node, payloads, { topic: `${clientId}/1`, ...message })
    await sleeper(node, { clientId, filter, clean: true })
  }
  const openEntry = async (name: string) => {
    await ui.show("dead-letters")
    await ui.press(name, ui.region("Dead letters"))
    await ui.details.locator("tbody tr").first().waitFor()
  }
  const untilRows = async (within, count: number) => {
    await within.locator("tbody tr").nth(count - 1).waitFor()
    await within.locator("tbody tr").nth(count).waitFor({ state: "detached" })
  }
  const select = (payload: string) =>
    ui.details.locator("tbody tr").filter({ hasText: payload }).getByRole("checkbox").check()
  const check = async (name: string) => {
    if (process.env["PICTURES"]) await ui.page.screenshot({ path: `${process.env["PICTURES"]}/${name}.png` })
    for (const isNarrow of [false, true]) await ui.checkAccessibility(name, { isNarrow })
  }
  const logIn = async (name: string) => {
    const own = await openPage(browser, broker.url)
    await own.fill(own.page, { Name: name, Password: password }, "Log in")
    await own.open("Dead letters")
    return own
  }

  it("lists the entries, and filters them by receiver, reason and time", async () => {
    await ui.open("Dead letters")
    await ui.sees("There are no dead letters.")
    const properties = { contentType: "text/plain", userProperties: { origin: hostile } }
    await miss("ingest", ["first", "second", hostile], { properties })
    await miss(hostile, ["secret"], { topic: "odd/1" }, "odd/#")
    const list = ui.region("Dead letters")
    await untilRows(list, 2)
    await ui.sees(hostile, list)
    await check("list")
    await list.getByRole("searchbox").fill("nges")
    await untilRows(list, 1)
    await list.getByLabel("Reason").selectOption("too large")
    await ui.press("Show", list)
    await ui.sees("No dead letter matches.")
    await list.getByLabel("Reason").selectOption("clean start")
    await ui.fill(list, { From: "2020-01-01" }, "Show")
    await untilRows(list, 1)
    await ui.fill(list, { To: "2020-01-02 08:00" }, "Show")
    await ui.sees("No dead letter matches.")
  })

  it("shows messages with their properties, and resends the selected ones after a preview", async () => {
    await openEntry("ingest")
    await ui.sees(`origin: ${hostile}`, ui.details)
    await ui.sees("Content Type: text/plain", ui.details)
    await select("second")
    await check("entry")
    await ui.press("Resend…")
    await ui.sees("The broker will resend 1 message.")
    await ui.sees("arrive after the newer messages")
    await ui.confirm("Resend")
    await untilRows(ui.details, 2)
    const client = await receiver(node, { filter: null })
    assert.deepStrictEqual(await take(client, 1), ["second"])
    await ui.press("Resend all…")
    await ui.confirm("Resend")
    assert.deepStrictEqual(await take(client, 2), ["first", hostile])
    await untilRows(ui.region("Dead letters"), 1)
  })

  it("resends a letter in doubt only on request", async () => {
    const options = { clientId: "valve", filter: "valve/#" }
    const first = await receiver(node, options)
    await publishAll(node, ["in flight"], { topic: "valve/1", qos: 2 })
    await first.receive("publish")
    await first.disconnect()
    await publishAll(node, ["waiting"], { topic: "valve/1" })
    const client = await receiver(node, { ...options, clean: true })
    await openEntry("valve")
    await ui.sees("in doubt", ui.details)
    await ui.press("Resend all…")
    await ui.sees("1 letter not sent, because the receiver may have got")
    await check("resend")
    await ui.press("Resend", ui.page.getByRole("dialog"))
    await ui.sees("Resent 1 message", ui.page.getByRole("dialog"))
    await ui.confirm("Close")
    assert.deepStrictEqual(await take(client, 1), ["waiting"])
    await ui.press("Resend all…")
    await ui.sees("The broker will resend 0 messages.")
    await ui.page.getByLabel("Also resend the messages in doubt").check()
    await ui.sees("The broker will resend 1 message.")
    await ui.confirm("Resend")
    assert.deepStrictEqual(await take(client, 1), ["in flight"])
    await ui.region("Dead letters").waitFor()
  })

  it("waits for a receiver whose queue is half full", async () => {
    const payloads = Array.from({ length: 20 }, (_, at) => String(at))
    await miss("slow", payloads)
    await openEntry("slow")
    await ui.press("Resend all…")
    await ui.sees("The broker will resend 20 messages.")
    await ui.press("Resend", ui.page.getByRole("dialog"))
    await ui.sees(/Resent so far: 10\..*half full/)
    const client = await receiver(node, { clientId: "slow", filter: null })
    const got: Array<string> = []
    const takeTen = async () => {
      for (const packet of await client.receivePublishes(10)) {
        got.push(String(packet.payload))
        await client.acknowledge(packet)
      }
    }
    await takeTen()
    await ui.region("Dead letters").waitFor()
    await takeTen()
    assert.deepStrictEqual(got, payloads)
  })

  it("exports the lines of ctl over several pages, and discards after a confirmation", async () => {
    await miss("camera", ["one", "x".repeat(600_000), "y".repeat(600_000), Buffer.of(0xff, 0), "last"])
    const [{ id }] = (await broker.api("GET", "dead-letters?receiver=camera")).dead_letters
    await ui.show("clients?open=camera")
    await ui.press("Show 5 dead letters")
    const lines = await ui.download("Export all")
    const { stdout } = await runInProcess(["ctl", "dead-letters", "export", id, "--data", `${broker.folder}/data`])
    assert.lengthOf(lines.split("\n"), 6)
    assert.isTrue(lines.trimEnd() === stdout.trimEnd())
    await select("one")
    await ui.press("Discard…")
    await ui.sees("Discard 1 dead letter?")
    await ui.confirm("Discard")
    await ui.details.getByText("one", { exact: true }).waitFor({ state: "detached" })
    await ui.press("Discard all…")
    await ui.sees("Discard 4 dead letters?")
    await ui.confirm("Discard")
    await ui.region("Dead letters").waitFor()
    assert.strictEqual((await broker.api("GET", "dead-letters?receiver=camera")).total, 0)
  })

  it("links from an alert to its letters", async () => {
    await receiver(node, { clientId: "tiny", filter: "tiny/#", properties: { maximumPacketSize: 100 } })
    await publishAll(node, ["z".repeat(200)], { topic: "tiny/1" })
    await ui.open("Alerts")
    await ui.press("Dead letters", ui.region("Active alerts"))
    await ui.sees("tiny/1", ui.details)
    await ui.press("Close", ui.details)
    await untilRows(ui.region("Dead letters"), 1)
    await ui.sees("too large", ui.page.getByRole("table"))
  })

  it("finds a message in a queue and among the dead letters", async () => {
    await sleeper(node, { clientId: "archive", filter: "tiny/#" })
    await publishAll(node, ["short"], { topic: "tiny/2" })
    await ui.open("Dead letters")
    await ui.press("Find a message")
    const card = ui.region("Find a message")
    await ui.fill(card, { "Topic filter": "nothing/#" }, "Find")
    await ui.sees("No message was found.", card)
    await ui.sees(/Searched to the end: .*dead letters/, card)
    await ui.fill(card, { "Topic filter": "tiny/#", Publisher: "sensor", From: "1d" }, "Find")
    await ui.sees("archive", card.getByRole("row").filter({ hasText: "tiny/2" }).filter({ hasText: "waiting" }))
    await check("find")
    await ui.press("Dead letters", card.getByRole("row").filter({ hasText: "too large" }))
    await ui.sees("tiny/1", ui.details)
  })

  it("shows why a sink has refused a result, and resends it", async () => {
    await publishAll(node, ["result"], { topic: "copied/1" })
    await openEntry("copy")
    await ui.sees(/400/, ui.details.locator("td[data-title=Error]"))
    await check("result")
    sinkStatus = 200
    await ui.press("Resend all…")
    await ui.confirm("Resend")
    await ui.region("Dead letters").waitFor()
    assert.strictEqual((await broker.api("GET", "dead-letters?receiver=copy")).total, 0)
  })

  it("shows a viewer the list without payloads and without buttons", async () => {
    await broker.api("POST", "accounts", { name: "guest", password, role: "viewer" })
    const [{ id }] = (await broker.api("GET", "dead-letters?search=img")).dead_letters
    const own = await logIn("guest")
    await own.show(`dead-letters?open=${id}`)
    await own.sees(hostile, own.region("Dead letters"))
    assert.strictEqual(await own.page.locator("tbody button").count(), 0)
    assert.notMatch(await own.page.locator("main").innerText(), /secret|Resend|Discard|Export/)
    await own.close()
  })

  it("gives a tenant's administrator only the tenant's letters", async () => {
    await broker.api("POST", "tenants", { name: "acme" })
    await broker.api("POST", "users", { name: "pump", tenant: "acme", password })
    await broker.api("POST", "accounts", { name: "ann", tenant: "acme", password, role: "administrator" })
    const ofTenant = {
      connect: (version, options) => node.connect(version, { ...options, username: "acme/pump", password })
    }
    await sleeper(ofTenant, { clientId: "tiny" })
    await publishAll(ofTenant, ["of acme"])
    const client = await receiver(ofTenant, { clientId: "tiny", clean: true })
    await ui.show("dead-letters")
    await ui.sees("acme", ui.page.getByRole("cell", { name: "acme", exact: true }))
    await ui.show("clients?open=tiny")
    await ui.press("Show 1 dead letter")
    await ui.sees("too large", ui.details)
    const own = await logIn("acme/ann")
    await untilRows(own.region("Dead letters"), 1)
    await own.press("tiny")
    await own.press("Resend all…")
    await own.confirm("Resend")
    assert.deepStrictEqual(await take(client, 1), ["of acme"])
    await own.sees("There are no dead letters.")
    await own.close()
  })
})
