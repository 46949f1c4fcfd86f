// Makes the two pictures of the README from a running broker. With pngquant they are a third of the size.
//   node_modules/.bin/bun scripts/dashboard/pictures.ts [seconds for the curves to grow, default 300]
import { spawnSync } from "node:child_process"
import * as path from "node:path"
import { startChromium } from "./chromium.ts"
import { startExamplePlant } from "./examplePlant.ts"

const browser = await startChromium()
const broker = await startExamplePlant()
try {
  const page = await browser.newPage({ viewport: { width: 1280, height: 860 }, locale: "en-GB", colorScheme: "dark" })
  const shoot = async (name: string) => {
    const file = path.resolve(import.meta.dirname, `../../docs/pictures/${name}.png`)
    await page.mouse.move(0, 0)
    await page.waitForTimeout(2_000)
    await page.evaluate(() => scrollTo(0, 0))
    await page.screenshot({ path: file })
    spawnSync("pngquant", ["--force", "--strip", "--nofs", "--output", file, file])
    console.log(file)
  }
  await page.goto(await broker.loginLink())
  await page.getByRole("button", { name: "Topics" }).click()
  for (const level of ["plant", "boiler", "line-a", "state"]) {
    await page.getByRole("tree").getByText(level, { exact: true }).click()
  }
  await page.waitForTimeout(Number(process.argv[2] ?? 300) * 1000)
  await shoot("dashboard-topics")

  await page.emulateMedia({ colorScheme: "light" })
  await page.getByRole("button", { name: "pump-7" }).click()
  await shoot("dashboard-clients")
} finally {
  await browser.close()
  await broker.stop()
}
