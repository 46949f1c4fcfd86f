// The responses to a node that asks before it closes a connection. The simulator's scenarios have the complete races.
import { assert, describe, it } from "@effect/vitest"
import { Confirmations } from "../../../src/cluster/previous/directory/Confirmations.ts"

const question = { clientId: "c", token: 9, connection: 5, isForClaim: true }

/** The node b. The test sets what it has. */
const setUp = (state = {}) => {
  const responses: Array<boolean> = []
  const confirmations = new Confirmations({
    self: "b",
    respond: (_, __, isWanted) => responses.push(isWanted),
    sessions: { get: () => state.session && { move: state.session } },
    directory: { isClaiming: () => state.isClaiming === true, isClaimingForUser: () => state.hasMark === true },
    arrivals: { isAwaited: ({ token }) => token === state.awaited, awaitsFrom: (peer) => peer === state.from }
  })
  return { responses, confirmations }
}

describe("Confirmations", () => {
  it.each([
    ["nothing", {}, "a", false],
    ["a claim that waits for this move", { awaited: 9 }, "a", true],
    ["a claim that waits for a move from another node", { awaited: 8, from: "c" }, "a", false],
    ["an open claim for one user", { isClaiming: true, hasMark: true }, "a", true],
    ["a newer session", { session: { token: 6 } }, "c", true],
    ["an older session", { session: { token: 4 } }, "a", false],
    ["an outdated session", { session: { token: 6, isOutdated: true } }, "a", false],
    ["the same token and the greater name", { session: { token: 5 } }, "a", true],
    ["the same token and the smaller name", { session: { token: 5 } }, "c", false]
  ])("responds at once if the node has %s", (_, state, peer, isWanted) => {
    const { responses, confirmations } = setUp(state)
    confirmations.onQuestion(peer, question)
    assert.deepStrictEqual(responses, [isWanted])
  })

  it("does not refuse a second order of its claim while the peer still has the session", () => {
    const state = { awaited: 8, from: "a" }
    const { responses, confirmations } = setUp(state)
    confirmations.onQuestion("a", question)
    confirmations.onQuestion("a", { ...question, token: 8 })
    confirmations.look()
    assert.deepStrictEqual(responses, [true])
    Object.assign(state, { awaited: undefined, from: undefined })
    confirmations.look()
    assert.deepStrictEqual(responses, [true, false])
  })

  it("waits for the response to an open claim, but not if the order is a merge", () => {
    const state = { isClaiming: true }
    const { responses, confirmations } = setUp(state)
    confirmations.onQuestion("a", question)
    confirmations.onQuestion("a", { ...question, token: 7, isForClaim: false })
    confirmations.look()
    assert.deepStrictEqual(responses, [false])
    Object.assign(state, { isClaiming: false, awaited: 9 })
    confirmations.look()
    confirmations.look()
    assert.deepStrictEqual(responses, [false, true])
  })
})
