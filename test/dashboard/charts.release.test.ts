// Outages and states in a chart, in Chromium. With PICTURES=FOLDER it saves the page in both widths.
import { afterAll, afterEach, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { recordedDay } from "../../scripts/dashboard/recordedDay.ts"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { eventually } from "../support/eventually.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

const doorChanges = new Map([[60, "closed"], [360, "open"], [361, "closed"], [900, "open"], [1_200, "closed"]])

/** The kitchen is silent from 40 % to 70 % of the day, except for one message in the middle. */
const readingsAt = (minute: number) => ({
  ...((minute < 576 || minute === 792 || minute > 1_008) &&
    { "zigbee2mqtt/Küche": { temperature: 20 + minute % 200 / 100, pump: minute % 300 < 100 ? "ON" : "OFF" } }),
  ...(minute % 120 === 0 && { "zigbee2mqtt/slow": { level: 18 + minute / 480 } }),
  ...(doorChanges.has(minute) && { "zigbee2mqtt/door": { contact: doorChanges.get(minute) } })
})

describe("charts and streams in the page", patient, () => {
  let browser, broker, device, ui, range: string
  beforeAll(async () => {
    if (chromiumMissing !== undefined) return
    const { end, files, settings } = await recordedDay("emqttd@home", readingsAt)
    range = `${end - 86_400_000}..${end}`
    browser = await startBrowser()
    broker = await startBroker(`${settings}streams.notes.filters = ["note"]`, files)
    device = await broker.connect("device")
    ui = await openPage(browser, broker.url, await broker.loginLink(), { timezoneId: "Asia/Kolkata" })
    await ui.open("Topics")
  }, patient.timeout)
  beforeEach((context) => context.skip(chromiumMissing !== undefined, chromiumMissing))
  afterEach(() => ui?.checkErrors())
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), broker?.stop()])))

  const chart = (fields: ReadonlyArray<string>, shown = range) =>
    ui.show(`topics?${new URLSearchParams([...fields.map((field) => ["chart", field]), ["range", shown]])}`)
  const legend = (at: number) => ui.region("Chart").getByRole("listitem").nth(at)
  const pointAt = async (share: number) => {
    const { height, width, x, y } = await ui.page.locator(".u-over").boundingBox()
    await ui.page.mouse.move(x + width * share, y + height / 2)
  }
  /** Returns the rows of the canvas that have the colour of a curve, around this share of the range. */
  const rowsAt = (curve: number, share: number): Promise<Array<number>> =>
    ui.page.locator(".plot canvas").evaluate((canvas, [curve, share]) => {
      const colour = getComputedStyle(canvas).getPropertyValue(`--curve-${curve}`).match(/\w\w/g)
      const { offsetLeft, offsetWidth } = canvas.parentElement.querySelector(".u-over")
      const { data } = canvas.getContext("2d").getImageData(offsetLeft + offsetWidth * share - 3, 0, 7, canvas.height)
      return Array.from({ length: data.length / 4 }, (_, at) => at).filter((at) =>
        data[4 * at + 3] > 128 &&
        colour.every((part, index) => Math.abs(data[4 * at + index] - parseInt(part, 16)) < 12)
      ).map((at) => Math.floor(at / 7))
    }, [curve, share])
  const savePictures = async (name: string) => {
    for (const width of process.env.PICTURES === undefined ? [] : [360, 1440]) {
      await ui.page.setViewportSize({ width, height: 900 })
      await ui.page.screenshot({ path: `${process.env.PICTURES}/${name}-${width}.png`, fullPage: true })
    }
  }

  it("draws an outage as a gap, a lone value as a dot, a slow sensor as a line, and states in lanes", async () => {
    await chart(
      ["Küche#/temperature", "slow#/level", "door#/contact", "Küche#/pump"].map((one) => `zigbee2mqtt/${one}`)
    )
    await legend(3).locator("strong").waitFor()
    const drawn = (curve: number) =>
      Promise.all([0.3, 0.46, 0.55, 0.63, 0.8].map(async (share) => (await rowsAt(curve, share)).length > 0))
    await eventually("the last curve is drawn", async () => (await drawn(3)).includes(true))
    assert.deepEqual(await drawn(0), [true, false, true, false, true])
    assert.notInclude(await drawn(1), false)
    assert.notInclude(await drawn(2), false, "a state that is only sent when it changes holds")
    assert.deepEqual(await drawn(3), [true, false, true, false, true])

    const [[closed = 0], [open = 0], [spike = 0], [pump = 0]] = await Promise.all(
      [rowsAt(2, 0.46), rowsAt(2, 0.7), rowsAt(2, 0.252), rowsAt(3, 0.3)]
    )
    assert.isTrue(open < closed - 10 && spike < closed - 10 && closed < pump, String([open, spike, closed, pump]))
    await pointAt(0.66)
    await legend(2).getByText("open", { exact: true }).waitFor()
    await ui.sees("No value at this time.", legend(0))
    await savePictures("chart")
  })

  it("begins a lane with the state from before the range, unless an outage has followed it", async () => {
    const minuteAt = (minute: number) => Number(range.split("..")[0]) + minute * 60_000
    await chart(["zigbee2mqtt/door#/contact", "zigbee2mqtt/Küche#/pump"], `${minuteAt(650)}..${minuteAt(710)}`)
    await legend(0).getByText("closed", { exact: true }).waitFor()
    await ui.sees("No value", legend(1))
    await eventually("the door is drawn", async () => (await rowsAt(0, 0.5)).length > 0)
    assert.isEmpty(await rowsAt(1, 0.5))
  })

  it("charts live states with their labels", async () => {
    await device.publishAsync("gate", '"<b>open"', { qos: 1, retain: true })
    await chart(["gate"], "5m")
    await legend(0).getByText("<b>open", { exact: true }).waitFor()
    await device.publishAsync("gate", "locked", { qos: 1 })
    await legend(0).getByText("locked", { exact: true }).waitFor()
    await eventually("the step is drawn", async () => (await rowsAt(0, 1)).length > 0)
    await savePictures("live")
  })

  it("exports the fields and the range of the chart as one file, from streams and from live values", async () => {
    await device.publishAsync("scale", `{"kg":1.25,"état":"prêt"}`, { qos: 1, retain: true })
    await chart(
      ["zigbee2mqtt/slow#/level", "zigbee2mqtt/door#/contact"],
      `${range.split("..")[0]}..${Number(range.split("..")[0]) + 9_000_000}`
    )
    await legend(1).getByText("closed").waitFor()
    const exported = async () => {
      await ui.press("Export CSV")
      await ui.page.getByLabel("Numbers and separators").selectOption("comma")
      await savePictures("export")
      return (await ui.download("Download")).replace(/^[\d :-]{19};|;\d{13}(?=\r)/gm, "").replace("Calcutta", "Kolkata")
        .split("\r\n")
    }
    const head = (names: string) => `\ufeff"time (Asia/Kolkata)";${names};unix_ms`
    assert.deepEqual(await exported(), [
      head(`"zigbee2mqtt/slow level";"zigbee2mqtt/door contact"`),
      ";closed",
      "18,25;",
      ""
    ])
    await device.publishAsync("note", `a;"b"\nc`, { qos: 1 })
    await chart(["note", "scale#/kg", "zigbee2mqtt/slow#/level", "scale#/état"], "6h")
    await Promise.all([ui.sees("1.25", legend(1)), ui.sees("prêt", legend(3))])
    assert.deepEqual(await exported(), [
      head(`note;"scale kg";"zigbee2mqtt/slow level";"scale état"`),
      ";;20,5;",
      ";;20,75;",
      ";;21;",
      ";1,25;;prêt",
      `"a;""b""\nc";;;`,
      ""
    ])

    await device.publishAsync("note", Buffer.alloc(1024 * 1024 + 1), { qos: 1 })
    assert.lengthOf(await exported(), 7)
    await ui.sees("it lacks values: a payload of note is above 1 MiB")
    await ui.press("Cancel", ui.page.getByRole("dialog"))
  })

  it("opens the topics of a stream or of one of its filters", async () => {
    await device.publishAsync("zigbee2mqtt/lock", `{"bolt":"jammed"}`, { qos: 1, retain: true })
    await ui.open("Streams")
    await ui.press("Settings", ui.region("Streams"))
    await ui.sees("Stream home")
    await ui.page.goBack()
    await savePictures("streams")
    await ui.press("home")
    assert.strictEqual(await ui.page.getByRole("searchbox").inputValue(), "#")
    await ui.open("Streams")
    await ui.press("zigbee2mqtt/#")
    assert.strictEqual(await ui.page.getByRole("searchbox").inputValue(), "zigbee2mqtt/#")
    await ui.page.getByRole("treeitem").getByText("zigbee2mqtt/lock").click()
    await ui.details.getByRole("button", { name: "bolt:" }).click()
    await legend(0).getByText("jammed", { exact: true }).waitFor()
  })

  it("schedules, shows and cancels delayed messages", async () => {
    await ui.open("Queues")
    const card = ui.region("Delayed messages")
    const dialog = ui.page.getByRole("dialog")
    await device.subscribeAsync("pump/#", { qos: 1 })
    const arrived = new Promise((resolve) => device.once("message", (topic, payload) => resolve(`${topic} ${payload}`)))
    await ui.press("Schedule", card)
    await savePictures("schedule")
    await ui.fill(dialog, { Topic: "pump/off", Delay: "800000" }, "Schedule")
    await ui.sees("at most 497 days", dialog)
    await ui.confirm("Schedule", { Payload: "<b>später", Delay: "90" })
    const { delayed: [waiting] } = await broker.api("GET", "delayed")
    assert.deepInclude(waiting, { topic: "pump/off", qos: 1 })
    assert.closeTo(waiting.due_at - waiting.received_at, 90 * 60_000, 1_000)
    await ui.press("Show 10 B", card)
    await ui.sees("<b>später", card)
    await savePictures("delayed")
    await ui.checkAccessibility("delayed messages", { isNarrow: true })
    await ui.press("Cancel message", card)
    await ui.confirm("Cancel message")
    await ui.sees("No message waits", card)

    await ui.press("Schedule", card)
    await dialog.getByLabel("Unit").selectOption("seconds")
    await ui.confirm("Schedule", { Topic: "pump/on", Payload: "now", Delay: "1" })
    assert.strictEqual(await arrived, "pump/on now")

    await broker.api("PATCH", "config", { set: { "delayed.enabled": false } })
    await ui.press("Schedule", card)
    await ui.fill(dialog, { Topic: "pump/off" }, "Schedule")
    await ui.sees("delayed.enabled is false", dialog)
    await ui.press("Cancel", dialog)
  })
})
