// The pages of a long list while its entries come and go. The steps are counted, so no test depends on time.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type Page, type PageRequest, readCursor, writeCursor } from "../../src/manage/pages.ts"
import { atMost, makePage } from "../../src/manage/server/pageResponse.ts"
import { inSlices, stepsPerSlice } from "../../src/base/otp/inSlices.ts"
import type { Task } from "../../src/base/otp/Scheduler.ts"

interface Entry {
  readonly name: string
  readonly size: number
}

const pageOf = (
  entries: Map<string, Entry>,
  request: PageRequest,
  bySize = false,
  between = () => {}
): Page<string> => {
  const work = makePage(request, {
    entries: atMost(entries.size, entries.values()),
    nameOf: ({ name }: Entry) => name,
    keyOf: bySize ? ({ size }) => size : undefined,
    matches: () => true,
    rowOf: ({ name }) => name
  })
  for (let step = work.next();; step = work.next()) {
    if (step.done === true) return step.value
    between()
  }
}

const many = (count: number): Map<string, Entry> =>
  new Map(Array.from({ length: count }, (_, number) => {
    // In an order that is neither that of the names nor that of the sizes.
    const name = `c${String((number * 7_919) % count).padStart(5, "0")}`
    return [name, { name, size: number % 10 }]
  }))

const allPages = (entries: Map<string, Entry>, request: PageRequest, bySize = false): Array<string> => {
  const found: Array<string> = []
  for (let after: string | undefined; after !== null;) {
    const page: Page<string> = pageOf(entries, { ...request, ...(after === undefined ? {} : { after }) }, bySize)
    assert.strictEqual(page.total, entries.size)
    found.push(...page.rows)
    after = page.next
  }
  return found
}

describe("makePage", () => {
  it("has each entry on one page, in both orders and with equal keys", () => {
    const entries = many(1_000)
    const names = [...entries.keys()].sort()
    assert.deepStrictEqual(allPages(entries, { limit: 64 }), names)
    assert.deepStrictEqual(allPages(entries, { limit: 64, order: "desc" }), names.toReversed())
    const bySize = [...entries.values()].sort((a, b) => a.size - b.size || (a.name < b.name ? -1 : 1))
    assert.deepStrictEqual(allPages(entries, { limit: 333 }, true), bySize.map(({ name }) => name))
    assert.deepStrictEqual(
      allPages(entries, { limit: 333, order: "desc" }, true),
      bySize.toReversed().map(({ name }) => name)
    )
  })

  it("finds names by their beginning and by a part of them", () => {
    const entries = many(1_000)
    assert.deepStrictEqual(pageOf(entries, { prefix: "c0012" }).rows.length, 10)
    assert.deepStrictEqual(pageOf(entries, { search: "0999" }).rows, ["c00999"])
    assert.deepStrictEqual(pageOf(entries, { prefix: "0" }), { total: 0, next: null, rows: [], positions: [] })
  })

  it("ends, and misses and repeats no entry, while others come, go and come back in each step", () => {
    const entries = many(2_000)
    const staying = [...entries.keys()].filter((name) => name.endsWith("7")).sort()
    const moving = [...entries.values()].filter(({ name }) => !name.endsWith("7"))
    let step = 0
    const { rows } = pageOf(entries, { limit: 10_000 }, false, () => {
      const entry = moving[step++ % moving.length]
      if (entry === undefined) return
      entries.delete(entry.name)
      entries.set(entry.name, entry)
      entries.set(`new ${step}`, { name: `new ${step}`, size: 1 })
    })
    assert.deepStrictEqual(rows.filter((name) => name.endsWith("7") && name.startsWith("c")), staying)
    assert.strictEqual(new Set(rows).size, rows.length)
  })

  it("reads a long list in slices, however many entries it keeps", async () => {
    const entries = many(15_000)
    let read = 0
    const counted = function* () {
      for (const entry of entries.values()) {
        read++
        yield entry
      }
    }
    const tasks: Array<Task> = []
    const page = Effect.runPromise(
      inSlices({ enqueueLast: (task) => void tasks.push(task) }, () =>
        makePage({ limit: 10_000 }, {
          entries: counted(),
          nameOf: ({ name }) => name,
          matches: () => true,
          rowOf: ({ name }) => name
        }))
    )
    let slices = 0
    for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) {
      const before = read
      task.run()
      assert.isAtMost(read - before, stepsPerSlice)
      slices++
    }
    assert.isAbove(slices, 15_000 / stepsPerSlice)
    assert.lengthOf((await page).rows, 10_000)
  })

  it("has cursors that are text for a URL, whatever the name is", () => {
    for (const name of ["", "a/b ?#ü\u0000\u{1F600}", "[1,2]"]) {
      for (const key of [name, 0, -1.5]) {
        const cursor = writeCursor({ key, name })
        assert.match(cursor, /^[\w-]+$/)
        assert.deepStrictEqual(readCursor(cursor), { key, name })
      }
    }
    for (const text of ["", "x", "bnVsbA", "W10", "eyJhIjoxfQ"]) assert.isUndefined(readCursor(text), text)
  })
})
