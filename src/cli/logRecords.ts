// Turns the events of Effect's logger into records, and chooses their format. The command and the library use this.
import { Cause, type Logger, type LogLevel, Predicate, References } from "effect"
import { errorMessage } from "../base/std/errors.ts"
import { noColour } from "../config/environment.ts"
import type { LogFormat, LogLevel as LevelSetting } from "../config/Settings.ts"
import { type Field, formatJson, formatLogfmt, formatPretty, type LogRecord } from "../metrics/logLines.ts"

export const levels: { readonly [Level in LevelSetting]: LogLevel.LogLevel } = {
  trace: "Trace",
  debug: "Debug",
  info: "Info",
  warning: "Warn",
  error: "Error"
}

/** Logged objects become fields. All other logged values form the message. */
export const recordOf = ({ cause, date, fiber, logLevel, message }: Logger.Options<unknown>): LogRecord => {
  const fields: Array<Field> = Object.entries(fiber.getRef(References.CurrentLogAnnotations))
  const words: Array<string> = []
  for (const part of Array.isArray(message) ? message : [message]) {
    if (Predicate.isObject(part) && !(part instanceof Error)) fields.push(...Object.entries(part))
    else words.push(errorMessage(part))
  }
  if (cause.reasons.length > 0) fields.push(["error", Cause.pretty(cause)])
  const level = logLevel === "Warn" ? "warning" : logLevel.toLowerCase()
  return { at: date.toISOString(), level, message: words.join(" "), fields }
}

export const formatterOf = (format: LogFormat): (record: LogRecord) => string => {
  const isTerminal = process.stderr.isTTY === true
  switch (format) {
    case "json":
      return formatJson
    case "logfmt":
      return formatLogfmt
    case "auto":
      if (!isTerminal) return formatLogfmt
  }
  const inColour = isTerminal && !noColour()
  return (record) => formatPretty(record, inColour)
}
