// Reads the logs of all streams back at the start. It reads no block. A missing run or segment becomes a gap in its
// log, and a missing record of a log costs no message.
import { Effect } from "effect"
import { getOrInsert } from "../../../base/std/collections.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { eachRecord } from "../../../store/eachRecord.ts"
import type { Engine, RecordRow } from "../../../store/Engine.ts"
import { historyDamaged } from "../alerts.ts"
import { Head } from "./Head.ts"
import {
  indexKind,
  logKind,
  type LogRow,
  nameKind,
  newLogRow,
  parseKey,
  readIndex,
  readLog,
  readSegment,
  runKind,
  type Segment,
  segmentKey,
  segmentKind,
  type Timing,
  type TopicIndex
} from "./records.ts"
import { clockStepMillis, keptAt, type LogParts, StreamLog } from "./StreamLog.ts"

/** No release had streams before this time. */
const firstStreamsAt = Date.UTC(2026, 0)

interface Records {
  row?: LogRow
  name?: string
  index?: TopicIndex
  readonly segments: Array<Segment>
  readonly runs: Array<RecordRow>
}

export interface RestoredLogs {
  readonly logs: Array<StreamLog>
  /** The logs whose row does not say where their segments and runs end. They cannot show that one is missing. */
  readonly unchecked: Set<StreamLog>
  /** True if messages belonged to no known stream. */
  hadOrphans: boolean
}

type Parts = LogParts & { readonly log: EventLog }

export const readLogRecords = Effect.fnUntraced(
  function* (engine: Pick<Engine, "readRecords">, { journal, log }: Parts) {
    const byLog = new Map<string, Records>()
    const read = (kind: string, take: (records: Records, row: RecordRow) => void) =>
      eachRecord(engine, kind, (row) => {
        const records = getOrInsert(byLog, parseKey(row.key).log, () => ({ segments: [], runs: [] }))
        try {
          take(records, row)
        } catch (error) {
          log.error(
            "stream: an unreadable record is deleted",
            { kind, key: row.key, reason: String(error) },
            historyDamaged
          )
          journal.deleteRecordLazily(kind, row.key)
        }
      })
    yield* read(logKind, (records, { value }) => records.row = readLog(value))
    yield* read(nameKind, (records, { value }) => records.name = Buffer.from(value).toString())
    yield* read(indexKind, (records, { value }) => records.index = readIndex(value))
    yield* read(segmentKind, ({ segments }, { key, value }) => segments.push(readSegment(parseKey(key).first, value)))
    yield* read(runKind, ({ runs }, row) => runs.push(row))
    return byLog
  }
)

export const restoreLogs = (byLog: ReadonlyMap<string, Records>, parts: Parts): RestoredLogs => {
  const { journal } = parts
  const restored: RestoredLogs = { logs: [], unchecked: new Set(), hadOrphans: false }
  for (const [id, records] of byLog) {
    const { name, runs, segments } = records
    const hasMessages = runs.length + segments.length > 0
    const expiredBefore = segments[0]?.previousEnd ?? 0
    const row = records.row ??
      (name !== undefined && hasMessages ? newLogRow({ stream: name, state: "closed", expiredBefore }) : undefined)
    if (row === undefined) {
      if (hasMessages) {
        parts.log.error(
          "stream: messages belong to no stream and are deleted, the store is damaged",
          { id },
          historyDamaged
        )
      }
      restored.hadOrphans ||= hasMessages
      for (const { key } of runs) journal.deleteRecordLazily(runKind, key)
      for (const { first } of segments) journal.deleteRecordLazily(segmentKind, segmentKey(id, first))
      for (const kind of [nameKind, indexKind]) journal.deleteRecordLazily(kind, id)
      continue
    }
    const log = new StreamLog(id, row, parts)
    log.index = records.index
    if (name === undefined) log.recordName()
    if (Number.isNaN(row.behind)) restored.unchecked.add(log)
    fill(log, records, parts)
    if (row.state === "partial") log.delete()
    else restored.logs.push(log)
    if (log.segments.filter(isDamaged).length > segments.filter(isDamaged).length) {
      parts.log.error("stream: messages are lost, the store is damaged", { stream: row.stream, id }, historyDamaged)
    }
  }
  return restored
}

const isDamaged = ({ gap }: Segment): boolean => gap === "damaged"

const fill = (log: StreamLog, { runs, segments }: Records, parts: Parts): void => {
  const { journal } = parts
  const { row } = log
  const heads = [...Map.groupBy(runs, ({ key }) => parseKey(key).first)].map(([first, rows]) => ({ first, rows }))
  for (const part of [...segments, ...heads].sort((one, other) => one.first - other.first)) {
    // A lost commit leaves the records that it has deleted.
    const isStale = part.first < log.segmentsEnd
    if ("rows" in part) {
      if (isStale) { for (const { key } of part.rows) journal.deleteRecordLazily(runKind, key) }
      else addRuns(log, row, part, parts)
    } else if (isStale) journal.deleteRecordLazily(segmentKind, segmentKey(log.id, part.first))
    else {
      const timing = guessedTiming(log, part, parts)
      if (part.previousEnd > log.segmentsEnd) log.putDamage(part.previousEnd, { ...part, ...timing })
      if (timing === undefined) log.addSegment(part)
      else log.putSegment({ ...part, ...timing, previousEnd: log.segmentsEnd })
    }
  }
  log.begin()
  if (Math.max(row.segmentsEnd, row.runsEnd) > log.segmentsEnd) log.appendDamage()
}

const addRuns = (
  log: StreamLog,
  row: LogRow,
  { first, rows }: { first: number; rows: Array<RecordRow> },
  parts: Parts
): void => {
  const head = new Head(first)
  for (const { value } of rows) head.restore(value)
  const { firstTime, lastTime } = head
  const { behind, isDated } = guessedTiming(log, { ...row, lastTime }, parts) ?? row
  if (row.segmentsEnd > log.segmentsEnd && row.segmentsEnd <= first) {
    log.putDamage(row.segmentsEnd, { behind, isDated, firstTime })
  }
  if (head.lacksStart) head.firstTime = Math.min(firstTime, log.segments.at(-1)?.lastTime ?? 0)
  log.restoreHead(head, rows.map(({ key }) => key), { behind, isDated })
}

/**
 * Undefined if the stored timing is valid. Otherwise the timestamp gives the age. If that shows a wrong clock, the
 * retention begins now.
 */
const guessedTiming = (
  log: StreamLog,
  { behind, lastTime }: Pick<Segment, "behind" | "lastTime">,
  parts: Parts
): Timing | undefined => {
  const steadyNow = parts.steadyNow()
  if (lastTime - behind <= steadyNow + clockStepMillis) return undefined
  const isDated = lastTime >= firstStreamsAt
  const previous = log.segments.at(-1)
  // Either clock may be the one that has timestamped the message, so the smaller age counts.
  const at = steadyNow - Math.max(0, Math.min(parts.now(), steadyNow) - lastTime)
  const isTrusted = Number.isNaN(behind) && isDated &&
    (previous === undefined || at >= keptAt(previous) - clockStepMillis)
  return { behind: lastTime - (isTrusted ? at : steadyNow), isDated }
}
