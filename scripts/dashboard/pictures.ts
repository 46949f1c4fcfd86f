// Makes the pictures of the README and of the guides from running brokers. With pngquant they are a third
// of the size.
//   node_modules/.bin/bun scripts/dashboard/pictures.ts [topics] [clients] [rule] [alerts]
import { spawnSync } from "node:child_process"
import * as path from "node:path"
import type { Page } from "playwright-core"
import { startChromium } from "./chromium.ts"
import { startExamplePlant } from "./examplePlant.ts"
import { readingsAt, recordedDay } from "./recordedDay.ts"
import { startBroker } from "./startBroker.ts"

const shoot = async (page: Page, name: string): Promise<void> => {
  const file = path.resolve(import.meta.dirname, `../../docs/pictures/dashboard-${name}.png`)
  await page.waitForTimeout(2_000)
  await page.screenshot({ path: file })
  spawnSync("pngquant", ["--force", "--strip", "--nofs", "--output", file, file])
  console.log(file)
}

const topics = async (page: Page): Promise<void> => {
  const { files, settings } = await recordedDay("emqttd@home")
  const broker = await startBroker(settings, files)
  try {
    const bridge = await broker.connect("bridge")
    for (const [topic, reading] of Object.entries(readingsAt(24 * 60))) {
      await bridge.publishAsync(topic, JSON.stringify(reading), { qos: 1, retain: true })
    }
    await page.emulateMedia({ colorScheme: "dark" })
    await page.goto(await broker.loginLink())
    await page.getByRole("button", { name: "Topics" }).click()
    for (const level of ["tele", "heat-pump", "zigbee2mqtt", "office"]) {
      await page.getByRole("tree").getByText(level, { exact: true }).click()
    }
    for (const field of ["temperature:", "humidity:", "window_open:"]) {
      await page.getByRole("button", { name: field }).click()
    }
    await page.getByRole("region", { name: "Chart" }).locator("strong").nth(2).waitFor()
    await page.evaluate(() => scrollTo(0, 0))
    await page.mouse.move(772, 240)
    await shoot(page, "topics")
  } finally {
    await broker.stop()
  }
}

const clients = async (page: Page): Promise<void> => {
  const broker = await startExamplePlant()
  try {
    await (await broker.connect("tank-level-3", { username: "devices" })).endAsync()
    await broker.api("PUT", "devices/tank-level-3", { display_name: "Rain tank", tags: ["battery"] })
    await broker.api("PUT", "devices/boiler-1", { display_name: "Boiler", tags: ["heating", "hall-2"] })
    await broker.api("PUT", "devices/pump-7", { tags: ["hall-2"] })
    for (let round = 0; round < 5; round++) await broker.connect("pump-7", { username: "devices" })
    await page.emulateMedia({ colorScheme: "light" })
    await page.goto(await broker.loginLink())
    await page.getByRole("navigation").getByRole("button", { name: "Devices" }).click()
    await page.getByRole("table").getByRole("button", { name: "pump-7" }).click()
    await page.mouse.move(0, 0)
    await shoot(page, "clients")
  } finally {
    await broker.stop()
  }
}

const rule = async (page: Page): Promise<void> => {
  const broker = await startExamplePlant()
  try {
    // No message rule uses the sink, so the broker does not connect to it.
    await broker.api("PATCH", "config", {
      set: { "sinks.history": { type: "postgres", url: "postgres://writer@127.0.0.1/plant" } }
    })
    await page.goto(await broker.loginLink())
    await page.getByRole("button", { name: "Add message rule" }).click()
    await page.getByLabel("Name", { exact: true }).fill("boiler")
    const sql =
      `SELECT payload.temperature AS celsius, payload.pressure AS bar, timestamp\nFROM "plant/+/state"\nWHERE payload.burner = 'on'`
    await page.getByLabel("SQL", { exact: true }).fill(sql)
    await page.getByText(`"bar" double precision`).waitFor()
    await page.getByRole("heading", { name: "New message rule" }).click()
    await shoot(page, "rule")
  } finally {
    await broker.stop()
  }
}

const alerts = async (page: Page): Promise<void> => {
  const broker = await startBroker(`node.name = "emqttd@home"\nqueue.capacity = 100`)
  try {
    await broker.api("PATCH", "config", { set: { "channels.panel": { type: "mqtt", topic: "alerts" } } })
    const meter = await broker.connect("meter-7", { clean: false, properties: { sessionExpiryInterval: 3_600 } })
    await meter.subscribeAsync("valves/7", { qos: 1 })
    await meter.endAsync()
    const publisher = await broker.connect("heating")
    for (let sent = 0; sent < 340; sent++) await publisher.publishAsync("valves/7", "open", { qos: 1 })
    await page.setViewportSize({ width: 1280, height: 560 })
    await page.goto(await broker.loginLink())
    await page.getByRole("button", { name: "meter-7" }).waitFor()
    // The charts need their first values.
    await page.waitForTimeout(20_000)
    await shoot(page, "alerts")
  } finally {
    await broker.stop()
  }
}

const wanted = process.argv.slice(2)
const browser = await startChromium()
try {
  for (const [name, make] of Object.entries({ topics, clients, rule, alerts })) {
    if (wanted.length > 0 && !wanted.includes(name)) continue
    await make(await browser.newPage({ viewport: { width: 1280, height: 860 }, locale: "en-GB" }))
  }
} finally {
  await browser.close()
}
