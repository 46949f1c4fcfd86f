import { assert, it } from "@effect/vitest"
import { CopiesOfPage, RoutedCopies } from "../../../src/broker/session/move/Copies.ts"
import { DedupWindow, DedupWindows } from "../../../src/broker/session/move/DedupWindow.ts"

const idOf = (sequence: number) => ({ node: "origin", epoch: 1, sequence })
const copy = (...subscriptionIdentifiers: Array<number>) => ({ subscriptionIdentifiers })

it("each copy is taken once, also if a page ends within a message and comes again", () => {
  const journal = { putRecordLazily: () => 0, deleteRecordLazily: () => 0 }
  const windows = new DedupWindows(() => 0, 100, { cluster_receipts_dropped_total: 0 })
  const dedup = new DedupWindow({ before: [], blocks: [] }, 1, journal, windows)
  /** A row is "MESSAGE.IDENTIFIER". Returns those that are taken. */
  const page = (rows: string): string => {
    const copies = new CopiesOfPage(dedup)
    const taken = rows.split(" ").filter((row) => {
      const [message = 0, ...identifiers] = row.split(".").map(Number)
      return copies.admits(copy(...identifiers), idOf(message), dedup.add(idOf(message)))
    })
    copies.expectMore()
    return taken.join(" ")
  }
  assert.strictEqual(page("1.1 1.2 1.1 2.1.2 2.2.1 3 3 4.1"), "1.1 1.2 2.1.2 3 4.1")
  assert.strictEqual(page("4.2 4"), "4.2 4")
  assert.strictEqual(page("1.1 1.2 1.3 4.1 4.2 4 5.2"), "5.2")
})

it("a copy from the router continues only the last message, and only with a new identifier", () => {
  const routed = new RoutedCopies()
  routed.begin(copy(1), idOf(1))
  const asked = [[1, 2], [1, 2], [1, 1], [2, 3]] as const
  const continued = asked.map(([message, identifier]) => routed.continues(copy(identifier), idOf(message)))
  assert.deepStrictEqual(continued, [true, false, false, false])
})
