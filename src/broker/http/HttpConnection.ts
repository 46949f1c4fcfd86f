// One HTTP/1 connection: reads requests, one after the other, and writes their responses. HttpServer.ts makes one for
// each socket.
// Invariant: the next request is not read before the response to the present one is written. So a client that does not
// read its responses fills only the kernel's buffers (backpressure).
import { endOfHead } from "../../base/platform/httpHead.ts"
import type { TcpSocket } from "../../base/platform/Tcp.ts"
import { GrowingBytes } from "../../base/std/GrowingBytes.ts"
import { deadlineAfter, millisAtMinimumRate, minimumBytesPerSecond } from "../../base/std/progress.ts"
import { type HttpRequest, parseRequest } from "./parseRequest.ts"
import { type Upgraded, upgradeOf } from "./Upgrade.ts"

/** They protect the broker from clients that send much, or slowly, or nothing. */
export interface HttpLimits {
  /** True if no setting changes these limits. A refusal then names none. */
  readonly isFixed?: boolean
  readonly maxConnections: number
  /** Requests that are served at the same time. A streamed response stops counting when its stream begins. */
  readonly maxRequests: number
  readonly maxHeaderBytes: number
  /** Size limit of one body. */
  readonly maxBodyBytes: number
  /** A POST to one of these targets, also with a query, may have a larger body. */
  readonly largeBodies?: { readonly targets: ReadonlyArray<string>; readonly maxBytes: number }
  /** Size limit of the bodies of all requests together. */
  readonly maxBodyMemoryBytes: number
  /** Time limit for the client to send the head of a request, and for a pause in its body. */
  readonly requestMillis: number
  /** Time without a request after which a connection is closed. */
  readonly idleMillis: number
  /** Time limit for a client that does not read its response. */
  readonly sendMillis: number
  /** Time limit for a client that does not close its side of the connection. */
  readonly closeMillis: number
}

/** Describes a request that is refused before it reaches its handler. The reason goes to the client and to the log. */
export interface HttpError {
  readonly status: number
  readonly reason: string
  /** The setting whose limit was reached, such as "http.max_body". */
  readonly limit?: string | undefined
  /** The principal that has used its share of the limit. Only the log names it. */
  readonly principal?: string | undefined
}

export interface ConnectionHost {
  readonly limits: HttpLimits
  /** Calls `onTimer` after this time in ms. The returned function cancels the call. */
  readonly after: (millis: number, connection: HttpConnection) => () => void
  readonly respond: (
    request: HttpRequest,
    body: Buffer,
    connection: HttpConnection,
    signal: AbortSignal
  ) => Promise<Response>
  /** True if the connection stays open after the response. */
  readonly keeps: (request: HttpRequest, connection: HttpConnection) => boolean
  readonly maxBodyBytesOf: (request: HttpRequest) => number
  /** The head of a request is there. Returns an error if there is no room for the request. */
  readonly begin: (request: HttpRequest, connection: HttpConnection) => HttpError | undefined
  /** Counts bytes of its body. Returns an error if there is no room for them. */
  readonly hold: (connection: HttpConnection, bytes: number) => HttpError | undefined
  /** The request is completed or given up. */
  readonly end: (connection: HttpConnection) => void
  readonly onRefused: (error: HttpError, socket: TcpSocket) => void
}

/** A connection waits for a request, or for the response to one. While it ends, it ignores all input. */
type State = "waiting" | "responding" | "ending"

const nothing = Buffer.alloc(0)
const continueResponse = Buffer.from("HTTP/1.1 100 Continue\r\n\r\n")

/** The time limit applies to each part of a response. At the minimum rate, a part takes a minute. */
const partBytes = 60 * minimumBytesPerSecond
/** On a slow link, the kernel holds about this much of a response. Closing the socket would discard it. */
const kernelBytes = 256 * 1024

const copiedBytes = 2048

const hasNoBody = ({ status }: Response): boolean => status === 204 || status === 304

export class HttpConnection {
  readonly socket: TcpSocket
  private readonly server: ConnectionHost
  private state: State = "waiting"
  /** Received bytes of an incomplete head or chunk, or of the next requests. */
  private input = new GrowingBytes()
  /** The number of bytes of `input` that were already searched for the end of the head. */
  private searched = 0
  /** True once the first byte of a request is there. */
  private hasBegun = false
  private request: HttpRequest | undefined
  private body: RequestBodyReader | undefined
  /** Ends the work on the present request if the client goes away. */
  private abort: AbortController | undefined
  private onDrained: (() => void) | undefined
  /** The owner of the socket after an upgrade. The state then stays "responding". */
  private upgraded: Upgraded | undefined
  private stopTimer: () => void
  /** The time of `performance.now` at which the present request is late. */
  private deadline = 0
  /** The timer is not moved for each chunk of a body, so it may end before the deadline. */
  private timerEnd = 0
  /** The bytes of the last response, up to `kernelBytes`. They may still be on their way. */
  private unreadBytes = 0

  constructor(socket: TcpSocket, server: ConnectionHost) {
    this.socket = socket
    this.server = server
    this.stopTimer = server.after(server.limits.requestMillis, this)
  }

  get isResponding(): boolean {
    return this.state === "responding"
  }

  /** False while the broker works for the client. */
  get waitsForClient(): boolean {
    return !this.isResponding || this.onDrained !== undefined
  }

  /** True if enough further requests wait. A client may send them faster than the broker responds. */
  private get isInputFull(): boolean {
    return this.isResponding && this.input.length > this.server.limits.maxHeaderBytes
  }

  onChunk(chunk: Buffer): void {
    if (this.state === "ending") return
    if (this.upgraded !== undefined) return this.upgraded.data(chunk)
    this.input.append(chunk)
    if (this.state === "waiting") this.read()
    if (this.isInputFull) this.socket.pause()
  }

  onDrain(): void {
    this.upgraded?.drain()
    const drained = this.onDrained
    this.onDrained = undefined
    drained?.()
  }

  onSocketClosed(): void {
    this.state = "ending"
    this.stopTimer()
    this.server.end(this)
    this.abort?.abort()
    this.upgraded?.close()
    this.upgraded = undefined
    this.onDrain()
  }

  /** The client took too long: to send a request, to read a response, or to close the connection. */
  onTimer(): void {
    if (this.state === "waiting" && this.hasBegun) {
      const earnedMillis = this.deadline - this.timerEnd
      this.timerEnd = this.deadline
      if (earnedMillis > 0) return this.setTimer(Math.ceil(earnedMillis))
      return this.refuse({
        status: 408,
        reason: "the request did not arrive in time",
        limit: "http.request_timeout"
      })
    }
    this.socket.destroy()
  }

  /** Responds with an error and closes the connection, because the start of the next request is not known. */
  refuse(error: HttpError): void {
    this.server.onRefused(error, this.socket)
    const response = errorResponse(this.server.limits.isFixed === true ? { ...error, limit: undefined } : error)
    this.socket.write(response, 0, response.length)
    this.close()
  }

  /** Closes the connection, because another client needs the memory of its body. */
  evict(error: HttpError): void {
    if (this.state === "waiting") return this.refuse(error)
    this.server.onRefused(error, this.socket)
    this.server.end(this)
    this.socket.destroy()
  }

  private read(): void {
    while (this.state === "waiting") {
      if (this.request === undefined && !this.readHead()) return
      if (this.body !== undefined && !this.body.isComplete && !this.readBody(this.body)) return
      this.respond()
    }
  }

  /** Returns false if the head is incomplete, or was refused. */
  private readHead(): boolean {
    const { maxHeaderBytes, requestMillis } = this.server.limits
    if (!this.hasBegun) {
      this.skipEmptyLines()
      const first = this.input.bytes[0]
      if (first === undefined) return false
      this.hasBegun = true
      this.deadline = this.timerEnd = performance.now() + requestMillis
      this.unreadBytes = 0
      this.setTimer(requestMillis)
      if (!isLetter(first)) return this.refused({ status: 400, reason: notHttp(first) })
    }
    const bytes = this.input.bytes
    const end = endOfHead(bytes, this.searched)
    this.searched = bytes.length
    if (Math.max(end, end === 0 ? bytes.length : 0) > maxHeaderBytes) {
      const reason = `the head of the request has more than ${maxHeaderBytes} bytes`
      return this.refused({ status: 431, reason, limit: "http.max_header" })
    }
    if (end === 0) return false
    const request = parseRequest(bytes.subarray(0, end))
    if (request === undefined) return this.refused({ status: 400, reason: "the head of the request is not valid HTTP" })
    // [RFC9112-3.2]
    if (request.version === "1.1" && request.headers.get("host")?.length !== 1) {
      return this.refused({ status: 400, reason: "the request must have one Host header" })
    }
    const body = RequestBodyReader.of(request, this.server.maxBodyBytesOf(request))
    if (body !== undefined && !(body instanceof RequestBodyReader)) return this.refused(body)
    const error = this.server.begin(request, this)
    if (error !== undefined) return this.refused(error)
    this.skip(bytes, end)
    this.request = request
    this.body = body
    if (body !== undefined && request.version === "1.1" && request.header("expect")?.toLowerCase() === "100-continue") {
      this.socket.write(continueResponse, 0, continueResponse.length)
    }
    return true
  }

  private refused(error: HttpError): false {
    this.refuse(error)
    return false
  }

  /** [RFC9112-2.2] Empty lines before a request are allowed. */
  private skipEmptyLines(): void {
    const { bytes } = this.input
    let count = 0
    while (bytes[count] === 0x0d || bytes[count] === 0x0a) count++
    if (count > 0) this.skip(bytes, count)
  }

  /** Returns false if the body is incomplete, or was refused. */
  private readBody(body: RequestBodyReader): boolean {
    const bytes = this.input.bytes
    const before = body.length
    const taken = body.take(bytes)
    if (typeof taken !== "number") return this.refused(taken)
    const error = this.server.hold(this, body.length - before)
    if (error !== undefined) return this.refused(error)
    this.deadline = deadlineAfter(taken, this.deadline, performance.now(), this.server.limits.requestMillis)
    this.skip(bytes, taken)
    return body.isComplete
  }

  private skip(bytes: Buffer, count: number): void {
    this.input = new GrowingBytes()
    this.searched = 0
    if (count === bytes.length) return
    const rest = bytes.subarray(count)
    // A few bytes must not keep a large chunk in memory.
    this.input.append(rest.length <= copiedBytes && count > copiedBytes ? Buffer.from(rest) : rest)
  }

  private respond(): void {
    const { body, request } = this
    if (request === undefined) return
    this.state = "responding"
    this.request = this.body = undefined
    this.hasBegun = false
    this.stopTimer()
    this.abort = new AbortController()
    const signal = this.abort.signal
    const pending = this.server.respond(request, body?.body ?? nothing, this, signal)
    void pending.then((response) => this.write(request, response, signal)).then(
      (isKept) => this.finish(isKept),
      // The client has gone, or the stream of the response has failed. An incomplete response must not look complete.
      () => this.socket.destroy()
    )
  }

  /** Returns true if the connection can take another request. */
  private async write(request: HttpRequest, response: Response, signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) {
      await response.body?.cancel()
      return false
    }
    const upgrade = upgradeOf(response)
    if (upgrade !== undefined) {
      // [RFC6455-4.1] A client sends nothing before it has the response.
      if (this.input.length === 0) this.upgraded = upgrade(this.socket)
      // The new owner may have closed the socket at once.
      if (this.isEnding) this.onSocketClosed()
      return false
    }
    const isKept = this.server.keeps(request, this) && response.headers.get("connection") !== "close"
    if (response.headers.get("transfer-encoding") === "chunked" && response.body !== null) {
      const isChunked = request.version === "1.1"
      if (request.method === "HEAD") {
        // A stream may never end, so it must not be read.
        await response.body.cancel()
        await this.send(responseHead(response, "none", isKept))
        return isKept
      }
      await this.send(responseHead(response, isChunked ? "chunked" : "until closed", isKept))
      await this.stream(response.body, isChunked, signal)
      return isKept && isChunked
    }
    const body = await response.bytes()
    const head = responseHead(response, hasNoBody(response) ? "none" : body.length, isKept)
    const isHeadOnly = request.method === "HEAD" || hasNoBody(response) || body.length === 0
    await this.send(isHeadOnly ? head : Buffer.concat([head, body]))
    return isKept
  }

  private async stream(body: ReadableStream<Uint8Array>, isChunked: boolean, signal: AbortSignal): Promise<void> {
    const reader = body.getReader()
    const cancel = () => void reader.cancel().catch(() => {})
    if (signal.aborted) return cancel()
    signal.addEventListener("abort", cancel)
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      if (part.value.length === 0) continue
      await this.send(
        isChunked
          ? Buffer.concat([Buffer.from(`${part.value.length.toString(16)}\r\n`), part.value, Buffer.from("\r\n")])
          : Buffer.from(part.value)
      )
    }
    if (isChunked && !signal.aborted) await this.send(Buffer.from("0\r\n\r\n"))
  }

  /** Waits until the kernel has taken the bytes, so that a slow client does not fill the memory. */
  private async send(bytes: Buffer): Promise<void> {
    this.unreadBytes = Math.min(this.unreadBytes + bytes.length, kernelBytes)
    for (let at = 0; at < bytes.length && !this.isEnding; at += partBytes) {
      if (this.socket.write(bytes, at, Math.min(at + partBytes, bytes.length))) continue
      this.setTimer(this.server.limits.sendMillis)
      await new Promise<void>((resolve) => this.onDrained = resolve)
      this.stopTimer()
    }
  }

  /** The state can change while a function waits, which the compiler does not know. */
  get isEnding(): boolean {
    return this.state === "ending"
  }

  private finish(isKept: boolean): void {
    this.abort = undefined
    if (this.state === "ending" || this.upgraded !== undefined) return
    this.server.end(this)
    if (!isKept) return this.close()
    this.state = "waiting"
    this.setTimer(Math.max(this.server.limits.idleMillis, millisAtMinimumRate(this.unreadBytes)))
    this.read()
    if (!this.isInputFull) this.socket.resume()
  }

  private close(): void {
    this.state = "ending"
    this.server.end(this)
    this.input = new GrowingBytes()
    this.request = this.body = undefined
    this.setTimer(Math.max(this.server.limits.closeMillis, millisAtMinimumRate(this.unreadBytes)))
    this.socket.end()
  }

  private setTimer(millis: number): void {
    this.stopTimer()
    this.stopTimer = this.server.after(millis, this)
  }
}

/** Requests begin with the name of a method. */
const isLetter = (byte: number): boolean => byte >= 0x41 && byte <= 0x5a

const notHttp = (first: number): string => {
  if (first === 0x16) return "this port speaks HTTP without TLS: use http:// instead of https://"
  if (first === 0x10) return "this port speaks HTTP, not MQTT: MQTT clients need the port of a listener in [listeners]"
  return "this port speaks HTTP"
}

const invalid = (reason: string): HttpError => ({ status: 400, reason })
const tooLarge = (maximum: number): HttpError => ({
  status: 413,
  reason: `the body has more than ${maximum} bytes`,
  limit: "http.max_body"
})

/** The size limits for the line before a chunk, and for all lines after the last chunk. */
const maximumLine = 1024

/**
 * Takes a body out of the received bytes: with Content-Length, or in chunks (RFC 9112 sections 6 and 7). Extensions of
 * chunks and trailers are not kept, and their size is limited too.
 * Invariant: it holds at most `maximum` bytes, and reads no byte of the next request.
 */
class RequestBodyReader {
  private readonly maximum: number
  private readonly isChunked: boolean
  /** Bytes that are missing in the body, or in the present chunk. */
  private missing: number
  /** The position in a chunked body: before a chunk, in one, at the line break after one, or after the last one. */
  private phase: "size" | "data" | "end" | "trailers"
  private trailerBytes = 0
  private extensionBytes = 0
  private readonly received = new GrowingBytes()
  isComplete = false

  private constructor(maximum: number, length: number | "chunked") {
    this.maximum = maximum
    this.isChunked = length === "chunked"
    this.missing = length === "chunked" ? 0 : length
    this.phase = length === "chunked" ? "size" : "data"
    this.isComplete = length === 0
  }

  /** Returns undefined for a request without a body. */
  static of(request: HttpRequest, maximum: number): RequestBodyReader | HttpError | undefined {
    const lengths = request.headers.get("content-length")
    const codings = request.header("transfer-encoding")
    if (codings !== undefined) {
      // Two different lengths would let a client hide a second request from a proxy.
      if (lengths !== undefined) return invalid("the request has both Content-Length and Transfer-Encoding")
      if (codings.toLowerCase() !== "chunked" || request.version === "1.0") {
        return { status: 501, reason: "the only supported Transfer-Encoding is chunked" }
      }
      return new RequestBodyReader(maximum, "chunked")
    }
    if (lengths === undefined) return undefined
    const [length = "", ...more] = lengths
    if (!/^\d{1,15}$/.test(length) || more.length > 0) return invalid("Content-Length must be one number")
    return Number(length) > maximum ? tooLarge(maximum) : new RequestBodyReader(maximum, Number(length))
  }

  /** Returns how many bytes belong to the body, or an error. Call it again with the remaining bytes and new ones. */
  take(input: Buffer): number | HttpError {
    if (!this.isChunked) return this.takeData(input, 0)
    let at = 0
    while (!this.isComplete) {
      if (this.phase === "data") {
        at += this.takeData(input, at)
        if (this.missing > 0) return at
        this.phase = "end"
        continue
      }
      const end = input.indexOf("\r\n", at, "latin1")
      if (end < 0) return input.length - at > maximumLine ? invalid("a line in the chunked body is too long") : at
      const line = input.toString("latin1", at, end)
      const error = this.takeLine(line)
      if (error !== undefined) return error
      at = end + 2
    }
    return at
  }

  get length(): number {
    return this.received.length
  }

  /** The bytes so far. */
  get body(): Buffer {
    return this.received.bytes
  }

  private takeData(input: Buffer, at: number): number {
    const taken = Math.min(this.missing, input.length - at)
    if (taken > 0) {
      const data = taken === input.length ? input : input.subarray(at, at + taken)
      // The first data stay where they are. A few bytes must not keep a large input in memory.
      this.received.append(this.length === 0 && this.isChunked ? Buffer.from(data) : data)
      this.missing -= taken
    }
    if (!this.isChunked && this.missing === 0) this.isComplete = true
    return taken
  }

  private takeLine(line: string): HttpError | undefined {
    if (line.length > maximumLine) return invalid("a line in the chunked body is too long")
    if (this.phase === "end") {
      if (line !== "") return invalid("a chunk is longer than its size")
      this.phase = "size"
      return undefined
    }
    if (this.phase === "trailers") {
      this.trailerBytes += line.length
      if (this.trailerBytes > maximumLine) return invalid("the chunked body has too many lines after its end")
      this.isComplete = line === ""
      return undefined
    }
    // Extensions after a semicolon are allowed and mean nothing here.
    const size = /^([\dA-Fa-f]{1,8})[ \t]*(?:;.*)?$/.exec(line)?.[1]
    if (size === undefined) return invalid("a chunk has no valid size")
    this.missing = Number.parseInt(size, 16)
    this.extensionBytes += line.length - size.length
    if (this.length + this.extensionBytes + this.missing > this.maximum) return tooLarge(this.maximum)
    this.phase = this.missing === 0 ? "trailers" : "data"
    return undefined
  }
}

/** How the client finds the end of the body: after this number of bytes, by chunks, or when the connection closes. */
type BodyLength = number | "chunked" | "until closed" | "none"

/** These headers belong to the connection, not to the handler. */
const ownHeaders: ReadonlySet<string> = new Set(["connection", "content-length", "date", "transfer-encoding"])

/** `node:http` takes a megabyte. A broker that only passes health checks does not load it. */
const reasonOf = (status: number): string =>
  status === 200 ? "OK" : process.getBuiltinModule("node:http").STATUS_CODES[status] ?? ""

const lineOf = (status: number): string => `HTTP/1.1 ${status} ${reasonOf(status)}\r\n`

const responseHead = (response: Response, length: BodyLength, isKept: boolean): Buffer => {
  let head = lineOf(response.status)
  for (const [name, value] of response.headers) {
    if (!ownHeaders.has(name)) head += `${name}: ${value}\r\n`
  }
  head += `date: ${new Date().toUTCString()}\r\n`
  if (typeof length === "number") head += `content-length: ${length}\r\n`
  if (length === "chunked") head += "transfer-encoding: chunked\r\n"
  head += `connection: ${isKept && length !== "until closed" ? "keep-alive" : "close"}\r\n\r\n`
  return Buffer.from(head, "latin1")
}

/** The whole response to a request that cannot be read. It contains nothing that the client sent. */
const errorResponse = ({ limit, reason, status }: HttpError): Buffer => {
  const message = limit === undefined ? reason : `${reason} (${limit})`
  const body = `${JSON.stringify({ _tag: "HttpFault", message })}\n`
  return Buffer.from(
    `${lineOf(status)}content-type: application/json\r\ncontent-length: ${Buffer.byteLength(body)}\r\n` +
      `${status === 503 ? "retry-after: 1\r\n" : ""}connection: close\r\n\r\n${body}`
  )
}
