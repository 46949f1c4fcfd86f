// Takes the body of an HTTP/1 request out of the received bytes: with Content-Length, or in chunks (RFC 9112 sections 6
// and 7). Plain state of one HttpConnection.
// Invariant: it holds at most `maximum` bytes, and reads no byte of the next request. Extensions of chunks and trailers
// are not kept, and their size is limited too.
import { GrowingBytes } from "../std/GrowingBytes.ts"
import type { HttpError } from "./HttpError.ts"
import type { HttpRequest } from "./parseRequest.ts"

const invalid = (reason: string): HttpError => ({ status: 400, reason })
const tooLarge = (maximum: number): HttpError => ({
  status: 413,
  reason: `the body has more than ${maximum} bytes`,
  limit: "http.max_body"
})

/** The size limits for the line before a chunk, and for all lines after the last chunk. */
const maximumLine = 1024

export class RequestBodyReader {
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
      const data = input.subarray(at, at + taken)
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
