// The rows in a node's set of routes: their keys, states and digest, and the frames in which RouteExchange.ts sends
// them. A row is a filter with normal subscriptions, or a shared group of a filter. State 0 means that there is no such
// row.
// Invariant: equal sets have equal digests on every node.
import { Buffer } from "node:buffer"
import * as Layout from "../Layout.ts"

export const isGroupKey = (key: string): boolean => key.startsWith("$share/") || key.startsWith("$queue/")

const most = 0x7fff
/** A count from here on may stand for a larger one. */
export const inexactCount = 16

/**
 * Numbers up to 16 are exact, larger ones keep only their upper four bits. So a group with thousands of members is not
 * announced again for each member that joins or leaves.
 */
const rounded = (count: number): number => {
  if (count <= inexactCount) return count
  const step = 2 ** (Math.floor(Math.log2(count)) - 3)
  return Math.min(most, count - count % step)
}

/** The state of a group has the number of connected members and of all members. */
export const groupState = (connected: number, all: number): number => rounded(connected) * 0x8000 + rounded(all)
export const connectedOf = (state: number): number => (state >>> 15) & most
export const membersOf = (state: number): number => state & most

/** This bit in the state of a group says that its queue on that node has a backlog (`Queue.isBacklog`). */
export const backlogBit = 1 << 30

/** The sum of the hashes of all rows, in two halves. It does not depend on their order, and each change updates it. */
export class Digest {
  a = 0
  b = 0

  add(key: string, state: number): void {
    if (state !== 0) this.change(key, state, 1)
  }

  subtract(key: string, state: number): void {
    if (state !== 0) this.change(key, state, -1)
  }

  equals(other: { readonly a: number; readonly b: number }): boolean {
    return this.a === other.a && this.b === other.b
  }

  private change(key: string, state: number, sign: 1 | -1): void {
    let a = state | 0
    let b = ~state
    for (let index = 0; index < key.length; index++) {
      const unit = key.charCodeAt(index)
      a = Math.imul(a ^ unit, 0x01000193)
      b = Math.imul(b ^ unit, 0x5bd1e995)
      b ^= b >>> 13
    }
    a = Math.imul(a ^ (a >>> 15), 0x85ebca6b)
    b = Math.imul(b ^ (b >>> 15), 0xc2b2ae35)
    this.a = (this.a + sign * (a ^ (a >>> 13))) >>> 0
    this.b = (this.b + sign * (b ^ (b >>> 16))) >>> 0
  }
}

// --- frames: big-endian, and checked although each peer has proved that it knows the secret --------------------------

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
