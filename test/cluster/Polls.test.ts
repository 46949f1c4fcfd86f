// When a silent peer counts as unheard, which makes all nodes keep connection records.
import { expect, it } from "vitest"
import { PeerRequests } from "../../src/cluster/requests/PeerRequests.ts"
import { Asks, Polls } from "../../src/cluster/sessions/gossip/Polls.ts"

const secondsUntilUnheard = (slowdown, questions) => {
  let [seconds, isUnheard] = [0, false]
  const tasks = []
  const context = {
    bus: { peers: new Map([["silent", {}]]), send: () => true },
    post: (task) => tasks.push(task) > 0,
    now: () => seconds * 1_000
  }
  const requests = new PeerRequests(context)
  const onUnheard = () => isUnheard = true
  const polls = new Polls({
    ...context,
    requests,
    slowdown,
    claimMillis: 5_000 * slowdown,
    unlisted: () => [],
    onUnheard
  })
  for (const asks of questions) polls.ask({ clientId: `meter-${asks}`, token: 1, asks })
  for (const task of tasks) task()
  for (; seconds < 100; seconds += 0.5) {
    requests.tick()
    if (isUnheard) return seconds
  }
}

it("a node waits one second for a vote or for the confirmation of a notice", () => {
  expect([secondsUntilUnheard(1, [Asks.Vote]), secondsUntilUnheard(1, [Asks.Notice])]).toEqual([1, 1])
})

it("a crowded worker waits longer for notices, unless a client waits for the same request", () => {
  expect(secondsUntilUnheard(8, [Asks.Notice])).toBe(40)
  expect(secondsUntilUnheard(8, [Asks.Notice, Asks.Vote])).toBe(8)
})
