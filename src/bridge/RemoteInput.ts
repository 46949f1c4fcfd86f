// The receiving side of a connection to a remote broker: it keeps the bytes that have arrived, and cuts them into
// packets. Plain state of one RemoteConnection. Invariant: no packet above `connection.max_packet_size` is kept in
// memory.
import type { ConnectionServices } from "../connection/ConnectionServices.ts"
import { ChunkMailbox } from "../connection/takeFrames.ts"
import { FrameReader } from "../mqtt/FrameReader.ts"
import type { TcpSocket } from "../platform/Tcp.ts"
import type { BridgeTally } from "./BridgeTally.ts"
import { OversizedPackets } from "./OversizedPackets.ts"
import type { RemoteHabits } from "./RemoteHabits.ts"
import type { RemoteLogin } from "./remoteLogin.ts"

export interface InputParts {
  readonly services: Pick<ConnectionServices, "counters" | "settings">
  readonly login: RemoteLogin
  readonly tally: BridgeTally
  readonly habits: RemoteHabits
}

export class RemoteInput {
  /** Has the current packet. */
  readonly reader: FrameReader
  readonly chunks: ChunkMailbox
  /** Set if the remote broker has ignored the Maximum Packet Size. No packet follows, and the connection has to end. */
  breach: string | undefined = undefined
  private readonly parts: InputParts
  private readonly packets: OversizedPackets

  constructor(socket: TcpSocket, parts: InputParts) {
    const { login: { maximumPacketSize, version }, services } = this.parts = parts
    this.reader = new FrameReader(maximumPacketSize)
    this.chunks = new ChunkMailbox(socket, services.settings.connection.mailboxBytes)
    this.packets = new OversizedPackets({
      maximumPacketSize,
      version,
      take: () => this.takeChunk(),
      onSkipped: (topic, bytes) => this.onOversized(topic, bytes)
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
    this.parts.services.counters.packetReceived(reader.header >> 4)
    return true
  }

  private takeChunk(): Buffer | undefined {
    const chunk = this.chunks.take()
    if (chunk === undefined) this.chunks.workedOff()
    else this.parts.services.counters.bytes_received_total += chunk.length
    return chunk
  }

  /**
   * Section 3.1.2.11.4 of MQTT 5 demands DISCONNECT. The bridge sends it only once, because each new subscription may
   * bring the same retained message.
   */
  private onOversized(topic: string, bytes: number): void {
    const { habits, login: { maximumPacketSize, version }, tally } = this.parts
    const error =
      `the remote broker sent a packet of ${bytes} bytes, and connection.max_packet_size is ${maximumPacketSize}`
    tally.drop("too_large", topic, error)
    if (version !== 5 || habits.ignoresPacketSize) return
    habits.ignoresPacketSize = true
    this.breach = error
  }
}
