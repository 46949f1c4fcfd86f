// A short conversation with the peer of a bridge: one packet goes out, and the next answer of its type comes back.
// `emqttd bridge test` uses it. It does not acknowledge the peer's messages, so the peer sends them to the bridge
// again.
// Invariant: each question gets one answer or fails, at the latest after the time limit.
import { Data, Effect, type Scope } from "effect"
import type { PeerLogin } from "../../bridge/peerLogin.ts"
import { encodeDisconnect } from "../../mqtt/encodeClient.ts"
import { FrameReader } from "../../mqtt/FrameReader.ts"
import { PacketType, type ProtocolVersion } from "../../mqtt/Packet.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import { dial, type DialFailure, type DialTarget, type DialWatch } from "../../platform/dial.ts"
import type { TcpHandlers, TcpSocket } from "../../platform/Tcp.ts"

/** The connection could not be opened. */
export class PeerUnreached extends Data.TaggedError("PeerUnreached")<DialFailure> {}

/** The connection ended before the answer was there. */
export class PeerSilent extends Data.TaggedError("PeerSilent")<{
  readonly reason: string
  /** From the DISCONNECT of the peer, or for its packet that was too large. Otherwise undefined. */
  readonly reasonCode: number | undefined
}> {}

interface Question {
  /** Returns false if the packet is not the answer. */
  readonly takes: (reader: FrameReader) => boolean
  readonly failed: (failure: PeerSilent) => void
}

/** After DISCONNECT the peer has this time to close the connection. */
const farewellMillis = 1_000

export class PeerDialogue {
  private readonly socket: TcpSocket
  private readonly timeoutMillis: number
  private readonly reader: FrameReader
  private question: Question | undefined
  private end: PeerSilent | undefined
  private onClosed: () => void = () => {}

  private constructor(socket: TcpSocket, timeoutMillis: number, maximumPacketSize: number) {
    this.reader = new FrameReader(maximumPacketSize)
    this.socket = socket
    this.timeoutMillis = timeoutMillis
  }

  /** The connection is open until the scope ends. */
  static open(
    destination: DialTarget,
    watch: DialWatch,
    { maximumPacketSize, version }: PeerLogin
  ): Effect.Effect<PeerDialogue, PeerUnreached, Scope.Scope> {
    const opening = Effect.callback<PeerDialogue, PeerUnreached>((resume) => {
      const handlers: TcpHandlers<PeerDialogue> = {
        open: (socket) => {
          const dialogue = new PeerDialogue(socket, destination.timeoutMillis, maximumPacketSize)
          resume(Effect.succeed(dialogue))
          return dialogue
        },
        data: (dialogue, chunk) => dialogue.onData(chunk),
        drain: () => {},
        close: (dialogue, error) => dialogue.close(error ?? "the peer closed the connection")
      }
      const failed = (failure: DialFailure) => resume(Effect.fail(new PeerUnreached(failure)))
      return Effect.sync(dial(destination, handlers, failed, watch))
    })
    return Effect.acquireRelease(opening, (dialogue) => dialogue.leave(version), { interruptible: true })
  }

  /** `read` gets each packet of the peer until it returns an answer. */
  ask<A>(packet: Buffer | Uint8Array, read: (reader: FrameReader) => A | undefined): Effect.Effect<A, PeerSilent> {
    const asking = Effect.callback<A, PeerSilent>((resume) => {
      if (this.end !== undefined) return resume(Effect.fail(this.end))
      this.question = {
        takes: (reader) => {
          const answer = read(reader)
          if (answer !== undefined) resume(Effect.succeed(answer))
          return answer !== undefined
        },
        failed: (failure) => resume(Effect.fail(failure))
      }
      this.send(packet)
    })
    const reason = "the peer does not answer"
    return Effect.timeoutOrElse(asking, {
      duration: this.timeoutMillis,
      orElse: () => Effect.fail(new PeerSilent({ reason, reasonCode: undefined }))
    })
  }

  private send(packet: Uint8Array): void {
    this.socket.write(Buffer.from(packet.buffer, packet.byteOffset, packet.length), 0, packet.length)
  }

  private leave(version: ProtocolVersion): Effect.Effect<void> {
    const leaving = Effect.callback<void>((resume) => {
      if (this.end !== undefined) return resume(Effect.void)
      this.onClosed = () => resume(Effect.void)
      this.send(encodeDisconnect(version, 0, []))
      this.socket.end()
    })
    return Effect.ensuring(
      Effect.asVoid(Effect.timeoutOption(leaving, farewellMillis)),
      Effect.sync(() => this.socket.destroy())
    )
  }

  private onData(chunk: Buffer): void {
    if (this.end !== undefined) return
    try {
      this.reader.push(chunk)
      while (this.reader.next()) this.onPacket()
    } catch (error) {
      if (error instanceof ProtocolError && error.reasonCode === ReasonCode.PacketTooLarge) {
        return this.close(`the peer sent ${error.message}`, error.reasonCode)
      }
      this.close(`the peer sent a packet that is not valid: ${error instanceof Error ? error.message : String(error)}`)
    }
  }

  private onPacket(): void {
    const { bodyStart, buffer, end, header } = this.reader
    if (header >> 4 === PacketType.Disconnect) {
      const code = end > bodyStart ? buffer[bodyStart] ?? 0 : 0
      return this.close(`the peer ended the connection: ${reasonName(code)}`, code)
    }
    const { question } = this
    // The answer may lead to the next question at once.
    this.question = undefined
    if (question?.takes(this.reader) === false) this.question = question
  }

  private close(reason: string, reasonCode?: number): void {
    this.end ??= new PeerSilent({ reason, reasonCode })
    this.question?.failed(this.end)
    this.question = undefined
    this.onClosed()
  }
}
