// Returns all messages of a range as a file. The next messages are read when the client has taken the former ones
// (backpressure). An incomplete export never looks complete. A header names the nodes that are absent at its start.
// After any other gap the response has all readable messages, but breaks off at its end, and the log says why.
import { Effect, Stream } from "effect"
import { HttpServerResponse } from "effect/http"
import { startsAsFormula, withoutInnerFormulas } from "../../platform/spreadsheetText.ts"
import { lossText } from "../../stream/reading/LogSource.ts"
import type { CursorPage } from "../../stream/reading/StreamCursor.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { missingHeaders } from "../server/jointResponse.ts"
import { type ManagedNode, runInSlices } from "../server/ManagedNode.ts"
import type { ExportQuery, KeptMessage } from "./api.ts"
import { openRange } from "./openRange.ts"
import { writeMessages } from "./writeMessages.ts"

const messagesAtOnce = 1_000

/** Says what the page lacks that the header has not named. */
const gapOf = ({ losses: [loss], missing }: CursorPage, first: CursorPage): string | undefined => {
  if (loss !== undefined) return `messages of ${loss.node} ${lossText(loss)}`
  const absent = missing.find(({ node }) => !first.missing.some((known) => known.node === node))
  return absent && `${absent.node} does not respond: ${absent.reason}`
}

/** The scope of the request ends with its response, so the cursor stays open while the response is sent. */
export const exportRange = Effect.fnUntraced(
  function* (node: ManagedNode, name: string, query: ExportQuery, appendsGap: boolean) {
    const { format = "jsonl" } = query
    const { contentType, head, line } = exportFormats[format]
    const principal = yield* CurrentPrincipal
    const cursor = yield* openRange(node, name, query)
    const first = yield* cursor.next(messagesAtOnce)
    let reason: string | undefined
    const write = (page: CursorPage) => {
      reason ??= gapOf(page, first)
      return runInSlices(node, () => writeMessages(page.messages, line))
    }
    const finish = Effect.gen(function* () {
      if (reason === undefined) return new Uint8Array(0)
      node.services.log.warning("stream: export broken off", { stream: name, caller: principal.name, reason })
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
      contentType,
      headers: {
        "content-disposition": `attachment; filename="${name}.${format}"`,
        "transfer-encoding": "chunked",
        "cache-control": "no-store",
        ...missingHeaders(first.missing)
      }
    })
  }
)

interface ExportFormat {
  readonly contentType: string
  /** The text before the first message. */
  readonly head: string
  readonly line: (message: KeptMessage) => string
}

const signedNumber = /^[+-]\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i

/** A text that begins with an apostrophe gets one too, so a reader can always remove the first. */
const textCell = (text: string): string => {
  const needsApostrophe = text.startsWith("'") || (startsAsFormula(text) && !signedNumber.test(text))
  const safe = withoutInnerFormulas(needsApostrophe ? `'${text}` : text)
  return /[",;\s]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe
}

/** Programs that read CSV drop these characters, or stop at them. */
const controlCharacter = /[^\P{Cc}\t\r\n]/u

const payloadCells = ({ payload, payload_encoding }: KeptMessage): ReadonlyArray<string> =>
  payload_encoding === "text" && (controlCharacter.test(payload) || withoutInnerFormulas(payload) !== payload)
    ? [textCell(Buffer.from(payload).toString("base64")), "base64"]
    : [textCell(payload), payload_encoding]

const csvLine = (message: KeptMessage): string => {
  const { properties, publisher, qos, retain, time, topic } = message
  const propertiesCell = properties === undefined ? "" : textCell(JSON.stringify(properties).replaceAll(";", "\\u003b"))
  const cells = [
    new Date(time).toISOString(),
    textCell(topic),
    ...payloadCells(message),
    qos,
    retain,
    textCell(publisher)
  ]
  return `${cells.join(",")},${propertiesCell}\r\n`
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
