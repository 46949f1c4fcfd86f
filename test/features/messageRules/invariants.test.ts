// Random steps against the invariants that the files of message rules state. The seed is in the name of each test.
import { Effect } from "effect"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import { DeadLetters } from "../../../src/features/messageRules/DeadLetters.ts"
import { ResultWriter, type RunWrite } from "../../../src/features/messageRules/ResultWriter.ts"
import { SinkFailed, type Writer } from "../../../src/features/messageRules/Sink.ts"
import { seeded } from "../../base/otp/turns.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"
import { withService } from "./withService.ts"
import { MessageRulesService } from "../../../src/features/messageRules/MessageRulesService.ts"

const resultOf = (id: number, clientId: string, text = "") => ({
  id: `${id}`,
  clientId,
  topic: "t",
  hops: 0,
  fields: { text }
})

describe.each([1, 2, 3])("message rules, seed %i", (seed) => {
  it("the writer reports each result once, refuses only bad ones, and keeps the order of each client", () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
    onTestFinished(() => void vi.useRealTimers())
    const random = seeded(seed)
    const fates = Array.from({ length: 2_000 }, () => ["refused", "expired"][random(30)] ?? "written")
    const reported = fates.map(() => "")
    const arrived: Array<number> = []
    const write: Writer["write"] = (results) =>
      Effect.suspend(() => {
        const ids = results.map(({ id }) => Number(id))
        if (ids.some((id) => fates[id] === "refused")) {
          return Effect.fail(new SinkFailed({ kind: "data", message: "" }))
        }
        const done = random(4) === 0 ? random(ids.length) : ids.length
        arrived.push(...ids.slice(0, done))
        return done === ids.length ? Effect.void : Effect.fail(new SinkFailed({ kind: "passing", message: "", done }))
      })
    const run: RunWrite = (effect, done) => {
      setTimeout(() => Effect.runSync(Effect.match(effect, { onFailure: done, onSuccess: done })), random(200))
      return Effect.runFork(Effect.void)
    }
    const writer = new ResultWriter({ ...sinkDefaults, batchSize: 1 + random(50) }, { write }, run, {
      written: (all) => all.forEach(({ result }) => (reported[Number(result.id)] += "written")),
      expired: (all) => all.forEach(({ result }) => (reported[Number(result.id)] += "expired")),
      refused: ({ result }) => (reported[Number(result.id)] += "refused"),
      failing: () => {}
    })
    for (const [id, fate] of fates.entries()) {
      writer.push([{
        done: () => {},
        bytes: 100,
        result: resultOf(id, `c${id % 7}`),
        expiresAt: fate === "expired" ? 0 : Infinity
      }])
      vi.advanceTimersByTime(random(50))
    }
    vi.runAllTimers()
    expect(reported).toEqual(fates)
    const byClient = (ids: ReadonlyArray<number>) => ids.toSorted((one, other) => one % 7 - other % 7)
    expect(byClient(arrived)).toEqual(byClient([...fates.keys()].filter((id) => fates[id] === "written")))
  })

  it("refused results stay within their limits, the oldest goes first, and the store has the same ones", () => {
    const random = seeded(seed)
    const stored = new Map<string, number>()
    const deadLetters = new DeadLetters({
      putRecord: (_, key, value) => stored.set(key, value.length).size,
      deleteRecord: (_, key) => Number(stored.delete(key))
    })
    const limits = { name: "r", setAsideMessages: 10, setAsideBytes: 3_000 }
    const kept: Array<string> = []
    for (let id = 0; id < 300; id++) {
      kept.push(`${id}`)
      kept.splice(0, deadLetters.add(limits, { result: resultOf(id, "c", "x".repeat(random(400))), reason: "", at: 0 }))
      expect(kept.at(-1)).toBe(`${id}`)
      for (const gone of kept.splice(random(40), 1)) deadLetters.remove("r", gone)
      expect(deadLetters.of("r").map(({ result }) => result.id)).toEqual(kept)
      expect([...stored.keys()]).toEqual(kept.map((one) => `r/${one}`))
      expect(kept.length).toBeLessThanOrEqual(limits.setAsideMessages)
      expect([...stored.values()].reduce((sum, bytes) => sum + bytes, 0)).toBeLessThanOrEqual(limits.setAsideBytes)
    }
  })

  it("matched = written + dead letters + dropped + stored, whatever the sink and the operator do", () => {
    const random = seeded(seed)
    let status = 200
    let taken = 0
    return withService((_, response) => {
      if (status === 200) taken++
      response.writeHead(status).end()
    }, async (url) => {
      const limits = { queueMessages: 20, maxElements: 8, setAsideMessages: 5 }
      const times = { batchMillis: 0, retryMinMillis: 5, retryMaxMillis: 5, timeoutMillis: 600_000 }
      const at = await new DurableBroker((settings) => ({
        ...settings,
        message_rules: [{ ...messageRuleDefaults, ...limits, name: "r", sink: "s", sql: `FOREACH payload.l FROM "t"` }],
        sinks: [{ ...sinkDefaults, ...times, name: "s", type: "http", url }]
      })).start()
      onTestFinished(() => at.stop())
      const rules = at.broker.extensions.get(MessageRulesService)
      const isBalanced = () =>
        rules?.list().every(({ dropped, matched, deadLetters, stored, written }) =>
          matched === Object.values(dropped).reduce((sum, count) => sum + count, written + deadLetters + stored)
        ) === true
      const client = await at.connect(5)
      for (let step = 0; step < 60; step++) {
        if (random(4) === 0) status = [200, 400, 503][random(3)] ?? 200
        if (random(8) === 0) rules?.[random(2) === 0 ? "retry" : "discard"]("r")
        await client.publish("t", JSON.stringify({ l: Array(random(10)).fill(1) }), { qos: random(2) === 0 ? 1 : 2 })
        await eventually(`the sum holds after step ${step}`, isBalanced)
      }
      status = 200
      await eventually("nothing waits", () => rules?.list()[0]?.stored === 0 && isBalanced())
      expect(rules?.list()[0]?.written).toBe(taken)
    })
  })
})
