// The topic view in Chromium: charts from a stream and from live values, Sparkplug B, the search, and publishing.
// With PICTURES=FOLDER it saves the chart in both widths and both themes.
import { afterAll, afterEach, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { readingsAt, recordedDay } from "../../scripts/dashboard/recordedDay.ts"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { boilerBirth, boilerData, boilerTopic, compressed, encodedFields } from "../mqtt/sparkplug/eclipse.ts"
import { eventually } from "../support/eventually.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

const hour = 3_600_000

describe("the topic view", patient, () => {
  let browser, broker, device, ui, recordedUntil: number
  beforeAll(async () => {
    if (chromiumMissing !== undefined) return
    const { end, files, settings } = await recordedDay("emqttd@home")
    recordedUntil = end
    browser = await startBrowser()
    broker = await startBroker(`${settings}streams.plant.filters = ["spBv1.0/plant/DDATA/#"]`, files)
    device = await broker.connect("device")
  }, patient.timeout)
  beforeEach(async (context) => {
    context.skip(chromiumMissing !== undefined, chromiumMissing)
    if (ui === undefined) ui = await openPage(browser, broker.url, await broker.loginLink())
    else await ui.reopen(await broker.loginLink())
    await ui.open("Topics")
  }, patient.timeout)
  afterEach(() => ui?.checkErrors())
  afterAll(() => Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), broker?.stop()])))

  const publish = (topic: string, payload: string | Buffer, retain = true) =>
    device.publishAsync(topic, payload, { qos: 1, retain })
  const show = (parameters: Record<string, string>) =>
    ui.page.evaluate(`location.hash = "topics?${new URLSearchParams(parameters)}"`)
  const clickField = async (text: string) => {
    await ui.details.getByRole("button", { name: text }).first().click()
    // The chart may appear under the pointer.
    await ui.page.mouse.move(0, 0)
  }
  const plot = () => ui.region("Chart").getByRole("img")
  const legend = () => ui.region("Chart").getByRole("listitem")
  const address = () => new URLSearchParams(ui.page.url().split("?").at(-1))

  /** The value and the time that the legend shows for its first field. Both are NaN in a gap. */
  const reading = () =>
    legend().first().evaluate((entry) => ({
      value: Number(entry.querySelector("strong")?.textContent.replaceAll(",", "")),
      time: Date.parse(entry.querySelector("time")?.dateTime)
    }))
  const pointAt = async (share: number) => {
    await plot().scrollIntoViewIfNeeded()
    const { height, width, x, y } = await plot().locator(".u-over").boundingBox()
    await ui.page.mouse.move(x + width * share, y + height / 2)
  }
  /** The share of the canvas's columns that have the colour of the first curve. */
  const drawnShare = () =>
    plot().locator("canvas").evaluate((canvas) => {
      const colour = getComputedStyle(canvas).getPropertyValue("--curve-0").match(/\w\w/g).map((one) =>
        parseInt(one, 16)
      )
      const { data, width } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height)
      const columns = new Set()
      for (let at = 0; at < data.length; at += 4) {
        if (data[at + 3] > 128 && colour.every((part, index) => Math.abs(data[at + index] - part) < 8)) {
          columns.add(at / 4 % width)
        }
      }
      return columns.size / width
    })

  it("charts a field over a day of recorded values, with the value under the pointer", async () => {
    await ui.level("zigbee2mqtt").click()
    await ui.level("office").click()
    await clickField("temperature:")
    await ui.region("Chart").getByRole("button", { name: "24 h", pressed: true }).waitFor()
    await eventually("the curve spans the chart", async () => await drawnShare() > 0.85)
    for (const hoursAgo of [18, 6]) {
      await pointAt(1 - hoursAgo / 24)
      await eventually(
        "the legend follows the pointer",
        async () => Math.abs((await reading()).time - (recordedUntil - hoursAgo * hour)) < hour / 4
      )
      const recorded = readingsAt((24 - hoursAgo) * 60)["zigbee2mqtt/office"].temperature
      assert.closeTo((await reading()).value, recorded, 0.3)
    }

    await pointAt(0.45)
    await ui.page.mouse.down()
    await pointAt(0.55)
    await ui.page.mouse.up()
    await eventually("the address has the range", () => address().get("range")?.includes("..") === true)
    const [since, until] = address().get("range").split("..").map(Number)
    assert.closeTo(until - since, 2.4 * hour, hour / 10, "dragging chooses a range")
    await ui.press("1 h")
    await ui.page.mouse.move(0, 0)
    await plot().focus()
    await eventually("the arrow keys move the pointer", async () => {
      await ui.page.keyboard.press("ArrowLeft")
      return Math.abs((await reading()).time - (recordedUntil - hour / 6)) < hour / 12
    })
  })

  it("shares a chart between fields and topics, and its address shows it again, wide and narrow", async () => {
    await show({ open: "zigbee2mqtt/office" })
    await clickField("temperature:")
    await clickField("window_open:")
    await ui.page.getByRole("searchbox").fill("tele/+/SENSOR")
    await ui.page.getByRole("treeitem").getByText("tele/heat-pump/SENSOR").click()
    await clickField("Power:")
    await ui.page.reload()
    await ui.sees("right axis", legend().filter({ hasText: "ENERGY.Power" }))
    assert.deepEqual(await legend().locator("b").allTextContents(), ["temperature", "window_open", "ENERGY.Power"])

    for (const [width, colorScheme] of [[1440, "light"], [360, "light"], [360, "dark"], [1440, "dark"]]) {
      await ui.page.setViewportSize({ width, height: 900 })
      await ui.page.emulateMedia({ colorScheme })
      await ui.page.locator(`[data-theme=${colorScheme}]`).waitFor()
      await eventually("the curve is drawn", async () => await drawnShare() > 0.5)
      const folder = process.env.PICTURES
      if (folder !== undefined) {
        await ui.page.screenshot({ path: `${folder}/${width}-${colorScheme}.png`, fullPage: true })
      }
      if ((width === 360) === (colorScheme === "dark")) await ui.checkAccessibility(`${width} px, ${colorScheme}`)
    }
    await ui.press("Close", ui.details)
    await ui.press("Remove from the chart")
    assert.deepEqual(address().getAll("chart"), [
      "zigbee2mqtt/office#/window_open",
      "tele/heat-pump/SENSOR#/ENERGY/Power"
    ])
  })

  it("charts live values without a stream, keeps names as text, and offers to keep the history", async () => {
    const name = `<img src=x onerror=alert(1)>~a/b.c\u202e`
    const payload = (value: string) => `{"id":12345678901234567891,${JSON.stringify(name)}:${value}}`
    await publish("lab/<evil>", payload("1.5"))
    await show({ open: "lab/<evil>" })
    await ui.sees("id: 12345678901234567891", ui.details)
    await clickField("<img src=x")
    await ui.sees("<img src=x onerror=alert(1)>~a/b.cU+202E", legend())
    await ui.sees("No stream keeps lab/<evil>")
    for (const [sent, value] of [[`"-2.5"`, -2.5], ["true", 1], ["1.7e308", 1.7e308], ["7", 7]]) {
      await publish("lab/<evil>", payload(sent))
      await eventually(`the chart has ${sent}`, async () => (await reading()).value === value)
    }
    assert.isAbove(await drawnShare(), 0)
    assert.strictEqual(await ui.page.locator("img, evil").count(), 0)
    await ui.press("Keep history", ui.region("Chart"))
    assert.match(ui.page.url(), /#streams\?/)
    assert.strictEqual(address().get("filter"), "lab/<evil>")
    await ui.page.goBack()
    await ui.press("Write to a database")
    assert.match(ui.page.url(), /#rules\?.*filter=lab/)
  })

  it("publishes from the panel of a topic", async () => {
    await publish("hall/lamp", "OFF")
    await show({ open: "hall/lamp" })
    await clickField("OFF")
    await ui.press("Publish…")
    assert.strictEqual(await ui.details.getByLabel("Payload").inputValue(), "OFF")
    await ui.details.getByLabel("Retain").check()
    await ui.fill(ui.details, { Topic: "hall/+" }, "Publish")
    await ui.details.getByRole("alert").waitFor()
    await ui.fill(ui.details, { Topic: "hall/lamp", Payload: "ON" }, "Publish")
    await legend().locator("strong").getByText("ON", { exact: true }).waitFor()
    assert.strictEqual((await broker.api("GET", "retained/hall%2Flamp")).payload, "ON")
    await ui.checkAccessibility("the form")
  })

  it("decodes Sparkplug B with a birth that came before, and charts a metric from a stream without it", async () => {
    await publish(boilerTopic("DBIRTH"), boilerBirth(), false)
    await publish(boilerTopic("DDATA"), boilerData())
    await show({ open: boilerTopic("DDATA") })
    await ui.sees("Temperature: 73.1", ui.details)
    await clickField("Offset: -5")
    await eventually("the chart has the metric", async () => (await reading()).value === -5)

    const large = [{ alias: 9, datatype: 8, longValue: "18446744073709551615" }, {
      name: "Log",
      stringValue: "x".repeat(5_000)
    }]
    await publish(boilerTopic("DDATA"), encodedFields({ metrics: large }))
    await ui.sees("alias 9: 18446744073709551615", ui.details)
    await ui.sees("The broker knows no birth for these aliases", ui.details)
    await ui.checkAccessibility("Sparkplug B")
    await publish(boilerTopic("DDATA"), compressed(boilerData(12.5), "GZIP"))
    await ui.sees("Temperature: 12.5", ui.details)
    await publish(boilerTopic("DDATA"), compressed(encodedFields({ metrics: [{ alias: 9, intValue: 200 }] })))
    await ui.sees("A metric cannot be decoded", ui.details)
    await publish(boilerTopic("DDATA"), compressed(Buffer.alloc(300_000)))
    await ui.sees("it decompresses to more than", ui.details)
    await publish(boilerTopic("DDATA"), "plain text")
    await ui.sees("cannot be read as Sparkplug B", ui.details)
  })
})
