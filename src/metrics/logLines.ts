// The three formats of a log line: logfmt and JSON for programs, and text for a terminal. Plain functions without
// imports, because the thread of the watchdog uses them too.

export type Field = readonly [name: string, value: unknown]

export interface LogRecord {
  readonly at: string
  readonly level: string
  readonly message: string
  readonly fields: ReadonlyArray<Field>
}

const textOf = (value: unknown): string =>
  typeof value === "string" ? value : typeof value === "object" ? JSON.stringify(value) : String(value)

/** Text from a client must not start a new log line, reorder the line, or control the terminal. */
const escaped = (text: string): string =>
  text.replace(
    /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`
  )
const inQuotes = (text: string): string => escaped(JSON.stringify(text))
const quoted = (text: string): string => /^[^\s"=\p{Cc}\p{Bidi_Control}]+$/u.test(text) ? text : inQuotes(text)

/** Each field begins with a blank. */
export const fieldsText = (fields: ReadonlyArray<Field>): string =>
  fields.map(([name, value]) => ` ${name}=${quoted(textOf(value))}`).join("")

export const formatLogfmt = ({ at, fields, level, message }: LogRecord): string =>
  `ts=${at} level=${level} msg=${inQuotes(message)}${fieldsText(fields)}`

export const formatJson = ({ at, fields, level, message }: LogRecord): string =>
  escaped(JSON.stringify(
    { ts: at, level, msg: message, ...Object.fromEntries(fields) },
    (_, value) => typeof value === "bigint" ? String(value) : value
  ))

const colours: ReadonlyMap<string, string> = new Map([["warning", "33"], ["error", "31"], ["fatal", "31"], [
  "debug",
  "2"
], ["trace", "2"]])

export const formatPretty = ({ at, fields, level, message }: LogRecord, inColour: boolean): string => {
  const paint = (code: string | undefined, text: string) =>
    inColour && code !== undefined ? `\u001b[${code}m${text}\u001b[0m` : text
  const line = [
    paint("2", at.slice(11, 23)),
    paint(colours.get(level), level.padEnd(7)),
    escaped(message),
    ...fields.filter(([name]) => name !== "error").map(([name, value]) =>
      paint("2", `${name}=${quoted(textOf(value))}`)
    )
  ]
  const crash = fields.find(([name]) => name === "error")
  return line.join(" ") + (crash === undefined ? "" : `\n${textOf(crash[1]).replace(/[^\t\n]+/g, escaped)}`)
}
