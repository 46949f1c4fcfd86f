// Reads the batches of a fetch as a consumer with `read_committed` sees them. Pure.
// Each fetch lists all aborted transactions that reach into it, so no state lasts from one fetch to the next.
import { sumOf } from "../../../base/std/collections.ts"
import type { KafkaFailed } from "../client/KafkaFailed.ts"
import { batchesIn, type FetchedBatch, type FetchedRecord, isAbortMarker, recordsOf } from "../client/recordBatch.ts"
import type { FetchedPartition } from "../client/wire.ts"

export type KafkaRecord = Omit<FetchedRecord, "offset">

export type Header = KafkaRecord["headers"][number]

export const sizeOf = ({ headers, key, value }: KafkaRecord): number =>
  (key?.length ?? 0) + (value?.length ?? 0) + sumOf(headers, ([name, data]) => 8 + name.length + (data?.length ?? 0))

export interface Batch {
  readonly firstOffset: number
  /** The offset behind the batch. Compaction may have removed its last records, or all of them. */
  readonly next: number
  /** Empty for the marker of a transaction, and for an aborted one. */
  readonly records: ReadonlyArray<FetchedRecord>
  /** Why the batch is unreadable. With the kind "unavailable" its CRC is wrong, and it is the last one. */
  readonly failure?: KafkaFailed
}

/** A larger batch becomes a dead letter. By default Kafka takes 1 MB before decompression. */
export const maxBatchBytes = 32 * 1024 * 1024

type Fetched = Pick<FetchedPartition, "abortedTransactions" | "lastStableOffset" | "records">

/** The last offset of a corrupt batch may be wrong too, and must not lead past sound batches. */
const afterCorrupt = (
  { bytes, firstOffset, lastOffset }: FetchedBatch,
  { lastStableOffset, records }: Fetched
): bigint => {
  const end = bytes.byteOffset + bytes.length - records.byteOffset
  if (end + 8 <= records.length) return records.readBigInt64BE(end)
  return lastOffset + 1n === lastStableOffset ? lastStableOffset : firstOffset + 1n
}

export function* committedBatches(fetched: Fetched): Iterable<Batch> {
  const coming = fetched.abortedTransactions.toSorted((one, other) => Number(other.firstOffset - one.firstOffset))
  const aborting = new Set<bigint>()
  for (const batch of batchesIn(fetched.records)) {
    const { isControl, isTransactional, lastOffset, producerId } = batch
    const place = { firstOffset: Number(batch.firstOffset), next: Number(lastOffset) + 1 }
    const records = recordsOf(batch, maxBatchBytes)
    if ("kind" in records && records.kind === "unavailable") {
      // This may have been the end of a transaction, so the rest needs a new fetch.
      return yield { ...place, next: Number(afterCorrupt(batch, fetched)), records: [], failure: records }
    }
    for (let last = coming.at(-1); last !== undefined && last.firstOffset <= lastOffset; last = coming.at(-1)) {
      aborting.add(last.producerId)
      coming.pop()
    }
    if (isControl && !("kind" in records) && records.some(isAbortMarker)) aborting.delete(producerId)
    if (isControl || (isTransactional && aborting.has(producerId))) yield { ...place, records: [] }
    else yield "kind" in records ? { ...place, records: [], failure: records } : { ...place, records }
  }
}
