// Declares a kind of request between nodes: its name, its encoding and its limits. PeerRequests.ts sends and serves it.
// A released name keeps its meaning. Its request and its response may only gain fields. The layouts of the frames are
// released too. A new kind of request needs no new frame, because it has a name.
import { FrameKind } from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import * as Layout from "../Layout.ts"

export interface Codec<Value, Written = Uint8Array> {
  /** The bytes may be sent later, so they must not change. */
  readonly write: (value: Value) => Written
  /** May keep the bytes. An exception closes the link. */
  readonly read: (bytes: Buffer) => Value
}

export interface RequestKind<Request, Response> {
  readonly name: string
  /** Only the oldest kinds have frames of their own. */
  readonly frames: RequestFrames
  /** `write` returns undefined for a request that is too long. */
  readonly request: Codec<Request, Uint8Array | undefined>
  readonly response: Codec<Response>
  /** The time for the response, unless the caller names another. */
  readonly limitMillis: number
  /** The limit grows by at most this while a slow link is behind. Lower it if a client does better without a response. */
  readonly maxDelayMillis: number
  /** The limit counts from the peer's last response to an echo, and grows by `maxDelayMillis` at most. */
  readonly waitsWhileAlive: boolean
  /** Requests of this node that wait for other nodes. */
  readonly maxOpen: number
  /** Requests of one other node that this node serves at the same time. */
  readonly maxForPeer: number
  /** The longest request or response. */
  readonly maxBytes: number
  /** Request and response are one short frame each. They leave at once, also on a congested link. */
  readonly isUrgent: boolean
  /** Turns an error into a response, for frames that cannot carry errors. */
  readonly refusal?: (error: "busy" | "failed", reason: string) => Response
}

/** By default, both directions are JSON. */
export const requestKind = <Request, Response>(
  name: string,
  options: Partial<Omit<RequestKind<Request, Response>, "name">> = {}
): RequestKind<Request, Response> => ({
  name,
  frames: namedFrames,
  request: json(),
  response: json(),
  limitMillis: 5_000,
  maxDelayMillis: Infinity,
  waitsWhileAlive: false,
  maxOpen: 1_024,
  maxForPeer: 1_024,
  // This is enough for one message of the largest size that MQTT allows.
  maxBytes: 257 * 1024 * 1024,
  isUrgent: false,
  ...options
})

const json = <Value>(): Codec<Value> => ({
  write: (value) => Buffer.from(JSON.stringify(value) ?? ""),
  read: (bytes) => bytes.length === 0 ? undefined : JSON.parse(bytes.toString())
})

// --- frames: each begins with the number of its request --------------------------------------------------------------

export const ApiRequest = Layout.struct({
  method: Layout.text,
  /** With the query. */
  path: Layout.text,
  role: Layout.text,
  /** The name of the principal, for the log. */
  principal: Layout.text,
  /** Empty without a body. */
  contentType: Layout.text,
  /** The wanted type of the response. Empty for JSON. */
  accept: Layout.text,
  body: Layout.data
})
export type ApiRequest = Layout.Type<typeof ApiRequest>

export interface ApiResponse {
  readonly status: number
  readonly headers: ReadonlyArray<readonly [name: string, value: string]>
  readonly body: Uint8Array
}

/** Every link accepts frames of 256 KiB (`cluster.max_frame`). */
export const maxRequestBytes = 200 * 1024
export const pieceBytes = 60 * 1024

/** The fields between the number and the bytes, in this order. */
export interface PieceLayout {
  readonly kind: FrameKind
  readonly hasLimit?: true
  readonly hasName?: true
  /** The bytes may fill several frames. A flag marks the last one. */
  readonly hasPieces?: true
}

export interface RequestFrames {
  readonly request: PieceLayout
  readonly response: PieceLayout
  readonly cancel?: PieceLayout
}

export interface Piece {
  readonly id: number
  readonly limitMillis: number
  readonly name: string
  readonly isLast: boolean
  readonly bytes: Uint8Array
}

export const namedFrames: RequestFrames = {
  request: { kind: FrameKind.Request, hasLimit: true, hasName: true, hasPieces: true },
  response: { kind: FrameKind.Response, hasPieces: true },
  cancel: { kind: FrameKind.RequestCancel }
}

/** The name is the error, and the bytes are its reason. */
export const errorLayout: PieceLayout = { kind: FrameKind.RequestError, hasName: true }

/** The request is one frame, and the response may be long. */
export const longFrames = (request: FrameKind, response: FrameKind, cancel: FrameKind): RequestFrames => ({
  request: { kind: request, hasLimit: true },
  response: { kind: response, hasPieces: true },
  cancel: { kind: cancel }
})

/** Request and response are one frame each. */
export const shortFrames = (request: FrameKind, response: FrameKind): RequestFrames => ({
  request: { kind: request },
  response: { kind: response }
})

const noBytes = new Uint8Array(0)
const lastPiece = 1
const writer = new BodyWriter()

/** The result is valid until the next call. */
export const writePiece = (layout: PieceLayout, piece: Partial<Piece> & Pick<Piece, "id">): Uint8Array => {
  const { bytes = noBytes, id, isLast = true, limitMillis = 0, name = "" } = piece
  writer.reset().uint32(id)
  if (layout.hasLimit) writer.uint32(Math.min(limitMillis, 0xffff_ffff))
  if (layout.hasName) writer.text(name)
  if (layout.hasPieces) writer.uint8(isLast ? lastPiece : 0)
  return writer.raw(bytes).written()
}

/** The bytes are a copy. */
export const readPiece = (layout: PieceLayout, frame: Buffer): Piece => {
  const reader = new BodyReader(frame)
  return {
    id: reader.uint32(),
    limitMillis: layout.hasLimit ? reader.uint32() : Infinity,
    name: layout.hasName ? reader.text() : "",
    isLast: !layout.hasPieces || (reader.uint8() & lastPiece) !== 0,
    bytes: Buffer.from(reader.take(reader.left))
  }
}
