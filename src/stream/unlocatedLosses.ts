// Handles the losses of the store that the records of the logs cannot show: the last commits, a whole log, or a record
// of an earlier release. Each stream that such a loss may concern gets a gap. A loss makes its gaps once, although its
// record stays until the operator accepts it.
import { Effect } from "effect"
import { eachRecord } from "../store/eachRecord.ts"
import type { Engine } from "../store/Engine.ts"
import { type Loss, lossKind, readLoss } from "../store/Loss.ts"
import { logKind, parseKey, runKind, seenLossKind, segmentKind } from "./log/records.ts"
import type { RestoredLogs } from "./log/restoreLogs.ts"
import type { Stream, StreamParts } from "./Stream.ts"

const kinds: ReadonlyArray<unknown> = [undefined, logKind, runKind, segmentKind]

/** Call it after the logs were read, because those reads may find losses. */
export const readNewLosses = Effect.fnUntraced(
  function* (engine: Pick<Engine, "readRecords">, { journal }: StreamParts) {
    const losses = new Map<string, Loss>()
    yield* eachRecord(engine, lossKind, (row) => losses.set(row.key, readLoss(row)))
    yield* eachRecord(engine, seenLossKind, ({ key }) => {
      if (!losses.delete(key)) journal.deleteRecordLazily(seenLossKind, key)
    })
    return [...losses.values()].filter(({ key, table }) =>
      table === "log" || (table === "record" && kinds.includes(key[0]))
    )
  }
)

export const markLosses = (
  streams: ReadonlyArray<Stream>,
  restored: RestoredLogs,
  losses: ReadonlyArray<Loss>,
  parts: StreamParts
): void => {
  const { hadOrphans, logs, unchecked } = restored
  const fresh = streams.filter(({ name }) => !logs.some(({ row }) => row.stream === name && row.state === "open"))
  const ownersOfOrphans = fresh.length > 0 ? fresh : streams
  const uncheckedOf = (stream: Stream) => [...stream.logs.values()].filter((log) => unchecked.has(log))
  const concerns = (stream: Stream, { key: [kind, key], table }: Loss): boolean => {
    if (table === "log") return false
    if (key === undefined) return fresh.includes(stream) || uncheckedOf(stream).length > 0
    const log = logs.find(({ id }) => id === parseKey(String(key)).log)
    return log === undefined ? ownersOfOrphans.includes(stream) : kind !== logKind && uncheckedOf(stream).includes(log)
  }
  for (const stream of streams) {
    const isOfAnyTime = (hadOrphans && ownersOfOrphans.includes(stream)) ||
      losses.some((loss) => concerns(stream, loss))
    if (!isOfAnyTime && !losses.some(({ table }) => table === "log")) continue
    stream.ownLog().appendDamage(isOfAnyTime || uncheckedOf(stream).length > 0 ? 0 : undefined)
    parts.log.error("stream: messages may be lost, the store is damaged", { stream: stream.name })
  }
  for (const { id } of losses) parts.journal.putRecord(seenLossKind, id, new Uint8Array(0))
}
