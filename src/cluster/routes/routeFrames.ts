// The bodies of the frames of RouteExchange.ts: the rows of a set, its version and its digest. Big-endian. Plain code.
// Received bodies are checked, although each peer has proved that it knows the secret. Invariant: a body with rows is
// at most about `frameBytes` long.
import { Buffer } from "node:buffer"
import * as Layout from "../Layout.ts"

/** A set that needs more is sent in several frames. */
export const frameBytes = 200 * 1024

/** Thrown for a body that no version of this broker would send. */
export class FrameMalformed extends Error {
  constructor(what: string) {
    super(`a frame of the cluster that is not well formed: ${what}`)
  }
}

/**
 * Identifies a state of a set: `epoch` stands for the start of the node, and `version` is the number of changes since
 * then.
 */
export interface SetVersion {
  readonly epoch: number
  readonly version: number
}

const versionFields = { epoch: Layout.float64, version: Layout.float64 }

const withSize = <A>(size: number, what: string, layout: Layout.Layout<A>) =>
  Layout.make((from) => {
    if (from.left < size) throw new FrameMalformed(what)
    return layout.readFrom(from)
  }, layout.writeTo)

export const RoutesDigest = withSize(
  28,
  "a digest",
  Layout.struct({ ...versionFields, a: Layout.uint32, b: Layout.uint32, rows: Layout.uint32 })
)

/** Requests all changes after this version. Version -1 requests the complete set. */
export const RoutesRequest = withSize(16, "a request for routes", Layout.struct(versionFields))

/**
 * The head of RoutesDelta and RoutesWhole. The rows change the set from version `from` to version `to`. In a part of a
 * complete set, `from` is the position of the part in the set.
 */
export interface RowsHead {
  readonly epoch: number
  readonly from: number
  readonly to: number
  readonly last: boolean
}

const headBytes = 25

/** Writes the rows of one frame, one by one. */
export class RowsWriter {
  private buffer = Buffer.allocUnsafe(4096)
  private end = headBytes
  rows = 0

  get isFull(): boolean {
    return this.end >= frameBytes
  }

  add(key: string, state: number): void {
    const needed = this.end + 6 + key.length * 3
    if (needed > this.buffer.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, this.buffer.length * 2))
      this.buffer.copy(larger, 0, 0, this.end)
      this.buffer = larger
    }
    const length = this.buffer.write(key, this.end + 6, "utf8")
    this.buffer.writeUInt32BE(state, this.end)
    this.buffer.writeUInt16BE(length, this.end + 4)
    this.end += 6 + length
    this.rows++
  }

  /** Returns the frame and begins a new one. The returned bytes are valid until the next `add`. */
  take({ epoch, from, last, to }: RowsHead): Buffer {
    const { buffer, end } = this
    buffer.writeDoubleBE(epoch, 0)
    buffer.writeDoubleBE(from, 8)
    buffer.writeDoubleBE(to, 16)
    buffer[24] = last ? 1 : 0
    this.end = headBytes
    this.rows = 0
    return buffer.subarray(0, end)
  }
}

export const readRowsHead = (body: Buffer): RowsHead => {
  if (body.length < headBytes) throw new FrameMalformed("routes")
  return {
    epoch: body.readDoubleBE(0),
    from: body.readDoubleBE(8),
    to: body.readDoubleBE(16),
    last: body[24] === 1
  }
}

export const readRows = (body: Buffer, row: (key: string, state: number) => void): void => {
  let at = headBytes
  while (at < body.length) {
    if (at + 6 > body.length) throw new FrameMalformed("a route")
    const state = body.readUInt32BE(at)
    const start = at + 6
    at = start + body.readUInt16BE(at + 4)
    if (at > body.length || at === start) throw new FrameMalformed("a route")
    row(body.toString("utf8", start, at), state)
  }
}
