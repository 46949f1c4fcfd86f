// A newcomer makes a Kafka source in the dashboard, against real Kafka, and deals with its dead letters there and in ctl.
import { assert, it, onTestFinished } from "@effect/vitest"
import mqtt from "mqtt"
import { expect } from "vitest"
import { Kafka, kafkaStartMillis, missingKafka } from "../../../support/Kafka.ts"
import { FreshNode } from "../../../dashboard/FreshNode.ts"
import { openPage } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"

it.skipIf(chromiumMissing ?? missingKafka)("the form tests a Kafka source without a change, and saves it", async () => {
  const node = await FreshNode.make()
  onTestFinished(() => node.remove())
  const [browser, kafka] = await Promise.all([startBrowser(), Kafka.shared(), node.start(node.portFlags)])
  onTestFinished(() => Promise.all([browser.close(), kafka.stop()]).then())
  const topic = await kafka.createTopic()
  await kafka.produce(topic, [{ key: "a/<b>", value: "<i>refused</i>" }, { key: null, value: Buffer.of(255) }, {
    key: "17",
    value: "on"
  }])
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.port}`, { reconnectPeriod: 0 })
  onTestFinished(() => void client.end(true))
  const received: Array<string> = []
  await client.on("message", (topic, payload) => received.push(`${topic} ${payload}`)).subscribeAsync("devices/#")
  const ui = await openPage(browser, node.url, await node.loginLink())
  await ui.sees("Health: ")

  await ui.show("bridges")
  await ui.press("Add bridge")
  await ui.page.getByLabel("Type", { exact: true }).selectOption("Kafka source")
  await ui.sees("New Kafka source")
  await ui.enter({
    "Name": topic,
    "Kafka brokers": kafka.brokers().join(),
    "Kafka topic": topic,
    "MQTT topic": "${key}"
  })
  await ui.press("Test")
  await ui.sees(/a record could choose any topic/)
  await ui.enter({ "MQTT topic": "devices/${key}/set", "Where to start": "beginning" })
  await expect.poll(async () => {
    await ui.press("Test")
    await ui.sees(/^(?:Passed|Failed)$/)
    return ui.page.locator(".steps").innerText()
  }, { timeout: 60_000 }).toContain("would go to devices/17/set, with 2 bytes")
  assert.isEmpty(await kafka.committed(`emqttd-${topic}`, topic))
  assert.isEmpty(received)
  await ui.press("Save")
  await ui.sees(/^Saved as revision/)
  await expect.poll(() => received, { timeout: 60_000 }).toEqual(["devices/17/set on"])
  await ui.sees("reading")

  await ui.show(`bridges?table=kafka_sources&open=${topic}`)
  await ui.sees("<i>refused</i>")
  for (const isNarrow of [false, true]) await ui.checkAccessibility("a Kafka source", { isNarrow })
  await node.ask("config", "set", `kafka_sources.${topic}.publish_filter=devices/#`)
  await ui.press("Retry")
  await ui.page.getByRole("dialog").getByRole("button", { name: "Retry" }).click()
  await expect.poll(() => received.at(-1), { timeout: 60_000 }).toBe("devices/a/<b>/set <i>refused</i>")

  const metrics = await (await fetch(`${node.url}/metrics`)).text()
  assert.include(metrics, `emqttd_kafka_source_records_total{source="${topic}",outcome="published"} 2\n`)
  const ctl = (command: string, ...flags: ReadonlyArray<string>) => node.ask("kafka-sources", command, topic, ...flags)
  assert.match(await node.ask("kafka-sources", "list"), / 2 +1 +reading$/m)
  assert.match(await ctl("show"), /^publishes to +devices\/#$/m)
  assert.include(await ctl("test"), "has offsets, with a lag of 0")
  assert.include(await ctl("dead-letters"), `key null, value {"base64":"/w=="}`)
  assert.include(await ctl("retry"), "published: 0, left: 1")
  assert.include(await ctl("discard"), "deleted: 1")
  assert.deepStrictEqual(JSON.parse(await ctl("dead-letters", "--json")), { total: 0, dead_letters: [] })
  await ui.close()
}, kafkaStartMillis)
