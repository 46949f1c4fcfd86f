import { ByteReader } from "./ByteReader.ts"
import { decodeConnect } from "./decodeConnect.ts"
import type { FrameReader } from "./FrameReader.ts"
import {
  type Auth,
  type ControlPacket,
  type Disconnect,
  PacketType,
  type Pingreq,
  type ProtocolVersion
} from "./Packet.ts"
import { nothingFound, PacketKind, readProperties } from "./Properties.ts"
import { malformed, protocolError } from "./ProtocolError.ts"
import { ReasonCode } from "./ReasonCode.ts"
import { RequestDecoder } from "./RequestDecoder.ts"

/**
 * Decodes the packets that a client sends, except PUBLISH and its acknowledgements. It checks the bytes against the
 * specifications while it reads them.
 */

/**
 * Ignores `version` for CONNECT, which has its own. Throws ProtocolError, also for packet types that no client may
 * send.
 */
export const decodeControl = (reader: FrameReader, version: ProtocolVersion): ControlPacket => {
  const type = reader.header >> 4
  const flags = reader.header & 0x0f
  switch (type) {
    case PacketType.Connect:
      expectFlags(flags, 0, "MQTT-2.2.2-2")
      return decodeConnect(reader)
    case PacketType.Subscribe:
      return decodeRequest(reader, version, "Subscribe")
    case PacketType.Unsubscribe:
      return decodeRequest(reader, version, "Unsubscribe")
    case PacketType.Pingreq:
      expectFlags(flags, 0, "MQTT-2.2.2-2")
      if (reader.end !== reader.bodyStart) throw malformed("MQTT5-3.12.1", "a PINGREQ with a body")
      return pingreq
    case PacketType.Disconnect:
      // [MQTT-3.14.1-1]
      expectFlags(flags, 0, "MQTT-3.14.1-1")
      return decodeDisconnect(reader, version)
    case PacketType.Auth:
      if (version !== 5) throw malformed("MQTT-4.8.0-1", "packet type 15 before MQTT 5")
      // [MQTT-3.15.1-1]
      expectFlags(flags, 0, "MQTT-3.15.1-1")
      return decodeAuth(reader)
    default:
      throw type === 0
        ? malformed("MQTT5-2.1.2", "packet type 0")
        : protocolError("MQTT5-2.1.2", `packet type ${type}, which a client does not send`)
  }
}

const pingreq: Pingreq = { _tag: "Pingreq" }

/** Decodes all filters at once. A connection decodes large packets in portions instead. */
const decodeRequest = (reader: FrameReader, version: ProtocolVersion, tag: "Subscribe" | "Unsubscribe") => {
  const decoder = new RequestDecoder(reader, version, tag)
  decoder.read(Infinity)
  return decoder.packet
}

const decodeDisconnect = (reader: FrameReader, version: ProtocolVersion): Disconnect => {
  const bytes = new ByteReader(reader.buffer, reader.bodyStart, reader.end)
  if (version !== 5) bytes.expectEnd()
  const reasonCode = bytes.left === 0 ? ReasonCode.NormalDisconnection : bytes.byte()
  // [MQTT-3.14.2-1]
  if (!disconnectReasons.includes(reasonCode)) {
    throw protocolError("MQTT-3.14.2-1", `reason code ${reasonCode} in a DISCONNECT from a client`)
  }
  const found = bytes.left === 0 ? nothingFound : readProperties(bytes, PacketKind.Disconnect)
  bytes.expectEnd()
  return {
    _tag: "Disconnect",
    reasonCode,
    sessionExpiryInterval: found.sessionExpiryInterval,
    reasonString: found.reasonString,
    serverReference: found.serverReference,
    userProperties: found.userProperties
  }
}

/** The reason codes of section 3.14.2.1 that a client may send. Only a server may send the others. */
export const disconnectReasons: ReadonlyArray<number> = [
  ReasonCode.NormalDisconnection,
  ReasonCode.DisconnectWithWillMessage,
  ReasonCode.UnspecifiedError,
  ReasonCode.MalformedPacket,
  ReasonCode.ProtocolError,
  ReasonCode.ImplementationSpecificError,
  ReasonCode.TopicNameInvalid,
  ReasonCode.ReceiveMaximumExceeded,
  ReasonCode.TopicAliasInvalid,
  ReasonCode.PacketTooLarge,
  ReasonCode.MessageRateTooHigh,
  ReasonCode.QuotaExceeded,
  ReasonCode.AdministrativeAction,
  ReasonCode.PayloadFormatInvalid
]

const decodeAuth = (reader: FrameReader): Auth => {
  const bytes = new ByteReader(reader.buffer, reader.bodyStart, reader.end)
  const reasonCode = bytes.left === 0 ? ReasonCode.Success : bytes.byte()
  // [MQTT-3.15.2-1] Only the server may send Success.
  if (reasonCode !== ReasonCode.ContinueAuthentication && reasonCode !== ReasonCode.ReAuthenticate) {
    throw protocolError("MQTT-3.15.2-1", `reason code ${reasonCode} in an AUTH from a client`)
  }
  const found = bytes.left === 0 ? nothingFound : readProperties(bytes, PacketKind.Auth)
  bytes.expectEnd()
  if (found.authenticationMethod === undefined) {
    throw protocolError("MQTT5-3.15.2.2.2", "an AUTH without an authentication method")
  }
  return {
    _tag: "Auth",
    reasonCode,
    authenticationMethod: found.authenticationMethod,
    authenticationData: found.authenticationData,
    reasonString: found.reasonString,
    userProperties: found.userProperties
  }
}

const expectFlags = (flags: number, expected: number, clause: string): void => {
  // [MQTT-2.2.2-1] [MQTT-2.2.2-2] [MQTT-2.1.3-1]
  if (flags !== expected) throw malformed(clause, `fixed header flags ${flags} where they must be ${expected}`)
}
