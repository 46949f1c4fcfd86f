// Measures how long the encryption between two nodes takes for one batch of frames, for several sizes.
import { randomBytes } from "node:crypto"
import { RecordOpener, SealedWriter } from "../../src/cluster/links/Seal.ts"

const rounds = 20_000
const key = randomBytes(32)

for (const size of [100, 1_000, 10_000, 65_536]) {
  const opener = new RecordOpener(key)
  const writer = new SealedWriter({
    write: (record, start, end) => opener.open(record.readUInt8(4), record.subarray(start + 5, end)).length === size
  }, key)
  const plain = randomBytes(size)
  const times = Array.from({ length: rounds }, () => {
    const began = performance.now()
    writer.write(plain, 0, size)
    return (performance.now() - began) * 1_000
  }).sort((one, other) => one - other)
  console.log(`${String(size).padStart(6)} bytes: ${(times[rounds / 2] ?? 0).toFixed(1)} µs`)
}
