// The frames and records of gaps. A gap stands for messages that a session may have missed while it moved, because
// neither its former node nor its next one could reach their origin. Plain functions. Invariant: for each node where
// the session has been, a gap says which messages of the origin the session got there.
import { Buffer } from "node:buffer"
import { createHash } from "node:crypto"
import { BodyReader } from "../BodyReader.ts"
import { BodyWriter } from "../BodyWriter.ts"
import type { Position } from "./Entry.ts"

/** On `node`, the session got the messages of the origin after position `after`, up to and including `until`. */
export interface Stay {
  readonly node: string
  readonly after: Position
  readonly until: Position
}

export interface Gap {
  /** The node with the session chooses the id. The gap gets a new one when it changes. */
  readonly id: string
  /** The node whose messages are missing. */
  readonly origin: string
  readonly clientId: string
  /** The last one is the present node. */
  readonly stays: ReadonlyArray<Stay>
}

/** Sent by the node that a session leaves. It says for each origin which messages the session has got so far. */
export interface SeenBefore {
  readonly clientId: string
  readonly origins: ReadonlyMap<string, ReadonlyArray<Stay>>
}

/** Returns a key that is the same for all sessions with the same stays. Messages for these sessions carry it. */
export const gapKey = (stays: ReadonlyArray<Stay>): string =>
  `$gap/${createHash("sha256").update(JSON.stringify(stays)).digest("base64url").slice(0, 20)}`

export const forever: Position = { epoch: Number.MAX_SAFE_INTEGER, sequence: 0 }

/** A gap has at most this many stays. The oldest ones are dropped. */
export const mostStays = 16

const body = new BodyWriter(4096)

const writeStays = (stays: ReadonlyArray<Stay>): void => {
  body.uint16(stays.length)
  for (const { after, node, until } of stays) {
    body.text(node).uint64(after.epoch).uint64(after.sequence).uint64(until.epoch).uint64(until.sequence)
  }
}

const readStays = (reader: BodyReader): ReadonlyArray<Stay> =>
  Array.from({ length: reader.uint16() }, () => ({
    node: reader.text(),
    after: { epoch: reader.uint64(), sequence: reader.uint64() },
    until: { epoch: reader.uint64(), sequence: reader.uint64() }
  }))

export const writeSeen = ({ clientId, origins }: SeenBefore): Uint8Array => {
  body.reset().text(clientId)
  for (const [origin, stays] of origins) {
    body.text(origin)
    writeStays(stays)
  }
  return body.written()
}

export const readSeen = (bytes: Buffer): SeenBefore => {
  const reader = new BodyReader(bytes)
  const clientId = reader.text()
  const origins = new Map<string, ReadonlyArray<Stay>>()
  while (!reader.atEnd) origins.set(reader.text(), readStays(reader))
  return { clientId, origins }
}

const framesOf = 32 * 1024

/** Writes as many gaps as fit into one frame, beginning at `from`. Returns the start of the next frame. */
export const writeGaps = (
  gaps: ReadonlyArray<Gap>,
  from: number
): { readonly bytes: Uint8Array; readonly next: number } => {
  body.reset()
  let next = from
  for (; next < gaps.length && body.length < framesOf; next++) {
    const gap = gaps[next]
    if (gap === undefined) continue
    body.text(gap.id).text(gap.clientId)
    writeStays(gap.stays)
  }
  return { bytes: body.written(), next }
}

export const readGaps = (bytes: Buffer, origin: string): ReadonlyArray<Gap> => {
  const reader = new BodyReader(bytes)
  const gaps: Array<Gap> = []
  while (!reader.atEnd) gaps.push({ id: reader.text(), origin, clientId: reader.text(), stays: readStays(reader) })
  return gaps
}

export const writeIds = (ids: ReadonlyArray<string>) => body.reset().texts(ids).written()

export const readIds = (bytes: Buffer) => new BodyReader(bytes).texts()

/** Records of the node that has the session. The key is the id of the gap. */
export const gapKind = "cluster_gap"
/**
 * The origin records the gaps that it has filled, so that it does not fill them again. The key consists of the
 * reporting node and the id of the gap.
 */
export const filledKind = "cluster_gap_filled"

export const gapValue = ({ clientId, origin, stays }: Gap): Uint8Array => {
  body.reset().text(origin).text(clientId)
  writeStays(stays)
  return body.written().slice()
}

/** Returns undefined if the record is damaged. */
export const gapOf = (id: string, value: Uint8Array): Gap | undefined => {
  try {
    const reader = new BodyReader(Buffer.from(value.buffer, value.byteOffset, value.byteLength))
    return { id, origin: reader.text(), clientId: reader.text(), stays: readStays(reader) }
  } catch {
    return undefined
  }
}
