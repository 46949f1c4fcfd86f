// A newcomer makes a message rule with a new sink for Kafka in the dashboard, against real Kafka.
import { assert, it, onTestFinished } from "@effect/vitest"
import mqtt from "mqtt"
import { expect } from "vitest"
import { Kafka, kafkaStartMillis, missingKafka } from "../../../support/Kafka.ts"
import { FreshNode } from "../../../dashboard/FreshNode.ts"
import { openPage } from "../../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"

it.skipIf(chromiumMissing ?? missingKafka)(
  "the form tests a sink for Kafka without writing, and saves it",
  async () => {
    const node = await FreshNode.make()
    onTestFinished(() => node.remove())
    const [browser, kafka] = await Promise.all([startBrowser(), Kafka.shared(), node.start(node.portFlags)])
    onTestFinished(() => Promise.all([browser.close(), kafka.stop()]).then())
    const topic = await kafka.createTopic({ partitions: 3 })
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.port}`, { clientId: "hall", reconnectPeriod: 0 })
    onTestFinished(() => void client.end(true))
    await client.publishAsync("sensors/hall", `{"temp":21}`, { qos: 1, retain: true })
    const ui = await openPage(browser, node.url, await node.loginLink())
    await ui.sees("Health: ")

    await ui.show("rules?form=new")
    await ui.page.locator("form").getByLabel("Type", { exact: true }).selectOption("kafka")
    await ui.enter({ "Kafka brokers": kafka.brokers().join(), "Kafka topic": `${topic}-not` })
    await ui.press("Test")
    await ui.sees("does not exist")
    await ui.enter({ "Kafka topic": topic })
    await ui.press("Test")
    await ui.sees("has 3 partitions, and the user may write to it")
    assert.isEmpty(await kafka.consume(topic))
    await ui.press("Save")
    await ui.sees(/^Saved as revision/)
    await client.publishAsync("sensors/hall", `{"temp":22}`, { qos: 1 })
    const records = async () => (await kafka.consume(topic)).map(({ key, value }) => `${key} ${value}`)
    await expect.poll(records, { timeout: 30_000 }).toEqual([`hall {"temp":22}`])
    await ui.close()
  },
  kafkaStartMillis
)
