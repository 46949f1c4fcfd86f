import { describe, it } from "@effect/vitest"
import { Inbox } from "../../../src/broker/session/Inbox.ts"
import { Random } from "../../mqtt/generators.ts"
import { messageOn } from "../router/recorder.ts"
import { assert } from "../../support/quickAssert.ts"

/** Takes what an inbox hands over, and crashes at the numbers that it is told. */
class Taker {
  readonly got: Array<string> = []
  private readonly crashesAt: ReadonlySet<number>
  private count = 0

  constructor(crashesAt: ReadonlySet<number> = new Set()) {
    this.crashesAt = crashesAt
  }

  private take(what: string): void {
    if (this.crashesAt.has(this.count++)) throw new Error("injected")
    this.got.push(what)
  }

  deliver({ topic }: { topic: string }, route: unknown, record: unknown): void {
    assert.deepStrictEqual(
      [route, record],
      [`route ${topic}`, `record ${topic}`],
      "the entries of a message stay together"
    )
    this.take(topic)
  }

  acknowledge(type: number, packetIdentifier: number, reasonCode: number): void {
    this.take(`${type} ${packetIdentifier} ${reasonCode}`)
  }
}

describe("Inbox", () => {
  it("after a crash delivery goes on behind what was being handled, in its order (50 random histories)", () => {
    for (let seed = 0; seed < 50; seed++) {
      const r = new Random(seed)
      const crashesAt = new Set(Array.from({ length: 4 }, () => r.below(300)))
      const taker = new Taker(crashesAt)
      const inbox = new Inbox()
      let added = 0
      const empty = () => {
        while (inbox.messageCount > 0) {
          try {
            inbox.deliverTo(taker as never)
          } catch { /* The next life of the session goes on. */ }
        }
      }
      while (added < 300) {
        for (let count = r.below(100); count > 0; count--) {
          const topic = String(added++)
          inbox.addMessage(messageOn(topic), `route ${topic}` as never, `record ${topic}` as never)
        }
        empty()
      }
      const expected = Array.from({ length: added }, (_, number) => number).filter((number) => !crashesAt.has(number))
      assert.deepStrictEqual(taker.got, expected.map(String), `seed ${seed}`)
    }
  })

  it("hands over acknowledgements as they were packed", () => {
    const inbox = new Inbox()
    const taker = new Taker(new Set([1]))
    for (const identifier of [1, 2, 65_535]) inbox.addAcknowledgement(identifier | (0x97 << 16) | (5 << 24))
    assert.throws(() => inbox.acknowledgeTo(taker), "injected")
    assert.strictEqual(inbox.acknowledgementCount, 1)
    inbox.acknowledgeTo(taker)
    assert.deepStrictEqual(taker.got, ["5 1 151", "5 65535 151"])
  })

  it("commands that a crash has left stand before those that have come since", () => {
    const inbox = new Inbox()
    const command = (reason: string) => ({ _tag: "End", reasonCode: 0, reason }) as const
    assert.isNull(inbox.takeCommands())
    inbox.addCommand(command("late"))
    inbox.returnCommands([command("first"), command("second")])
    assert.deepStrictEqual(inbox.takeCommands(), [command("first"), command("second"), command("late")])
    assert.isNull(inbox.takeCommands())
  })
})
