// The log of the plain code: what is written, what is only counted, and that what is not written costs nothing.
import { assert, describe, it } from "@effect/vitest"
import { EventLog, type LogFields, type LogLevel, longestField } from "../../src/metrics/EventLog.ts"
import { callerIsTold } from "../../src/metrics/generalAlerts.ts"
import { sumOf } from "../../src/base/std/collections.ts"

const written = (level?: LogLevel | "trace") => {
  const lines: Array<readonly [LogLevel, string, LogFields]> = []
  const clock = { now: 0 }
  const log = new EventLog((...line) => lines.push(line), () => clock.now, 1_000, level)
  return { clock, lines, log }
}

describe("EventLog", () => {
  it("writes every response to the operator, unless its level is off", () => {
    const { lines, log } = written("warning")
    for (let key = 0; key < 30; key++) log.always("warning", "setting changed: needs a restart", { key })
    log.always("info", "settings read again", {})
    assert.strictEqual(lines.length, 30)
  })

  it("cuts long fields at every level, because clients choose their names", () => {
    const { lines, log } = written("debug")
    const fields = { client_id: "c".repeat(65_535), user_name: "u".repeat(longestField), size: 1, none: undefined }
    const cut = { ...fields, client_id: `${"c".repeat(longestField)}… (65535 characters)` }
    log.debug("told", () => fields)
    log.info("told", fields)
    log.warning("refused", fields, callerIsTold)
    log.error("defect", fields, callerIsTold)
    assert.deepStrictEqual(lines.map(([, , written]) => written), [cut, cut, cut, cut])
  })

  it("builds no fields for a level that is off", () => {
    const { lines, log } = written("error")
    const fields = () => assert.fail("built")
    log.debug("off", fields)
    log.warning("off", fields, callerIsTold)
    log.about("a", "info", "off", fields)
    assert.deepStrictEqual([lines, log.dueAt], [[], Infinity])
  })
})

describe("a repeated event", () => {
  const [second, hour, day] = [1_000, 3_600_000, 86_400_000]
  /** Has the default interval. The log is settled only when it says that a line is due. */
  const living = (repeatMillis = 10 * second) => {
    const lines: Array<LogFields> = []
    let now = 0
    const log = new EventLog(
      (level, message, fields) => lines.push({ at: now / second, level, message, ...fields }),
      () => now,
      repeatMillis
    )
    const pass = (millis: number) => {
      const end = now + millis
      for (; log.dueAt <= end; log.settle()) now = log.dueAt
      now = end
    }
    const events = () => sumOf(lines, ({ times = 1, total }) => total === undefined ? Number(times) : 0)
    return { lines, log, pass, events }
  }

  it.each(["warning", "error"] as const)("gets a first %s, summaries at doubling intervals, and an end", (level) => {
    const { lines, log, pass } = living()
    for (let port = 0; port < 100; port++, pass(second)) {
      log[level]("refused", { peer: `10.0.0.1:${port}`, port }, callerIsTold)
    }
    pass(day)
    assert.deepStrictEqual(lines.map(({ at, times }) => [at, times]), [
      [0, undefined],
      [10, 9],
      [30, 20],
      [70, 40],
      [150, 30],
      [259, undefined]
    ])
    assert.include(lines[4], { level, message: "refused", port: 99, last_seconds_ago: 51 })
    assert.include(lines[5], { message: "stopped repeating: refused", total: 100, lasted_seconds: 99 })
    assert.strictEqual(log.dueAt, Infinity)
  })

  it("does not hide another subject, and a single event gets no further line", () => {
    const { lines, log, pass } = living()
    for (let time = 0; time < 10_000; time++, pass(10 * second)) {
      log.warning("refused", { client_id: "loop" }, callerIsTold)
    }
    log.warning("refused", { client_id: "new" }, callerIsTold)
    assert.include(lines.at(-1), { client_id: "new" })
    log.warning("rare", {}, callerIsTold)
    pass(day)
    assert.lengthOf(lines.filter(({ message }) => String(message).endsWith("rare")), 1)
  })

  it.each([
    ["100 full queues", 10 * second, (time: number) => `${time % 100}`, 160],
    ["a client that retries slowly", hour / 2, () => "slow", 50],
    ["random client ids", 20 * second, (time: number) => `${time}`, 900]
  ])("gives a small log in a month of %s, and loses no count", (_, period, subjectAt, most) => {
    const { events, lines, log, pass } = living()
    const count = 30 * day / period
    for (let time = 0; time < count; time++, pass(period)) {
      log.about(subjectAt(time), "warning", "lost", { messages: 3 }, callerIsTold)
    }
    log.flush()
    assert.isBelow(lines.length, most)
    assert.strictEqual(events(), count)
    assert.strictEqual(sumOf(lines, ({ messages = 0, messages_total = messages }) => Number(messages_total)), 3 * count)
  })

  it("loses no count among more messages than the log remembers", () => {
    const { events, log } = living()
    for (let number = 0; number < 6_000; number++) log.warning(`of a plugin ${number >> 1}`, {}, callerIsTold)
    log.flush()
    assert.strictEqual(events(), 6_000)
  })

  it("is written each time if the interval is 0, and so is a change of state", () => {
    const [all, usual] = [living(0), living()]
    for (let time = 0; time < 50; time++) {
      all.log.warning("refused", {}, callerIsTold)
      usual.log.info("bridge connected", {})
    }
    assert.deepStrictEqual([all.lines.length, usual.lines.length], [50, 50])
  })
})
