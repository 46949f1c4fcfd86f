// The waits of a node before its listeners open, on a test clock.
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { meetPeers } from "../../src/app/cluster/meetPeers.ts"
import { defaultSettings } from "../../src/app/settings/catalog.ts"

/** A peer links while the node waits for its replica. Returns the peers that the node reports as late. */
const latePeers = Effect.fnUntraced(function* (routesTakeMillis: number) {
  const [peers, known, late] = [new Map(), new Set(), []]
  const node = {
    links: { dialer: { targets: [] }, peers, self: { name: "b" } },
    routes: { routes: { knows: (name) => known.has(name), expect: () => {} } },
    gate: {},
    whenExpelled: Effect.never,
    storeReplicas: { isPending: true }
  }
  const log = { warning: (_, fields) => late.push(fields.node) }
  const start = yield* Effect.forkChild(meetPeers(node, defaultSettings, log))
  yield* TestClock.adjust(900)
  peers.set("a", {})
  yield* TestClock.adjust(routesTakeMillis)
  known.add("a")
  yield* TestClock.adjust(100)
  yield* Fiber.join(start)
  return late
})

it.effect("a peer that links at the end of the start has the same time for its routes as others", () =>
  Effect.gen(function* () {
    assert.deepStrictEqual(yield* latePeers(5_000), [])
    assert.deepStrictEqual(yield* latePeers(15_000), ["a"])
  }))
