// The formats in which the messages of a stream are exported: JSON lines and CSV [RFC4180]. Pure.
// A reader can restore every payload byte for byte. No cell of the CSV is a formula for a spreadsheet.
import { startsAsFormula, withoutInnerFormulas } from "../../platform/spreadsheetText.ts"
import type { ExportQuery, KeptMessage } from "./api.ts"

export interface ExportFormat {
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

export const exportFormats: Readonly<Record<NonNullable<ExportQuery["format"]>, ExportFormat>> = {
  jsonl: { contentType: "application/x-ndjson", head: "", line: (message) => `${JSON.stringify(message)}\n` },
  csv: {
    contentType: "text/csv; charset=utf-8",
    head: "time,topic,payload,payload_encoding,qos,retain,publisher,properties\r\n",
    line: csvLine
  }
}
