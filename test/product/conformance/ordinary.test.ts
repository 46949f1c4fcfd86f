// What ordinary users do works with the default settings.
import { describe, expect, it } from "vitest"
import { isExternal, useBroker } from "../../support/broker.ts"
import { publishBytes } from "../../support/packets.ts"

const broker = useBroker()

describe.skipIf(isExternal)("with the default settings", () => {
  it("a message of 2 MB arrives, such as a picture or a firmware, and is retained", async () => {
    const device = await broker.connect(4)
    const topic = broker.topic()
    await device.subscribe(topic, 1)
    const sender = await broker.connect(4)
    const payload = "x".repeat(2_000_000)
    await sender.publish(topic, payload, { qos: 1, retain: true })
    expect((await device.receive("publish")).payload.length).toBe(payload.length)
    const later = await broker.connect(4)
    await later.subscribe(topic, 0)
    expect((await later.receive("publish", { retain: true })).payload.length).toBe(payload.length)
    await sender.publish(topic, "", { qos: 1, retain: true })
  })

  it("a client has 5,000 subscriptions", async () => {
    const home = await broker.connect(4)
    const topic = broker.topic()
    const subscriptions = Array.from({ length: 5_000 }, (_, index) => ({ topic: `${topic}/${index}`, qos: 0 as const }))
    home.send({ cmd: "subscribe", messageId: 1, subscriptions })
    expect(new Set((await home.receive("suback")).granted)).toEqual(new Set([0]))
  })

  it("an MQTT 3.1.1 client has 1,000 QoS 2 messages under way, and each is published once", async () => {
    const topic = broker.topic()
    const subscriber = await broker.connect(4)
    await subscriber.subscribe(topic, 0)
    const gateway = await broker.connect(4)
    const identifiers = Array.from({ length: 1_000 }, (_, index) => index + 1)
    for (let time = 0; time < 2; time++) {
      for (const messageId of identifiers) {
        gateway.send(publishBytes(4, 0x34, topic, { messageId, payload: `${messageId}` }))
      }
      for (const messageId of identifiers) await gateway.receive("pubrec", { messageId })
    }
    for (const messageId of identifiers) gateway.send({ cmd: "pubrel", messageId })
    for (const messageId of identifiers) await gateway.receive("pubcomp", { messageId })
    for (const messageId of identifiers) await subscriber.receive("publish", { payload: `${messageId}` })
    await subscriber.expectNothing()
  })
})
