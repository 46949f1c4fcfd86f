// The functions of rules for times.
import { assert, describe, it } from "@effect/vitest"
import { execFileSync } from "node:child_process"
import { parseRule } from "../../../../../src/features/messageRules/sql/parseRule.ts"
import { columnsOf } from "../../../../../src/features/messageRules/sql/Scope.ts"
import { brokerProgram } from "../../../../support/brokerCommand.ts"
import { gives } from "./evaluate.ts"

const full = "%Y-%m-%d %H:%M:%S"

describe("times", () =>
  gives([
    ["format_date('nanosecond', '-03', '%H:%M:%S.%N%z', 1750000000123456789)", "12:06:40.123456789-0300"],
    ["format_date('second', '+05:45:10', '%H%M%S %::z', 0)", "054510 +05:45:10"],
    ["format_date('second', -30, '%S %::z', 0)", "30 -00:00:30"],
    ["format_date('second', 'Z', '%S.%3N', 1750000000.1)", "40.100"],
    ["format_date('millisecond', 'Z', '%Y %S.%3N', -1)", "1969 59.999"],
    ["format_date('second', 'Z', '%Y', 1750000000000)", null],
    ["rfc3339_to_unix_ts('2025-06-15T17:06:40.123456789+02:00', 'nanosecond')", 1750000000123456789n],
    ["rfc3339_to_unix_ts('2025-06-15 15:06:40.9996z', 'millisecond')", 1750000001000],
    ["rfc3339_to_unix_ts('2025-06-15T15:06:40.9Z')", 1750000000],
    ["rfc3339_to_unix_ts('0001-01-01T00:00:00Z')", -62135596800],
    ["rfc3339_to_unix_ts('2025-02-29T00:00:00Z')", null],
    ["rfc3339_to_unix_ts('2025-06-15T15:06:40')", null],
    ["rfc3339_to_unix_ts('pump 12')", null],
    [`date_to_unix_ts('nanosecond', '${full}.%N%z', '2025-06-15 16:06:40.000000007+0100')`, 1750000000000000007n],
    [`date_to_unix_ts('second', -3600, '${full}%:z', '2025-06-15T14:06:40')`, 1750000000],
    ["date_to_unix_ts('millisecond', '%Y年%m月%d日%H%M%S', '2025年06月15日150640')", 1750000000000],
    [`date_to_unix_ts('second', '${full}', '2025-6-15 15:06:40')`, null],
    [`date_to_unix_ts('second', '${full}', '2025-06-15')`, null],
    ["timezone_to_offset_seconds('-010203')", -3723],
    ["timezone_to_offset_seconds(payload)", null, "+25:00"]
  ]))

describe("the local time zone", () => {
  it("has the offset of the time in question", () => {
    const calls = [
      "unix_ts_to_rfc3339(1750000000)",
      "unix_ts_to_rfc3339(1735689600000000001, 'nanosecond')",
      `date_to_unix_ts('second', 'local', '${full}', '2025-03-30 01:30:00')`,
      `date_to_unix_ts('second', 'local', '${full}', '2025-03-30 03:30:00')`
    ]
    const { args, command } = brokerProgram
    const output = execFileSync(command, [...args, "rule", "test", `SELECT [${calls.join()}] AS x FROM "t"`], {
      env: { ...process.env, TZ: "Europe/Berlin" },
      encoding: "utf8"
    })
    assert.deepEqual(JSON.parse(output), {
      x: ["2025-06-15T17:06:40+02:00", "2025-01-01T01:00:00.000000001+01:00", 1743294600, 1743298200]
    })
  })
})

describe("now_timestamp", () => {
  it("gives each element of FOREACH a time of its own in nanoseconds", () => {
    const rule = parseRule(`FOREACH payload DO now_timestamp('nanosecond') AS at FROM "t"`)
    if ("message" in rule) throw new Error(rule.message)
    const times = rule.run(columnsOf({ payload: JSON.stringify(Array(500).fill(0)) })).map(({ at }) => at)
    assert.strictEqual(new Set(times).size, 500)
    assert.match(String(times[0]), /^\d{19}$/)
  })
})
