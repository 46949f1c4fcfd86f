import { assert, describe, it } from "@effect/vitest"
import { commonFilter } from "../../../src/mqtt/topicRelations.ts"
import { Position } from "../../../src/broker/stream/reading/Position.ts"
import {
  forever,
  parseRange,
  parseStart,
  parseStreamFilter,
  parseTime
} from "../../../src/broker/stream/streamFilter.ts"

const now = Date.UTC(2026, 0, 2)
const day = Date.UTC(2026, 0, 1)

describe("the filter of a stream", () => {
  it.each([
    ["$stream/s", "s", undefined, undefined],
    ["$stream/s/a/#", "s", undefined, "a/#"],
    ["$stream/s@1h//a@b", "s", "1h", "/a@b"],
    ["$s/last5/+", undefined, "last5", "+"],
    ["$s/earliest", undefined, "earliest", undefined]
  ])("%s has its parts", (text, name, range, filter) => {
    assert.deepStrictEqual(parseStreamFilter(text), { name, range, filter })
  })

  it.each([
    "24h",
    "1d",
    "23h60m",
    "2026-01-01",
    "2026-01-01T00:00",
    "2026-01-01T00:00:00.000Z",
    "2026-01-01T02:00:00+02:00",
    "2025-12-31T19:00-0500",
    "1767225600",
    "1767225600000",
    "1767225600000000"
  ])("%s is the same time", (text) => assert.strictEqual(parseTime(text, now), day))

  it.each([
    "",
    "never",
    "3600",
    "-1h",
    "1x",
    "2026-02-30",
    "2026-13-01",
    "last0",
    "last100001",
    "Latest",
    "9".repeat(30)
  ])(
    "%j is no start",
    (text) => assert.isUndefined(parseStart(text, now))
  )

  it("a time in microseconds begins with the next whole millisecond", () => {
    assert.strictEqual(parseTime("1767225600000001", now), day + 1)
  })

  it("a range may have an end", () => {
    assert.deepStrictEqual(parseRange("last3", now), { start: { _tag: "Last", count: 3 }, until: forever })
    assert.deepStrictEqual(parseRange("earliest..1d", now), { start: { _tag: "Since", since: 0 }, until: day })
    assert.isUndefined(parseRange("1h..", now))
  })

  it("several filters of a stream have a narrow common one", () => {
    assert.deepStrictEqual(
      [["a/b", "a/b"], ["a/b/#", "a/c"], ["a", "a/b"], ["a/+/c", "a/+"], ["a", "b"]].map(([a, b]) =>
        commonFilter(a, b)
      ),
      ["a/b", "a/#", "a/#", "a/+/#", "#"]
    )
  })

  it("a position is read back from its text, and no other text is one", () => {
    const position = new Position(day)
    position.move("0123456789ab", 1_767_225_600_000_001)
    assert.deepStrictEqual(Position.parse(String(position))?.offsets, position.offsets)
    for (const text of ["", "1", "1.0.x-1", "1.999999", "-1.0", "1.0.0123456789ab-"]) {
      assert.isUndefined(Position.parse(text), text)
    }
  })
})
