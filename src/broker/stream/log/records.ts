// The records in which the store keeps the logs of streams. So both engines, backups and exports have them.
//
//   stream_log       LOG                  the stream, its limits, and the state of the log
//   stream_run       LOG/FIRST/INDEX      items of the head, from one or a few commits
//   stream_segment   LOG/FIRST            the size and the times of a segment
//   stream_block     LOG/FIRST/NUMBER     0: the last topic of each block. From 1 on: items, sorted by topic
//   stream_name      LOG                  the stream again, so that a damaged stream_log costs no message
//   stream_index     LOG                  the blocks with the last message of a topic. Only a cache (KeptTopics.ts)
//   stream_loss      LOSS                 nothing. The logs have their gaps for this loss of the store
//   stream_holder    STREAM/MEMBER        the logs that another member had (cluster/streams/LogCatalog.ts)
//
// FIRST is the offset of the first message of a segment. The numbers have a fixed width, so keys sort like them.
import { RecordReader } from "../../../store/records/RecordReader.ts"
import { RecordWriter } from "../../../store/records/RecordWriter.ts"

export const logKind = "stream_log"
export const runKind = "stream_run"
export const segmentKind = "stream_segment"
export const blockKind = "stream_block"
export const nameKind = "stream_name"
export const indexKind = "stream_index"
export const seenLossKind = "stream_loss"
export const holderKind = "stream_holder"

/** Only an open log gets messages. A partial one is on its way to another store or from one, and a start deletes it. */
const states = ["open", "closed", "partial"] as const

/** Why a segment lacks messages. "not_kept": they had QoS 0, and the store was full or failed. */
const gaps = [undefined, "damaged", "not_kept"] as const

/** The system clock at the time of some messages. */
export interface Timing {
  /** A timestamp minus this is the time on the broker's clock. NaN if it is unknown. */
  readonly behind: number
  /** False if the system clock was not set. */
  readonly isDated: boolean
}

/** The timing is that of the runs. */
export interface LogRow extends Timing {
  readonly stream: string
  readonly state: typeof states[number]
  /** The limits that were last declared. They apply when the stream is not in the settings any more. */
  readonly maxAgeMillis: number
  readonly maxBytes: number
  /** Messages below this offset are deleted. */
  readonly expiredBefore: number
  /** The timestamp of the last message that was deleted for lack of space. */
  readonly droppedUntil: number
  /** The end of the newest segment, and an offset that the runs reach. With these a start detects a missing record. */
  readonly segmentsEnd: number
  readonly runsEnd: number
  /** The timestamp of the last message that was deleted for any reason. */
  readonly deletedUntil: number
  /** `deletedUntil` minus this is the time on the broker's clock. NaN if it is unknown. */
  readonly deletedBehind: number
  /** The size that the stream may keep after a hand-over, even above `maxBytes`. */
  readonly graceBytes: number
  /** The member that has written the log. "" if it has never left this store. */
  readonly origin: string
  /** A tombstone is only a gap. It stands for the logs that were lost with `origin`. */
  readonly isTombstone: boolean
}

/** The id of a log's tombstone. All nodes choose the same one, so a reader is told once. */
export const tombstoneOf = (log: string): string => hex(2 ** 48 - 1 - parseInt(log, 16), 12)

/** The record of a log that has lost no message and has never moved ends before these fields. */
const clusterFields = { deletedUntil: 0, deletedBehind: NaN, graceBytes: 0, origin: "", isTombstone: false }

export const newLogRow = (given: Pick<LogRow, "stream" | "state"> & Partial<LogRow>): LogRow => ({
  maxAgeMillis: Infinity,
  maxBytes: Infinity,
  expiredBefore: 0,
  behind: NaN,
  isDated: true,
  droppedUntil: 0,
  segmentsEnd: 0,
  runsEnd: 0,
  ...clusterFields,
  ...given
})

/** A segment without blocks is only a gap. It takes offsets, so each reader passes it once. */
export interface Segment extends Timing {
  readonly first: number
  /** The offset behind the last message. */
  readonly end: number
  readonly blocks: number
  readonly bytes: number
  readonly firstTime: number
  readonly lastTime: number
  /** The end of the previous segment. Offsets jump at each start, so `first` cannot show that one is missing. */
  readonly previousEnd: number
  readonly gap: typeof gaps[number]
}

const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, "0")

export const segmentKey = (log: string, first: number): string => `${log}/${hex(first, 14)}`

/** The key of a run or a block. */
export const partKey = (log: string, first: number, part: number): string => `${segmentKey(log, first)}/${hex(part, 4)}`

export const parseKey = (key: string): { readonly log: string; readonly first: number } => {
  const [log = "", first = ""] = key.split("/")
  return { log, first: parseInt(first, 16) }
}

export const writeLog = (row: LogRow): Uint8Array => {
  const to = new RecordWriter(128)
  to.text(row.stream)
  to.uint8(states.indexOf(row.state))
  for (const value of [row.maxAgeMillis, row.maxBytes, row.expiredBefore]) to.float64(value)
  for (const value of [row.behind, row.droppedUntil, row.segmentsEnd, row.runsEnd]) to.float64(value)
  to.uint8(Number(row.isDated))
  if (row.deletedUntil + row.graceBytes === 0 && row.origin === "") return to.written()
  for (const value of [row.deletedUntil, row.graceBytes]) to.float64(value)
  to.text(row.origin)
  to.uint8(Number(row.isTombstone))
  to.float64(row.deletedBehind)
  return to.written()
}

export const readLog = (value: Uint8Array): LogRow => {
  const from = new RecordReader(value)
  return {
    stream: from.text(),
    state: states[from.uint8()] ?? "closed",
    maxAgeMillis: from.float64(),
    maxBytes: from.float64(),
    expiredBefore: from.float64(),
    behind: from.float64(),
    droppedUntil: from.float64(),
    segmentsEnd: from.float64(),
    runsEnd: from.float64(),
    isDated: from.uint8() === 1,
    ...(from.atEnd ? clusterFields : {
      deletedUntil: from.float64(),
      graceBytes: from.float64(),
      origin: from.text(),
      isTombstone: from.uint8() === 1,
      deletedBehind: from.float64()
    })
  }
}

export const writeSegment = (segment: Segment): Uint8Array => {
  const { behind, blocks, bytes, end, firstTime, gap, isDated, lastTime, previousEnd } = segment
  const to = new RecordWriter(64)
  for (const value of [end, blocks, bytes, firstTime, lastTime, previousEnd]) to.varint(value)
  to.float64(behind)
  to.uint8(Number(isDated))
  to.uint8(gaps.indexOf(gap))
  return to.written()
}

export const readSegment = (first: number, value: Uint8Array): Segment => {
  const from = new RecordReader(value)
  return {
    first,
    end: from.varint(),
    blocks: from.varint(),
    bytes: from.varint(),
    firstTime: from.varint(),
    lastTime: from.varint(),
    previousEnd: from.varint(),
    behind: from.float64(),
    isDated: from.uint8() === 1,
    gap: gaps[from.uint8()]
  }
}

/** A sparse index of the segments below the offset `end`. Segments never change, so it stays valid. */
export interface TopicIndex {
  readonly end: number
  /** The blocks with the last message of a topic, by the first offset of their segment. 0 stands for all blocks. */
  readonly blocks: ReadonlyMap<number, ReadonlySet<number>>
}

export const writeIndex = ({ blocks, end }: TopicIndex): Uint8Array => {
  const to = new RecordWriter()
  to.varint(end)
  for (const [first, numbers] of blocks) for (const value of [first, numbers.size, ...numbers]) to.varint(value)
  return to.written()
}

export const readIndex = (value: Uint8Array): TopicIndex => {
  const [from, blocks] = [new RecordReader(value), new Map<number, Set<number>>()]
  const end = from.varint()
  while (!from.atEnd) blocks.set(from.varint(), new Set(Array.from({ length: from.varint() }, () => from.varint())))
  return { end, blocks }
}

/** No topic has U+0000. */
export const writeTopics = (topics: ReadonlyArray<string>): Uint8Array => Buffer.from(topics.join("\0"))

export const readTopics = (value: Uint8Array): ReadonlyArray<string> =>
  Buffer.from(value.buffer, value.byteOffset, value.length).toString().split("\0")
