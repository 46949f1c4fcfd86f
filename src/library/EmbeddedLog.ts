// The log of one broker in the host program. Its lines go to `onLog`, or to stderr if the settings have the table
// `log`, or nowhere.
// Invariant: a line with the level "error" reaches the host program as an error too, because the broker then needs
// help.
import { Layer, Logger, LogLevel, References } from "effect"
import { formatterOf, levels, recordOf } from "../cli/logRecords.ts"
import type { LogLevel as LevelSetting } from "../config/Settings.ts"
import { LogTail } from "../manage/support/LogTail.ts"
import { fieldsText, type LogRecord } from "../metrics/logLines.ts"
import { printNotice } from "../terminal/printNotice.ts"
import { brokerError } from "./brokerError.ts"
import type { Calls } from "./Calls.ts"
import type { ReadOptions } from "./readOptions.ts"

export class EmbeddedLog {
  /** The last lines, for the diagnostics of the management API. */
  readonly tail = new LogTail()
  /** The lowest level that is logged. A stored setting can change it. */
  level: LevelSetting
  private readonly calls: Calls
  private readonly write: (record: LogRecord) => void

  constructor(options: ReadOptions, calls: Calls) {
    this.level = options.loaded.settings.log.level
    this.calls = calls
    this.write = writerOf(options, calls)
  }

  get layer(): Layer.Layer<never> {
    const logger = Logger.make<unknown, void>((options) => this.take(options))
    return Layer.mergeAll(Logger.layer([logger]), Layer.succeed(References.MinimumLogLevel, "All"))
  }

  private take(options: Logger.Options<unknown>): void {
    if (!LogLevel.isGreaterThanOrEqualTo(options.logLevel, levels[this.level])) return
    const record = recordOf(options)
    this.tail.add(record)
    this.write(record)
    if (!LogLevel.isGreaterThanOrEqualTo(options.logLevel, "Error")) return
    this.calls.report(brokerError("broker_error", record.message + fieldsText(record.fields)))
  }
}

const writerOf = ({ functions: { onLog }, loaded, wantsLog }: ReadOptions, calls: Calls): EmbeddedLog["write"] => {
  if (onLog !== undefined) {
    return ({ fields, level, message }) =>
      calls.tell("onLog", onLog, { level, message, fields: Object.fromEntries(fields) })
  }
  if (!wantsLog) return () => {}
  const format = formatterOf(loaded.settings.log.format)
  return (record) => printNotice(format(record))
}
