import { ByteReader } from "./ByteReader.ts"
import type { FrameReader } from "./FrameReader.ts"
import type { ProtocolVersion, Subscribe, SubscriptionRequest, Unsubscribe } from "./Packet.ts"
import { nothingFound, PacketKind, readProperties } from "./Properties.ts"
import { malformed, ProtocolError, protocolError } from "./ProtocolError.ts"
import { parseSharedFilter, validateTopicFilter } from "./Topic.ts"

/**
 * Decodes SUBSCRIBE and UNSUBSCRIBE, a few filters at a time. A packet of 1 MiB can have a hundred thousand filters,
 * and decoding them all at once would delay every other client. `read` throws ProtocolError.
 * `packet` is complete and checked only after `read` returned true. Until then the reader must stay at this
 * frame.
 */
export class RequestDecoder {
  readonly packet: Subscribe | Unsubscribe
  private readonly bytes: ByteReader
  private readonly version: ProtocolVersion
  private readonly subscriptions: Array<SubscriptionRequest> = []
  private readonly topicFilters: Array<string> = []

  constructor(reader: FrameReader, version: ProtocolVersion, tag: "Subscribe" | "Unsubscribe") {
    // [MQTT31-6] In MQTT 3.1 a client sets DUP when it sends the packet again.
    const flags = reader.header & (version === 3 ? 7 : 15)
    if (flags !== 2) {
      // [MQTT-3.8.1-1] [MQTT-3.10.1-1]
      const clause = tag === "Subscribe" ? "MQTT-3.8.1-1" : "MQTT-3.10.1-1"
      throw malformed(clause, `fixed header flags ${flags} where they must be 2`)
    }
    const bytes = this.bytes = new ByteReader(reader.buffer, reader.bodyStart, reader.end)
    this.version = version
    const packetIdentifier = bytes.uint16()
    // [MQTT-2.3.1-1] [MQTT-2.2.1-3]
    if (packetIdentifier === 0) throw protocolError("MQTT-2.3.1-1", "packet identifier 0")
    const { subscriptionIdentifier = 0, userProperties } = version === 5
      ? readProperties(bytes, PacketKind[tag])
      : nothingFound
    const { subscriptions, topicFilters } = this
    if (tag === "Subscribe") {
      // [MQTT-3.8.3-3] [MQTT5-3.8.3-2]
      if (bytes.left === 0) {
        throw empty(version === 5 ? "MQTT5-3.8.3-2" : "MQTT-3.8.3-3", version, "a SUBSCRIBE without a filter")
      }
      this.packet = { _tag: tag, packetIdentifier, subscriptions, subscriptionIdentifier, userProperties }
    } else {
      // [MQTT-3.10.3-2]
      if (bytes.left === 0) throw empty("MQTT-3.10.3-2", version, "an UNSUBSCRIBE without a filter")
      this.packet = { _tag: tag, packetIdentifier, topicFilters, userProperties }
    }
  }

  /** Reads up to `most` more filters. Returns true when all are read. */
  read(most: number): boolean {
    const { bytes, packet } = this
    for (let left = most; left > 0 && bytes.left > 0; left--) {
      const start = bytes.position + 2
      const topicFilter = this.filter()
      if (packet._tag === "Unsubscribe") this.topicFilters.push(topicFilter)
      else this.subscriptions.push(this.request(topicFilter, bytes.byte(), bytes.buffer[start] === dollar))
    }
    return bytes.left === 0
  }

  private filter(): string {
    // [MQTT-3.8.3-1] [MQTT-3.10.3-1] [MQTT-4.7.3-2]
    const filter = this.bytes.string()
    // [MQTT-4.7.3-1]
    if (filter === "") throw protocolError("MQTT-4.7.3-1", "an empty topic filter")
    const error = errorOf(filter, this.version)
    if (error !== undefined) throw protocolError(...error)
    return filter
  }

  private request(topicFilter: string, options: number, mayBeShared: boolean): SubscriptionRequest {
    const qos = options & 3
    if (this.version !== 5) {
      // [MQTT-3.8.3-4] The standard uses this number for two statements.
      if (options > 2) throw malformed("MQTT-3.8.3-4", `requested QoS byte ${options}`)
      return { topicFilter, qos: qos as 0 | 1 | 2, noLocal: false, retainAsPublished: false, retainHandling: 0 }
    }
    // [MQTT5-3.8.3-5]
    if ((options & 0xc0) !== 0) throw malformed("MQTT5-3.8.3-5", "subscription options with reserved bits")
    if (qos === 3) throw protocolError("MQTT5-3.8.3.1", "a subscription with QoS 3")
    const retainHandling = (options >> 4) & 3
    if (retainHandling === 3) throw protocolError("MQTT5-3.8.3.1", "a subscription with Retain Handling 3")
    const noLocal = (options & 4) !== 0
    // [MQTT5-3.8.3-4]
    if (noLocal && mayBeShared && parseSharedFilter(topicFilter)?.group !== undefined) {
      throw protocolError("MQTT5-3.8.3-4", "No Local on a shared subscription")
    }
    return {
      topicFilter,
      qos: qos as 0 | 1 | 2,
      noLocal,
      retainAsPublished: (options & 8) !== 0,
      retainHandling: retainHandling as 0 | 1 | 2
    }
  }
}

/** 0x8F in a SUBACK is only for well-formed filters. An ill-formed filter closes the connection. */
const errorOf = (filter: string, version: ProtocolVersion): readonly [clause: string, message: string] | undefined => {
  // [MQTT-4.7.1-2] [MQTT-4.7.1-3] [MQTT5-4.7.1-1] [MQTT5-4.7.1-2]
  if (!validateTopicFilter(filter)) return ["MQTT-4.7.1-2", "a wildcard that is not a whole level, or # before the end"]
  // [MQTT5-4.8.2-1] [MQTT5-4.8.2-2] MQTT 3 has no shared subscriptions: the session rejects such a filter.
  return version === 5 && /^(?:\$local\/)?\$share\//.test(filter) && parseSharedFilter(filter) === undefined
    ? ["MQTT5-4.8.2-2", "$share/ without a name, with a wildcard in the name, or without a filter"]
    : undefined
}

const dollar = 0x24

const empty = (clause: string, version: ProtocolVersion, message: string): ProtocolError =>
  version === 5 ? protocolError(clause, message) : malformed(clause, message)
