// The log for plain code: one line for each event, with fields. The number of lines for each kind of event is limited,
// so that no client can fill a disk. The app provides the sink (Effect's logger); nothing here waits.
// No field is much longer than `longestField`. So a long client id cannot make a line that a journal would split.
import { historyDefaults } from "../config/sections/history.ts"
import { shownId } from "../config/sessionIds.ts"
import { ClientEvents, type HistoryLimits } from "./ClientEvents.ts"

export type LogLevel = "debug" | "info" | "warning" | "error"
/** Flat, with names in snake_case, and without payloads and passwords. */
export type LogFields = Readonly<Record<string, string | number | boolean | undefined>>
/** A function if the fields are expensive to build. It is called only if the line is written. */
export type LazyFields = LogFields | (() => LogFields)
export type LogSink = (level: LogLevel, message: string, fields: LogFields) => void

/** Limit of lines with the same message in one window. Further events are only counted. */
const linesPerWindow = 10
const maximumKinds = 1_000
/**
 * The limits for `about`. The first counts the lines with the same message in one window, for all subjects together.
 * The second counts the remembered subjects.
 */
const aboutPerWindow = 200
const maximumSubjects = 10_000

/** Events of one kind about one subject since its last line. */
interface Repeated {
  readonly level: LogLevel
  readonly message: string
  readonly since: number
  count: number
  latest: LazyFields
}

/** Longest value of a field in characters. The rest is cut off, and the line says how long the value was. */
export const longestField = 1_000

const levels: ReadonlyArray<LogLevel | "trace"> = ["trace", "debug", "info", "warning", "error"]
const made = (fields: LazyFields): LogFields => {
  const all = withShownId(typeof fields === "function" ? fields() : fields)
  const isLong = (value: LogFields[string]) => typeof value === "string" && value.length > longestField
  return Object.values(all).some(isLong)
    ? Object.fromEntries(Object.entries(all).map(([name, value]) => [name, shortened(value)]))
    : all
}

/** The fields as a line of the log has them. */
export const fieldsAsTexts = (fields: LogFields): Record<string, string> =>
  Object.fromEntries(
    Object.entries(made(fields)).flatMap(([name, value]) => value === undefined ? [] : [[name, String(value)]])
  )

/** Sessions and messages know a client only by the id of its session. */
const withShownId = (fields: LogFields): LogFields => {
  const id = fields["client_id"]
  return typeof id === "string" && shownId(id) !== id ? { ...fields, client_id: shownId(id) } : fields
}

const shortened = (value: LogFields[string]): LogFields[string] =>
  typeof value !== "string" || value.length <= longestField
    ? value
    : `${value.slice(0, longestField)}… (${value.length} characters)`

export class EventLog {
  /** The latest events of each client. They are recorded at every log level. */
  readonly history: ClientEvents
  /** The last warnings and errors. */
  readonly lastLines = new LastLines()
  /** Returns the text of the access rule that the field `by` names. The line gets it as `by_text`. */
  explain: (by: string) => string | undefined = () => undefined
  private readonly sink: LogSink
  private readonly clock: () => number
  private readonly windowMillis: number
  private lowest: number
  private readonly kinds = new Map<string, { since: number; lines: number; suppressed: number }>()
  /** Events by message and subject, oldest first. */
  private readonly repeated = new Map<string, Repeated>()

  /**
   * In each window of `windowMillis` the same message is written at most ten times. Messages below `level` cost
   * nothing.
   */
  constructor(
    sink: LogSink,
    clock: () => number,
    windowMillis: number,
    level: LogLevel | "trace" = "trace",
    history: HistoryLimits = historyDefaults
  ) {
    this.history = new ClientEvents(history, clock)
    this.sink = (level, message, given) => {
      const text = typeof given["by"] === "string" ? this.explain(given["by"]) : undefined
      const fields = text === undefined ? given : { ...given, by_text: shortened(text) }
      if (level === "warning" || level === "error") this.lastLines.add({ at: clock(), level, message, fields })
      sink(level, message, fields)
    }
    this.clock = clock
    this.windowMillis = windowMillis
    this.lowest = levels.indexOf(level)
  }

  get level(): LogLevel | "trace" {
    return levels[this.lowest] ?? "trace"
  }

  changeLevel(level: LogLevel | "trace"): void {
    this.lowest = levels.indexOf(level)
  }

  debug(message: string, fields: LazyFields): void {
    if (this.writes("debug")) this.sink("debug", message, made(fields))
  }

  info(message: string, fields: LazyFields): void {
    this.limited("info", message, fields)
  }

  warning(message: string, fields: LazyFields): void {
    this.limited("warning", message, fields)
  }

  /** Never suppressed: an error is a failure of the broker. */
  error(message: string, fields: LogFields): void {
    this.sink("error", message, made(fields))
  }

  /** For responses to the operator. They are never suppressed, because no client can cause them. */
  always(level: "info" | "warning", message: string, fields: LogFields): void {
    if (this.writes(level)) this.sink(level, message, made(fields))
  }

  /**
   * For events that concern one client. The first event is written at once. Further events of the same client in the
   * window become one line at its end, with their number. So a client that reconnects in a loop does not hide other
   * clients.
   */
  about(subject: string, level: "info" | "warning", message: string, fields: LazyFields): void {
    if (!this.writes(level)) return
    this.settle()
    const key = `${message}\n${subject}`
    const known = this.repeated.get(key)
    if (known !== undefined) {
      known.count++
      known.latest = fields
      return
    }
    if (this.windowMillis > 0 && this.repeated.size < maximumSubjects) {
      this.repeated.set(key, { level, message, since: this.clock(), count: 0, latest: fields })
    }
    this.limited(level, message, fields, aboutPerWindow)
  }

  /** Writes the repeated events whose window is over. The broker's clock calls this. */
  settle(): void {
    for (const [key, { count, latest, level, message, since }] of this.repeated) {
      if (this.clock() - since < this.windowMillis) return
      this.repeated.delete(key)
      if (count > 0) this.limited(level, message, () => ({ ...made(latest), times: count }), aboutPerWindow)
    }
  }

  private writes(level: LogLevel): boolean {
    return levels.indexOf(level) >= this.lowest
  }

  private limited(level: LogLevel, message: string, fields: LazyFields, most = linesPerWindow): void {
    if (!this.writes(level)) return
    const now = this.clock()
    let kind = this.kinds.get(message)
    if (kind === undefined) {
      if (this.kinds.size >= maximumKinds) this.kinds.clear()
      kind = { since: now, lines: 0, suppressed: 0 }
      this.kinds.set(message, kind)
    }
    let suppressed = 0
    if (now - kind.since >= this.windowMillis) {
      suppressed = kind.suppressed
      kind.since = now
      kind.lines = 0
      kind.suppressed = 0
    } else if (kind.lines >= most) {
      kind.suppressed++
      return
    }
    kind.lines++
    this.sink(level, message, suppressed > 0 ? { ...made(fields), suppressed_before: suppressed } : made(fields))
  }
}

interface KeptLine {
  /** A time of the broker's clock. */
  readonly at: number
  readonly level: string
  readonly message: string
  readonly fields: LogFields
}

const maxLastLines = 200

/** For `emqttd ctl diagnostics`. */
export class LastLines {
  private readonly lines: Array<KeptLine> = []

  add(line: KeptLine): void {
    this.lines.push(line)
    if (this.lines.length > maxLastLines) this.lines.shift()
  }

  /** The oldest line comes first. */
  get all(): ReadonlyArray<KeptLine> {
    return this.lines
  }
}
