// Deletes the blocks whose segment the store has lost. It runs once after the start, beside the traffic, and reads one
// small record of each intact segment.
import { Effect } from "effect"
import { firstWhere } from "../std/SortedMap.ts"
import type { Engine } from "../store/Engine.ts"
import { awaitBatch } from "../store/whenCommitted.ts"
import { blockKind, parseKey, partKey } from "./log/records.ts"
import type { StreamLog } from "./log/StreamLog.ts"
import type { Stream, StreamParts } from "./Stream.ts"

interface Streams {
  readonly parts: StreamParts
  readonly arriving: ReadonlyMap<string, StreamLog>
  all(): ReadonlyArray<Stream>
  find(name: string): Stream | undefined
}

export const freeOrphans = Effect.fnUntraced(function* (streams: Streams, engine: Pick<Engine, "readRecords">) {
  const { journal, log } = streams.parts
  const locateBlock = (key: string) => {
    const { first, log: id } = parseKey(key)
    const owner = streams.arriving.get(id) ?? streams.all().find(({ logs }) => logs.has(id))?.logs.get(id)
    const segment = owner?.segments[firstWhere(owner.segments, ({ end }) => end > first)]
    const lastKey = segment?.first === first && segment.blocks > 0 ? partKey(id, first, segment.blocks) : ""
    // Retention may have deleted the block while it was read.
    return { owner, lastKey, isExpired: first < (owner?.row.expiredBefore ?? 0) }
  }
  let bytes = 0
  for (let after = "";;) {
    const [row] = yield* engine.readRecords(blockKind, after, 1)
    if (row === undefined) break
    const { isExpired, lastKey, owner } = locateBlock(row.key)
    after = row.key <= lastKey ? lastKey : row.key
    if (row.key <= lastKey) continue
    journal.deleteRecordLazily(blockKind, row.key)
    if (isExpired) continue
    bytes += row.value.length
    // An earlier release has lost the segment, and has left no gap.
    const stream = owner && streams.find(owner.row.stream)
    const hasGap = [...stream?.logs.values() ?? []].some(({ segments }) =>
      segments.some(({ gap }) => gap === "damaged")
    )
    if (!hasGap && stream?.moving === undefined) stream?.ownLog().appendDamage(0)
  }
  if (bytes === 0) return
  yield* awaitBatch(journal, journal.barrier())
  log.info("stream: orphaned blocks deleted", { bytes })
})
