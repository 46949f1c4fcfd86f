// Makes a WebSocket connection look like a TcpSocket, so that listeners and connections need not know the difference.
// It is between the handlers of the platform and those of the listener. Before the upgrade it collects the request.
// Afterwards it decodes frames and puts each write into one frame.
// The inner handlers get only MQTT bytes, in the way that platform/Tcp.ts promises.
import { endOfHead, isHttpCheck } from "../../../base/platform/httpHead.ts"
import {
  type PeerCertificate,
  type TcpHandlers,
  type TcpSocket,
  unknownAddress,
  WrappedSocket
} from "../../../base/platform/Tcp.ts"
import {
  closeFrame,
  longestFrameHeader,
  pingFrame,
  pongFrame,
  putHeaderBefore
} from "../../../base/platform/websocket/encodeFrame.ts"
import { CloseCode, FrameDecoder } from "../../../base/platform/websocket/FrameDecoder.ts"
import { GrowingBytes } from "../../../base/std/GrowingBytes.ts"
import { checkUpgrade, headTooLarge, notHttp, type Refused, unfinished, type UpgradeRules } from "./upgrade.ts"

export interface WebSocketOptions {
  readonly rules: UpgradeRules
  /** Size limit of a message in bytes, for one frame and for all its fragments. */
  readonly maxMessageSize: number
  /** Size limit of the request head in bytes. */
  readonly maxHeaderSize: number
  /** Called for the log when a request was rejected with an HTTP status. */
  readonly onRefused: (refused: Refused, socket: TcpSocket) => void
  /** Called when a proxy on this machine names a remote client but its headers are not trusted. */
  readonly onUntrustedProxy: () => void
  /** Called for an invalid frame. The client gets the code. */
  readonly onError: (code: number, error: string, socket: TcpSocket) => void
  /**
   * The broker sends a Ping when it has sent nothing for this long, in ms; 0 = never. Otherwise proxies may close the
   * connection.
   */
  readonly pingMillis: number
  /** Calls `onTimer` after this time in ms. The returned function cancels the call. */
  readonly after: (millis: number, timed: { onTimer(): void }) => () => void
}

interface Shared<S> {
  readonly options: WebSocketOptions
  readonly inner: TcpHandlers<S>
  /**
   * Number of sockets that have got their last response and wait for their client to close. Above `lingeringAtATime`,
   * sockets are closed at once.
   */
  lingering: number
}

export const lingeringAtATime = 64
/** A client that does not close its socket after the last response is disconnected after this time, in ms. */
const lingerMillis = 5_000

/**
 * Up to this size a write is copied behind its frame header, to need only one system call. For larger writes two calls
 * are cheaper.
 */
const copiedUpTo = 32_768
/** All connections share this buffer, because `write` uses its bytes before it returns. */
const scratch = Buffer.allocUnsafeSlow(longestFrameHeader + copiedUpTo)
const nothing = Buffer.alloc(0)

export class WebSocketSocket<S> extends WrappedSocket {
  private readonly shared: Shared<S>
  private readonly state: S
  /** The start of an incomplete request. */
  private head: GrowingBytes | undefined = undefined
  private frames: FrameDecoder | undefined = undefined
  /** The address of a client behind a proxy. */
  private clientAddress: string | undefined = undefined
  /** After this is true, nothing is sent and received bytes are ignored. */
  private ending = false
  private isCloseReported = false
  /** Cancels the timer of the next Ping, or of the wait for the client to close. */
  private stopTimer: (() => void) | undefined = undefined
  private isLingering = false
  /** True if nothing was sent since the timer was set. */
  private isSilent = false

  constructor(raw: TcpSocket, shared: Shared<S>) {
    super(raw)
    this.shared = shared
    this.state = shared.inner.open(this)
  }

  override get remoteAddress(): string {
    return this.clientAddress ?? this.raw.remoteAddress
  }

  override get remotePort(): number {
    return this.clientAddress === undefined ? this.raw.remotePort : 0
  }

  get onlyTenant(): string | undefined {
    return this.raw.onlyTenant
  }

  get peerCertificate(): PeerCertificate | undefined {
    return this.raw.peerCertificate
  }

  override write(buffer: Buffer, start: number, end: number, tailBytes?: number): boolean {
    const length = end - start
    if (this.ending || length <= 0 || this.frames === undefined) return this.raw.bufferedBytes === 0
    this.isSilent = false
    if (length <= copiedUpTo) {
      buffer.copy(scratch, longestFrameHeader, start, end)
      const from = putHeaderBefore(scratch, longestFrameHeader, length)
      const to = longestFrameHeader + length
      // The header belongs to the first packet.
      return this.raw.write(scratch, from, to, tailBytes === length ? to - from : tailBytes)
    }
    this.raw.write(scratch, putHeaderBefore(scratch, longestFrameHeader, length), longestFrameHeader)
    return this.raw.write(buffer, start, end, tailBytes)
  }

  override end(): void {
    if (this.ending) return
    this.sayLast(this.frames === undefined ? unfinished.response : closeFrame(CloseCode.Normal))
  }

  override destroy(): void {
    this.ending = true
    this.raw.destroy()
  }

  // --- what the platform calls -------------------------------------------------------------------------------------

  data(chunk: Buffer): void {
    if (this.ending) return
    if (this.frames !== undefined) return this.onFrames(this.frames, chunk)
    this.onHead(this.head ??= new GrowingBytes(), chunk)
  }

  drain(): void {
    if (this.isCloseReported) return
    if (this.frames?.ping !== undefined && !this.ending) this.pong(this.frames)
    this.shared.inner.drain(this.state)
  }

  close(error: string | undefined): void {
    this.ending = true
    this.stopTimer?.()
    this.stopTimer = undefined
    if (this.isLingering) this.shared.lingering--
    this.isLingering = false
    this.reportClose(error)
  }

  onTimer(): void {
    if (this.isLingering) return this.raw.destroy()
    if (this.ending) return
    // No Ping is added while the client has not read the earlier bytes.
    if (this.isSilent && this.raw.bufferedBytes === 0) this.raw.write(pingFrame, 0, pingFrame.length)
    this.awaitSilence()
  }

  // --- inside ------------------------------------------------------------------------------------------------------

  private onHead(head: GrowingBytes, chunk: Buffer): void {
    const { maxHeaderSize, rules } = this.shared.options
    const before = head.length
    const wrong = before === 0 ? notHttp(chunk[0] ?? 0, rules.paths) : undefined
    if (wrong !== undefined) return this.refuse(wrong)
    head.append(chunk)
    const { bytes } = head
    const end = endOfHead(bytes, before)
    if (end > maxHeaderSize || end === 0 && bytes.length >= maxHeaderSize) {
      return this.refuse(headTooLarge(maxHeaderSize))
    }
    if (end > 0) this.onRequest(bytes.subarray(0, end), bytes.subarray(end))
  }

  private onRequest(head: Buffer, rest: Buffer): void {
    const { options } = this.shared
    const { peerCertificate, remoteAddress } = this.raw
    const result = checkUpgrade(head, options.rules, { remoteAddress, hasCertificate: peerCertificate !== undefined })
    if (result._tag === "Refused") return this.refuse({ ...result, isHttpCheck: isHttpCheck(head) })
    this.head = undefined
    this.frames = new FrameDecoder(options.maxMessageSize)
    this.clientAddress = result.address
    if (result.address === unknownAddress) options.onUntrustedProxy()
    this.raw.write(result.response, 0, result.response.length)
    this.awaitSilence()
    if (rest.length > 0) this.onFrames(this.frames, rest)
  }

  /** Checks twice in each `pingMillis`, so that the connection is never silent for longer. */
  private awaitSilence(): void {
    const { after, pingMillis } = this.shared.options
    if (pingMillis === 0) return
    this.isSilent = true
    this.stopTimer = after(pingMillis / 2, this)
  }

  private onFrames(frames: FrameDecoder, chunk: Buffer): void {
    const payload = frames.decode(chunk)
    // [MQTT-6.0.0-2] [MQTT5-6.0.0-2] A frame may have several packets or parts of them.
    if (payload.length > 0) this.shared.inner.data(this.state, payload)
    if (this.ending) return
    // Only the last Ping gets a response (RFC 6455 section 5.5.3), and only while the client reads. So Pongs cannot
    // pile up.
    if (frames.ping !== undefined && this.raw.bufferedBytes === 0) this.pong(frames)
    const { end } = frames
    if (end === undefined) return
    if (end.error !== undefined) this.shared.options.onError(end.code, end.error, this)
    this.finish(closeFrame(end.code, end.error), end.error)
  }

  private pong(frames: FrameDecoder): void {
    const frame = pongFrame(frames.ping ?? nothing)
    frames.ping = undefined
    this.raw.write(frame, 0, frame.length)
  }

  private refuse(refused: Refused): void {
    this.head = undefined
    this.shared.options.onRefused(refused, this)
    this.finish(refused.response, refused.reason)
  }

  /** Sends the last bytes and half-closes the connection. */
  private sayLast(bytes: Buffer): void {
    this.ending = true
    this.raw.write(bytes, 0, bytes.length)
    this.raw.end()
  }

  /**
   * Ends the connection from our side. The inner handlers get `close`, and the client has some seconds to read the
   * reason.
   */
  private finish(last: Buffer, error: string | undefined): void {
    this.sayLast(last)
    if (this.shared.lingering >= lingeringAtATime) this.raw.destroy()
    else {
      this.shared.lingering++
      this.isLingering = true
      this.stopTimer?.()
      this.stopTimer = this.shared.options.after(lingerMillis, this)
    }
    this.reportClose(error)
  }

  private reportClose(error: string | undefined): void {
    if (this.isCloseReported) return
    this.isCloseReported = true
    this.shared.inner.close(this.state, error)
  }
}

/** Returns the handlers for the platform. `inner` then gets the MQTT bytes. */
export const webSocketHandlers = <S>(
  options: WebSocketOptions,
  inner: TcpHandlers<S>
): TcpHandlers<WebSocketSocket<S>> => {
  const shared: Shared<S> = { options, inner, lingering: 0 }
  return {
    open: (socket) => new WebSocketSocket(socket, shared),
    data: (socket, chunk) => socket.data(chunk),
    drain: (socket) => socket.drain(),
    close: (socket, error) => socket.close(error)
  }
}
