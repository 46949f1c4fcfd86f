// The writer of a rule: what becomes of each result when its target refuses some or takes only a few at a time.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { sinkDefaults } from "../../src/config/sections/sinks.ts"
import type { Taken } from "../../src/messageRules/ResultReader.ts"
import { ResultWriter } from "../../src/messageRules/ResultWriter.ts"
import { SinkFailed, type Writer } from "../../src/messageRules/Sink.ts"
import { eventually } from "../support/eventually.ts"

const taken = (count: number, clientId = "c"): ReadonlyArray<Taken> =>
  Array.from({ length: count }, (_, index) => ({
    packetIdentifier: index + 1,
    result: { id: `${clientId}${index}`, clientId, topic: "t", hops: 0, fields: {} },
    expiresAt: Infinity
  }))

const start = (write: Writer["write"]) => {
  const seen = { written: [] as Array<string>, refused: [] as Array<string>, trouble: [] as Array<string | undefined> }
  const settings = { ...sinkDefaults, batchMillis: 0, retryMinMillis: 10, retryMaxMillis: 20 }
  const writer = new ResultWriter(settings, { write }, (effect, done) =>
    Effect.runFork(
      Effect.yieldNow.pipe(
        Effect.andThen(effect),
        Effect.match({ onFailure: (failure) => done(failure), onSuccess: (success) => done(success) })
      )
    ), {
    written: (all) => seen.written.push(...all.map(({ result }) => result.id)),
    refused: ({ result }) => seen.refused.push(result.id),
    expired: () => {},
    troubled: (reason) => seen.trouble.push(reason)
  })
  return { seen, writer }
}

describe("the writer of a rule", () => {
  it("goes on with all clients after a target that did not answer has refused the waiting result", async () => {
    let isAway = true
    const { seen, writer } = start((results) => {
      if (isAway) return Effect.fail(new SinkFailed({ trouble: "passing", message: "away" }))
      return results[0]?.clientId === "c"
        ? Effect.fail(new SinkFailed({ trouble: "data", message: "no" }))
        : Effect.void
    })
    writer.push(taken(1))
    await eventually("the target is in trouble", () => seen.trouble.length > 0)
    // None of them shares the lane of the first.
    for (const clientId of ["d", "e", "f"]) writer.push(taken(1, clientId))
    isAway = false
    await eventually("the results of the others are written", () => seen.written.length === 3)
    assert.deepEqual([seen.refused, seen.trouble.at(-1)], [["c0"], undefined])
    writer.stop()
  })

  it("does not repeat what a target has taken before it asked for a pause", async () => {
    const asked: Array<string> = []
    const { seen, writer } = start((results) => {
      asked.push(...results.slice(0, 3).map(({ id }) => id))
      return results.length <= 3
        ? Effect.void
        : Effect.fail(new SinkFailed({ trouble: "passing", message: "busy", done: 3, refused: new Map([[1, "no"]]) }))
    })
    writer.push(taken(10))
    await eventually("all are written or refused", () => seen.written.length + seen.refused.length === 10)
    assert.deepEqual(asked.length, new Set(asked).size)
    writer.stop()
  })
})
