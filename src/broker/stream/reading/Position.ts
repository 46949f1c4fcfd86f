// Where a reader stands in a stream: one offset for each log, and the start for logs that it has not met yet. A durable
// session stores it as text, and the HTTP API gives this text as the cursor of a page. Pure.
// It names logs and not nodes, so it stays valid when a log moves to another store, as in an adoption.
import { forever, maxLast, type Start } from "../streamFilter.ts"

/** Each start of a node without a store makes a new log, so the oldest offsets have to go at some time. */
const maxLogs = 1_024

/** No log has these ids. In the text, they name `floor` and `beganAt`. Clients keep such texts, so the form is fixed. */
const floorLog = "000000000000"
const beganLog = "000000000001"

export class Position {
  /** In ms since 1970. */
  since: number
  /** The start of a range with an end. After a step back of the clock, earlier timestamps may follow, and are left out. */
  floor = 0
  /** The time of the first read, or 0. The reader is owed all later messages, also of logs that it meets late. */
  beganAt = 0
  /** Above 0 until the reader has found where the last so many messages begin. */
  last: number
  /** By the id of the log, the next offset to read. */
  readonly offsets = new Map<string, number>()
  /** Counts the changes, so that a session knows when to store the position. */
  changes = 0

  constructor(since: number, last = 0) {
    this.since = since
    this.last = last
  }

  static at(start: Start, now: number, until: number): Position {
    if (start._tag === "Last") return new Position(0, start.count)
    const position = new Position(start._tag === "Since" ? start.since : now)
    if (start._tag === "Since" && until !== forever) position.floor = start.since
    return position
  }

  /** Returns undefined if `text` is no result of `toString`. */
  static parse(text: string): Position | undefined {
    const [since = "", last = "", ...offsets] = text.split(".")
    const isValid = [since, last].every((one) => /^\d{1,16}$/.test(one)) && Number(last) <= maxLast &&
      offsets.length <= maxLogs + 1 && offsets.every((one) => /^[0-9a-f]{12}-\d{1,16}$/.test(one))
    if (!isValid) return undefined
    const position = new Position(Number(since), Number(last))
    for (const one of offsets) position.offsets.set(one.slice(0, 12), Number(one.slice(13)))
    position.floor = position.offsets.get(floorLog) ?? 0
    position.beganAt = position.offsets.get(beganLog) ?? 0
    for (const log of [floorLog, beganLog]) position.offsets.delete(log)
    return position
  }

  toString(): string {
    const times = [[floorLog, this.floor], [beganLog, this.beganAt]].filter(([, time]) => time !== 0)
    const offsets = [...this.offsets, ...times]
    return [this.since, this.last, ...offsets.map(([log, offset]) => `${log}-${offset}`)].join(".")
  }

  move(log: string, offset: number): void {
    this.offsets.set(log, offset)
    this.changes++
  }

  /** Forgets the oldest log that is gone, if there are too many. */
  makeRoom(isPresent: (log: string) => boolean): void {
    if (this.offsets.size < maxLogs - 2) return
    this.offsets.delete([...this.offsets.keys()].find((log) => !isPresent(log)) ?? "")
  }
}
