// `emqttd copy retained` compares the messages that it has found with the number that Mosquitto reports.
import { expect, it, onTestFinished } from "vitest"
import { BrokerClient } from "../../../../src/manage/mqttClient/BrokerClient.ts"
import { findRetained } from "../../../../src/features/compat/copy/collectRetained.ts"
import { Mosquitto, mosquittoMissing } from "../../../support/Mosquitto.ts"
import { TestClient } from "../../../support/TestClient.ts"

it.skipIf(mosquittoMissing !== undefined)("does not report expired messages as missing", async () => {
  const mosquitto = await Mosquitto.start(["sys_interval 6"])
  onTestFinished(() => mosquitto.stop())
  const port = Number(new URL(mosquitto.addresses[0] ?? "").port)
  const client = await (await TestClient.open(port, 5)).connect({ clientId: "old" })
  await client.publish("kept", "x", { qos: 1, retain: true })
  for (let n = 0; n < 200; n++) {
    await client.publish(`expires/${n}`, "x", { qos: 1, retain: true, properties: { messageExpiryInterval: 1 } })
  }
  await client.subscribe("$SYS/broker/retained messages/count")
  while (Number(String((await client.receive("publish")).payload)) <= 200);
  client.drop()

  const reader = await BrokerClient.open({ host: "127.0.0.1", port })
  const { messages, missing } = await findRetained(reader, "#")
  await reader.close()
  expect([messages.has("kept"), missing]).toEqual([true, 0])
})
