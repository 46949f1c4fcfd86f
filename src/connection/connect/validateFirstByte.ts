// Closes a connection whose first byte cannot begin a CONNECT. Otherwise an HTTP request, a TLS handshake or a port
// scanner would keep its slot until connection.connect_timeout.
import { PacketType } from "../../mqtt/Packet.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"

/** Throws ProtocolError [MQTT-3.1.0-1] [MQTT5-3.1.0-1]. */
export const validateFirstByte = (chunk: Buffer): void => {
  const first = chunk[0]
  if (first === connectHeader || first === undefined) return
  const spoken = otherProtocol(chunk)
  // The decoder validates the flags of a CONNECT, as it does for every packet [MQTT-2.2.2-2]. The first byte of a TLS
  // record also has the packet type CONNECT, but its flags are invalid for a CONNECT.
  if (first >> 4 === PacketType.Connect && spoken === undefined) return
  const what = spoken === undefined
    ? "the first packet is not a CONNECT"
    : `the first packet is not a CONNECT: ${spoken}`
  throw new ProtocolError(ReasonCode.ProtocolError, "MQTT-3.1.0-1", what)
}

const connectHeader = PacketType.Connect << 4
const httpRequest = /^(?:GET|POST|HEAD|PUT|OPTIONS) /

/** Names the two protocols whose clients most often use the wrong port, as a hint in the operator's log. */
const otherProtocol = (chunk: Buffer): string | undefined => {
  if (chunk[0] === 0x16 && (chunk[1] === undefined || chunk[1] === 3)) {
    return "a TLS handshake; this listener has no TLS, so use one of type tls or wss"
  }
  if (httpRequest.test(chunk.toString("latin1", 0, 8))) {
    return "an HTTP request; WebSocket needs a listener of type ws or wss"
  }
  return undefined
}
