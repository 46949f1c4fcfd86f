// The settings that give a Response Topic the prefix of a mount point or of a bridge.
import { assert, describe, it, onTestFinished } from "vitest"
import { BridgedBrokers } from "../../support/bridgedBrokers.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { TestClient } from "../../support/TestClient.ts"

/** Returns the Response Topic that the receiver gets. */
const passed = async (from: TestClient, topic: string, responseTopic: string, to: TestClient) => {
  await from.publish(topic, "x", { properties: { responseTopic, correlationData: Buffer.from("7") } })
  const packet = await to.receive("publish", { payload: "x", properties: { correlationData: "7" } })
  return packet.properties?.responseTopic
}

describe("[MQTT5-3.3.2-15] a Response Topic", () => {
  for (const isOn of [false, true]) {
    it(`below a mount point, ${isOn ? "by default" : "with mount_response_topic = false"}`, async () => {
      const node = await startInnerBrokerWithoutStore((settings) => ({
        ...settings,
        listeners: settings.listeners.flatMap((plain) => [
          plain,
          { ...plain, name: "mounted", mountpoint: "m/%c/", ...!isOn && { mountResponseTopic: false } }
        ])
      }))
      onTestFinished(node.stop)
      const service = await node.connect(5)
      const ann = await (await TestClient.open(node.broker.addresses[1]?.port ?? 0, 5)).connect({ clientId: "ann" })
      onTestFinished(() => ann.drop())
      await service.subscribe("m/+/ask")
      await ann.subscribe("command")
      assert.strictEqual(await passed(ann, "ask", "m/bob/valve", service), isOn ? "m/ann/m/bob/valve" : "m/bob/valve")
      assert.strictEqual(await passed(service, "m/ann/command", "m/ann/r", ann), isOn ? "r" : "m/ann/r")
    })

    it(`over a bridge, ${isOn ? "by default" : "with map_response_topic = false"}`, async () => {
      const brokers = new BridgedBrokers()
      onTestFinished(() => brokers.stop())
      await brokers.start(2, [{
        from: 0,
        to: 1,
        more: isOn ? {} : { mapResponseTopic: false },
        topics: [
          { direction: "out", filter: "#", localPrefix: "up/", remotePrefix: "plant/up/" },
          { direction: "in", filter: "#", localPrefix: "down/", remotePrefix: "plant/down/" }
        ]
      }])
      const [here, there] = [await brokers.at(0).connect(5), await brokers.at(1).connect(5)]
      await here.subscribe("down/#")
      await there.subscribe("plant/up/#")
      assert.strictEqual(await passed(here, "up/ask", "down/r", there), isOn ? "plant/down/r" : "down/r")
      assert.strictEqual(await passed(there, "plant/down/ask", "plant/up/r", here), isOn ? "up/r" : "plant/up/r")
      assert.strictEqual(await passed(there, "plant/down/ask", "valve", here), isOn ? "down/valve" : "valve")
    })
  }
})
