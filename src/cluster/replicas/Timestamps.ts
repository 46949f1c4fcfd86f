// The last-writer-wins timestamp of each replicated key, and the tombstones. Each bucket of keys has a checksum, so
// anti-entropy can compare all data of two nodes with 2 KB. Plain class.
// Invariant: the digest of a bucket covers exactly its keys.
import { fnv1a, fnvBasis, mixed } from "../../base/std/hash.ts"
import { Signal } from "../../base/std/hooks.ts"

/** When a key was last changed (HybridClock), and on which node. */
export interface Timestamp {
  readonly time: number
  readonly node: string
}

/** Last writer wins. If the times are equal, the greater node name wins. */
export const winsOver = ({ node, time }: Timestamp, other: Timestamp | undefined): boolean =>
  other === undefined || time > other.time || (time === other.time && node > other.node)

export const bucketCount = 256

interface Held extends Timestamp {
  readonly deleted: boolean
}

export class Timestamps {
  private readonly byKey: ReadonlyArray<Map<string, Held>> = Array.from({ length: bucketCount }, () => new Map())
  /** Two numbers for each bucket. */
  readonly digest = new Uint32Array(bucketCount * 2)
  /** True for the keys whose tombstones do not expire. */
  readonly isPermanent: (key: string) => boolean
  readonly tombstones = { expiring: 0, permanent: 0 }
  /** Called with the time of a new tombstone, and with undefined when it is gone. */
  readonly onTombstone = new Signal<[key: string, time: number | undefined]>()

  constructor(isPermanent: Timestamps["isPermanent"] = () => false) {
    this.isPermanent = isPermanent
  }

  get(key: string): Held | undefined {
    return this.byKey[bucketOf(key)]?.get(key)
  }

  set(key: string, timestamp: Timestamp, deleted: boolean): void {
    this.remove(key)
    const bucket = bucketOf(key)
    this.byKey[bucket]?.set(key, { time: timestamp.time, node: timestamp.node, deleted })
    this.count(bucket, key, timestamp)
    if (!deleted) return
    this.onTombstone.emit(key, timestamp.time)
    this.tombstones[this.isPermanent(key) ? "permanent" : "expiring"]++
  }

  /** Removes a key, such as an old tombstone that all nodes know. */
  remove(key: string): void {
    const bucket = bucketOf(key)
    const held = this.byKey[bucket]?.get(key)
    if (held === undefined) return
    this.byKey[bucket]?.delete(key)
    // The checksum uses exclusive or, so adding the same value again removes it.
    this.count(bucket, key, held)
    if (!held.deleted) return
    this.onTombstone.emit(key, undefined)
    this.tombstones[this.isPermanent(key) ? "permanent" : "expiring"]--
  }

  bucket(bucket: number): IterableIterator<[string, Held]> {
    return (this.byKey[bucket] ?? new Map<string, Held>()).entries()
  }

  *[Symbol.iterator](): Iterator<[string, Held]> {
    for (const bucket of this.byKey) yield* bucket
  }

  some(matches: (key: string, held: Held) => boolean): boolean {
    for (const [key, held] of this) if (matches(key, held)) return true
    return false
  }

  private count(bucket: number, key: string, { node, time }: Timestamp): void {
    const text = `${key}\n${time}\n${node}`
    const at = bucket * 2
    this.digest[at] = ((this.digest[at] ?? 0) ^ hash(text, fnvBasis)) >>> 0
    this.digest[at + 1] = ((this.digest[at + 1] ?? 0) ^ hash(text, 0x9747b28c)) >>> 0
  }
}

export const bucketOf = (key: string): number => hash(key, 0x2f0b4a37) & (bucketCount - 1)

const hash = (text: string, seed: number): number => mixed(fnv1a(text, seed))

/** A stored timestamp has 8 bytes and a flag for tombstones. The node's name follows. */
export const timestampBytes = 9

/** Returns undefined if the stored timestamp is unreadable. */
export const timestampOf = (value: Uint8Array): Held | undefined => {
  if (value.length < timestampBytes) return undefined
  const bytes = Buffer.from(value)
  const time = bytes.readUInt32BE(0) * 0x1_0000_0000 + bytes.readUInt32BE(4)
  if (!Number.isSafeInteger(time)) return undefined
  return { time, node: bytes.toString("utf8", timestampBytes), deleted: bytes[8] !== 0 }
}
