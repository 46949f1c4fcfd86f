// The overview in Chromium, with a broker process whose store has the curves of a week.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import mqtt from "mqtt"
import * as fs from "node:fs"
import * as path from "node:path"
import { recordWeek } from "../../scripts/dashboard/recordWeek.ts"
import { FreshNode } from "./FreshNode.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

const settings = `
backup.directory = "saved"
quotas.queued_bytes = "100KiB"
message_rules.all = { sql = 'SELECT * FROM "r"', sink = "log" }
sinks.log = { type = "file", path = "all.jsonl" }`

/** Runs in the page. Counts the runs of columns in which the canvas has the blue of a curve. */
const stretchesOfFirstChart = () => {
  const canvas = document.querySelector(".figure canvas")
  if (canvas === null) return 0
  const { data, width } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height)
  const columns = Array(width).fill(" ")
  for (let at = 0; at < data.length; at += 4) if (data[at + 2] - data[at] > 100) columns[at / 4 % width] = "x"
  return columns.join("").match(/x+/g)?.length
}

describe.skipIf(chromiumMissing !== undefined)("the overview", patient, () => {
  let browser, node: FreshNode, ui
  const start = () => node.start(["--config", "emqttd.toml", ...node.portFlags])
  const connect = (options = {}) =>
    mqtt.connectAsync(`mqtt://127.0.0.1:${node.port}`, { reconnectPeriod: 0, ...options })
  const chart = (title: string) => ui.page.locator(".figure", { hasText: title })
  beforeAll(async () => {
    browser = await startBrowser()
    node = await FreshNode.make()
    fs.writeFileSync(path.join(node.folder, "emqttd.toml"), settings, { mode: 0o600 })
    await Effect.runPromise(recordWeek(path.join(node.folder, "data")))
    await start()
    ui = await openPage(browser, node.url, await node.loginLink())
  }, patient.timeout)
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), node?.remove()])))

  it("shows the age of the last backup", () => ui.sees(/Last backup: \d+ \w+ ago/))

  it("shows the addresses, a week with its downtime as a gap, and the owners of queues", async () => {
    await ui.sees(`mqtt://127.0.0.1:${node.port}`, ui.page.locator(".addresses"))
    await ui.press("Close")
    await ui.press("Week")
    await ui.sees("averages of 30 min")
    await ui.sees(/peak 1,2\d\d/, chart("Clients connected"))
    await ui.page.waitForFunction(`(${stretchesOfFirstChart})() === 2`)
    const [first, other] = ["Clients connected", "Queued data"].map((title) => chart(title).locator(".u-over"))
    await first.hover()
    await other.locator(".u-cursor-x:not(.u-off)").waitFor()
    await ui.sees(/\d:\d\d/, chart("Queued data").locator(".aside"))
    await ui.page.mouse.move(0, 0)
    await ui.sees(/peak 1,2\d\d/, chart("Clients connected"))

    const client = await connect({ clientId: "meter", clean: false })
    await client.subscribeAsync("q", { qos: 1 })
    await client.endAsync()
    const publisher = await connect()
    await publisher.publishAsync("q", Buffer.alloc(90 * 1024), { qos: 1 })
    await publisher.endAsync()
    await ui.sees(/127\.0\.0\.1.*90 KiB.*100 KiB.*90 %/, ui.region("Largest owners of queued data").getByRole("table"))
    await ui.checkAccessibility("week", { isNarrow: true })
  })

  it("does not show the set-up list again after it was dismissed", async () => {
    await ui.press("Dismiss", ui.region("Set up"))
    await ui.page.reload()
    await ui.region("Largest owners of queued data").waitFor()
    assert.strictEqual(await ui.region("Set up").count(), 0)
  })

  it("keeps the curves of a message rule through a restart", async () => {
    const publisher = await connect()
    await publisher.publishAsync("r", "{}", { qos: 1 })
    await publisher.endAsync()
    await ui.open("Message rules")
    await ui.sees("Curves of")
    await ui.sees(/peak 0\.\d/, chart("Messages / s"))
    await node.stop()
    await start()
    await ui.reopen("about:blank")
    await ui.reopen(await node.loginLink())
    await ui.open("Message rules")
    await ui.sees("Curves of")
    await ui.sees(/peak 0\.\d/, chart("Messages / s"))
  })
})
