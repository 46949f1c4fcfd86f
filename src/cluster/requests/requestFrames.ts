// The frames of requests between nodes and of their responses. Each frame begins with the number of its request.
// Invariant: the layouts are released. A new kind of request needs no new frame, because it has a name.
import { BodyReader } from "../BodyReader.ts"
import { BodyWriter } from "../BodyWriter.ts"
import { FrameKind } from "../Bus.ts"

export interface ApiRequest {
  readonly method: string
  /** With the query. */
  readonly path: string
  /** Empty without a body. */
  readonly contentType: string
  /** The wanted type of the response. Empty for JSON. */
  readonly accept: string
  readonly body: Uint8Array
  /** The name of the principal, for the log. */
  readonly principal: string
  readonly role: string
}

export interface ApiResponse {
  readonly status: number
  readonly headers: ReadonlyArray<readonly [name: string, value: string]>
  readonly body: Uint8Array
}

/** Every link accepts frames of 256 KiB (`cluster.max_frame`). */
export const mostRequestBytes = 200 * 1024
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

export const noBytes = new Uint8Array(0)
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
