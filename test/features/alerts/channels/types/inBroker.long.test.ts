// Channels within a broker: their settings, the API, the MQTT channel and the heartbeat.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import { checkChannels } from "../../../../../src/features/alerts/channels/checkChannels.ts"
import { defect } from "../../../../../src/metrics/generalAlerts.ts"
import { storeFull } from "../../../../../src/store/alerts.ts"
import { runInProcess } from "../../../../cli/runInProcess.ts"
import { withService } from "../../../messageRules/withService.ts"
import { adminCall } from "../../../../support/adminCall.ts"
import { confinedSettings, type Values } from "../../../../support/confinedSettings.ts"
import { eventually } from "../../../../support/eventually.ts"
import { fromToml } from "../../../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../../../support/innerBroker.ts"
import { hurryUntil, openInbox } from "../Inbox.ts"
import { NotifierService } from "../../../../../src/features/alerts/channels/NotifierService.ts"

const start = async (toml = "") => {
  const inner = await startInnerBroker(fromToml(toml, { "http.enabled": "false" }))
  onTestFinished(inner.stop)
  return inner
}
const change = (inner: InnerBroker, body: object) => adminCall(inner, "PATCH", "/api/v1/config", body)
const activeKinds = ({ broker }: InnerBroker) => broker.services.log.alerts.active.map(({ kind }) => kind.name)
const table = (values: Values) =>
  Object.fromEntries(Object.entries(values).map(([key, one]) => [`channels.c.${key}`, one]))
const mail = { type: "email", url: "smtp://mail.invalid", from: "a@x.test", to: "b@x.test" }

describe("the settings of a channel", () => {
  it.each<[Values, RegExp]>([
    [{ url: "https://x.invalid" }, /c\.type.*required/],
    [{ type: "slack" }, /c\.url.*missing/],
    [{ type: "slack", url: "https://x.invalid", password: "p" }, /c\.password.*only for the type/],
    [{ type: "slack", url: "https://me:secret@x.invalid" }, /c\.url.*without a login/],
    [{ type: "slack", url: "smtp://x.invalid" }, /c\.url.*begins with/],
    [{ type: "webhook", url: "http://x.invalid", ca: "ca.pem" }, /c\.ca.*no TLS/],
    [{ type: "webhook", url: "http://x.invalid", token: "t", username: "u", password: "p" }, /c\.token.*only one/],
    [{ type: "ntfy", url: "https://x.invalid/" }, /c\.url.*topic/],
    [{ type: "mqtt", topic: "a/#" }, /c\.topic.*without/],
    [{ ...mail, password: "p" }, /c\.username.*missing/],
    [{ ...mail, start_tls: false, ca: "ca.pem" }, /c\.ca.*no TLS/],
    [{ ...mail, url: "smtp://mail.invalid/?secure=true" }, /c\.url.*only a host/],
    [{ ...mail, to: "b@x.test\r\nBcc: c@x.test" }, /c\.to.*e-mail addresses/]
  ])("cannot be %o", (values, error) => assert.throws(() => confinedSettings({}, table(values)), error))

  it("get limits if they are stored, also with the default address", () => {
    const values = table({ type: "pagerduty", token: "t" })
    assert.property(confinedSettings(values).channels[0], "dialLimits")
    assert.notProperty(confinedSettings({ "log.level": "info" }, values).channels[0], "dialLimits")
  })

  it("can name files, which a check reads", async () => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-channel-"))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const url = `file://${join(folder, "url")}`
    const values = { ...table({ type: "slack", url, kinds: ["store_ful"] }), "alerts.heartbeat_url": url }
    const errors = async () =>
      (await Effect.runPromise(checkChannels(confinedSettings({}, values)))).map((one) => `${one.key}: ${one.message}`)
    assert.match((await errors()).join("\n"), /^channels.c.url: .*no such file.*\nalerts.heartbeat_url: /)
    writeFileSync(join(folder, "url"), "")
    assert.include(await errors(), "channels.c.url: it is empty")
    writeFileSync(join(folder, "url"), "https://x.invalid/a\n")
    assert.deepStrictEqual(await errors(), [
      `channels.c.kinds: there is no kind of alert "store_ful"; did you mean store_full?`
    ])
  })

  it("with an error in the file keep no stored change from applying", async () => {
    const inner = await start(`channels.c = { type = "slack", url = "file:///no/such/file", kinds = ["none"] }`)
    const { body } = await change(inner, { set: { "log.level": "debug" } })
    assert.deepInclude(body.nodes[0], { state: "applied", faults: [] })
    assert.include((await adminCall(inner, "GET", "/api/v1/channels")).body.channels[0], { state: "failing" })
    await adminCall(inner, "GET", "/api/v1/alerts")
    assert.include(activeKinds(inner), "settings_not_in_force")
  })
})

it("the API tests a draft without storing it, and lists and tests a stored channel", async () => {
  const [inner, inbox] = [await start(), await openInbox()]
  const list = async () => (await adminCall(inner, "GET", "/api/v1/channels")).body.channels
  const test = () => adminCall(inner, "POST", "/api/v1/channels/c/test")
  const set = table({ type: "webhook", url: `${inbox.url}topic`, kinds: ["defect"] })
  assert.isTrue((await adminCall(inner, "POST", "/api/v1/trials/channel", { name: "c", set })).body.ok)
  assert.deepStrictEqual([inbox.attempts, await list(), (await test()).status], [1, [], 404])

  assert.strictEqual((await change(inner, { set: { ...set, "channels.c.kinds": ["none"] } })).status, 400)
  assert.strictEqual((await change(inner, { set })).status, 200)
  assert.include((await list())[0], { name: "c", type: "webhook", target: `${inbox.url}********`, state: "unused" })
  inbox.status = 404
  assert.match((await test()).body.steps.at(-1).text, /status 404/)
  inner.broker.services.log.alerts.report(defect, "part", "a crash")
  await hurryUntil("a failure", () => inner.broker.extensions.get(NotifierService)?.list()[0]?.failed === 1, inner)
  assert.include((await list())[0], { state: "failing", waiting: 1 })

  // A passed test ends the back-off.
  inbox.status = 200
  assert.isTrue((await test()).body.ok)
  await eventually("the alert is sent", async () => (await list())[0].state === "ok")
})

it("ctl stores a channel only if its test passes", async () => {
  const [inner, inbox] = [await start(), await openInbox()]
  const ctl = (...args: ReadonlyArray<string>) =>
    runInProcess(["ctl", "channels", ...args, "--data", inner.broker.currentSettings.node.dataDir])
  const add = ["add", "webhook", `url=${inbox.url}`, "kinds=defect", "--name", "ops"]
  inbox.status = 401
  assert.match((await ctl(...add)).stderr, /not stored: .*status 401/)
  assert.include((await ctl("list")).stdout, "no channels")
  inbox.status = 200
  const codes: Array<unknown> = []
  for (const args of [add, add, ["test", "ops"], ["remove", "ops"], ["remove", "ops"], ["test", "ops"]]) {
    codes.push((await ctl(...args)).code)
  }
  assert.deepStrictEqual([codes, inbox.attempts], [[0, 1, 0, 0, 1, 1], 3])
})

describe("the MQTT channel", () => {
  const bus = `channels.c = { type = "mqtt", topic = "alerts", kinds = ["store_failing", "queue_full"] }`
  const lasting = { clientId: "panel", clean: false, properties: { sessionExpiryInterval: 3_600 } }
  const test = async (inner: InnerBroker) => (await adminCall(inner, "POST", "/api/v1/channels/c/test")).body

  it("reaches a durable subscriber while the store fails", async () => {
    const inner = await start(`${bus}\nstore.retry_interval = "100ms"\nstore.refuse_after = "1s"`)
    assert.include((await test(inner)).steps.at(-1).text, "nobody has subscribed")
    const panel = await inner.connect(5, { ...lasting, keepalive: 0 })
    await panel.subscribe("alerts", 1)
    const file = join(inner.broker.currentSettings.node.dataDir, "store.sqlite")
    renameSync(file, `${file}.moved`)
    try {
      await adminCall(inner, "GET", "/api/v1/alerts")
      await hurryUntil(
        "a notification",
        () => inner.broker.extensions.get(NotifierService)?.list()[0]?.sent === 1,
        inner
      )
      const { payload } = await panel.receive("publish", { topic: "alerts", qos: 1 })
      assert.strictEqual(JSON.parse(String(payload)).began[0].kind, "store_failing")
    } finally {
      renameSync(`${file}.moved`, file)
    }
  })

  it("gives no result to a message rule that notifies", async () => {
    const inner = await start(`${bus}\nmessage_rules.all = { sql = 'SELECT topic FROM "#"', notify = "c" }`)
    const panel = await inner.connect(5)
    await panel.subscribe("alerts", 1)
    assert.isTrue((await test(inner)).ok)
    await panel.receive("publish", { topic: "alerts" })
    await panel.publish("other", "1", { qos: 1 })
    assert.strictEqual((await adminCall(inner, "GET", "/api/v1/message-rules/all")).body.matched, 1)
  })

  it("raises no alert about its own messages", async () => {
    const inner = await start(`${bus}\nqueue.capacity = 1`)
    const panel = await inner.connect(5, lasting)
    await panel.subscribe("alerts", 1)
    panel.drop()
    await eventually("the panel is away", () => !inner.session("panel").connected)
    const { counters } = inner.broker.services
    for (let count = 0; count < 3; count++) assert.isTrue((await test(inner)).ok)
    await eventually("two drops", () => counters.deliveries_dropped_queue_full_total === 2)
    assert.notInclude(activeKinds(inner), "queue_full")
  })
})

it("the heartbeat follows the settings, and pauses while health is failing", () =>
  withService((_, response) => response.end("OK"), async (url, seen) => {
    const inner = await startInnerBroker((settings) => ({
      ...settings,
      alerts: { ...settings.alerts, heartbeatUrl: `${url}/ping/\${node}?status=up`, heartbeatMillis: 20 }
    }))
    onTestFinished(inner.stop)
    const { broker } = inner
    /** A request may be on its way. */
    const staysSilent = async () => {
      const before = seen.length
      await new Promise((resolve) => setTimeout(resolve, 200))
      assert.isAtMost(seen.length, before + 1)
    }
    await eventually("two requests", () => seen.length >= 2)
    assert.strictEqual(seen[0]?.url, "/ping/emqttd-127-0-0-1?status=up")

    // No check knows this kind, so none ends its alert.
    const critical = { ...storeFull, name: "critical" }
    broker.services.log.alerts.report(critical, "", "down")
    await staysSilent()
    broker.services.log.alerts.resolve(critical, "")
    const before = seen.length
    await eventually("it goes on", () => seen.length > before + 1)

    const { currentSettings: settings } = broker
    await Effect.runPromise(broker.reload({ ...settings, alerts: { ...settings.alerts, heartbeatUrl: "" } }))
    await staysSilent()
  }))
