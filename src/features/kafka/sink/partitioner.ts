// Chooses the partition of a key as Kafka's Java client does, with MurmurHash2. Pure.
// The library computes this hash with bigints, which is too slow for each record.

const seed = 0x9747b28c
const multiplier = 0x5bd1e995

const murmur2 = (bytes: Buffer, length: number): number => {
  let hash = seed ^ length
  const tail = length & ~3
  for (let at = 0; at < tail; at += 4) {
    const word = Math.imul(bytes.readInt32LE(at), multiplier)
    hash = Math.imul(hash, multiplier) ^ Math.imul(word ^ word >>> 24, multiplier)
  }
  if (tail < length) hash = Math.imul(hash ^ bytes.readUIntLE(tail, length - tail), multiplier)
  hash = Math.imul(hash ^ hash >>> 13, multiplier)
  return hash ^ hash >>> 15
}

/** Holds the UTF-8 of a short key, which has at most three bytes for each unit of UTF-16. */
const scratch = Buffer.allocUnsafeSlow(768)

export const partitionOf = (key: string | Uint8Array, partitions: number): number => {
  const hash = typeof key === "string" && key.length * 3 <= scratch.length
    ? murmur2(scratch, scratch.write(key))
    : murmur2(Buffer.from(key), Buffer.byteLength(key))
  return (hash & 0x7fff_ffff) % partitions
}
