// A browser page with the dashboard, and what the tests do with it. It records all that must never happen.
import { assert } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { projectRoot } from "../support/brokerCommand.ts"

export const parts = [
  "Overview",
  "Alerts",
  "Devices",
  "Topics",
  "Queues",
  "Streams",
  "Dead letters",
  "Try it",
  "Listeners",
  "Access",
  "Bridges",
  "Message rules",
  "Payloads",
  "Plugins",
  "Settings",
  "Backups",
  "Changes",
  "Log"
]

/** The tests wait for events, so these limits only end a test that hangs. */
export const patient = { timeout: 400_000 }

const ownPaths =
  /^(?:|login|logout|sso(?:\/login|\/callback)?|dashboard\/(?:(?:page|chunk-\w+|uplot)\.js|page\.css|icon\.svg|login|methods|live|change)|api\/v1\/.*)(?:[?#].*)?$/

/** `provider` is the address of an identity provider, to which the page may lead. */
export const openPage = async (browser, base: string, link = `${base}/`, { provider = undefined, ...options } = {}) => {
  const page = await browser.newPage({
    viewport: { width: 1440, height: 900 },
    locale: "en-GB",
    reducedMotion: "reduce",
    ...options
  })
  page.setDefaultTimeout(Number(process.env["PAGE_TIMEOUT"] ?? 90_000))
  const errors: Array<string> = []
  page.on("pageerror", (error) => errors.push(String(error)))
  page.on("dialog", (dialog) => errors.push(`dialog: ${dialog.message()}`))
  page.on("console", (line) => /Content.Security.Policy|Trusted/i.test(line.text()) && errors.push(line.text()))
  page.on("request", (request) => {
    const url = request.url()
    const isOwn = url.startsWith(`${base}/`)
      ? ownPaths.test(url.slice(base.length + 1))
      : provider !== undefined && url.startsWith(`${provider}/`)
    if (!isOwn && !/^blob:|^data:image\/png|:\d+\/favicon\.ico$/.test(url)) errors.push(`request: ${url}`)
  })
  await page.goto(link, { waitUntil: "commit" })

  const checkErrors = () => assert.deepStrictEqual(errors.splice(0), [])
  const region = (name: string) => page.getByRole("region", { name, exact: true })
  const press = (name: string, within = page) => within.getByRole("button", { name, exact: true }).first().click()
  const sees = (text: string | RegExp, within = page) => within.getByText(text).first().waitFor()
  const loaded = () => page.locator("[aria-busy=true]").first().waitFor({ state: "detached" })
  const enter = async (fields: Record<string, string>, within = page) => {
    for (const [label, value] of Object.entries(fields)) await within.getByLabel(label, { exact: true }).fill(value)
  }
  const fill = async (within, fields: Record<string, string>, verb: string) => {
    await enter(fields, within)
    await press(verb, within)
  }
  const view = async (isNarrow: boolean) => {
    await page.setViewportSize({ width: isNarrow ? 360 : 1440, height: 900 })
    await page.emulateMedia({ colorScheme: isNarrow ? "dark" : "light" })
    await page.locator(`[data-theme=${isNarrow ? "dark" : "light"}]`).waitFor()
  }
  return {
    page,
    region,
    press,
    sees,
    loaded,
    enter,
    fill,
    show: (hash: string) => page.evaluate(`location.hash = ${JSON.stringify(hash)}`),
    /** Uploads a file for the setting with this key, and waits until the form has its stored name. */
    upload: async (key: string, file: string) => {
      const chooser = page.locator(`input[type=file][name=${key}]`)
      await chooser.setInputFiles(file)
      await chooser.locator("..").locator("option:checked:not([value=''])").waitFor({ state: "attached" })
    },
    download: async (name: string): Promise<string> => {
      const button = page.getByRole("button", { name }).first()
      await button.waitFor()
      const [download] = await Promise.all([page.waitForEvent("download"), button.click()])
      return fs.readFileSync(await download.path(), "utf8")
    },
    details: region("Details"),
    level: (name: string) => page.getByRole("tree").getByText(name, { exact: true }),
    open: async (part: string, tab?: string) => {
      if (page.viewportSize().width < 800) await press("Menu")
      await press(part, page.getByRole("navigation"))
      if (tab !== undefined) await press(tab, page.locator(".part > .switch"))
      await loaded()
    },
    /** Answers the dialog, and waits until the broker has made the change. */
    confirm: async (verb: string, fields = {}) => {
      await fill(page.getByRole("dialog"), fields, verb)
      await page.locator("dialog").waitFor({ state: "detached" })
    },
    /** Runs axe-core, and checks that nothing is wider than its place. A narrow page is also dark. */
    checkAccessibility: async (what: string, { isNarrow = false } = {}) => {
      await view(isNarrow)
      if (await page.evaluate("typeof axe") === "undefined") {
        await page.evaluate(fs.readFileSync(path.join(projectRoot, "node_modules/axe-core/axe.min.js"), "utf8"))
      }
      // axe-core takes several turns, and would check elements that new data has removed in between.
      const found = await page.evaluate(`(async () => {
        const live = document.getElementById("page"), copy = live.querySelector("dialog") ? live : live.cloneNode(true)
        if (copy !== live) live.replaceWith(copy)
        const { violations } = await axe.run({ preload: false, resultTypes: ["violations"] })
        const wide = [...document.querySelectorAll("html, .card")].filter((one) => one.scrollWidth > one.clientWidth + 1)
        if (copy !== live) copy.replaceWith(live)
        return [...violations.map(({ id, nodes }) => id + ": " + nodes[0].html), ...wide.map((one) => "too wide: " + one.ariaLabel)]
      })()`)
      await view(false)
      assert.isEmpty(found, `${what}: ${found.join("\n")}`)
    },
    /** Loads the page again, which costs less than a new page. The cache of the browser stays. */
    reopen: async (link: string) => {
      await page.goto(link, { waitUntil: "commit" })
    },
    checkErrors,
    close: async () => {
      await page.close()
      checkErrors()
    }
  }
}
