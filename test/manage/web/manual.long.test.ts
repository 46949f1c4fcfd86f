// The manual as a site: its files, its search, what the broker sends, and a reader with a browser and no internet.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as http from "node:http"
import * as path from "node:path"
import { gunzipSync } from "node:zlib"
import { startBroker } from "../../../scripts/dashboard/startBroker.ts"
import { ManualSearch } from "../../../scripts/site/browser/ManualSearch.ts"
import { termsOf } from "../../../scripts/site/browser/terms.ts"
import { buildSite, packFile } from "../../../scripts/site/buildSite.ts"
import { repository } from "../../../scripts/site/pages.ts"
import { addressInManual } from "../../../src/dashboard/manualSections.ts"
import { unpackManual } from "../../../src/manage/web/manual/manualPack.ts"
import { nginxMissing, startNginx } from "../../dashboard/nginx.ts"
import { openPage, patient } from "../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../dashboard/startBrowser.ts"
import { brokerBinary } from "../../support/brokerCommand.ts"
import { dashboardScripts } from "../../support/dashboardScripts.ts"

let files: ReadonlyMap<string, string>, broker
beforeAll(async () => {
  buildSite()
  const packed = unpackManual(fs.readFileSync(packFile))
  files = new Map([...packed].map(([name, { gzipped }]) => [name, String(gunzipSync(gzipped))]))
  broker = await startBroker()
}, patient.timeout)
afterAll(() => broker?.stop())

const pages = () => [...files].filter(([name]) => name.endsWith(".html") && name !== "404.html")

const exists = (address: string): boolean => {
  const [name = "", anchor] = address.split("#")
  const text = files.get(name.replace(/^\.\/$/, "index.html"))
  return text !== undefined && (anchor === undefined || text.includes(` id="${anchor}"`))
}

describe("the built site", () => {
  it("adds less than 3 MB to the executable", () => {
    assert.isBelow(fs.statSync(packFile).size, 2_900_000)
    if (brokerBinary === undefined) return
    // As a string in a module, it would also be in the bytecode and in the source map.
    const [executable, mark] = [fs.readFileSync(brokerBinary), "\nassets/sections.js\t"]
    assert.isAbove(executable.indexOf(mark), 0)
    assert.strictEqual(executable.lastIndexOf(mark), executable.indexOf(mark))
  })

  it("has only links that are relative and lead somewhere, or that lead to other sites", () => {
    const dead = pages().flatMap(([name, text]) =>
      [...text.matchAll(/<(\w+)[^<>]* (?:href|src)="([^"]*)"/g)].flatMap(([, tag, link = ""]) => {
        if (tag === "a" && /^(?:https?|mailto):/.test(link)) return []
        const target = link.startsWith("#") ? name + link : path.posix.join(name, "..", link)
        return !link.startsWith("/") && exists(target) ? [] : [`${name}: ${link}`]
      })
    )
    assert.isEmpty(dead, dead.slice(0, 30).join("\n"))
  })

  it("links to other files of the repository on GitHub", () => {
    assert.isTrue(pages().some(([, text]) => text.includes(`"${repository}/blob/main/etc/`)))
  })

  it("has no inline script or style, and loads no font", () => {
    for (const [name, text] of pages()) assert.notMatch(text, /<script(?! src=)|<style|<[^<>]* (?:style|on\w+)="/, name)
    assert.notMatch(files.get("assets/page.css")!, /@font-face|@import|url\((?!["']?data:)/)
  })

  it("has the section of each page, form and table of settings of the dashboard", async () => {
    const { tables } = await broker.api("GET", "config/schema")
    assert.isAbove(tables.length, 10)
    const script = [...(await dashboardScripts(broker.url, "all")).values()].join("\n")
    const ofPages = script.match(/(?<=["'`])docs\/[\w./#-]+/g)
    assert.isAbove(ofPages.length, 20)
    const sections = [...ofPages, ...tables.map(({ name }) => ({ table: name }))]
    assert.deepStrictEqual(sections.map(addressInManual).filter((one) => !exists(one.replace("manual/", ""))), [])
  })
})

describe("the search", () => {
  let sections, search: ManualSearch
  beforeAll(() => {
    sections = JSON.parse(files.get("assets/sections.js")!.replace("export default ", ""))
    search = new ManualSearch(sections)
  })

  it.each([
    ["How do I set the keep-alives?", "setting keepalive"],
    ["clients kept disconnecting", "client keeps disconnected"],
    ["forgot my SSL certs", "forgotten TLS certificate"],
    ["retries stopped", "retry stop"]
  ])("takes %j for %j", (one, other) => assert.deepStrictEqual(termsOf(one), termsOf(other)))

  it("takes mqtts for TLS, but not MQTT", () => assert.deepStrictEqual(termsOf("mqtts MQTT"), ["tls", "mqtt"]))

  it.each([
    ["forgot password", "guides/forgotten-password"],
    ["how much disk does history need", "operate/sizing"],
    ["client keeps disconnecting", "operate/troubleshoot"],
    ["home assistent", "guides/home-assistant"],
    ["LWT not sent", "concepts/sessions"],
    ["webho", "guides/webhook"],
    ["which devices are missing", "guides/devices"],
    ["last seen offline", "guides/devices"],
    ["Excel", "guides/devices"],
    ["stolen device", "guides/devices"],
    ["did my command arrive", "guides/send-a-command"],
    ["max_packet_size", "reference/settings"],
    // A model wrote these, knowing only the README: for a home, a plant and a fleet.
    ["get a notification on my phone when a sensor stops sending", "guides/devices"],
    ["Home Assistant doesn't find my devices", "guides/home-assistant"],
    ["I forgot the dashboard password", "guides/forgotten-password"],
    ["will it wear out the SD card of my Raspberry Pi", "guides/raspberry-pi"],
    ["see yesterday's temperature readings", "guides/history"],
    ["reach the broker from outside my house", "start/connect-a-device"],
    ["old sensor still shows up after I removed it", "guides/home-assistant"],
    ["our certificate expires next week, how do we replace it without downtime", "guides/lets-encrypt"],
    ["log in with our company Microsoft account", "guides/single-sign-on"],
    ["nightly backup and how to restore it", "operate/backup"],
    ["send alarm to Teams when temperature is too high", "guides/alerts"],
    ["who changed the configuration", "operate/configure"],
    ["PLC keeps disconnecting every few minutes", "operate/troubleshoot"],
    ["buffer data while the internet link to the cloud is down", "guides/edge-bridge"],
    ["one cluster node died and will not come back", "operate/cluster"],
    ["rolling upgrade without dropping clients", "operate/upgrade"],
    ["keep customers from seeing each other's topics", "guides/tenants"],
    ["forward telemetry to Kafka", "guides/kafka"],
    ["revoke the certificate of a stolen device", "guides/devices"],
    ["all devices reconnect at once after an outage", "operate/sizing"]
  ])("answers %j with %s among the first three results", (question, page) => {
    assert.include(search.find(question).slice(0, 3).map(({ address }) => address.replace(/\.html.*/, "")), page)
  })

  // The common questions, in other words than their headings. A model wrote these too.
  it.each([
    [
      "works locally but other machines on the LAN cannot connect",
      "why-can-i-connect-on-localhost-but-not-from-another-computer"
    ],
    ["access my home broker over the internet when I am away", "how-do-i-reach-my-broker-from-outside-the-house"],
    [
      "ECONNREFUSED localhost from an app in a container",
      "why-does-my-docker-container-get-connection-refused-on-1270011883"
    ],
    ["browser JavaScript fails on 1883", "why-cant-my-web-page-connect-to-port-1883"],
    [
      "certificate error when connecting by IP instead of hostname",
      "why-does-tls-work-with-the-host-name-but-not-with-the-ip-address"
    ],
    [
      "ESP8266 stuck in a disconnect and reconnect loop",
      "why-does-my-device-disconnect-and-reconnect-every-few-seconds"
    ],
    ["maximum number of simultaneous clients", "what-is-the-maximum-number-of-clients-that-can-connect-at-once"],
    [
      "which default login does a fresh install have",
      "which-default-username-and-password-do-i-log-in-with-after-installing"
    ],
    ["lost the administrator password", "i-forgot-the-admin-password-how-do-i-get-back-in"],
    ["create new users with no restart", "can-i-add-a-user-without-restarting-the-broker"],
    ["restrict each user to only their own topic", "how-do-i-limit-a-user-to-its-own-topics"],
    ["forbid wildcard subscription to #", "how-do-i-stop-clients-from-subscribing-to-"],
    ["subscribe to everything but exclude one topic", "how-do-i-subscribe-to-all-topics-except-one"],
    ["publishing with a wildcard in the topic", "can-i-publish-to-a-wildcard-to-reach-all-my-devices"],
    ["show all existing topics", "how-do-i-see-which-topics-exist-on-the-broker"],
    ["get the client ID of the sender of a message", "can-a-subscriber-find-out-the-sender-of-a-message"],
    ["max payload size for sending files", "how-big-can-a-payload-be-can-i-send-a-file"],
    ["wipe every retained message", "how-do-i-clear-all-retained-messages"],
    ["relay turns on by itself after a reconnect", "why-does-my-relay-switch-by-itself-when-it-reconnects"],
    [
      "missed messages are not delivered after being offline",
      "why-doesnt-my-client-get-the-messages-that-it-missed-while-offline"
    ],
    [
      "confirm that a subscriber received what I published",
      "how-can-a-publisher-confirm-that-the-subscriber-has-received-its-message"
    ],
    ["receiving duplicate messages", "why-do-i-get-the-same-message-twice"],
    ["deliver each message to just one subscriber", "how-can-only-one-of-several-subscribers-get-each-message"],
    ["show who is connected right now", "how-do-i-list-the-clients-that-are-connected-right-now"],
    ["LWT is delayed after the device loses power", "why-does-the-last-will-come-so-late-when-i-unplug-a-device"],
    ["do messages survive a restart", "are-my-messages-lost-when-the-broker-restarts"],
    ["fetch earlier messages from a topic", "can-i-read-earlier-messages-of-a-topic-not-just-the-last-one"],
    ["store incoming messages in a DB", "how-do-i-save-messages-to-a-database"],
    ["bridge that forwards in one direction only", "how-do-i-make-a-one-way-bridge-between-two-brokers"],
    ["recover after a dead SD card", "my-sd-card-died-how-do-i-get-my-broker-back"]
  ])("answers %j with its common question among the first three results", (question, anchor) => {
    assert.include(search.find(question).slice(0, 3).map(({ address }) => address), `start/questions.html#${anchor}`)
  })

  it("ranks tasks before the reference, and that before the internals", () => {
    const addresses = ["internals/a.html", "reference/a.html", "guides/a.html"]
    const same = addresses.map((address) => ({ address, part: "", title: "A", heading: "A", text: "It has a queue." }))
    const results = new ManualSearch(same).find("queues")
    assert.deepStrictEqual(results.map(({ address }) => address), addresses.toReversed())
    assert.deepStrictEqual(results[0]?.excerpt, ["It has a ", "queue", "."])
  })

  it("leaves out the list of pages", () => {
    assert.isEmpty(sections.filter(({ address }) => !address.includes("/")))
  })
})

describe("the broker", () => {
  /** Unlike fetch, it sends the path as it is and unpacks nothing. */
  const ask = (target: string, headers = {}, method = "GET") =>
    new Promise<{ status?: number; headers: http.IncomingHttpHeaders; body: Buffer }>((resolve, reject) => {
      const options = { host: "127.0.0.1", port: new URL(broker.url).port, path: target, headers, method }
      http.request(options, async (response) => {
        const body = Buffer.concat(await response.toArray())
        resolve({ status: response.statusCode, headers: response.headers, body })
      }).on("error", reject).end()
    })

  it("serves a page without a login, and its scripts may connect to nothing", async () => {
    const { body, headers, status } = await ask("/manual/")
    assert.deepStrictEqual([status, headers["content-type"]], [200, "text/html; charset=utf-8"])
    assert.include(String(body), "The emqttd manual")
    const policy = String(headers["content-security-policy"])
    assert.match(policy, /^default-src 'none'; script-src 'self';.*form-action 'none'.*frame-ancestors 'none'$/)
    assert.notMatch(policy, /unsafe|connect-src/)
  })

  it("compresses only for clients that accept it", async () => {
    const [zipped, ...plain] = await Promise.all(
      ["br, gzip", "", "gzip;q=0"].map((one) => ask("/manual/assets/sections.js", { "accept-encoding": one }))
    )
    assert.strictEqual(zipped!.headers["content-encoding"], "gzip")
    for (const { body, headers } of plain) {
      assert.isUndefined(headers["content-encoding"])
      assert.isTrue(body.equals(gunzipSync(zipped!.body)))
    }
  })

  it("responds to HEAD and to a known ETag without a body, and refuses other methods", async () => {
    const { body, headers, status } = await ask("/manual/assets/page.css", {}, "HEAD")
    assert.deepStrictEqual([status, body.length], [200, 0])
    assert.strictEqual((await ask("/manual/assets/page.css", { "if-none-match": headers.etag })).status, 304)
    assert.strictEqual((await ask("/manual/assets/page.js", { "if-none-match": headers.etag })).status, 200)
    assert.strictEqual((await ask("/manual/", {}, "POST")).status, 405)
  })

  it("adds the missing slash with a relative address", async () => {
    const { headers, status } = await ask("/manual")
    assert.deepStrictEqual([status, headers.location], [307, "./manual/"])
  })

  it("serves no other file, and leads from a wrong address to the first page", async () => {
    for (const name of ["../keys", "..%2fkeys", "%2e%2e/emqttd.toml", "..%2fmanual.pack", "__proto__", "%", "%00"]) {
      assert.strictEqual((await ask(`/manual/${name}`)).status, 404, name)
    }
    assert.include(String((await ask("/manual/a/b/c.html")).body), 'href="./../../"')
  })
})

describe.each(["directly", "behind nginx"])("a reader, %s", (way) => {
  const missing = chromiumMissing ?? (way === "directly" ? undefined : nginxMissing)
  it("follows a link of the dashboard, searches, and reads on a phone", patient, async (context) => {
    context.skip(missing !== undefined, missing)
    const proxy = way === "directly" ? undefined : await startNginx(broker)
    const base = (proxy ?? broker).url
    const browser = await startBrowser()
    try {
      const tabs = await browser.newContext({ viewport: { width: 1440, height: 900 } })
      const ui = await openPage(tabs, base)
      const errors: Array<string> = []
      tabs.on("weberror", (error) => errors.push(String(error.error())))
      tabs.on("console", (line) => /Content.Security.Policy|Trusted/i.test(line.text()) && errors.push(line.text()))
      tabs.on("request", (request) => request.url().startsWith(`${base}/`) || errors.push(request.url()))
      const [page] = await Promise.all([tabs.waitForEvent("page"), ui.page.getByRole("link", { name: "Help" }).click()])
      page.setDefaultTimeout(90_000)
      await page.waitForURL(`${base}/${addressInManual("docs/guides/dashboard.md#open-the-dashboard-and-log-in")}`)

      await page.keyboard.press("/")
      await page.keyboard.type("call a webhook")
      await page.getByRole("dialog").locator("mark", { hasText: "webhook" }).first().waitFor()
      await page.keyboard.press("Enter")
      await page.waitForURL(/\/manual\/guides\/webhook\.html/)

      await page.getByRole("button", { name: "Dark mode" }).click()
      await page.setViewportSize({ width: 360, height: 700 })
      await page.getByRole("button", { name: "Menu" }).click()
      await page.getByRole("navigation").getByText("Reference", { exact: true }).click()
      await page.getByRole("link", { name: "Settings", exact: true }).click()
      await page.waitForURL(`${base}/manual/reference/settings.html`)
      const state = "[document.documentElement.className, document.documentElement.scrollWidth]"
      assert.deepStrictEqual(await page.evaluate(state), ["dark", 360])
      assert.deepStrictEqual(errors, [])

      // The manual has the cookie of the dashboard.
      assert.strictEqual(await page.evaluate(`fetch("../../dashboard/login").then(() => "sent", () => "no")`), "no")
    } finally {
      await browser.close()
      await proxy?.stop()
    }
  })
})
