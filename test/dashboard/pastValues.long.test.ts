// What the page shows without a new message: the last value of a silent topic as fields, and a filter's near miss.
// With PICTURES=FOLDER it saves both in two widths.
import { assert, it } from "@effect/vitest"
import { recordedDay } from "../../scripts/dashboard/recordedDay.ts"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { leadingFields } from "../../src/dashboard/format/payload.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

it("reads the first fields of JSON, also of its start and within a string", () => {
  const line = (json: string, isCut = false) =>
    leadingFields(json, isCut)?.fields.map(({ name, text }) => `${name}=${text}`).join(" ")
  assert.strictEqual(line(`{"a": {"b":[1,true]}, "c":"x\\"\\u00e9", "d":[]}`), `a.b.0=1 a.b.1=true c=x"é d=[]`)
  assert.strictEqual(line(JSON.stringify({ payload: JSON.stringify({ t: 1 }), qos: 0 })), "payload.t=1 qos=0")
  assert.strictEqual(line(`{"id":12345678901234567891,"t":21…`, true), "id=12345678901234567891")
  for (const text of ["21.5", "{}", `{"a":1} x`, "[1] started…"]) {
    assert.isUndefined(line(text, text.endsWith("…")), text)
  }
  assert.lengthOf(leadingFields(JSON.stringify(Array(1_000).fill(1)))?.fields ?? [], 24)
})

it("finds a silent sensor by a link, and suggests its filter to a client", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const { files, settings } = await recordedDay("emqttd@home")
  const [browser, broker] = await Promise.all([startBrowser(), startBroker(settings, files)])
  context.onTestFinished(async () => void await Promise.all([browser.close(), broker.stop()]))
  const ui = await openPage(browser, broker.url, await broker.loginLink())
  const picture = async (name: string) => {
    for (const width of process.env["PICTURES"] ? [360, 1440] : []) {
      await ui.page.setViewportSize({ width, height: 900 })
      await ui.page.screenshot({ path: `${process.env["PICTURES"]}/${name}-${width}.png`, fullPage: true })
    }
  }
  await ui.open("Topics")
  await ui.show(`topics?search=${encodeURIComponent("zigbee2mqtt/#")}`)
  const row = ui.page.getByRole("treeitem").filter({ hasText: "zigbee2mqtt/office" })
  assert.match(await row.locator("code").textContent(), /^battery \d+ linkquality \d+ /)
  await ui.page.getByText("still reads its streams").waitFor({ state: "hidden" })
  await ui.page.evaluate(`Date.now = () => ${Date.now() + 3.5 * 86_400_000}`)
  await row.click()
  await ui.sees("3 days ago", ui.details)
  assert.strictEqual(await ui.page.getByRole("searchbox").inputValue(), "zigbee2mqtt/#")
  await picture("silent")
  const stored = (await ui.download("Download its stored messages")).trim().split("\r\n").slice(1)
  assert.isAbove(stored.length, 100)
  assert.deepStrictEqual([...new Set(stored.map((line) => line.split(",")[1]))], ["zigbee2mqtt/office"])
  await ui.page.getByRole("searchbox").fill("HÉAT-pump")
  await ui.level("tele/heat-pump").waitFor()
  await ui.show(`topics?chart=zigbee2mqtt/office%23/temperature&range=${Date.now() - 300 * 86_400_000}..${Date.now()}`)
  await ui.sees(/^mean [\d.]+ [\d.]+ to /, ui.region("Chart"))
  await picture("mean")

  await (await broker.connect("panel")).subscribeAsync(["Zigbee2mqtt/+", "zigbee2mqtt/office"])
  await ui.show("clients?open=panel")
  await ui.sees("Did you mean zigbee2mqtt/+?", ui.details)
  assert.strictEqual(await ui.details.getByText("Did you mean").count(), 1)
  await picture("near-miss")

  await ui.page.route("**/topics/near-miss?*", (route) => route.fulfill({ status: 409, json: { message: "too busy" } }))
  await ui.sees("could not check whether these filters match a topic: too busy", ui.details)
  await ui.page.unrouteAll()
  await ui.details.getByText("could not check").waitFor({ state: "detached" })
  await ui.checkErrors()
})
