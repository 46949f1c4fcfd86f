// The frames with which nodes send each other requests of the management API, and the answers. A request is one frame.
// An answer is a sequence of bytes, cut into pieces.
// Invariant: a reader ignores what follows the fields that it knows, so later versions can add fields.
import { BodyReader } from "../BodyReader.ts"
import { BodyWriter } from "../BodyWriter.ts"

export interface ApiRequest {
  readonly method: string
  /** With the query. */
  readonly path: string
  /** Empty without a body. */
  readonly contentType: string
  /** The wanted type of the answer. Empty for JSON. */
  readonly accept: string
  readonly body: Uint8Array
  /** The name of the caller, for the log. */
  readonly caller: string
  readonly role: string
}

export interface ApiAnswer {
  readonly status: number
  readonly headers: ReadonlyArray<readonly [name: string, value: string]>
  readonly body: Uint8Array
}

/** Every link accepts frames of 256 KiB (`cluster.max_frame`). */
export const mostRequestBytes = 200 * 1024
export const pieceBytes = 60 * 1024
const mostTextBytes = 0xffff

/** Each kind of request begins with its number and its time limit. */
export const withHead = (id: number, limitMillis: number, request: Uint8Array): Uint8Array =>
  new BodyWriter(request.length + 8).uint32(id).uint32(limitMillis).raw(request).written()

export const readHead = (
  frame: Buffer
): { readonly id: number; readonly limitMillis: number; readonly rest: Buffer } => {
  const reader = new BodyReader(frame)
  return { id: reader.uint32(), limitMillis: reader.uint32(), rest: frame.subarray(8) }
}

/** Returns undefined if the request is too long for a frame. */
export const writeRequest = (request: ApiRequest): Uint8Array | undefined => {
  const { accept, body, caller, contentType, method, path, role } = request
  const texts = [method, path, role, caller, contentType, accept]
  const sizes = texts.map((text) => Buffer.byteLength(text))
  const total = sizes.reduce((sum, size) => sum + size, body.length)
  if (total > mostRequestBytes || sizes.some((size) => size > mostTextBytes)) return undefined
  return new BodyWriter().texts(texts).data(body).written()
}

export const readRequest = (bytes: Buffer): ApiRequest => {
  const reader = new BodyReader(bytes)
  const [method, path, role, caller, contentType, accept] = [
    reader.text(),
    reader.text(),
    reader.text(),
    reader.text(),
    reader.text(),
    reader.text()
  ]
  return { method, path, role, caller, contentType, accept, body: reader.data() }
}

export const writeAnswer = ({ body, headers, status }: ApiAnswer): Uint8Array => {
  const fitting = headers.filter(([name, value]) => Buffer.byteLength(name + value) <= mostTextBytes)
  return new BodyWriter(body.length + 1024).uint16(status).uint16(fitting.length).texts(fitting.flat()).raw(body)
    .written()
}

/** `bytes` are all pieces of the answer. */
export const readAnswer = (bytes: Buffer): ApiAnswer => {
  const reader = new BodyReader(bytes)
  const status = reader.uint16()
  const headers = Array.from({ length: reader.uint16() }, () => [reader.text(), reader.text()] as const)
  return { status, headers, body: reader.take(reader.left) }
}

const lastPiece = 1

export const writePiece = (id: number, isLast: boolean, bytes: Uint8Array): Uint8Array =>
  new BodyWriter(bytes.length + 8).uint32(id).uint8(isLast ? lastPiece : 0).raw(bytes).written()

/** The bytes are a copy. */
export const readPiece = (frame: Buffer): { readonly id: number; readonly isLast: boolean; readonly bytes: Buffer } => {
  const reader = new BodyReader(frame)
  const id = reader.uint32()
  const isLast = (reader.uint8() & lastPiece) !== 0
  return { id, isLast, bytes: Buffer.from(reader.take(reader.left)) }
}

export const writeCancel = (id: number): Uint8Array => new BodyWriter(4).uint32(id).written()

export const readCancel = (frame: Buffer): number => new BodyReader(frame).uint32()
