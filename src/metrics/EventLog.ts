// The log for plain code: one line for each event, with fields. Repeated events are condensed (Condition.ts),
// so that neither a client nor a lasting failure can fill a disk. The app provides the sink, and nothing here waits.
// Each warning and each error names its kind of alert, or says why it has none. The level of the log stops no alert.
// No field is much longer than `longestField`. So a long client id cannot make a line that a journal would split.
import { SetOnce } from "../base/std/hooks.ts"
import { historyDefaults } from "../config/sections/history.ts"
import { clientKeyOf, shownClient, shownId, shownTenant } from "../config/sessionIds.ts"
import { type Alerting, isAlertKind } from "./AlertKind.ts"
import { Alerts, thisNode } from "./Alerts.ts"
import { ClientEvents, type HistoryLimits } from "./ClientEvents.ts"
import { Condition, type LogFields } from "./Condition.ts"
import type { Observers } from "./Observers.ts"

export type LogLevel = "debug" | "info" | "warning" | "error"
type CondensedLevel = Exclude<LogLevel, "debug">
export type { LogFields }
/** A function if the fields are expensive to build. It is called only if the level is on. */
export type LazyFields = LogFields | (() => LogFields)
export type LogSink = (level: LogLevel, message: string, fields: LogFields) => void

/** Messages are constant texts, except those of plugins. */
const maxConditions = 1_000

/** Longest value of a field in characters. The rest is cut off, and the line says how long the value was. */
export const longestField = 1_000

const levels: ReadonlyArray<LogLevel | "trace"> = ["trace", "debug", "info", "warning", "error"]
const made = (fields: LazyFields): LogFields => {
  const all = withShownId(typeof fields === "function" ? fields() : fields)
  return hasLongField(all)
    ? Object.fromEntries(Object.entries(all).map(([name, value]) => [name, shortened(value)]))
    : all
}

/** A full queue calls this for each dropped message, so it allocates nothing. */
const hasLongField = (fields: LogFields): boolean => {
  for (const name in fields) {
    const value = fields[name]
    if (typeof value === "string" && value.length > longestField) return true
  }
  return false
}

/** The fields as a line of the log has them. */
export const fieldsAsTexts = (fields: LogFields): Record<string, string> =>
  Object.fromEntries(
    Object.entries(made(fields)).flatMap(([name, value]) => value === undefined ? [] : [[name, String(value)]])
  )

/** Sessions and messages know a client only by the id of its session. */
export const withShownId = (fields: LogFields): LogFields => {
  const id = fields["client_id"]
  if (typeof id !== "string" || shownId(id) === id) return fields
  const shown = { client_id: shownId(id), ...shownTenant(id) }
  // The tenant stands beside the id.
  return Object.assign(
    {},
    ...Object.entries(fields).map(([name, value]) => name === "client_id" ? shown : { [name]: value })
  )
}

const shortened = (value: LogFields[string]): LogFields[string] =>
  typeof value !== "string" || value.length <= longestField
    ? value
    // A slice would keep the whole text in memory, so this makes a copy.
    : [...value.slice(0, longestField), `… (${value.length} characters)`].join("")

/** The texts of an event say what it is about. Numbers and ports differ between its repeats. */
const subjectOf = (fields: LogFields): string => {
  let subject = ""
  for (const name in fields) {
    const value = fields[name]
    if (typeof value !== "string") continue
    subject += `${name === "peer" || name === "address" ? value.replace(/:\d+$/, "") : value}\n`
  }
  return subject
}

const withFields = (message: string, fields: LogFields): string =>
  [message, ...Object.entries(fieldsAsTexts(fields)).map(([name, value]) => `${name}: ${value}`)].join("; ")

export class EventLog {
  /** The latest events of each client. They are recorded at every log level. */
  readonly history: ClientEvents
  readonly alerts: Alerts
  /** The last warnings and errors. */
  readonly lastLines = new LastLines()
  /** Returns the text of the access rule that the field `by` names. The line gets it as `by_text`. */
  readonly explain = new SetOnce<(by: string) => string | undefined>()
  private readonly sink: LogSink
  private readonly clock: () => number
  private readonly repeatMillis: number
  private lowest: number
  /** By level and message, oldest first. */
  private readonly conditions = {
    info: new Map<string, Condition>(),
    warning: new Map<string, Condition>(),
    error: new Map<string, Condition>()
  }
  private nextDueAt = Infinity

  /** `repeatMillis` is the time until the first summary, and 0 writes every event. Messages below `level` cost nothing. */
  constructor(
    sink: LogSink,
    clock: () => number,
    repeatMillis: number,
    level: LogLevel | "trace" = "trace",
    history: HistoryLimits = historyDefaults,
    observers?: Observers
  ) {
    this.history = new ClientEvents(history, clock, observers)
    this.alerts = new Alerts(clock)
    this.sink = (level, message, given) => {
      const text = typeof given["by"] === "string" ? this.explain.value?.(given["by"]) : undefined
      const fields = text === undefined ? given : { ...given, by_text: shortened(text) }
      if (level === "warning" || level === "error") this.lastLines.add({ at: clock(), level, message, fields })
      sink(level, message, fields)
    }
    this.clock = clock
    this.repeatMillis = repeatMillis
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

  /** For changes of state, which are no repeats even if they are equal. */
  info(message: string, fields: LazyFields): void {
    if (this.writes("info")) this.add("info", message, undefined, made(fields))
  }

  warning(message: string, given: LazyFields, alerting: Alerting): void {
    this.raise(alerting, message, given)
    if (!this.writes("warning")) return
    const fields = made(given)
    this.add("warning", message, subjectOf(fields), fields)
  }

  /** A failure of the broker. */
  error(message: string, given: LogFields, alerting: Alerting): void {
    this.raise(alerting, message, given)
    const fields = made(given)
    this.add("error", message, subjectOf(fields), fields)
  }

  /** For responses to the operator. They are never suppressed, because no client can cause them. */
  always(level: "info" | "warning", message: string, fields: LogFields): void {
    if (this.writes(level)) this.sink(level, message, made(fields))
  }

  /** For events that are repeats if they concern the same subject, such as a client, whatever their fields are. */
  about(subject: string, level: "info", message: string, fields: LazyFields): void
  about(subject: string, level: CondensedLevel, message: string, fields: LazyFields, alerting: Alerting): void
  about(subject: string, level: CondensedLevel, message: string, fields: LazyFields, alerting?: Alerting): void {
    this.raise(alerting, message, fields)
    if (this.writes(level)) this.add(level, message, String(shortened(subject)), made(fields))
  }

  /** The time at which `settle` may have a line to write, or Infinity. An event can make it earlier. */
  get dueAt(): number {
    return this.nextDueAt
  }

  /** Writes the summaries and ends that are due. Before `dueAt` it does nothing. */
  settle(now = this.clock()): void {
    if (now < this.nextDueAt) return
    this.nextDueAt = Infinity
    for (const condition of this.allConditions()) {
      condition.settle(now)
      this.nextDueAt = Math.min(this.nextDueAt, condition.dueAt)
    }
  }

  /** Reports all events that were only counted. Call this when the broker stops. */
  flush(): void {
    for (const condition of this.allConditions()) condition.summarize(this.clock())
  }

  /** The field `messages` counts as that many events. */
  private raise(kind: Alerting | undefined, message: string, given: LazyFields): void {
    if (kind === undefined || !isAlertKind(kind)) return
    if (kind.ends === "check") return this.alerts.suspected.emit(kind)
    const raw = typeof given === "function" ? given() : given
    const fields = made(raw)
    const sessionId = raw["client_id"]
    const { messages, reason = fields["fault"] ?? fields["limit"] } = fields
    const { subjectField } = kind
    const isOwnSubject = subjectField === "message"
    const subject = isOwnSubject
      ? message
      : subjectField === undefined
      ? thisNode
      : subjectField === "client_id" && typeof sessionId === "string"
      ? shownClient(sessionId)
      : String(fields[subjectField] ?? thisNode)
    const detail = isOwnSubject ? withFields(message, fields) : reason === undefined ? message : `${message}: ${reason}`
    const clientId = typeof sessionId === "string" ? clientKeyOf(sessionId) : undefined
    this.alerts.report(kind, subject, detail, typeof messages === "number" ? messages : 1, clientId)
  }

  private allConditions(): ReadonlyArray<Condition> {
    return Object.values(this.conditions).flatMap((ofLevel) => [...ofLevel.values()])
  }

  private writes(level: LogLevel): boolean {
    return levels.indexOf(level) >= this.lowest
  }

  private add(level: CondensedLevel, message: string, subject: string | undefined, fields: LogFields): void {
    if (this.repeatMillis === 0) return this.sink(level, message, fields)
    const now = this.clock()
    this.settle(now)
    const condition = this.conditions[level].get(message) ?? this.newCondition(level, message, now)
    condition.add(subject, fields, now)
    this.nextDueAt = Math.min(this.nextDueAt, condition.dueAt)
  }

  private newCondition(level: CondensedLevel, message: string, now: number): Condition {
    const conditions = this.conditions[level]
    for (const [oldest, condition] of conditions) {
      if (conditions.size < maxConditions) break
      condition.summarize(now)
      conditions.delete(oldest)
    }
    const write = (fields: LogFields, hasEnded: boolean) => {
      if (!hasEnded) this.sink(level, message, fields)
      // An alert on the level error must not fire for an end.
      else this.sink(level === "info" ? "info" : "warning", `stopped repeating: ${message}`, fields)
    }
    const condition = new Condition(write, this.repeatMillis, now)
    conditions.set(message, condition)
    return condition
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
