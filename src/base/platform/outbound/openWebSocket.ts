// The client's side of a WebSocket, between the handlers of a TCP or TLS connection and those of `dial`. It asks for the
// WebSocket, then puts each write into masked frames and takes the MQTT bytes out of the frames of the remote broker.
// Invariant: either `failed` is called once, or `open` once and `close` once. The inner handlers get only MQTT bytes.
import { randomBytes } from "node:crypto"
import { copyBytes } from "../../std/copyBytes.ts"
import { GrowingBytes } from "../../std/GrowingBytes.ts"
import { acceptanceOf, endOfHead, hasToken, type HttpHeaders, parseHeaders } from "../httpHead.ts"
import { type TcpHandlers, type TcpSocket, WrappedSocket } from "../Tcp.ts"
import { closeFrame, pongFrame } from "../websocket/encodeFrame.ts"
import { CloseCode, FrameDecoder, type StreamEnd } from "../websocket/FrameDecoder.ts"
import type { DialFailure } from "./dialFailure.ts"
import { otherProtocol, portExpects, schemeAdvice } from "./otherProtocol.ts"

export interface WebSocketWish {
  /** For the header Host. */
  readonly host: string
  readonly path: string
  /** The time limit for the response. */
  readonly timeoutMillis: number
}

const longestHead = 16_384
/** A remote broker that does not close its socket after the last frame is disconnected after this time, in ms. */
const lingerMillis = 5_000

class ClientSocket<S> extends WrappedSocket {
  private readonly inner: TcpHandlers<S>
  private readonly onFailed: (failure: DialFailure) => void
  private readonly key = randomBytes(16).toString("base64")
  /** The response, as long as it is incomplete. */
  private head: GrowingBytes | undefined = new GrowingBytes()
  private readonly frames = new FrameDecoder(Number.MAX_SAFE_INTEGER, "server")
  private opened: { readonly state: S } | undefined = undefined
  /** After this is true, nothing is sent and received bytes are ignored. */
  private isEnding = false
  /** True after `failed` or `close`, or after the attempt was cancelled. */
  private isOver = false
  /** Ends the wait for the response, or for the remote broker to close. */
  private timer: ReturnType<typeof setTimeout>

  constructor(
    raw: TcpSocket,
    { host, path, timeoutMillis }: WebSocketWish,
    inner: TcpHandlers<S>,
    failed: (failure: DialFailure) => void
  ) {
    super(raw)
    this.inner = inner
    this.onFailed = failed
    this.timer = setTimeout(
      () => this.fail("ETIMEDOUT", "the remote broker does not respond to the WebSocket request"),
      timeoutMillis
    )
    const request = upgradeRequest(host, path, this.key)
    raw.write(request, 0, request.length)
  }

  override write(buffer: Buffer, start: number, end: number): boolean {
    if (this.isEnding || end <= start) return this.raw.bufferedBytes === 0
    let isSent = true
    for (let at = start; at < end; at += longestMasked) {
      const to = Math.min(end, at + longestMasked)
      isSent = this.raw.write(maskedBytes, putMasked(buffer, at, to), endOfMasked(to - at))
    }
    return isSent
  }

  override end(): void {
    if (!this.isEnding) this.sayLast(CloseCode.Normal)
  }

  override destroy(): void {
    this.isEnding = true
    this.raw.destroy()
  }

  cancel(): void {
    if (this.opened !== undefined || this.isOver) return
    this.isOver = true
    clearTimeout(this.timer)
    this.destroy()
  }

  // --- what the connection below calls -------------------------------------------------------------------------------

  data(chunk: Buffer): void {
    if (this.isEnding) return
    if (this.opened === undefined) this.onHead(chunk)
    else this.onFrames(this.opened.state, chunk)
  }

  drain(): void {
    if (this.opened === undefined || this.isOver) return
    if (this.frames.ping !== undefined && !this.isEnding) this.pong()
    this.inner.drain(this.opened.state)
  }

  close(error: string | undefined): void {
    this.isEnding = true
    clearTimeout(this.timer)
    if (this.opened === undefined) {
      this.fail("ECONNRESET", error ?? "the remote broker closes the connection without a response")
    } else this.reportClose(error)
  }

  // --- inside --------------------------------------------------------------------------------------------------------

  private onHead(chunk: Buffer): void {
    const head = this.head ??= new GrowingBytes()
    const before = head.length
    head.append(chunk)
    const { bytes } = head
    if (otherProtocol(bytes) === "TLS") return this.fail(invalidResponse, `${portExpects.TLS}. ${schemeAdvice.TLS}`)
    const end = endOfHead(bytes, before)
    if (end === 0 && bytes.length < longestHead) return
    const error = end === 0 ? notHttp : readUpgradeResponse(bytes.subarray(0, end), this.key)
    if (error !== undefined) return this.fail(error.code, error.reason)
    clearTimeout(this.timer)
    this.head = undefined
    const state = this.inner.open(this)
    this.opened = { state }
    if (bytes.length > end && !this.isEnding) this.onFrames(state, bytes.subarray(end))
  }

  private onFrames(state: S, chunk: Buffer): void {
    const { frames } = this
    const payload = frames.decode(chunk)
    if (payload.length > 0) this.inner.data(state, payload)
    if (this.isEnding) return
    // Only the last Ping gets a response, and only while the remote broker reads. So Pongs cannot pile up.
    if (frames.ping !== undefined && this.raw.bufferedBytes === 0) this.pong()
    if (frames.end === undefined) return
    this.sayLast(frames.end.code)
    this.timer = setTimeout(() => this.raw.destroy(), lingerMillis)
    this.reportClose(reasonOf(frames.end))
  }

  private pong(): void {
    const frame = maskedControl(pongFrame(this.frames.ping ?? Buffer.alloc(0)))
    this.frames.ping = undefined
    this.raw.write(frame, 0, frame.length)
  }

  private sayLast(code: number): void {
    this.isEnding = true
    const frame = maskedControl(closeFrame(code))
    this.raw.write(frame, 0, frame.length)
    this.raw.end()
  }

  private fail(code: string, reason: string): void {
    if (this.isOver) return
    this.isOver = true
    clearTimeout(this.timer)
    this.destroy()
    this.onFailed({ step: "websocket", code, reason })
  }

  private reportClose(error: string | undefined): void {
    if (this.isOver || this.opened === undefined) return
    this.isOver = true
    this.inner.close(this.opened.state, error)
  }
}

const reasonOf = ({ code, error, text = "" }: StreamEnd): string | undefined => {
  if (error !== undefined) return `the remote broker sent ${error}`
  if (code === CloseCode.Normal && text === "") return undefined
  return `the remote broker closed the WebSocket with code ${code}${text === "" ? "" : `: ${text}`}`
}

/** Returns the handlers for the connection below. `cancel` does nothing once the WebSocket is open. */
export const openWebSocket = <S>(
  wish: WebSocketWish,
  inner: TcpHandlers<S>,
  failed: (failure: DialFailure) => void
): { readonly handlers: TcpHandlers<ClientSocket<S>>; readonly cancel: () => void } => {
  let socket: ClientSocket<S> | undefined
  return {
    handlers: {
      open: (raw) => socket = new ClientSocket(raw, wish, inner, failed),
      data: (client, chunk) => client.data(chunk),
      drain: (client) => client.drain(),
      close: (client, error) => client.close(error)
    },
    cancel: () => socket?.cancel()
  }
}

// --- the opening handshake (RFC 6455 section 4.1) --------------------------------------------------------------------

const subprotocol = "mqtt"

/** `host` is a name or an IP address, with its port if that is not the usual one. `key` has 16 random bytes in base 64. */
const upgradeRequest = (host: string, path: string, key: string): Buffer =>
  Buffer.from(
    [
      `GET ${path} HTTP/1.1`,
      `Host: ${host}`,
      "Upgrade: websocket",
      "Connection: Upgrade",
      `Sec-WebSocket-Key: ${key}`,
      "Sec-WebSocket-Version: 13",
      // [MQTT-6.0.0-3] [MQTT5-6.0.0-3]
      `Sec-WebSocket-Protocol: ${subprotocol}`,
      "\r\n"
    ].join("\r\n"),
    "latin1"
  )

interface UpgradeError {
  /** The status of HTTP, such as "404", or `invalidResponse`. */
  readonly code: string
  readonly reason: string
}

const invalidResponse = "ERR_WEBSOCKET"
const notHttp: UpgradeError = { code: invalidResponse, reason: "the remote broker does not respond with HTTP" }

const shownBytes = 80

/** `head` is a response up to its empty line. Returns undefined if the WebSocket is open. */
const readUpgradeResponse = (head: Buffer, key: string): UpgradeError | undefined => {
  const end = head.indexOf("\r\n")
  const [, status, text = ""] = /^HTTP\/1\.1 (\d{3})(?: (.*))?$/.exec(head.toString("latin1", 0, end)) ?? []
  const headers = parseHeaders(head, end + 2)
  if (status === undefined || headers === undefined) return notHttp
  if (status !== "101") {
    const location = headers.get("location")?.[0]
    const elsewhere = location === undefined ? "" : `, which names ${location.slice(0, shownBytes)} instead`
    return {
      code: status,
      reason: `the remote broker responds with ${`${status} ${text}`.slice(0, shownBytes).trim()}${elsewhere}`
    }
  }
  const reason = wrongHeader(headers, key)
  return reason === undefined
    ? undefined
    : { code: invalidResponse, reason: `the response of the remote broker opens no WebSocket: ${reason}` }
}

const wrongHeader = (headers: HttpHeaders, key: string): string | undefined => {
  const header = (name: string): string | undefined => headers.get(name)?.join(", ")
  const has = (name: string, token: string) => hasToken(header(name), token)
  if (!has("upgrade", "websocket") || !has("connection", "upgrade")) return "it lacks the header Upgrade or Connection"
  if (header("sec-websocket-accept") !== acceptanceOf(key)) return "Sec-WebSocket-Accept is wrong"
  if (header("sec-websocket-extensions") !== undefined) return "it has an extension that was not offered"
  // Some servers accept the subprotocol but do not name it in their response.
  const chosen = header("sec-websocket-protocol")
  return chosen === undefined || chosen === subprotocol
    ? undefined
    : `its subprotocol is ${chosen.slice(0, shownBytes)}`
}

// --- the masked frames of a client (RFC 6455 section 5.3) ------------------------------------------------------------

/** Longer writes become several frames. They need more system calls, but no larger buffer. */
export const longestMasked = 65_532

/** The payload begins at a multiple of four bytes, directly behind the mask. */
const payloadAt = 12
const maskAt = payloadAt - 4
/** All connections share one buffer, because a socket uses or copies its bytes before `write` returns. */
const shared = new ArrayBuffer(payloadAt + longestMasked)
/** Has the bytes of the last frame. */
export const maskedBytes: Buffer = Buffer.from(shared)
const words = new Int32Array(shared)

/** Masks come from a strong source of random numbers, so a publisher cannot choose the bytes on the wire. */
const masks = new Int32Array(1024)
let usedMasks = masks.length
const nextMask = (): number => {
  if (usedMasks === masks.length) {
    crypto.getRandomValues(masks)
    usedMasks = 0
  }
  return masks[usedMasks++] as number
}

/**
 * Puts a frame with source[start..end) into `maskedBytes`, at most `longestMasked` bytes. It begins at the returned
 * position and ends at `endOfMasked`.
 */
export const putMasked = (source: Buffer, start: number, end: number, firstByte = 0x82): number => {
  const length = end - start
  const mask = nextMask()
  copyBytes(source, start, end, maskedBytes, payloadAt)
  words[maskAt / 4] = mask
  for (let at = payloadAt / 4, last = payloadAt + length + 3 >> 2; at < last; at++) {
    words[at] = words[at] as number ^ mask
  }
  if (length < 126) {
    maskedBytes[maskAt - 2] = firstByte
    maskedBytes[maskAt - 1] = 0x80 | length
    return maskAt - 2
  }
  maskedBytes[maskAt - 4] = firstByte
  maskedBytes[maskAt - 3] = 0x80 | 126
  maskedBytes[maskAt - 2] = length >>> 8
  maskedBytes[maskAt - 1] = length & 0xff
  return maskAt - 4
}

export const endOfMasked = (length: number): number => payloadAt + length

/** Masks a control frame of encodeFrame.ts, so that a client may send it. */
export const maskedControl = (frame: Buffer): Buffer => {
  const start = putMasked(frame, 2, frame.length, frame[0])
  return Buffer.from(maskedBytes.subarray(start, endOfMasked(frame.length - 2)))
}
