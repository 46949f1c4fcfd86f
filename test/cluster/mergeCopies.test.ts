// Copies for a gap join the stream of another peer.
import { expect, it } from "vitest"
import { mergeCopies } from "../../src/cluster/forward/EarlyCopies.ts"
import type { Entry } from "../../src/cluster/forward/Entry.ts"

const entry = (publisher: string, sequence: number) => ({ publisher, epoch: 1, sequence }) as Entry

it("a copy does not overtake an earlier one of its publisher that needs a new position", () => {
  const [passed, next, other, kept] = [entry("p", 1), entry("p", 3), entry("q", 4), entry("q", 5)]
  expect(mergeCopies([passed, next, other], [kept], { epoch: 1, sequence: 2 }, 1))
    .toEqual({ entries: [other, kept], late: [passed, next] })
})
