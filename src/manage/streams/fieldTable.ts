// Writes the values of fields as CSV for a spreadsheet, one column for each field. The broker uses it for streams, and
// the page for live values. Pure. No cell is a formula, and a number keeps all its digits.
import { startsAsFormula, withoutInnerFormulas } from "../../base/platform/spreadsheetText.ts"
import { unicodeEscape } from "../../base/std/text.ts"
import { isDecimal } from "../topicTree/chartedNumber.ts"
import type { ExportQuery } from "./api.ts"

const signedNumber = /^[+-]\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i

/** A text that begins with an apostrophe gets one too, so a reader can always remove the first. */
export const textCell = (text: string, separator = ","): string => {
  const needsApostrophe = text.startsWith("'") || (startsAsFormula(text) && !signedNumber.test(text))
  const safe = withoutInnerFormulas(needsApostrophe ? `'${text}` : text, separator)
  return /[",;\s]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe
}

export interface Column {
  readonly topic: string
  /** A path, a JSON pointer, the name of a Sparkplug metric, or "" for the whole payload. */
  readonly field: string
}

/** Reads TOPIC or TOPIC#FIELD. No topic contains "#". */
export const columnOf = (key: string): Column => {
  const [topic = "", ...rest] = key.split("#")
  return { topic, field: rest.join("#") }
}

/** `field` is a JSON pointer [RFC6901] if it begins with a slash. Otherwise dots separate its keys. */
export const keysOf = (field: string): ReadonlyArray<string> =>
  field.startsWith("/")
    ? field.slice(1).split("/").map((key) => key.replaceAll("~1", "/").replaceAll("~0", "~"))
    : field.split(".")

/** Returns a narrow topic filter that matches all that these topics or filters match. "#" stands for any topic. */
export const commonFilter = (filters: ReadonlyArray<string>): string => {
  const [first = [], ...others] = filters.map((filter) => filter.split("/"))
  const levels: Array<string> = []
  for (let at = 0; [first, ...others].some(({ length }) => at < length); at++) {
    const all = [first, ...others].map((one) => one[at])
    const isSame = all.every((level) => level === all[0])
    if (all.includes(undefined) || all.includes("#") || (at === 0 && !isSame)) return [...levels, "#"].join("/")
    levels.push(isSame ? first[at] ?? "" : "+")
  }
  return levels.join("/")
}

export type TableStyle = Pick<ExportQuery, "decimal" | "separator" | "time_zone">

/** Programs that read CSV drop these characters, or stop at them. */
export const controlCharacter = /[^\P{Cc}\t\r\n]/u

const controlCharacters = new RegExp(controlCharacter, "gu")

export class FieldTable {
  readonly separator: string
  private readonly hasDecimalComma: boolean
  private readonly zone: string
  private readonly calendar: Intl.DateTimeFormat
  /** The calendar is slow, so the rows of one minute share its text. */
  private minute = { start: NaN, text: "" }

  /** Throws a RangeError for an unknown time zone. */
  constructor({ decimal, separator = decimal === "comma" ? "semicolon" : "comma", time_zone = "UTC" }: TableStyle) {
    this.separator = separator === "comma" ? "," : ";"
    this.hasDecimalComma = decimal === "comma"
    this.zone = time_zone
    const two = "2-digit"
    this.calendar = new Intl.DateTimeFormat("en-US", {
      timeZone: time_zone,
      hourCycle: "h23",
      year: "numeric",
      month: two,
      day: two,
      hour: two,
      minute: two
    })
  }

  /** Without the byte order mark, Excel would not read the file as UTF-8. */
  head(columns: ReadonlyArray<Column>): string {
    const names = columns.map(({ field, topic }) => field === "" ? topic : `${topic} ${field.replace(/^\//, "")}`)
    return `\ufeff${
      [`time (${this.zone})`, ...names, "unix_ms"].map((name) => this.text(name)).join(this.separator)
    }\r\n`
  }

  cell(value: string): string {
    return isDecimal(value.trim()) ? this.number(value.trim()) : this.text(value)
  }

  /** An undefined cell is empty. Spreadsheets misread fractions of a second, so only the last cell has them. */
  row(time: number, cells: ReadonlyArray<string | undefined>): string {
    return `${[this.localTime(time), ...cells, Math.floor(time)].join(this.separator)}\r\n`
  }

  /** Splits a table of this style into its rows and cells. The cells keep their quotes. */
  split(csv: string): ReadonlyArray<ReadonlyArray<string>> {
    const rows: Array<Array<string>> = [[]]
    const cells = new RegExp(`((?:"[^"]*")+|[^"${this.separator}\\r]*)(${this.separator}|\\r\\n)`, "gy")
    for (const [, cell = "", end] of csv.replace(/^\ufeff/, "").matchAll(cells)) {
      rows.at(-1)?.push(cell)
      if (end !== this.separator) rows.push([])
    }
    return rows.slice(0, -1)
  }

  private number(digits: string): string {
    const local = this.hasDecimalComma ? digits.replace(".", ",") : digits
    return local.includes(this.separator) ? `"${local}"` : local
  }

  private text(text: string): string {
    return textCell(text.replace(controlCharacters, unicodeEscape), this.separator)
  }

  private localTime(time: number): string {
    const start = Math.floor(time / 60_000) * 60_000
    if (start !== this.minute.start) {
      const parts = new Map(this.calendar.formatToParts(start).map(({ type, value }) => [type, value]))
      const date = (["year", "month", "day"] as const).map((type) => parts.get(type)).join("-")
      this.minute = { start, text: `${date} ${parts.get("hour")}:${parts.get("minute")}` }
    }
    return `${this.minute.text}:${String(Math.floor((time - start) / 1_000)).padStart(2, "0")}`
  }
}
