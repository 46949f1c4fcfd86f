// A model of a thread in which some calls hang, with or without a trace of their cause.
import { assert, describe, it } from "@effect/vitest"
import { type HookCall, late, type Outcome, pass } from "../../../src/features/plugins/calls.ts"
import { type OpenCall, OpenCalls } from "../../../src/features/plugins/OpenCalls.ts"

const message = (clientId: string, topic: string, payload = new Uint8Array()): HookCall => ({
  hook: "onMessage",
  input: { topic, payload, qos: 0, retain: false, clientId, userName: undefined, receivedAt: 0, properties: null }
})

const connect = (clientId: string): HookCall => ({
  hook: "onConnect",
  input: { clientId, userName: undefined, address: "", listener: "" }
})

class Model {
  readonly results: Array<string> = []
  threads = 1
  private readonly calls = new OpenCalls()
  private readonly hanging = new Map<HookCall, "at once" | "later">()

  add(name: string, question: HookCall, hangs?: "at once" | "later"): void {
    if (hangs !== undefined) this.hanging.set(question, hangs)
    const { clientId } = question.input
    this.calls.add(
      question,
      { clientId, userName: clientId, address: "10.0.0.1", by: "users" },
      ({ _tag }: Outcome) => {
        this.results.push(`${name} ${_tag}`)
      }
    )
  }

  /** A batch with a call that hangs gives no result at all. `afterLoss` may add calls. */
  run(afterLoss: () => void = () => {}): void {
    while (this.calls.size > 0) {
      const batch = this.calls.nextBatch()
      assert.isNotEmpty(batch)
      const hanging = batch.find(({ question }) => this.hanging.has(question))
      if (hanging === undefined) { for (const { id } of batch) this.calls.complete(id, pass) }
      else {
        this.lose(hanging)
        afterLoss()
        for (const { id } of this.calls.threadReady()) this.calls.complete(id, { _tag: "Drop" })
      }
    }
  }

  private lose({ id, question }: OpenCall): void {
    assert.isBelow(++this.threads, 1_000)
    const guilty = this.calls.threadLost(this.hanging.get(question) === "at once" ? id : 0)
    if (guilty !== undefined) this.calls.complete(guilty.id, late)
  }
}

describe("the calls to a thread that is lost", () => {
  it("of others come before the further calls of the publisher that is to blame, and clients come first", () => {
    const model = new Model()
    for (const name of ["a", "b"]) model.add(name, message("attacker", name), "at once")
    model.add("c", message("attacker", "c"))
    model.add("other", message("other", "t"))
    model.add("client", connect("new"))
    model.run()
    assert.deepStrictEqual(model.results, ["a Late", "client Pass", "other Pass", "b Late", "c Pass"])
  })

  it.each([0, 1, 500, 999])(
    "fail only if they are the cause, which is found among 1,000 at position %i",
    (position) => {
      const model = new Model()
      for (let index = 0; index < 1_000; index++) {
        model.add(`${index}`, message("gateway", `${index}`), index === position ? "later" : undefined)
      }
      // New clients must not keep the search from its end.
      model.run(() => model.add("client", connect(`c${model.threads}`)))
      const expected = Array.from({ length: 1_000 }, (_, index) => `${index} ${index === position ? "Late" : "Pass"}`)
      assert.deepStrictEqual(model.results.filter((result) => result !== "client Pass"), expected)
      assert.isAtMost(model.threads, 14)
    }
  )

  it("are limited for a sender that stops one thread after the other", () => {
    const model = new Model()
    const payload = new Uint8Array(16 * 1024 * 1024)
    for (let index = 0; index < 50; index++) model.add("attacker", message("attacker", "t", payload), "at once")
    model.run(() => model.add("other", message("other", "t", payload)))
    const count = (result: string) => model.results.filter((one) => one === result).length
    assert.deepStrictEqual([count("attacker Late"), count("attacker Drop"), count("other Pass")], [9, 41, 9])
  })
})
