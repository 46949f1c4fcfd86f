// Returns all messages of a range as a file. The next messages are read when the client has taken the former ones
// (backpressure). An incomplete export never looks complete. A header names the nodes that are absent at its start.
// After any other gap the response has all readable messages, but breaks off at its end, and the log says why.
import { Effect, Stream } from "effect"
import { HttpServerResponse } from "effect/http"
import { withoutInnerFormulas } from "../../base/platform/spreadsheetText.ts"
import { lossText } from "../../broker/stream/reading/LogSource.ts"
import type { CursorPage } from "../../broker/stream/reading/StreamCursor.ts"
import type { StreamMessage } from "../../broker/stream/reading/StreamMessage.ts"
import { callerIsTold } from "../../metrics/generalAlerts.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { downloadHeaders } from "../server/jointResponse.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import type { ExportQuery, KeptMessage } from "./api.ts"
import { openColumns } from "./exportColumns.ts"
import { controlCharacter, textCell } from "./fieldTable.ts"
import { openRange, ownMountpoint } from "./openRange.ts"
import { writeMessages } from "./writeMessages.ts"

const messagesAtOnce = 1_000

/** Says what the page lacks that the header has not named. */
const gapOf = ({ losses: [loss], missing }: CursorPage, first: CursorPage): string | undefined => {
  if (loss !== undefined) return `messages of ${loss.node} ${lossText(loss)}`
  const absent = missing.find(({ node }) => !first.missing.some((known) => known.node === node))
  return absent && `${absent.node} does not respond: ${absent.reason}`
}

const openMessages = Effect.fnUntraced(
  function* (
    node: Parts<
      "currentSettings" | "log" | "requestLimits" | "rules" | "scheduler" | "services" | "streams" | "tenants"
    >,
    name: string,
    query: ExportQuery
  ) {
    const { format = "jsonl" } = query
    const formats = { formats: node.services.publish.hooks, mountpoint: yield* ownMountpoint }
    const { head: names, line } = format === "csv" && formats.formats.payloads !== null
      ? decodedCsv
      : exportFormats[format]
    const head = query.bom === "true" ? `\ufeff${names}` : names
    const write = (messages: ReadonlyArray<StreamMessage>) =>
      runInSlices(node, () => writeMessages(messages, formats, line))
    return { cursor: yield* openRange(node, name, query), format, head, write }
  }
)

/** The scope of the request ends with its response, so the cursor stays open while the response is sent. */
export const exportRange = Effect.fnUntraced(
  function* (
    node: Parts<
      "currentSettings" | "log" | "requestLimits" | "rules" | "scheduler" | "services" | "streams" | "tenants"
    >,
    name: string,
    query: ExportQuery,
    appendsGap: boolean
  ) {
    const isTable = (query.column ?? query.decimal ?? query.separator ?? query.time_zone) !== undefined
    const principal = yield* CurrentPrincipal
    const opened = isTable ? yield* openColumns(node, name, query) : yield* openMessages(node, name, query)
    const { cursor, format, head } = opened
    const first = yield* cursor.next(messagesAtOnce)
    let reason: string | undefined
    const write = (page: CursorPage) => {
      reason ??= gapOf(page, first)
      return opened.write(page.messages, (gap) => reason ??= gap)
    }
    const finish = Effect.gen(function* () {
      if (reason === undefined) return new Uint8Array(0)
      node.services.log.warning(
        "stream: export broken off",
        { stream: name, caller: principal.name, reason },
        callerIsTold
      )
      // A client may discard its unread bytes when the connection breaks. No format has a zero byte.
      return appendsGap ? Buffer.from(`\0${reason}`) : yield* Effect.fail(reason)
    })
    const body = Stream.make(first).pipe(
      Stream.concat(Stream.fromEffectRepeat(Effect.suspend(() => cursor.next(messagesAtOnce)))),
      Stream.takeUntil(({ isAtEnd }) => isAtEnd),
      Stream.mapEffect(write),
      Stream.flattenIterable,
      // An error discards the parts that wait in the response. This part is taken only after all others.
      Stream.concat(Stream.make(new Uint8Array(0))),
      Stream.concat(Stream.fromEffect(finish)),
      Stream.prepend<Uint8Array>([Buffer.from(head)])
    )
    return HttpServerResponse.stream(body, {
      contentType: exportFormats[format].contentType,
      headers: downloadHeaders(`${name}.${format}`, first.missing)
    })
  }
)

interface ExportFormat {
  readonly contentType: string
  /** The text before the first message. */
  readonly head: string
  readonly line: (message: KeptMessage) => string
}

const payloadCells = ({ payload, payload_encoding }: KeptMessage): ReadonlyArray<string> =>
  payload_encoding === "text" && (controlCharacter.test(payload) || withoutInnerFormulas(payload) !== payload)
    ? [textCell(Buffer.from(payload).toString("base64")), "base64"]
    : [textCell(payload), payload_encoding]

const jsonCell = (json: string | undefined): string =>
  json === undefined ? "" : textCell(json.replaceAll(";", "\\u003b"))

const csvLine = (message: KeptMessage): string => {
  const { properties, publisher, qos, retain, time, topic } = message
  const cells = [
    new Date(time).toISOString(),
    textCell(topic),
    ...payloadCells(message),
    qos,
    retain,
    textCell(publisher)
  ]
  return `${cells.join(",")},${jsonCell(JSON.stringify(properties))}\r\n`
}

/**
 * The formats in which the messages of a stream are exported: JSON lines and CSV [RFC4180]. A reader can restore every
 * payload byte for byte. No cell of the CSV is a formula for a spreadsheet.
 */
const exportFormats: Readonly<Record<NonNullable<ExportQuery["format"]>, ExportFormat>> = {
  jsonl: { contentType: "application/x-ndjson", head: "", line: (message) => `${JSON.stringify(message)}\n` },
  csv: {
    contentType: "text/csv; charset=utf-8",
    head: "time,topic,payload,payload_encoding,qos,retain,publisher,properties\r\n",
    line: csvLine
  }
}

/** A broker with declared formats writes the values of binary payloads into a last column. */
const decodedCsv: Omit<ExportFormat, "contentType"> = {
  head: `${exportFormats.csv.head.trimEnd()},decoded\r\n`,
  line: (message) => `${csvLine(message).slice(0, -2)},${jsonCell(message.decoded?.json)}\r\n`
}
