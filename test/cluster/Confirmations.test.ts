// The answers to a node that asks before it closes a connection. The simulator's scenarios have the complete races.
import { assert, describe, it } from "@effect/vitest"
import { Confirmations } from "../../src/cluster/sessions/gossip/Confirmations.ts"

const question = { clientId: "c", token: 9, connection: 5, isForClaim: true }

/** The node b. The test sets what it has. */
const setUp = (state = {}) => {
  const answers: Array<boolean> = []
  const confirmations = new Confirmations({
    self: "b",
    answer: (_, __, isWanted) => answers.push(isWanted),
    sessions: { get: () => state.session && { move: state.session } },
    directory: { isClaiming: () => state.isClaiming === true, isClaimingForUser: () => state.hasMark === true },
    arrivals: { isAwaited: ({ token }) => token === state.awaited }
  })
  return { answers, confirmations }
}

describe("Confirmations", () => {
  it.each([
    ["nothing", {}, "a", false],
    ["a claim that waits for this move", { awaited: 9 }, "a", true],
    ["a claim that waits for another move", { awaited: 8 }, "a", false],
    ["an open claim for one user", { isClaiming: true, hasMark: true }, "a", true],
    ["a newer session", { session: { token: 6 } }, "c", true],
    ["an older session", { session: { token: 4 } }, "a", false],
    ["an outdated session", { session: { token: 6, isOutdated: true } }, "a", false],
    ["the same token and the greater name", { session: { token: 5 } }, "a", true],
    ["the same token and the smaller name", { session: { token: 5 } }, "c", false]
  ])("answers at once if the node has %s", (_, state, peer, isWanted) => {
    const { answers, confirmations } = setUp(state)
    confirmations.onQuestion(peer, question)
    assert.deepStrictEqual(answers, [isWanted])
  })

  it("waits for the answer to an open claim, but not if the order is a merge", () => {
    const state = { isClaiming: true }
    const { answers, confirmations } = setUp(state)
    confirmations.onQuestion("a", question)
    confirmations.onQuestion("a", { ...question, token: 7, isForClaim: false })
    confirmations.look()
    assert.deepStrictEqual(answers, [false])
    Object.assign(state, { isClaiming: false, awaited: 9 })
    confirmations.look()
    confirmations.look()
    assert.deepStrictEqual(answers, [false, true])
  })
})
