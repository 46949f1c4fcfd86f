import { ByteReader } from "./ByteReader.ts"
import type { FrameReader } from "./FrameReader.ts"
import type { Output } from "./Output.ts"
import { type AcknowledgementType, PacketType, type ProtocolVersion } from "./Packet.ts"
import { PacketKind, readProperties } from "./Properties.ts"
import { malformed, protocolError } from "./ProtocolError.ts"
import { ReasonCode } from "./ReasonCode.ts"

/**
 * Decodes and writes PUBACK, PUBREC, PUBREL and PUBCOMP. On the packet path they are numbers, never objects. Reason
 * strings and user properties of a client are checked and then ignored, because the broker does not use them.
 */

/** Returns packetIdentifier | reasonCode << 16 of the acknowledgement in the reader. Throws ProtocolError. */
export const decodeAcknowledgement = (reader: FrameReader, version: ProtocolVersion): number => {
  const buffer = reader.buffer
  const body = reader.bodyStart
  const length = reader.end - body
  const header = reader.header
  if ((header & 0x0f) !== ((header & 0xf0) === 0x60 ? 2 : 0)) checkFlags(header, version)
  if (length < 2) throw malformed("MQTT5-3.4.2", "an acknowledgement without a packet identifier")
  const packetIdentifier = ((buffer[body] as number) << 8) | (buffer[body + 1] as number)
  // [MQTT-2.3.1-1] [MQTT-2.2.1-3]
  if (packetIdentifier === 0) {
    throw protocolError("MQTT-2.3.1-1", "packet identifier 0 in an acknowledgement")
  }
  return length === 2 ? packetIdentifier : packetIdentifier | (longForm(reader, version) << 16)
}

/**
 * Appends an acknowledgement. Only MQTT 5 clients get the reason code, and only if it is not success. The packet never
 * has a reason string or user properties. So it fits into any Maximum Packet Size, and Request Problem Information does
 * not matter [MQTT5-3.4.2-2] [MQTT5-3.4.2-3] [MQTT5-3.5.2-2] [MQTT5-3.5.2-3] [MQTT5-3.6.2-2] [MQTT5-3.6.2-3]
 * [MQTT5-3.7.2-2] [MQTT5-3.7.2-3] [MQTT5-3.1.2-29].
 */
export const writeAcknowledgement = (
  out: Output,
  type: AcknowledgementType,
  packetIdentifier: number,
  reasonCode: number,
  version: ProtocolVersion
): void => {
  out.reserve(5)
  const buffer = out.buffer
  const at = out.position
  // [MQTT-3.6.1-1] The flags of PUBREL are 0010.
  buffer[at] = type === PacketType.Pubrel ? 0x62 : type << 4
  // [MQTT-2.3.1-6] [MQTT5-2.2.1-5] The packet identifier is the one of the PUBLISH.
  buffer[at + 2] = packetIdentifier >>> 8
  buffer[at + 3] = packetIdentifier & 0xff
  if (version === 5 && reasonCode !== 0) {
    buffer[at + 1] = 3
    buffer[at + 4] = reasonCode
    out.position = at + 5
  } else {
    buffer[at + 1] = 2
    out.position = at + 4
  }
}

const checkFlags = (header: number, version: ProtocolVersion): void => {
  const pubrel = header >> 4 === PacketType.Pubrel
  // [MQTT31-6] In MQTT 3.1 a client sets DUP when it sends PUBREL again.
  if (version === 3 && pubrel && (header & 0x0f) === 0x0a) return
  // [MQTT-3.6.1-1] [MQTT-2.2.2-1] [MQTT-2.2.2-2] [MQTT-2.1.3-1]
  throw malformed(pubrel ? "MQTT-3.6.1-1" : "MQTT-2.2.2-2", "an acknowledgement with invalid fixed header flags")
}

const longForm = (reader: FrameReader, version: ProtocolVersion): number => {
  if (version !== 5) throw malformed("MQTT-4.8.0-1", "an acknowledgement with bytes after its packet identifier")
  const type = reader.header >> 4
  const reasonCode = reader.buffer[reader.bodyStart + 2] as number
  const allowed = type <= PacketType.Pubrec ? ackReasons : releaseReasons
  // [MQTT-3.4.2-1] [MQTT-3.5.2-1] [MQTT-3.6.2-1] [MQTT-3.7.2-1]
  if (!allowed.includes(reasonCode)) {
    throw protocolError(`MQTT-3.${type}.2-1`, `reason code ${reasonCode}, which this acknowledgement does not allow`)
  }
  // The property length may be missing if nothing follows the reason code.
  if (reader.end - reader.bodyStart > 3) {
    const bytes = new ByteReader(reader.buffer, reader.bodyStart + 3, reader.end)
    readProperties(bytes, PacketKind.Acknowledgement)
    bytes.expectEnd()
  }
  return reasonCode
}

const ackReasons: ReadonlyArray<number> = [
  ReasonCode.Success,
  ReasonCode.NoMatchingSubscribers,
  ReasonCode.UnspecifiedError,
  ReasonCode.ImplementationSpecificError,
  ReasonCode.NotAuthorized,
  ReasonCode.TopicNameInvalid,
  ReasonCode.PacketIdentifierInUse,
  ReasonCode.QuotaExceeded,
  ReasonCode.PayloadFormatInvalid
]

const releaseReasons: ReadonlyArray<number> = [ReasonCode.Success, ReasonCode.PacketIdentifierNotFound]
