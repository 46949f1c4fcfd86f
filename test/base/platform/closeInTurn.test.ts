import { assert, it } from "@effect/vitest"
import { setImmediate as nextTurn } from "node:timers/promises"
import { closeInTurn, closesPerTurn } from "../../../src/base/platform/TcpBun.ts"

it("many sockets are closed in their order, a limited number in each turn", async () => {
  const all = Array.from({ length: 1_000 }, (_, n) => n)
  const closed = []
  for (const n of all) closeInTurn(() => closed.push(n))
  for (let turns = 1;; turns++) {
    assert.isAtMost(closed.length, turns * closesPerTurn)
    if (closed.length === all.length) break
    await nextTurn()
  }
  assert.deepStrictEqual(closed, all)
})
