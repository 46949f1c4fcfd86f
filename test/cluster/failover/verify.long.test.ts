// Forged histories show that the checker excuses no more than the manual does.
import { expect, it } from "vitest"
import { verify, withoutLag } from "./verify.ts"

const common = {
  stream: "p",
  topic: "local/all",
  qos: 2,
  delaySeconds: 0,
  isAcknowledged: true,
  isResent: false
} as const

/** The receiver moves from 5 s to 7 s. The first message waits for its ack between the two times. */
const verdictOf = (from: number, to: number, payloads: ReadonlyArray<string>) =>
  verify(
    [{ ...common, payload: "p:1", wait: { from, to } }, { ...common, payload: "p:2", wait: { from: to, to } }],
    new Set(),
    [{ name: "r", payloads, wants: () => true, qos: 2, keepsOrder: true, moves: [{ from: 5_000, to: 7_000 }] }]
  )

it("lets a message be late that its node held for 1 s of a move, but neither lost nor doubled", () => {
  expect(verdictOf(5_100, 6_200, ["p:2", "p:1"]).disordered).toEqual([])
  expect(verdictOf(5_100, 6_200, ["p:2"]).lost).toEqual(["r: p:1"])
  expect(verdictOf(5_100, 6_200, ["p:1", "p:1", "p:2"]).doubled).toEqual(["r: p:1 x 2"])
})

it.each([
  ["is prompt during the move", 5_100, 6_000],
  ["is slow before the move", 1_000, 5_900],
  ["is slow after the move", 7_100, 9_000]
])("demands the order of a message that %s", (_, from, to) => {
  expect(verdictOf(from, to, ["p:2", "p:1"]).disordered).toEqual(["r: p:1 after 2"])
})

it("a lag excuses the loss of its own messages, and no repetition of later ones", () => {
  const sent = [1, 2, 3].map((at) => ({ ...common, payload: `p:${at}`, wait: { from: 10 * at, to: 10 * at + 1 } }))
  const all = sent.map(({ payload }) => `r: ${payload}`)
  const verdict = withoutLag({ lost: all, doubled: all, disordered: [], stray: [] }, sent, {
    from: 15,
    until: 25,
    bridgedFrom: 0
  })
  expect([verdict.lost, verdict.doubled]).toEqual([["r: p:1", "r: p:3"], ["r: p:3"]])
})
