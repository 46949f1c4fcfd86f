// Writes the log to stderr, one event a line: readable text for a terminal, logfmt or JSON for programs. start.ts and
// workers/runWorkers.ts install it for all code of the process. An event takes one line, with its time, level, message
// and fields. Only a crash takes more lines, and only in the text for terminals.
import { Layer, Logger, LogLevel, References } from "effect"
import { printNotice } from "../base/terminal/printNotice.ts"
import type { LogLevel as LevelSetting, LogSettings } from "../config/Settings.ts"
import { LogTail } from "../manage/support/LogTail.ts"
import { formatterOf, levels, recordOf } from "./logRecords.ts"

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
  const write = formatterOf(format)
  changeLogLevel(level)
  const logger = Logger.make<unknown, void>((options) => {
    if (!LogLevel.isGreaterThanOrEqualTo(options.logLevel, lowest)) return
    const record = recordOf(options)
    logTail.add(record)
    printNotice(write(record), record.level)
  })
  return Layer.mergeAll(Logger.layer([logger]), Layer.succeed(References.MinimumLogLevel, "All"))
}
