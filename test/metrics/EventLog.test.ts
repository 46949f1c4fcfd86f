// The log of the plain code: what is written, what is only counted, and that what is not written costs nothing.
import { assert, describe, it } from "@effect/vitest"
import { EventLog, type LogFields, type LogLevel, longestField } from "../../src/metrics/EventLog.ts"

const written = (level?: LogLevel | "trace") => {
  const lines: Array<readonly [LogLevel, string, LogFields]> = []
  const clock = { now: 0 }
  const log = new EventLog((...line) => lines.push(line), () => clock.now, 1_000, level)
  return { clock, lines, log }
}

describe("EventLog", () => {
  it("writes ten lines of a kind in a window, counts the others, and gives their number in the next window", () => {
    const { clock, lines, log } = written()
    for (let line = 0; line < 15; line++) log.warning("refused", { line })
    log.info("another kind", {})
    assert.strictEqual(lines.length, 11)
    clock.now = 1_000
    log.warning("refused", { line: 15 })
    assert.deepStrictEqual(lines.at(-1), ["warning", "refused", { line: 15, suppressed_before: 5 }])
  })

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
    log.warning("refused", fields)
    log.error("defect", fields)
    assert.deepStrictEqual(lines.map(([, , written]) => written), [cut, cut, cut, cut])
  })

  it("an error is always written", () => {
    const { lines, log } = written("error")
    for (let line = 0; line < 15; line++) log.error("defect", { line })
    assert.strictEqual(lines.length, 15)
  })

  it("builds expensive fields only for lines that are written", () => {
    const { lines, log } = written("info")
    let made = 0
    const fields = () => ({ made: ++made })
    log.debug("below the level", fields)
    assert.deepStrictEqual([made, lines.length], [0, 0])
    for (let line = 0; line < 15; line++) log.info("refused", fields)
    assert.deepStrictEqual([made, lines.length], [10, 10])
    const all = written("debug")
    all.log.debug("at the level", { a: 1 })
    assert.deepStrictEqual(all.lines, [["debug", "at the level", { a: 1 }]])
    const few = written("error")
    few.log.warning("below the level", fields)
    assert.deepStrictEqual([made, few.lines.length], [10, 0])
  })

  it("joins repeated events about one client into one line, and keeps those of other clients separate", () => {
    const { clock, lines, log } = written()
    for (let time = 1; time <= 50; time++) log.about("a", "info", "gone", { client_id: "a", time })
    for (const client of ["b", "c"]) log.about(client, "info", "gone", { client_id: client })
    assert.deepStrictEqual(lines.map(([, , fields]) => fields), [
      { client_id: "a", time: 1 },
      { client_id: "b" },
      { client_id: "c" }
    ])
    clock.now = 999
    log.settle()
    assert.strictEqual(lines.length, 3)
    clock.now = 1_000
    log.settle()
    assert.deepStrictEqual(lines.slice(3), [["info", "gone", { client_id: "a", time: 50, times: 49 }]])
    log.about("a", "info", "gone", { client_id: "a", time: 51 })
    assert.deepStrictEqual(lines.at(-1), ["info", "gone", { client_id: "a", time: 51 }])
  })

  it("limits the lines about many clients", () => {
    const { clock, lines, log } = written()
    for (let client = 0; client < 20_000; client++) log.about(`${client}`, "info", "gone", { client })
    assert.strictEqual(lines.length, 200)
    clock.now = 1_000
    log.about("late", "info", "gone", { client: "late" })
    assert.deepStrictEqual(lines.at(-1)?.[2], { client: "late", suppressed_before: 19_800 })
  })
})
