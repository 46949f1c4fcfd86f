// Reads the devices of a CSV file as spreadsheets save it. Pure. A name or a password is taken as it stands, or its row
// has an error. No message quotes a field of a device, because a password may have slipped into any column.
import { Result } from "effect"
import { gunzipSync } from "node:zlib"
import { decodeText } from "../../../base/platform/decodeText.ts"
import { type CsvError, type CsvRow, damageOf, readCsv } from "../../../base/platform/readCsv.ts"
import type { ColumnMapping, NewDevice } from "./api.ts"
import { type Column, columns, maxColumns } from "./columns.ts"
import { isSameHeading, meaningsOf } from "./meaningsOf.ts"

export interface DeviceRow {
  readonly line: number
  readonly device: NewDevice
  readonly error: string | undefined
}

export interface DeviceFile {
  readonly rows: ReadonlyArray<DeviceRow>
  readonly warnings: ReadonlyArray<string>
  readonly separator: string
  readonly columns: ColumnMapping
}

const maxRows = 20_000
/** All clients wait while a file is read, so a tenant's file is smaller. */
const fileLimits = { operator: { mebibytes: 4, fields: Infinity }, tenant: { mebibytes: 1, fields: 100_000 } }
/** The header is among these first lines. */
const headLines = 20

/**
 * A title above the header may contain any separator. So the header is the line that names the most columns. If no line
 * names one, it is the first with the most fields.
 */
const findHeader = (text: string, mapping: ColumnMapping) => {
  const candidates = text.split("\n", headLines).flatMap((line, index) =>
    [",", ";", "\t", "|"].map((separator) => {
      const cells = line.slice(0, 2_000).split(separator).filter((cell) => cell.trim() !== "")
      const known = new Set(meaningsOf(cells, mapping).filter(Boolean))
      const score = (known.has("name") ? 100 : 0) + (known.size || cells.length / 2_000)
      return { line: index + 1, separator, score }
    })
  )
  return candidates.reduce((one, other) => other.score > one.score ? other : one)
}

const unpacked = (bytes: Uint8Array, maxBytes: number): Uint8Array | undefined =>
  bytes[0] === 0x1f && bytes[1] === 0x8b
    ? Result.getOrUndefined(Result.try(() => gunzipSync(bytes, { maxOutputLength: maxBytes })))
    : bytes

/** A ZIP archive, or the compound file of .xls. */
const isWorkbook = (bytes: Uint8Array): boolean =>
  /^(?:504b0304|d0cf11e0)/.test(Buffer.from(bytes.subarray(0, 4)).toString("hex"))

export const readDevices = (
  file: Uint8Array,
  by: keyof typeof fileLimits = "operator",
  mapping: ColumnMapping = []
): DeviceFile | (CsvError & { readonly columns?: ColumnMapping }) => {
  const { fields: maxFields, mebibytes } = fileLimits[by]
  const maxBytes = mebibytes * 2 ** 20
  const bytes = unpacked(file, maxBytes)
  if (bytes === undefined || bytes.length > maxBytes) {
    return { line: 1, message: `the file is damaged, or has more than ${mebibytes} MiB. Split a large file.` }
  }
  if (isWorkbook(bytes)) {
    return {
      line: 1,
      message:
        `this is a workbook, not CSV. In Excel or LibreOffice, use "Save As" and choose "CSV UTF-8" or "Text CSV".`
    }
  }
  const decoded = decodeText(bytes)
  if (Result.isFailure(decoded)) {
    return { ...decoded.failure, message: `${decoded.failure.message} In Excel, choose the type "CSV UTF-8".` }
  }
  const text = decoded.success
  const header = findHeader(text, mapping)
  // One field takes some 100 bytes of memory, and can be as short as its separator.
  if (text.split("\n", 5 * maxRows + 1).length > 5 * maxRows) return tooMany
  const table = readCsv(text, header.separator, maxFields)
  if ("message" in table) return table
  const [head, ...others] = table.filter(({ line }) => line >= header.line)
  const headings = head?.fields.map((field) => field.text.trim()) ?? []
  const names = meaningsOf(headings, mapping)
  const understood = headings.slice(0, maxColumns).map((heading, at) => ({
    heading,
    meaning: names[at] ?? "ignore" as const
  }))
    .filter(({ heading }) => heading !== "")
  const inHead = (message: string) => ({ line: header.line, message, columns: understood })
  const absent = mapping.find((given) => !understood.some(({ heading }) => isSameHeading(heading, given.heading)))
  if (absent !== undefined) return inHead(`no column has the heading ${JSON.stringify(absent.heading.slice(0, 40))}.`)
  if (head === undefined || !names.includes("name")) {
    return inHead(
      `no column has the heading "name". Map or rename that of the logins, or add a header: name,password,tags`
    )
  }
  const twice = columns.find((column) => names.indexOf(column) !== names.lastIndexOf(column))
  if (twice !== undefined) return inHead(`two columns mean ${twice}. Map or rename one of them.`)
  if (others.length === 0) return inHead("there are no devices below the header.")
  if (others.length > maxRows) return tooMany
  const guessed = understood.filter(({ heading }) => !mapping.some((given) => isSameHeading(heading, given.heading)))
  const unknown = guessed.filter(({ meaning }) => meaning === "ignore")
  const titles = table.length - others.length - 1
  const warnings = [
    titles > 0 && `The header is in line ${header.line}. The lines above it are ignored.`,
    guessed.some(({ heading, meaning }) => isSameHeading(heading, "name") && meaning === "display_name") &&
    `The column "Name" is taken as the display name, because another column has the logins.`,
    unknown.length > 0 &&
    `These columns are ignored: ${
        unknown.slice(0, 20).map(({ heading }) => JSON.stringify(heading.slice(0, 40))).join(", ")
      }. ` +
      `The known ones are ${columns.join(", ")}.`
  ]
  const rows = others.map((row) => rowOf(row, head, names))
  return { rows, warnings: warnings.filter((one) => one !== false), separator: header.separator, columns: understood }
}

const tooMany: CsvError = { line: 1, message: "a file has at most 20,000 devices. Split it." }

const rowOf = ({ fields, line }: CsvRow, head: CsvRow, names: ReadonlyArray<Column | undefined>): DeviceRow => {
  const fieldOf = (column: Column) => fields[names.indexOf(column)] ?? { text: "", isQuoted: false }
  const exact = (column: Column) => fieldOf(column).text || undefined
  /** An empty cell has the value "", and a missing column has none. */
  const cell = (column: Column) => names.includes(column) ? fieldOf(column).text : undefined
  const trimmed = (column: Column) => cell(column)?.trim()
  const list = (column: Column) => {
    const items = cell(column)?.split(/[,;|\n]/).map((item) => item.trim()).filter(Boolean)
    return items && [...new Set(items)]
  }
  const device = {
    name: exact("name") ?? "",
    password: exact("password"),
    generated: trimmed("generated")?.toLowerCase() === "yes" || undefined,
    client_id: cell("client_id"),
    tags: list("tags"),
    topics: list("topics"),
    display_name: trimmed("display_name"),
    note: trimmed("note")
  }
  const extra = fields.findIndex(({ text }, at) => text.trim() !== "" && (head.fields[at]?.text.trim() ?? "") === "")
  const isHeader = head.fields.every(({ text }, at) => text === fields[at]?.text)
  const error = extra >= 0
    ? `field ${extra + 1} has no column. Put a field that contains the separator in quotes.`
    : fields[0]?.text === "```"
    ? "this line ends a block of Markdown. Delete it."
    : isHeader
    ? "the header is there again."
    : (["name", "password", "client_id"] as const).map((column) => damageOf(column, fieldOf(column))).find(Boolean)
  return { line, device, error }
}
