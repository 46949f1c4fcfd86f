// The responses to a node that asks before it closes a connection. The simulator's scenarios have the complete races.
import { assert, describe, it } from "@effect/vitest"
import { Confirmations } from "../../../src/cluster/previous/directory/Confirmations.ts"
import { Arrivals } from "../../../src/cluster/sessions/Arrivals.ts"

const question = { clientId: "c", token: 9, connection: 5, isForClaim: true }
const move = (peer: string, token: number, clientId = "c") => ({ clientId, peer, token })

/** The node b. The test sets what it has. */
const setUp = (state = {}) => {
  const responses: Array<boolean> = []
  const arrivals = new Arrivals({
    bus: { peers: new Set(["a", "c"]) },
    now: () => 0,
    moveMillis: 1_000,
    ownership: () => ({}),
    onStep: () => {},
    signal: () => {},
    reconciler: { records: { remind: () => {} } },
    sessions: { transfers: { with: () => {} } }
  })
  if (state.awaited) arrivals.granted(state.awaited, () => {})
  if (state.unclaimed) arrivals.onPart("a", { ...state.unclaimed, head: {}, subscriptions: [], deliveries: [] })
  const confirmations = new Confirmations({
    self: "b",
    respond: (_, __, isWanted) => responses.push(isWanted),
    sessions: { get: () => state.session && { move: state.session } },
    directory: { isClaiming: () => state.isClaiming === true, isClaimingForUser: () => state.hasMark === true },
    arrivals
  })
  return { responses, confirmations, arrivals }
}

describe("Confirmations", () => {
  it.each([
    ["nothing", {}, "a", false],
    ["a claim that waits for this move", { awaited: move("a", 9) }, "a", true],
    ["a claim that waits for a move from another node", { awaited: move("c", 9) }, "a", false],
    ["a claim that waits for another session", { awaited: move("a", 9, "d") }, "a", false],
    ["a move that no claim waits for", { unclaimed: move("a", 9) }, "a", false],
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

  it.each([
    ["the claim fails", (arrivals) => arrivals.cancel(move("a", 8))],
    ["the link goes down", (arrivals) => arrivals.linkDown("a")],
    ["the move times out", (arrivals) => arrivals.tick(1_000)]
  ])("does not refuse a second order of its claim until %s", (_, endMove) => {
    const { responses, confirmations, arrivals } = setUp({ awaited: move("a", 8) })
    confirmations.onQuestion("a", question)
    confirmations.onQuestion("a", { ...question, token: 8 })
    confirmations.look()
    assert.deepStrictEqual(responses, [true])
    endMove(arrivals)
    confirmations.look()
    assert.deepStrictEqual(responses, [true, false])
  })

  it("waits for the response to an open claim, but not if the order is a merge", () => {
    const state = { isClaiming: true }
    const { responses, confirmations, arrivals } = setUp(state)
    confirmations.onQuestion("a", question)
    confirmations.onQuestion("a", { ...question, token: 7, isForClaim: false })
    confirmations.look()
    assert.deepStrictEqual(responses, [false])
    state.isClaiming = false
    arrivals.granted(move("a", 9), () => {})
    confirmations.look()
    confirmations.look()
    assert.deepStrictEqual(responses, [false, true])
  })
})
