// The memory that each node needs for the persistent sessions of its peers.
import { assert, it } from "vitest"
import { SessionIndex } from "../../src/cluster/sessions/gossip/SessionIndex.ts"
import { liveBytes } from "../support/liveBytes.ts"

it("a session of a peer costs at most 100 bytes, also with a long client id", () => {
  // The tables have just doubled at this size.
  const sessions = 2 ** 18 + 1
  const clientId = (number: number) => `${"plant/".repeat(20)}${number}`
  const firstToken = Date.UTC(2030, 0, 1) * 1_000
  const index = new SessionIndex({ reconciler: { records: { get: () => ({ endedBefore: 0 }) } } })
  const before = liveBytes()
  for (let number = 0; number < sessions; number++) {
    index.enter(clientId(number), { node: "b", token: firstToken + number })
  }
  assert.isAtMost((liveBytes() - before) / sessions, 100)
  assert.deepStrictEqual(index.entriesOf(clientId(7)), [{ node: "b", token: firstToken + 7 }])
})
