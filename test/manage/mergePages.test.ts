// Pages of several nodes become pages of one list: whatever the nodes have, the cursor leads through all of it once.
import { assert, describe, it } from "@effect/vitest"
import { type Position, writeCursor } from "../../src/manage/pages.ts"
import { mergePages } from "../../src/manage/server/jointResponse.ts"
import { makePage } from "../../src/manage/server/pageResponse.ts"
import type { Work } from "../../src/base/otp/inSlices.ts"

const run = <A>(work: Work<A>): A => {
  for (;;) {
    const step = work.next()
    if (step.done === true) return step.value
  }
}

interface Entry {
  readonly name: string
  readonly key: number
}

/** What a node returns. */
const linesOf = (entries: ReadonlyArray<Entry>, request: { limit: number; order: "asc" | "desc"; after?: string }) => {
  const { next, positions, rows, total } = run(makePage(request, {
    entries,
    nameOf: ({ name }) => name,
    keyOf: ({ key }) => key,
    matches: () => true,
    rowOf: ({ name }) => ({ name })
  }))
  const head = JSON.stringify({ field: "rows", total, next, more: {} })
  const lines = rows.map((row, index) => `${writeCursor(positions[index] as Position)} ${JSON.stringify(row)}`)
  return Buffer.from([head, ...lines, ""].join("\n"))
}

const pageOf = (nodes: ReadonlyArray<ReadonlyArray<Entry>>, request: Parameters<typeof linesOf>[1]) => {
  const [first, ...rest] = nodes.map((entries, index) => ({
    node: `n${index}`,
    response: { status: 200, headers: [], body: linesOf(entries, request) }
  }))
  return JSON.parse(Buffer.from(run(mergePages([first!, ...rest], { ...request, more: {} }))).toString())
}

describe("pages of several nodes", () => {
  it("have each entry once, in order, for any lists and limits", () => {
    const seed = Date.now() % 1_000_000
    let state = seed
    const random = (below: number) => (state = (state * 48_271 + 11) % 2_147_483_647) % below
    for (let round = 0; round < 200; round++) {
      const count = random(40)
      const all = Array.from({ length: count }, (_, index) => ({ name: `ü\n"${index}`, key: random(5) }))
      const nodes = Array.from({ length: 1 + random(4) }, (): Array<Entry> => [])
      for (const entry of all) nodes[random(nodes.length)]!.push(entry)
      const order = random(2) === 0 ? "asc" : "desc"
      const limit = 1 + random(9)
      const found: Array<string> = []
      for (let after: string | undefined;;) {
        const page = pageOf(nodes, { limit, order, ...(after === undefined ? {} : { after }) })
        assert.strictEqual(page.total, count)
        for (const { name, node } of page.rows) {
          assert.isTrue(nodes[Number(node.slice(1))]!.some((entry) => entry.name === name))
          found.push(name)
        }
        if (page.next === null) break
        assert.strictEqual(page.rows.length, limit)
        after = page.next
      }
      const sorted = [...all].sort((one, other) =>
        one.key - other.key || Number(one.name.slice(3)) - Number(other.name.slice(3))
      )
      const expected = (order === "asc" ? sorted : sorted.reverse()).map(({ name }) => name)
      assert.deepStrictEqual(found, expected, `seed ${seed}, round ${round}`)
    }
  })

  it.each(["asc", "desc"] as const)(
    "have each entry on one page if the nodes are unequal, in the order %s",
    (order) => {
      const names = [["a", "b", "c", "d", "e", "f"], ["g"], [], ["aa", "h", "i"]]
      const nodes = names.map((ofNode) => ofNode.map((name) => ({ name, key: 0 })))
      const found: Array<string> = []
      for (let pages = 0, after: string | undefined; pages < 20; pages++) {
        const { next, rows, total } = pageOf(nodes, { limit: 2, order, ...(after === undefined ? {} : { after }) })
        assert.strictEqual(total, 10)
        assert.isAtMost(rows.length, 2)
        found.push(...rows.map(({ name }: Entry) => name))
        if (next === null) break
        after = next
      }
      const all = names.flat().sort()
      assert.deepStrictEqual(found, order === "asc" ? all : all.toReversed())
    }
  )
})
