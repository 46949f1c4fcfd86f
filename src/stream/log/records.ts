// The records in which the store keeps the logs of streams. So both engines, backups and exports have them.
//
//   stream_log       LOG                  the stream, its limits, and the state of the log
//   stream_run       LOG/FIRST/INDEX      items of the head, from one or a few commits
//   stream_segment   LOG/FIRST            the size and the times of a segment
//   stream_block     LOG/FIRST/NUMBER     0: the last topic of each block. From 1 on: items, sorted by topic
//
// FIRST is the offset of the first message of a segment. The numbers have a fixed width, so keys sort like them.
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"

export const logKind = "stream_log"
export const runKind = "stream_run"
export const segmentKind = "stream_segment"
export const blockKind = "stream_block"

/** Only an open log gets messages. A partial one is on its way to another store or from one, and a start deletes it. */
const states = ["open", "closed", "partial"] as const

export interface LogRow {
  readonly stream: string
  readonly state: typeof states[number]
  /** The limits that were last declared. They apply when the stream is not in the settings any more. */
  readonly maxAgeMillis: number
  readonly maxBytes: number
  /** Messages below this offset are deleted. */
  readonly expiredBefore: number
}

export interface Segment {
  readonly first: number
  /** The offset behind the last message. */
  readonly end: number
  readonly blocks: number
  readonly bytes: number
  readonly firstTime: number
  readonly lastTime: number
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
  return to.written()
}

export const readLog = (value: Uint8Array): LogRow => {
  const from = new RecordReader(value)
  return {
    stream: from.text(),
    state: states[from.uint8()] ?? "closed",
    maxAgeMillis: from.float64(),
    maxBytes: from.float64(),
    expiredBefore: from.float64()
  }
}

export const writeSegment = ({ blocks, bytes, end, firstTime, lastTime }: Segment): Uint8Array => {
  const to = new RecordWriter(64)
  for (const value of [end, blocks, bytes, firstTime, lastTime]) to.varint(value)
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
    lastTime: from.varint()
  }
}

/** No topic has U+0000. */
export const writeTopics = (topics: ReadonlyArray<string>): Uint8Array => Buffer.from(topics.join("\0"))

export const readTopics = (value: Uint8Array): ReadonlyArray<string> =>
  Buffer.from(value.buffer, value.byteOffset, value.length).toString().split("\0")
