// The end of the log, as the dashboard shows it.
import { assert, it } from "@effect/vitest"
import { LogTail } from "../../src/manage/support/LogTail.ts"

it("keeps a warning through a flood of info lines, cuts long texts and leaves out debug lines", () => {
  const tail = new LogTail()
  const add = (level: string, message: string) => tail.add({ at: "2026-01-01T00:00:00Z", level, message, fields: [] })
  add("warning", "w".repeat(5_000))
  for (let line = 0; line < 1_000; line++) add("info", String(line))
  add("debug", "packet")
  const infos = Array.from({ length: 200 }, (_, line) => String(800 + line))
  assert.deepStrictEqual(tail.all.map(({ message }) => message), [`${"w".repeat(2_000)}…`, ...infos])
})
