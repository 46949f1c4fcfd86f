// An MQTT 5 client that acknowledges nothing by itself, so that it can leave the broker in any state.
import * as net from "node:net"
import { generate, type Packet, parser } from "mqtt-packet"

export const never = 0xffff_ffff
/** Of all stored users. */
export const password = "secret"
/** The options of a client without a stored session. */
export const passing = { clean: true, properties: {} }

export const connect = async (port: number, clientId: string, more: object = {}) => {
  const socket = net.connect(port, "127.0.0.1").on("error", () => {})
  const incoming = parser({ protocolVersion: 5 })
  const packets: Array<Packet> = []
  incoming.on("packet", (packet) => packets.push(packet))
  socket.on("data", (chunk) => incoming.parse(chunk))
  const send = (packet) => socket.write(generate(packet, { protocolVersion: 5 }))
  const next = async (cmd: string) => {
    while (!packets.some((packet) => packet.cmd === cmd)) await new Promise((resolve) => socket.once("data", resolve))
    return packets.splice(packets.findIndex((packet) => packet.cmd === cmd), 1)[0]
  }
  const ask = (packet, response: string) => {
    send({ messageId: 1, ...packet })
    return next(response)
  }
  const properties = { sessionExpiryInterval: never }
  const { reasonCode } = await ask(
    { cmd: "connect", protocolVersion: 5, clean: false, keepalive: 0, clientId, properties, ...more },
    "connack"
  )
  if (reasonCode !== 0) throw new Error(`${clientId} is refused with ${reasonCode}`)
  return {
    ask,
    next,
    send,
    closed: new Promise((resolve) => socket.once("close", resolve)),
    drop: () => void socket.destroy(),
    subscribe: (topic: string) => ask({ cmd: "subscribe", subscriptions: [{ topic, qos: 1 }] }, "suback"),
    publish: (topic: string, payload: string, options: object = {}) =>
      ask({ cmd: "publish", topic, payload, qos: 1, ...options }, "puback")
  }
}
