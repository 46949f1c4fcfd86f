// A bridge of another broker, such as Mosquitto's, says what it is by bit 7 of the protocol level.
import { describe, it } from "vitest"
import { useBroker } from "../support/broker.ts"
import { connectBytes } from "../support/packets.ts"

describe("a client with bit 7 in its protocol level", () => {
  const broker = useBroker()

  it.each([3, 4] as const)(
    "MQTT level %i: does not get its own messages back, and RETAIN is as published",
    async (version) => {
      const topic = broker.topic()
      const bridge = await broker.open(version)
      bridge.send(connectBytes(version, { level: version | 0x80, clientId: broker.id() }))
      await bridge.receive("connack", { returnCode: 0 })
      await bridge.subscribe(`${topic}/#`, 1)
      await bridge.publish(`${topic}/lamp`, "toggle", { qos: 1 })
      await bridge.expectNothing()
      const other = await broker.connect(version)
      await other.subscribe(`${topic}/#`, 1)
      const door = await broker.connect(version)
      await door.publish(`${topic}/door`, "open", { qos: 1, retain: true })
      await bridge.receive("publish", { topic: `${topic}/door`, retain: true })
      // Other clients are told that it is no message from before.
      await other.receive("publish", { topic: `${topic}/door`, retain: false })
    }
  )
})
