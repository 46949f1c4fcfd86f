// Exports chosen fields of chosen topics as a table: one row for each message that has one of them.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import type { Work } from "../../base/otp/inSlices.ts"
import { writeJson } from "../../base/platform/json/writeJson.ts"
import { tryOr } from "../../base/std/errors.ts"
import type { StreamMessage } from "../../broker/stream/reading/StreamMessage.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import { Invalid } from "../errors.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import type { ExportQuery } from "./api.ts"
import { type Column, columnOf, commonFilter, FieldTable } from "./fieldTable.ts"
import { openRange } from "./openRange.ts"
import { costOfReading, maxPayloadBytes, type ValueReader, valueReaders } from "./valueReaders.ts"

const maxColumns = 32
const costOfRow = 20
/** The columns of a page may repeat its payloads many times, so its text is encoded in parts. */
const partLength = 64 * 1024

const textOf = (value: unknown): string | undefined => {
  if (value === undefined || value === null) return undefined
  if (value instanceof Uint8Array) return `base64:${Buffer.from(value).toString("base64")}`
  return typeof value === "string" ? value : typeof value === "number" ? String(value) : writeJson(value)
}

interface Rows {
  readonly table: FieldTable
  readonly columns: ReadonlyArray<Column>
  readonly parts: Array<Uint8Array>
  readonly onGap: (reason: string) => void
}

/** Writes the messages from the index `from` on, as long as the readers are valid. Returns the index of the next one. */
function* writeRows(
  { columns, onGap, parts, table }: Rows,
  messages: ReadonlyArray<StreamMessage>,
  from: number,
  readers: ReadonlyArray<ValueReader>
): Work<number> {
  const validBefore = Math.min(...readers.map((reader) => reader.validBefore))
  let [index, part] = [from, ""]
  for (let next = messages[index]; next !== undefined && next.time < validBefore; next = messages[++index]) {
    const { correctedTime, payload, topic } = next
    const values: Array<string | undefined> = []
    for (const [at, column] of columns.entries()) {
      values.push(undefined)
      if (column.topic !== topic) continue
      let size = payload.length
      if (size > maxPayloadBytes) onGap(`a payload of ${topic} is above 1 MiB, so its fields were not read`)
      else {
        const text = textOf(readers[at]?.valueOf(next, (bytes) => size += bytes))
        if (text !== undefined) values[at] = table.cell(text)
      }
      yield costOfReading(size)
    }
    if (values.some((value) => value !== undefined)) part += table.row(correctedTime, values)
    if (part.length >= partLength) {
      parts.push(Buffer.from(part))
      part = ""
    }
    yield costOfRow
  }
  parts.push(Buffer.from(part))
  return index
}

const checked = ({ column = [], filter, format, time_zone, ...style }: ExportQuery) => {
  const columns = [column].flat().map(columnOf)
  const wrong = columns.find(({ topic }) => !validateTopicName(topic))
  if (columns.length === 0) return "column: decimal, separator and time_zone need at least one column"
  if (columns.length > maxColumns) return `column: expected at most ${maxColumns} columns, not ${columns.length}`
  if (wrong !== undefined) {
    return `column: expected a topic without wildcards, not ${JSON.stringify(wrong.topic.slice(0, 100))}`
  }
  if (filter !== undefined) return "filter: the columns choose the topics, so leave it out"
  if (format === "jsonl") return "format: columns are only written as csv"
  const table = tryOr(() => new FieldTable({ ...style, time_zone }), undefined)
  return table === undefined ? "time_zone: expected a name such as Europe/Berlin or UTC" : { columns, table }
}

export const openColumns = Effect.fnUntraced(
  function* (
    node: Parts<
      "currentSettings" | "log" | "requestLimits" | "rules" | "scheduler" | "services" | "streams" | "tenants"
    >,
    name: string,
    query: ExportQuery
  ) {
    const chosen = checked(query)
    if (typeof chosen === "string") return yield* new Invalid({ message: chosen })
    const { columns, table } = chosen
    const filter = commonFilter(columns.map(({ topic }) => topic))
    // As a filter, "#" would leave out the topics that begin with "$".
    const cursor = yield* openRange(node, name, { ...query, filter: filter === "#" ? undefined : filter })
    const readersAt = yield* Effect.forEach(columns, (column) => valueReaders(node, name, column, cursor.until))
    const write = Effect.fnUntraced(function* (messages: ReadonlyArray<StreamMessage>, onGap: Rows["onGap"]) {
      const rows: Rows = { table, columns, parts: [], onGap }
      for (let index = 0; index < messages.length;) {
        const readers = yield* Effect.forEach(readersAt, (readerAt) => readerAt(messages[index]?.time ?? 0))
        index = yield* runInSlices(node, () => writeRows(rows, messages, index, readers))
      }
      return rows.parts
    })
    return { cursor, format: "csv" as const, head: table.head(columns), write }
  }
)
