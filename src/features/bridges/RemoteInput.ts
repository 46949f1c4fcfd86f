// The receiving side of a connection to a remote broker: it keeps the bytes that have arrived, and cuts them into
// packets. Plain state of one RemoteConnection. No packet above `connection.max_packet_size` is kept in memory.
import { Buffer } from "node:buffer"
import type { TcpSocket } from "../../base/platform/Tcp.ts"
import { invariant } from "../../base/std/invariant.ts"
import { ChunkMailbox } from "../../broker/connection/takeFrames.ts"
import type { Zone } from "../../broker/consumer/Zone.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { ByteReader } from "../../mqtt/ByteReader.ts"
import { FrameReader, headerLength, measure } from "../../mqtt/FrameReader.ts"
import type { Message } from "../../mqtt/Message.ts"
import { PacketType, type ProtocolVersion } from "../../mqtt/Packet.ts"
import { Property } from "../../mqtt/Properties.ts"
import { encodePropertyList, lengthPrefixed, readPropertyList } from "../../mqtt/propertyList.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { variableByteInteger } from "../../mqtt/variableByteInteger.ts"
import type { RemoteCapabilities, RemoteLogin } from "./remoteLogin.ts"

export interface InputParts {
  readonly core: Parts<"counters">
  readonly zone: Zone
  readonly login: RemoteLogin
  readonly capabilities: RemoteCapabilities
}

export class RemoteInput {
  readonly reader: FrameReader
  readonly chunks: ChunkMailbox
  /** Set if the topics of later packets are in doubt. No packet follows, and the connection has to end. */
  breach: string | undefined = undefined
  private readonly parts: InputParts
  private readonly packets: OversizedPackets

  constructor(socket: TcpSocket, parts: InputParts) {
    const { login: { maximumPacketSize, version }, zone } = this.parts = parts
    this.reader = new FrameReader(Math.max(maximumPacketSize, maxStubBytes))
    this.chunks = new ChunkMailbox(socket, zone.settings.connection.mailboxBytes)
    this.packets = new OversizedPackets({
      maximumPacketSize,
      version,
      take: () => this.takeChunk(),
      onUnread: () => this.giveUpAliases()
    })
  }

  /** Moves the reader to the next packet. Returns false if none has arrived completely. Throws ProtocolError. */
  next(): boolean {
    const { reader } = this
    while (!reader.next()) {
      const chunk = this.breach === undefined ? this.packets.take() : undefined
      if (chunk === undefined) return false
      reader.push(chunk)
    }
    this.parts.core.counters.packetReceived(reader.header >> 4)
    return true
  }

  private takeChunk(): Buffer | undefined {
    const chunk = this.chunks.take()
    if (chunk === undefined) this.chunks.workedOff()
    else this.parts.core.counters.bytes_received_total += chunk.length
    return chunk
  }

  /** The skipped message may have set a topic alias. So the bridge connects again, and allows none. */
  private giveUpAliases(): void {
    const { capabilities, login } = this.parts
    if (login.topicAliasMaximum === 0) return
    capabilities.hidesAliases = true
    this.breach = "the remote broker sent a message whose properties are too large"
  }
}

interface OversizedParts {
  readonly maximumPacketSize: number
  readonly version: ProtocolVersion
  /** Returns the next bytes of the remote broker, or undefined if none have arrived. */
  readonly take: () => Buffer | undefined
  /** The properties of a skipped message are above `maxPropertyBytes`. */
  readonly onUnread: () => void
}

const maxPropertyBytes = 65_536
/** A stub has the longest topic, a packet identifier and a topic alias at most. */
const maxStubBytes = 65_535 + 12
/** Stands in for a topic that the bridge cannot know. */
const unknownTopic = lengthPrefixed("(unknown)")
const nothing = Buffer.alloc(0)
const stubs = new WeakMap<Buffer, number>()

/** For a stub, returns the size of the packet in whose place it stands. */
export const skippedBytes = ({ buffer }: Pick<Message, "buffer">): number | undefined => stubs.get(buffer)

/**
 * Takes the messages above `connection.max_packet_size` out of the bytes of a remote broker, without keeping them. A
 * client would be disconnected for such a message, but a remote broker would send it again on each new connection. So a
 * stub stands in its place: a PUBLISH with the same topic, topic alias and packet identifier, which the bridge reports
 * and acknowledges in its turn. Plain state of one RemoteConnection. Invariant: it keeps at most one chunk and the head
 * of one packet.
 */
export class OversizedPackets {
  private readonly parts: OversizedParts
  private rest: Buffer = nothing
  /** The bytes of the current packet that have not arrived yet. They are either passed on or skipped. */
  private passing = 0
  private skipping = 0

  constructor(parts: OversizedParts) {
    this.parts = parts
  }

  /** Returns the next bytes for the FrameReader, or undefined if none have arrived. Throws ProtocolError. */
  take(): Buffer | undefined {
    for (;;) {
      const found = this.rest.length === 0 ? undefined : this.passed() ?? this.replaced()
      if (found !== undefined) return found
      const chunk = this.parts.take()
      if (chunk === undefined) return undefined
      this.add(chunk)
    }
  }

  private add(chunk: Buffer): void {
    const skipped = Math.min(this.skipping, chunk.length)
    this.skipping -= skipped
    // A copy is needed after a skip too, because a small view would keep a large chunk in memory.
    this.rest = skipped + this.rest.length === 0 ? chunk : Buffer.concat([this.rest, chunk.subarray(skipped)])
    invariant(this.skipping === 0 || this.rest.length === 0, "no byte of an oversized message is kept")
  }

  /** Returns the bytes before the next oversized message or incomplete header, if there are any. */
  private passed(): Buffer | undefined {
    const { parts: { maximumPacketSize }, rest } = this
    let at = this.passing
    while (at < rest.length) {
      const size = measure(rest, at, rest.length - at)
      if (size === 0 || (size > maximumPacketSize && (rest[at] as number) >> 4 === PacketType.Publish)) break
      at += size
    }
    this.passing = Math.max(0, at - rest.length)
    if (at === 0) return undefined
    this.rest = at >= rest.length ? nothing : rest.subarray(at)
    return at >= rest.length ? rest : rest.subarray(0, at)
  }

  /** Returns the stub for the message at the start of the bytes, or undefined while its head is incomplete. */
  private replaced(): Buffer | undefined {
    const { parts: { onUnread, version }, rest } = this
    const size = measure(rest, 0, rest.length)
    const topicStart = headerLength(size) + 2
    if (size === 0 || rest.length < topicStart) return undefined
    const header = rest[0] as number
    const topicEnd = topicStart + rest.readUInt16BE(topicStart - 2)
    const headEnd = topicEnd + ((header & 6) === 0 ? 0 : 2)
    if (headEnd > size) {
      throw new ProtocolError(ReasonCode.MalformedPacket, "MQTT5-4.13.1", "a topic longer than its PUBLISH")
    }
    if (rest.length < headEnd) return undefined
    let head = rest.subarray(topicStart - 2, headEnd)
    let properties: Buffer = nothing
    if (version === 5) {
      // The length of the properties takes four bytes at most.
      if (rest.length < Math.min(size, headEnd + 4)) return undefined
      const bytes = new ByteReader(rest, headEnd, Math.min(size, rest.length))
      const length = bytes.variableByteInteger()
      const end = Math.min(size, bytes.position + length)
      const isRead = length <= maxPropertyBytes
      if (isRead && rest.length < end) return undefined
      const all = isRead ? readPropertyList(new ByteReader(rest, bytes.position, end)) : []
      properties = encodePropertyList(all.filter(([identifier]) => identifier === Property.TopicAlias).slice(0, 1))
      if (!isRead) onUnread()
      if (!isRead && topicEnd === topicStart) head = Buffer.concat([unknownTopic, rest.subarray(topicEnd, headEnd)])
    }
    const remaining = variableByteInteger(head.length + properties.length)
    const stub = Buffer.concat([Buffer.of(header), remaining, head, properties])
    stubs.set(stub, size)
    this.rest = nothing
    this.skipping = size
    this.add(rest)
    return stub
  }
}
