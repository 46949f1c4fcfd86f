// A large message for many clients that do not read at once: each has to wait for its copy, so memory stays within its bound.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { connect as connectSocket, type Socket } from "node:net"
import { connectBytes, publishBytes, subscribeBytes } from "../support/packets.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"

const MIB = 1024 * 1024
const clients = 10

describe("a firmware of 12 MiB for ten devices that do not read at once", () => {
  let inner: InnerBroker
  const sockets: Array<Socket> = []
  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy()
    await inner.stop()
  })

  it.each([0, 1] as const)("QoS %i: sockets hold few copies at a time, and all devices get it", async (qos) => {
    inner = await startInnerBroker((settings) => ({
      ...settings,
      store: { ...settings.store, durability: "memory" },
      queue: { ...settings.queue, maxMemoryBytes: 40 * MIB }
    }))
    const received = new Map<Socket, number>()
    let wake = () => {}
    for (let client = 0; client < clients; client++) {
      const socket = connectSocket(inner.broker.addresses[0]?.port ?? 0, "127.0.0.1")
      sockets.push(socket)
      socket.write(connectBytes(4, { clientId: `device-${client}` }))
      socket.write(subscribeBytes(4, "firmware", { qos }))
      socket.on("data", (chunk) => {
        received.set(socket, (received.get(socket) ?? 0) + chunk.length)
        wake()
      })
    }
    const until = async (condition: () => boolean) => {
      while (!condition()) await new Promise<void>((resolve) => wake = resolve)
    }
    // CONNACK and SUBACK
    await until(() => sockets.every((socket) => received.get(socket) === 9))
    for (const socket of sockets) socket.pause()
    const firmware = publishBytes(4, qos === 0 ? 0x30 : 0x32, "firmware", {
      payload: Buffer.alloc(12 * MIB),
      ...(qos === 0 ? {} : { messageId: 1 })
    })
    const publisher = await inner.connect(4)
    publisher.send(firmware)
    if (qos === 1) await publisher.receive("puback", { messageId: 1 })
    const heldBy = (client: number) => inner.connection(`device-${client}`).bufferedBytes
    // Each session has sent the message or keeps it.
    while (sockets.some((_, client) => heldBy(client) === 0 && inner.session(`device-${client}`).pending === 0)) {
      await publisher.ping()
    }
    const held = sockets.map((_, client) => heldBy(client))
    assert.isAbove(Math.max(...held), MIB)
    // Half of the memory for messages, and the one that went above it.
    assert.isBelow(held.reduce((a, b) => a + b, 0), 32 * MIB)
    for (const socket of sockets) socket.resume()
    await until(() => sockets.every((socket) => received.get(socket) === 9 + firmware.length))
  })
})
