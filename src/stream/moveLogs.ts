// Moves the logs of one broker into the store of another broker in the same process. A former worker and an adopted
// member give their messages away like this. A log keeps its id and its offsets, so positions stay valid.
// Invariant: a log is closed before it is copied, and deleted only after the copy is complete and committed.
import { Effect } from "effect"
import { awaitBatch } from "../store/awaitBatch.ts"
import { StreamLog } from "./log/StreamLog.ts"
import type { Stream, StreamParts } from "./Stream.ts"
import type { Streams } from "./Streams.ts"

const blocksAtOnce = 64

const committed = ({ journal }: StreamParts) => Effect.suspend(() => awaitBatch(journal, journal.barrier()))

export const moveLogs = (from: Streams, heir: Streams) =>
  Effect.forEach(from.all(), (stream) =>
    Effect.acquireUseRelease(
      Effect.sync(() => stream.moving = stream.ownLog()),
      () => moveStream(stream, from.parts, heir),
      () => Effect.sync(() => stream.moving = undefined)
    ), { discard: true })

const moveStream = Effect.fnUntraced(function* (stream: Stream, from: StreamParts, heir: Streams) {
  stream.closeOwnLog()
  stream.hasSpareLog = true
  const logs = [...stream.logs.values()].filter((log) => !stream.isSpare(log))
  yield* committed(from)
  for (const log of logs) {
    if (heir.find(stream.name)?.logs.has(log.id) !== true) {
      yield* Effect.ensuring(copy(log, from, heir), Effect.sync(() => heir.arriving.delete(log.id)))
    }
    // A reader that found this log half deleted would skip messages that the heir has.
    stream.logs.delete(log.id)
    log.change({ state: "partial" })
    while (log.segments.length > 0) {
      log.deleteOldest()
      yield* committed(from)
    }
    log.delete()
  }
  yield* committed(from)
})

/** If the process ends meanwhile, the next start of the heir deletes the incomplete copy. */
const copy = Effect.fnUntraced(function* (log: StreamLog, from: StreamParts, heir: Streams) {
  const { blocks, steadyNow } = heir.parts
  // Each store has its own clock, and the messages keep their age.
  const ahead = steadyNow() - from.steadyNow()
  const arriving = new StreamLog(log.id, log.row, heir.parts)
  heir.arriving.set(log.id, arriving)
  arriving.change({ state: "partial" })
  const copySegments = Effect.gen(function* () {
    for (const segment of log.segments) {
      arriving.putSegment({ ...segment, behind: segment.behind - ahead })
      for (let block = 0; block <= segment.blocks; block += blocksAtOnce) {
        const count = Math.min(blocksAtOnce, segment.blocks + 1 - block)
        for (const [nth, bytes] of (yield* from.blocks.read(log.id, segment.first, block, count)).entries()) {
          // A damaged block stays missing, so that readers are told.
          if (bytes !== undefined) blocks.put(log.id, segment.first, block + nth, bytes)
        }
        yield* committed(heir.parts)
      }
    }
  })
  yield* Effect.onError(copySegments, () => Effect.sync(() => arriving.delete()))
  arriving.change({ state: "closed" })
  arriving.recordName()
  arriving.begin()
  heir.streamOf(log.row.stream).add(arriving)
  yield* committed(heir.parts)
})
