// A broker with default settings says nothing about tenants, Kafka or clusters until the user asks for them.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import mqtt from "mqtt"
import { eventually } from "../support/eventually.ts"
import { FreshNode } from "./FreshNode.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

const unasked = /tenant|kafka|cluster|\b(?:node|member|worker)s?\b/i
/** Released keys of settings, a choice after "Add", and what belongs to groups or to Sparkplug. */
const allowed = /^node\.\w*$|^Kafka source$|^kafka$|whose members|\(member,|member of a shared|Sparkplug nodes/gi
/** Scripts may read these parts of released output. */
const released = /^node$|^node +emqttd@| node=emqttd@|^NODE +MESSAGES|^max_bytes .* on each node$/

const mentionsIn = (place: string, text: string): ReadonlyArray<string> =>
  text.split("\n").filter((line) => unasked.test(line.replace(allowed, "").replace(released, ""))).map((line) =>
    `${place}: ${line}`
  )

/** The texts of all elements, also of those that only a wide screen or a screen reader shows. */
const allTexts = `[...document.querySelectorAll("#page *")].flatMap((one) => [
  ...[...one.childNodes].filter((child) => child.nodeType === Node.TEXT_NODE).map((child) => child.data),
  one.ariaLabel, one.placeholder, one.title
]).join("\\n")`

const views = [
  "clients?open=sensor",
  "topics?open=home/bath",
  ...["alerts", "streams", "listeners", "bridges", "rules"].map((part) => `${part}?form=new`)
]

describe.skipIf(chromiumMissing !== undefined)("a home", patient, () => {
  let browser, node: FreshNode, sensor: mqtt.MqttClient, ui
  const entries = (): Promise<Array<string>> => ui.page.locator("nav .entries button").allTextContents()
  const loginLink = async () => /http:\S+/.exec(await node.ask("dashboard"))![0]
  beforeAll(async () => {
    node = await FreshNode.make()
    ;[browser] = await Promise.all([startBrowser(), node.start(node.portFlags)])
    await node.ask("config", "set", "streams.home.filters=home/#")
    sensor = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.port}`, { clientId: "sensor", reconnectPeriod: 0 })
    await sensor.publishAsync("home/bath", "21.5", { qos: 1, retain: true })
    ui = await openPage(browser, node.url, await loginLink())
    await ui.sees("Health: ok")
  }, patient.timeout)
  afterAll(() => {
    sensor?.end(true)
    return Promise.resolve(ui?.close()).finally(() => Promise.all([browser?.close(), node?.remove()]))
  })

  it("has no word about tenants, Kafka or clusters on its pages, in ctl and in its log", async () => {
    const found: Array<string> = []
    const read = async (place: string) => {
      await ui.loaded()
      found.push(...mentionsIn(place, await ui.page.evaluate(allTexts)))
    }
    for (const part of await entries()) await ui.open(part).then(() => read(part))
    await ui.open("Settings")
    await ui.press("All")
    await read("all settings")
    for (const view of views) {
      await ui.show(view)
      await ui.page.locator(`main :is(form, .details)`).first().waitFor()
      await ui.loaded()
      for (const summary of await ui.page.locator("details.more > summary").all()) await summary.click()
      await read(view)
    }
    const lists = ["alerts", "devices", "clients", "sessions", "retained", "streams", "users"]
    for (const command of ["status", "streams show home", "alerts history", ...lists.map((one) => `${one} list`)]) {
      found.push(...mentionsIn(command, await node.ask(...command.split(" "))))
    }
    await node.stop()
    assert.deepStrictEqual([...found, ...mentionsIn("log", node.log)], [])
  })

  it("finds each of them in the search of the settings, and shows them once they are set up", async () => {
    await node.stop()
    await node.start(node.portFlags)
    await ui.reopen(await loginLink())
    const ways = [
      ["cluster", "Add a node", "emqttd ctl cluster invite"],
      ["kafka", "Add Kafka source", "New Kafka source"],
      ["tenant", "Add and manage tenants", "Add tenant"]
    ]
    for (const [word, link, text] of ways) {
      await ui.open("Settings")
      await ui.page.getByRole("searchbox").fill(word)
      await ui.press(link)
      await ui.sees(text)
    }
    await ui.open("Bridges")
    const source = { brokers: `127.0.0.1:${node.port + 2}`, topic: "commands", publish_topic: "commands" }
    await node.ask("config", "set", ...Object.entries(source).map(([key, value]) => `kafka_sources.in.${key}=${value}`))
    await node.ask("tenants", "add", "acme")
    await ui.region("Kafka sources").waitFor()
    await eventually("the tenants are listed", async () => (await entries()).includes("Tenants"))
  })
})
