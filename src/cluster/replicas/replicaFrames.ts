// Encodes changes of replicated keys for other nodes. Plain functions. A read beyond the end throws, which closes the
// link.
import type { Peer } from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import { bucketCount, type Timestamp } from "./Timestamps.ts"

export interface Change<A> extends Timestamp {
  readonly key: string
  /** Null if the key was deleted. */
  readonly content: A | null
}

/** Encodes the content of a key. `now` is in ms since 1970. Times are sent as the remaining time. */
export interface ContentCodec<A> {
  readonly write: (to: BodyWriter, content: A, now: number, peer?: Peer) => void
  readonly read: (from: BodyReader, now: number) => A
}

/** A frame is sent when it reaches this size. A larger change has its own frame. */
export const deltaBytes = 65_536

const body = new BodyWriter(deltaBytes)

/** Begins a frame with changes. */
export const beginChanges = (): BodyWriter => body.reset()

export const writeChange = <A>(
  to: BodyWriter,
  { content, key, node, time }: Change<A>,
  codec: ContentCodec<A>,
  now: number,
  peer?: Peer
): void => {
  to.uint64(time).text(node).text(key).uint8(content === null ? 0 : 1)
  if (content !== null) codec.write(to, content, now, peer)
}

export const readChanges = <A>(
  bytes: Buffer,
  codec: ContentCodec<A>,
  now: number,
  take: (change: Change<A>) => void
): void => {
  const from = new BodyReader(bytes)
  while (!from.atEnd) {
    const time = from.uint64()
    const node = from.text()
    const key = from.text()
    take({ key, time, node, content: from.uint8() === 0 ? null : codec.read(from, now) })
  }
}

export const writeDigest = (digest: Uint32Array): Uint8Array => {
  body.reset()
  for (const sum of digest) body.uint32(sum)
  return body.written()
}

/** Returns the buckets whose content differs on the other node. */
export const differingBuckets = (bytes: Buffer, digest: Uint32Array): ReadonlyArray<number> => {
  const from = new BodyReader(bytes)
  const differing: Array<number> = []
  for (let bucket = 0; bucket < bucketCount; bucket++) {
    const same = from.uint32() === digest[bucket * 2]
    if (from.uint32() !== digest[bucket * 2 + 1] || !same) differing.push(bucket)
  }
  return differing
}

/** Encodes the keys and timestamps of one bucket. */
export const writeBucket = (bucket: number, timestamps: Iterable<readonly [string, Timestamp]>): Uint8Array => {
  body.reset().uint8(bucket)
  for (const [key, { node, time }] of timestamps) body.text(key).uint64(time).text(node)
  return body.written()
}

export const readBucket = (
  bytes: Buffer
): { readonly bucket: number; readonly timestamps: ReadonlyMap<string, Timestamp> } => {
  const from = new BodyReader(bytes)
  const bucket = from.uint8()
  const timestamps = new Map<string, Timestamp>()
  while (!from.atEnd) {
    const key = from.text()
    timestamps.set(key, { time: from.uint64(), node: from.text() })
  }
  return { bucket, timestamps }
}
