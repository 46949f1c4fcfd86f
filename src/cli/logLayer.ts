// Writes the log to stderr, one event a line: readable text for a terminal, logfmt or JSON for programs. start.ts and
// workers/runWorkers.ts install it for all code of the process.
// Invariant: an event takes one line, with its time, level, message and fields. Only a crash takes more lines, and only
// in the text for terminals.
import { Cause, Layer, Logger, LogLevel, Predicate, References } from "effect"
import { LogTail } from "../manage/support/LogTail.ts"
import { noColour } from "../config/environment.ts"
import type { LogFormat, LogLevel as LevelSetting, LogSettings } from "../config/Settings.ts"
import { type Field, formatJson, formatLogfmt, formatPretty, type LogRecord } from "../metrics/logLines.ts"
import { errorMessage } from "../platform/errors.ts"
import { printNotice } from "./printNotice.ts"

const levels: { readonly [Level in LevelSetting]: LogLevel.LogLevel } = {
  trace: "Trace",
  debug: "Debug",
  info: "Info",
  warning: "Warn",
  error: "Error"
}

/** Logged objects become fields. All other logged values form the message. */
const recordOf = ({ cause, date, fiber, logLevel, message }: Logger.Options<unknown>): LogRecord => {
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

const formatter = (format: LogFormat): (record: LogRecord) => string => {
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

/**
 * The lowest level that is logged. It is global, because a reload must also reach running fibers. Fibers keep the
 * context from their start.
 */
let lowest: LogLevel.LogLevel = "Info"

export const logTail = new LogTail()

export const changeLogLevel = (level: LevelSetting): void => {
  lowest = levels[level]
}

/**
 * Replaces Effect's own logger, which writes to standard output. Standard output is reserved for the results of
 * commands.
 */
export const logLayer = ({ format, level }: LogSettings): Layer.Layer<never> => {
  const write = formatter(format)
  changeLogLevel(level)
  const logger = Logger.make<unknown, void>((options) => {
    if (!LogLevel.isGreaterThanOrEqualTo(options.logLevel, lowest)) return
    const record = recordOf(options)
    logTail.add(record)
    printNotice(write(record))
  })
  return Layer.mergeAll(Logger.layer([logger]), Layer.succeed(References.MinimumLogLevel, "All"))
}
