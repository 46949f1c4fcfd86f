import { assert, describe, it } from "@effect/vitest"
import { textCell } from "../../../src/manage/streams/fieldTable.ts"
import { csvCellBeside } from "../../../src/base/platform/csvCell.ts"

const separators = [",", ";", "\t"]

describe.each([["an export", textCell], ["a sink", (text: string, own = ",") => csvCellBeside(own, text)]] as const)(
  "a CSV cell of %s",
  (_, cell) => {
    it("is no formula for a reader with another separator", () => {
      for (const own of [",", ";"]) {
        for (const before of [...separators, "\n"]) {
          for (const within of separators) {
            const written = cell(`x${before}-1${within}5+SUM(A1)${before}y`, own)
            for (const other of separators.filter((one) => one !== own)) {
              const formulas = written.split(new RegExp(`[${other}\n]`)).filter((one) => /^-.*SUM/.test(one))
              assert.isEmpty(formulas, JSON.stringify([own, other, written]))
            }
          }
        }
      }
    })

    it("keeps negative numbers", () => {
      for (const text of ["-5", "-1.5e-3", "x;-1,5;y", "x\n-1,5\ny", "x\t-2"]) assert.notInclude(cell(text), "'")
      assert.notInclude(cell(`{"a":[1,-2],"b":[3,-4.5]}`, ";"), "'")
    })
  }
)

it("a cell does not continue the negative number before it as a formula", () => {
  assert.strictEqual(["-1", "5+SUM(A1)"].map((one) => csvCellBeside(",", one)).join(), `-1,"5+SUM(A1)"`)
})
