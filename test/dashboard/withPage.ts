// A fresh broker with its dashboard in a browser, for one test. With PICTURES=FOLDER, `look` saves each page.
import { it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { afterAll } from "vitest"
import { TestClient } from "../support/TestClient.ts"
import { FreshNode } from "./FreshNode.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

let browser
afterAll(async () => void await (await browser)?.close())

/** `init` are the arguments of `emqttd init`, and `page` the options of the browser's page. */
export const withPage = (name: string, { flags = [], page = {}, settings = "", init = undefined }, run) =>
  it(name, patient, async (context) => {
    context.skip(chromiumMissing !== undefined, chromiumMissing)
    const node = await FreshNode.make()
    const clients = []
    context.onTestFinished(async () => {
      for (const client of clients) client.drop()
      await node.remove()
    })
    if (init) await node.run(["init", ...init, ...node.portFlags], "first password\n")
    fs.appendFileSync(path.join(node.folder, "emqttd.toml"), `\n${settings}`)
    const start = () => node.start([...node.portFlags, ...typeof flags === "function" ? flags(node) : flags])
    browser ??= startBrowser()
    await start()
    const ui = await openPage(await browser, node.url, await node.loginLink(), page)
    await ui.page.getByRole("main").waitFor()
    const open = async (version = 5) => {
      clients.push(await TestClient.open(node.port, version))
      return clients.at(-1)
    }
    const look = async (what: string) => {
      const size = ui.page.viewportSize()
      for (const isNarrow of [false, true]) await ui.checkAccessibility(what, { isNarrow })
      for (const [width, colorScheme] of process.env["PICTURES"] ? [[1440, "light"], [390, "dark"]] : []) {
        await ui.page.setViewportSize({ width, height: 900 })
        await ui.page.emulateMedia({ colorScheme })
        await ui.page.locator(`[data-theme=${colorScheme}]`).waitFor()
        await ui.page.screenshot({ path: `${process.env["PICTURES"]}/${what}-${width}.png` })
      }
      await ui.page.setViewportSize(size)
    }
    const connect = async (clientId: string, options = {}) => (await open()).connect({ clientId, ...options })
    await run({ browser: await browser, connect, context, look, node, open, start, ui }).catch(async (error) => {
      error.message += `\nThe page says: ${await ui.page.innerText("main")}`
      throw error
    })
    await ui.close()
  })

export const persistent = { clean: false, properties: { sessionExpiryInterval: 600 } }
