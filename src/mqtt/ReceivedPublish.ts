import type { Buffer } from "node:buffer"
import { ByteReader } from "./ByteReader.ts"
import type { FrameReader } from "./FrameReader.ts"
import type { ProtocolVersion, QoS } from "./Packet.ts"
import { type PropertyList, readPropertyList } from "./propertyList.ts"
import { malformed } from "./ProtocolError.ts"

/**
 * A PUBLISH as a subscriber receives it from a broker. Unlike `Message` it can have subscription identifiers and an
 * empty topic with a topic alias. Topic and properties are decoded when somebody reads them.
 * `payload` is a view of the received chunk, which nobody writes to again.
 */
export class ReceivedPublish {
  readonly qos: QoS
  readonly dup: boolean
  readonly retain: boolean
  /** 0 for QoS 0. */
  readonly packetIdentifier: number
  readonly payload: Buffer
  private readonly buffer: Buffer
  private readonly topicStart: number
  private readonly topicEnd: number
  private readonly propertiesStart: number
  private readonly propertiesEnd: number

  /** Throws ProtocolError. */
  constructor(reader: FrameReader, version: ProtocolVersion) {
    const { bodyStart, buffer, end, header } = reader
    const bytes = new ByteReader(buffer, bodyStart, end)
    this.buffer = buffer
    this.qos = qosOf(header)
    this.dup = (header & 8) !== 0
    this.retain = (header & 1) !== 0
    this.topicStart = bytes.skipBinary()
    this.topicEnd = bytes.position
    this.packetIdentifier = this.qos === 0 ? 0 : bytes.uint16()
    const length = version === 5 ? bytes.variableByteInteger() : 0
    if (length > bytes.left) {
      throw malformed("MQTT5-2.2.2.1", "a property length beyond the packet")
    }
    this.propertiesStart = bytes.position
    this.propertiesEnd = bytes.position + length
    this.payload = buffer.subarray(this.propertiesEnd, end)
  }

  get topic(): string {
    return this.buffer.toString("utf8", this.topicStart, this.topicEnd)
  }

  /** Empty for versions before MQTT 5. */
  get properties(): PropertyList {
    return readPropertyList(new ByteReader(this.buffer, this.propertiesStart, this.propertiesEnd))
  }
}

const qosOf = (header: number): QoS => {
  const qos = (header >> 1) & 3
  if (qos === 0 || qos === 1 || qos === 2) return qos
  throw malformed("MQTT-3.3.1-4", "a PUBLISH with QoS 3")
}
