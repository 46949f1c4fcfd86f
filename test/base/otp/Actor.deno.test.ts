import { assert, describe, it } from "@effect/vitest"
import { Cause, Effect, Exit, Fiber } from "effect"
import { Actor } from "../../../src/base/otp/Actor.ts"
import { MailboxActor } from "../../../src/base/otp/MailboxActor.ts"
import { Scheduler } from "../../../src/base/otp/Scheduler.ts"
import { countTasks, seeded, settle, settled, task } from "./turns.ts"

class Counter extends Actor {
  inbox: Array<string> = []
  batches: Array<ReadonlyArray<string>> = []
  hooks: Array<string> = []
  failInRestart = false

  tell(text: string): void {
    this.inbox.push(text)
    this.wake()
  }

  protected override receive(): void {
    const batch = this.inbox
    this.inbox = []
    this.batches.push(batch)
    if (batch.includes("crash")) throw new Error("crashed as told")
    if (batch.includes("stop")) this.stop()
  }

  protected override restarted(): void {
    this.hooks.push("restarted")
    if (this.failInRestart) throw new Error("cannot rebuild")
  }

  protected override closed(): void {
    this.hooks.push("closed")
  }
}

const counter = () => {
  const scheduler = new Scheduler(() => 1_000)
  return { scheduler, actor: new Counter("counter", scheduler) }
}

const defectOf = (exit: Exit.Exit<unknown, unknown>): string =>
  Exit.isFailure(exit) && Cause.hasDies(exit.cause) ? String(Cause.squash(exit.cause)) : "no defect"

describe("Actor", () => {
  it.effect("runs receive once for several wakes, and not inside the sender's stack", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = counter()
      actor.live(Effect.runFork)
      const tasks = countTasks(scheduler)
      for (const text of ["a", "b", "c"]) actor.tell(text)
      assert.isEmpty(actor.batches)
      yield* settled(scheduler)
      assert.deepStrictEqual(actor.batches, [["a", "b", "c"]])
      assert.strictEqual(tasks(), 1)
      actor.tell("d")
      yield* settled(scheduler)
      assert.lengthOf(actor.batches, 2)
    }))

  it.effect("wakeNext runs the actor before others, and only once", () =>
    Effect.gen(function* () {
      const scheduler = new Scheduler(() => 1_000)
      const first = new Counter("first", scheduler)
      const second = new Counter("second", scheduler)
      let firstRanBefore = -1
      second.inbox.push("x")
      first.wake()
      second.wake()
      second.wakeNext()
      second.wakeNext()
      scheduler.enqueueNext(task(() => firstRanBefore = first.batches.length))
      yield* settled(scheduler)
      assert.strictEqual(firstRanBefore, 0)
      assert.lengthOf(second.batches, 1)
      assert.lengthOf(first.batches, 1)
    }))

  it.effect("stop ends the life normally and at once", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = counter()
      const fiber = actor.live(Effect.runFork)
      actor.tell("stop")
      assert.isUndefined(fiber.pollUnsafe())
      yield* settled(scheduler)
      assert.deepStrictEqual(fiber.pollUnsafe(), Exit.void)
      assert.isTrue(actor.ended)
      assert.deepStrictEqual(actor.hooks, ["closed"])
      actor.tell("too late")
      yield* settled(scheduler)
      assert.lengthOf(actor.batches, 1)
    }))

  it.effect("an error in receive is a defect of this fiber only", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = counter()
      const other = new Counter("other", scheduler)
      const fiber = actor.live(Effect.runFork)
      const otherFiber = other.live(Effect.runFork)
      actor.tell("crash")
      other.tell("fine")
      yield* settled(scheduler)
      assert.strictEqual(defectOf(yield* Fiber.await(fiber)), "Error: crashed as told")
      assert.isTrue(actor.ended)
      assert.isUndefined(otherFiber.pollUnsafe())
      assert.deepStrictEqual(other.batches, [["fine"]])
    }))

  it.effect("an interruption of the fiber stops the actor", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = counter()
      const fiber = actor.live(Effect.runFork)
      actor.tell("never received")
      yield* Fiber.interrupt(fiber)
      yield* settled(scheduler)
      assert.isTrue(actor.ended)
      assert.isEmpty(actor.batches)
      assert.deepStrictEqual(actor.hooks, ["closed"])
    }))

  it.effect("another life first handles the remaining input", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = counter()
      actor.live(Effect.runFork)
      actor.tell("crash")
      yield* settled(scheduler)
      actor.tell("between two lives")
      yield* settled(scheduler)
      assert.lengthOf(actor.batches, 1)
      const fiber = actor.live(Effect.runFork)
      assert.isFalse(actor.ended)
      assert.deepStrictEqual(actor.hooks, ["closed", "restarted"])
      yield* settled(scheduler)
      assert.deepStrictEqual(actor.batches, [["crash"], ["between two lives"]])
      yield* Fiber.interrupt(fiber)
      actor.live(Effect.runFork)
      assert.isFalse(actor.ended)
      assert.deepStrictEqual(actor.hooks, ["closed", "restarted", "closed", "restarted"])
    }))

  it.effect("a life ends if its state cannot be rebuilt, and the next one tries again", () =>
    Effect.gen(function* () {
      const { actor } = counter()
      actor.live(Effect.runFork)
      actor.crash("x")
      actor.failInRestart = true
      assert.strictEqual(defectOf(yield* Fiber.await(actor.live(Effect.runFork))), "Error: cannot rebuild")
      assert.isTrue(actor.ended)
      actor.failInRestart = false
      const fiber = actor.live(Effect.runFork)
      assert.isFalse(actor.ended)
      assert.isUndefined(fiber.pollUnsafe())
    }))

  it.effect("an actor that ended before its life began reports this once, when the life begins", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = counter()
      actor.tell("crash")
      yield* settled(scheduler)
      assert.strictEqual(defectOf(yield* Fiber.await(actor.live(Effect.runFork))), "Error: crashed as told")
      const fiber = actor.live(Effect.runFork)
      assert.isUndefined(fiber.pollUnsafe())

      const early = new Counter("early", scheduler)
      early.stop()
      assert.deepStrictEqual(yield* Fiber.await(early.live(Effect.runFork)), Exit.void)
      const again = early.live(Effect.runFork)
      assert.isUndefined(again.pollUnsafe())
      assert.isFalse(early.ended)
      early.tell("works")
      yield* settled(scheduler)
      assert.deepStrictEqual(early.batches.at(-1), ["works"])
    }))

  it.effect("has one life at a time", () =>
    Effect.gen(function* () {
      const { actor } = counter()
      const fiber = actor.live(Effect.runFork)
      assert.strictEqual(defectOf(yield* Fiber.await(actor.live(Effect.runFork))), "Error: counter is alive already")
      assert.isUndefined(fiber.pollUnsafe())
      actor.stop()
      assert.deepStrictEqual(fiber.pollUnsafe(), Exit.void)
    }))

  it("no wake-up and no message is lost, in 1,000 random conversations", async () => {
    class Gossip extends Actor {
      inbox = 0
      received = 0
      onReceive: () => void = () => {}
      get(): void {
        this.inbox++
        if (random(5) === 0) this.wakeNext()
        else this.wake()
      }
      protected override receive(): void {
        this.received += this.inbox
        this.inbox = 0
        this.onReceive()
      }
    }
    let random = seeded(0)
    for (let seed = 0; seed < 1000; seed++) {
      random = seeded(seed)
      const scheduler = new Scheduler({ turnGenerations: 1 + random(5) })
      const actors = Array.from({ length: 1 + random(6) }, (_, index) => new Gossip(String(index), scheduler))
      let sent = 0
      const sendSome = () => {
        for (let count = random(4); count > 0 && sent < 100; count--) {
          sent++
          actors[random(actors.length)]?.get()
        }
      }
      for (const actor of actors) actor.onReceive = sendSome
      for (let round = 0; round < 3; round++) {
        sendSome()
        await settle(scheduler)
        assert.strictEqual(actors.reduce((sum, actor) => sum + actor.received, 0), sent, `seed ${seed}`)
      }
    }
  })
})

type Question =
  | { readonly _tag: "Add"; readonly number: number }
  | { readonly _tag: "Sum"; readonly reply: (sum: number) => void }
  | { readonly _tag: "Keep"; readonly reply: (sum: number) => void }
  | { readonly _tag: "Crash" }
  | { readonly _tag: "Stop" }

class Adder extends MailboxActor<Question> {
  sum = 0
  handled: Array<string> = []

  protected override handle(message: Question): void {
    this.handled.push(message._tag)
    switch (message._tag) {
      case "Add":
        this.sum += message.number
        return
      case "Sum":
        return message.reply(this.sum)
      case "Crash":
        throw new Error("bad question")
      case "Stop":
        return this.stop()
    }
  }
}

const adder = (capacity = 100) => {
  const scheduler = new Scheduler(() => 1_000)
  return { scheduler, actor: new Adder("adder", scheduler, capacity) }
}

const add = (number: number): Question => ({ _tag: "Add", number })
const crash: Question = { _tag: "Crash" }

describe("MailboxActor", () => {
  it.effect("cast sends a message, which the actor handles in its own turn", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = adder()
      actor.live(Effect.runFork)
      assert.isTrue(actor.cast(add(2)))
      actor.cast(add(3))
      assert.strictEqual(actor.sum, 0)
      yield* settled(scheduler)
      assert.strictEqual(actor.sum, 5)
    }))

  it.effect("a full mailbox rejects messages, and its owner runs next", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = adder(2)
      actor.live(Effect.runFork)
      let handledBefore = 0
      scheduler.enqueue(task(() => handledBefore = actor.handled.length))
      assert.isTrue(actor.cast(add(1)))
      assert.isTrue(actor.cast(add(2)))
      assert.isFalse(actor.cast(add(3)))
      yield* settled(scheduler)
      assert.strictEqual(handledBefore, 2)
      assert.strictEqual(actor.sum, 3)
    }))

  it.effect("a stopped actor drops its mailbox and takes no messages", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = adder()
      actor.live(Effect.runFork)
      actor.cast({ _tag: "Stop" })
      actor.cast(add(1))
      yield* settled(scheduler)
      assert.isFalse(actor.cast(add(1)))
      assert.deepStrictEqual(actor.handled, ["Stop"])
      assert.strictEqual(actor.mailbox.size, 0)
    }))

  it.effect("a message that causes a crash is lost, and the next life handles the others", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = adder()
      const fiber = actor.live(Effect.runFork)
      for (const message of [add(1), crash, add(10), crash, add(100)]) actor.cast(message)
      let response = 0
      actor.cast({ _tag: "Sum", reply: (sum) => (response = sum) })
      yield* settled(scheduler)
      assert.strictEqual(defectOf(yield* Fiber.await(fiber)), "Error: bad question")
      assert.strictEqual(actor.sum, 1)
      assert.strictEqual(actor.mailbox.size, 4)
      actor.cast(add(1000))
      yield* settled(scheduler)
      assert.strictEqual(actor.sum, 1)

      const second = actor.live(Effect.runFork)
      yield* settled(scheduler)
      assert.strictEqual(defectOf(yield* Fiber.await(second)), "Error: bad question")
      assert.strictEqual(actor.sum, 11)

      actor.live(Effect.runFork)
      yield* settled(scheduler)
      assert.strictEqual(response, 111)
      assert.strictEqual(actor.sum, 1111)
      assert.deepStrictEqual(actor.handled, ["Add", "Crash", "Add", "Crash", "Add", "Sum", "Add"])
    }))

  it.effect("accepts messages again in the next life after a stop", () =>
    Effect.gen(function* () {
      const { actor, scheduler } = adder()
      actor.live(Effect.runFork)
      actor.cast({ _tag: "Stop" })
      yield* settled(scheduler)
      assert.isFalse(actor.cast(add(1)))
      actor.live(Effect.runFork)
      assert.isTrue(actor.cast(add(2)))
      yield* settled(scheduler)
      assert.strictEqual(actor.sum, 2)
    }))
})
