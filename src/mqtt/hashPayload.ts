// Hashes a payload with a key. The hash is HalfSipHash-1-3 with 64 bits of output, which needs only operations on 32
// bits. For short payloads it is much faster than a call of the runtime's hashes.
// The result never changes, because marks of bridges carry it to other brokers and into the store.
import type { Buffer } from "node:buffer"

/** The two halves of a hash, as signed integers. */
export interface Digest {
  high: number
  low: number
}

/** The payload is the end of a packet. */
export interface WithPayload {
  readonly buffer: Buffer
  readonly end: number
  readonly payloadLength: number
}

/** The result goes into `digest`, so that the packet path needs no memory for it. */
export const hashPayload = (message: WithPayload, key0: number, key1: number, digest: Digest): void => {
  const { buffer, end: to, payloadLength } = message
  let v0 = key0 | 0
  let v1 = key1 ^ 0xee
  let v2 = key0 ^ 0x6c79_6765
  let v3 = key1 ^ 0x7465_6462
  const words = payloadLength >>> 2
  const from = to - payloadLength
  let last = payloadLength << 24
  for (let at = from + words * 4, shift = 0; at < to; at++, shift += 8) last |= (buffer[at] as number) << shift
  // Each word has one round, and so has the rest with the length. Three more rounds make each half of the result.
  for (let round = 0; round <= words + 6; round++) {
    const word = round < words ? buffer.readInt32LE(from + round * 4) : round === words ? last : 0
    if (round === words + 1) v2 ^= 0xee
    else if (round === words + 4) {
      digest.low = v1 ^ v3
      v1 ^= 0xdd
    }
    v3 ^= word
    v0 = v0 + v1 | 0
    v1 = (v1 << 5 | v1 >>> 27) ^ v0
    v0 = v0 << 16 | v0 >>> 16
    v2 = v2 + v3 | 0
    v3 = (v3 << 8 | v3 >>> 24) ^ v2
    v0 = v0 + v3 | 0
    v3 = (v3 << 7 | v3 >>> 25) ^ v0
    v2 = v2 + v1 | 0
    v1 = (v1 << 13 | v1 >>> 19) ^ v2
    v2 = v2 << 16 | v2 >>> 16
    v0 ^= word
  }
  digest.high = v1 ^ v3
}
