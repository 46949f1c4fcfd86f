// Record batches that are cut off, damaged or too large. client.long.deno-release.test.ts compares good ones with Java's.
import { describe, expect, it } from "vitest"
import { KafkaFailed } from "../../../../src/features/kafka/client/KafkaFailed.ts"
import {
  batchesIn,
  batchHeadBytes,
  type Compression,
  compressions,
  encodeBatch,
  isAvailable,
  recordBytes,
  recordsOf
} from "../../../../src/features/kafka/client/recordBatch.ts"
import { crc32c } from "../../../../src/features/kafka/client/wire.ts"

const recordOf = (value: string) => ({ key: "k", value, headers: [["a", "ü"] as const], timestamp: 1e12 })
const batchOf = (value: string, compression: Compression = "none") =>
  encodeBatch([recordOf(value), { ...recordOf(""), timestamp: 0 }], {
    producerId: 1n,
    producerEpoch: 0,
    firstSequence: 0,
    compression
  })

const read = (bytes: Buffer, maxBytes = 10_000) => batchesIn(bytes).map((batch) => recordsOf(batch, maxBytes))[0]

const sealed = (batch: Buffer): Buffer => {
  batch.writeInt32BE(batch.length - 12, 8)
  batch.writeUInt32BE(crc32c(batch.subarray(21)), 17)
  return batch
}

describe("a record batch", () => {
  it("is at most as large as its estimate", () => {
    const estimate = batchHeadBytes + recordBytes(recordOf("ä".repeat(99))) + recordBytes(recordOf(""))
    expect(batchOf("ä".repeat(99)).length).toBeLessThanOrEqual(estimate)
  })

  it("keeps records at each size at which a length needs another byte", () => {
    const lengths = [0, 8_150, 1_048_540].flatMap((from) => Array.from({ length: 70 }, (_, more) => from + more))
    for (const value of lengths.flatMap((length) => ["a".repeat(length), "€".repeat(length % 70)])) {
      expect(read(batchOf(value)).map((record) => record.value.toString())).toEqual([value, ""])
    }
  })

  it("that is cut off is left for the next fetch", () => {
    const batch = batchOf("a")
    for (let length = 0; length < batch.length; length++) {
      expect(batchesIn(Buffer.concat([batch, batch.subarray(0, length)]))).toHaveLength(1)
    }
  })

  it("with a wrong CRC or an old format is refused", () => {
    expect(read(batchOf("a").fill(1, 70, 71))).toMatchObject({
      kind: "unavailable",
      message: expect.stringContaining("CRC")
    })
    expect(read(batchOf("a").fill(1, 16, 17))).toMatchObject({ kind: "data", message: expect.stringContaining("0.11") })
  })

  describe.each(compressions.slice(1).filter(isAvailable))("with %s", (compression) => {
    it("is decompressed only up to the limit", () => {
      const value = "0".repeat(3_000_000)
      const content = batchOf(value).length - batchHeadBytes
      expect(read(batchOf(value, compression), content)).toHaveLength(2)
      expect(read(batchOf(value, compression), content - 1)).toMatchObject({
        message: expect.stringContaining("more than")
      })
    })

    it("never throws for a damaged byte, and leaves the codec intact", () => {
      const good = batchOf("abc".repeat(100), compression)
      const results = [0, 127, 255].flatMap((byte) =>
        Array.from(
          { length: good.length - 57 },
          (_, index) => read(sealed(Buffer.from(good).fill(byte, 57 + index, 58 + index)))
        )
      )
      expect(results.filter((one) => one instanceof KafkaFailed).length).toBeGreaterThan(10)
      expect(read(good)).toMatchObject([{ value: Buffer.from("abc".repeat(100)) }, { timestamp: 0 }])
    })
  })

  it("with an LZ4 match at the distance 0 is refused", () => {
    const head = batchOf("a", "lz4").subarray(0, batchHeadBytes + 7)
    const block = Buffer.from([6, 0, 0, 0, 0x1f, 65, 0, 0, 9, 0, 0, 0, 0, 0])
    expect(read(sealed(Buffer.concat([head, block])))).toMatchObject({
      message: expect.stringContaining("outside the data")
    })
  })
})
