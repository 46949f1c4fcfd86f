// One page from the pages of several workers: no entry is missing and none comes twice, page after page.
import { assert, describe, it } from "@effect/vitest"
import { comparePositions, readCursor } from "../../src/manage/pages.ts"
import { mergeLists } from "../../src/cli/ctl/mergeLists.ts"

const positionOf = (name: string) => ({ key: name, name })

/** The page of one worker, as the node makes it. */
const pageOf = (names: ReadonlyArray<string>, after: string | undefined, limit: number, direction: number) => {
  const start = after === undefined ? undefined : readCursor(after)
  const rest = names.filter((name) => start === undefined || comparePositions(positionOf(name), start) * direction > 0)
    .toSorted((a, b) => comparePositions(positionOf(a), positionOf(b)) * direction)
  return { total: names.length, next: rest.length > limit ? "more" : null, rows: rest.slice(0, limit) }
}

describe("mergeLists", () => {
  it("joins the rows that several workers have at one position", () => {
    const page = (...rows: ReadonlyArray<{ name: string; count: number }>) => ({ total: rows.length, next: null, rows })
    const merged = mergeLists(
      [page({ name: "a", count: 1 }, { name: "b", count: 1 }), page({ name: "a", count: 2 })],
      ({ name }) => positionOf(name),
      {},
      (one, other) => ({ name: one.name, count: one.count + other.count })
    )
    assert.deepStrictEqual([merged.next, merged.rows], [null, [{ name: "a", count: 3 }, { name: "b", count: 1 }]])
  })

  it.each(["asc", "desc"] as const)("returns each entry on one page, in the order %s", (order) => {
    const direction = order === "asc" ? 1 : -1
    const workers = [["a", "b", "c", "d", "e", "f"], ["g"], [], ["aa", "h", "i"]]
    const found: Array<string> = []
    let after: string | undefined
    for (let pages = 0; pages < 20; pages++) {
      const answers = workers.map((names) => pageOf(names, after, 2, direction))
      const { next, rows, total } = mergeLists(answers, positionOf, { limit: 2, order })
      assert.strictEqual(total, 10)
      assert.isAtMost(rows.length, 2)
      found.push(...rows)
      if (next === null) break
      after = next
    }
    const all = workers.flat().sort()
    assert.deepStrictEqual(found, order === "asc" ? all : all.toReversed())
  })
})
