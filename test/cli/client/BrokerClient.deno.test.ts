// The client of `emqttd copy` against small servers that speak as old brokers do.
import { assert, describe, it } from "@effect/vitest"
import * as net from "node:net"
import { BrokerClient } from "../../../src/manage/mqttClient/BrokerClient.ts"
import { findRetained } from "../../../src/features/compat/copy/collectRetained.ts"

const connack = (code: number) => Buffer.of(0x20, 2, 0, code)

/** A broker of MQTT 3.1.1 with one retained message. `onVersion5`: what it does with a CONNECT of MQTT 5. */
const oldBroker = async (onVersion5: (socket: net.Socket) => void): Promise<net.Server> => {
  const server = net.createServer((socket) => {
    socket.on("error", () => {})
    socket.on("data", (chunk) => {
      const type = (chunk[0] ?? 0) >> 4
      // The protocol level is behind the fixed header and the name.
      if (type === 1 && chunk[8] === 5) return onVersion5(socket)
      if (type === 1) socket.write(connack(0))
      if (type === 12) socket.write(Buffer.of(0xd0, 0))
      if (type !== 8) return
      // A SUBACK with the packet identifier of the SUBSCRIBE, and t = "x".
      socket.write(Buffer.of(0x90, 3, chunk[2] ?? 0, chunk[3] ?? 0, 0, 0x31, 4, 0, 1, 0x74, 0x78))
    })
  })
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  return server
}

describe("the client of emqttd copy", () => {
  it.each([
    ["closes the connection", (socket: net.Socket) => socket.end()],
    ["responds in the form of MQTT 3", (socket: net.Socket) => socket.end(connack(1))]
  ])("speaks 3.1.1 with a broker that %s at MQTT 5", async (_, onVersion5) => {
    const server = await oldBroker(onVersion5)
    const address = server.address()
    const port = typeof address === "object" && address !== null ? address.port : 0
    const access = { host: "127.0.0.1", port, tls: undefined, username: undefined, password: undefined }
    const client = await BrokerClient.open(access)
    try {
      const { messages, missing } = await findRetained(client, "#")
      assert.deepStrictEqual([...messages].map(([topic, { payload }]) => [topic, String(payload)]), [["t", "x"]])
      assert.strictEqual(missing, 0)
    } finally {
      await client.close()
      server.close()
    }
  })
})
