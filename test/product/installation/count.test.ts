import { assert, it } from "@effect/vitest"
import { count, droppedCopies, type Message, type ToldLoss } from "./count.ts"

const message = (payload: string, changes: Partial<Message> = {}): Message => ({
  tenant: "acme",
  publisher: "press",
  topic: "oven",
  payload,
  qos: 2,
  state: "acknowledged",
  ...changes
})

const messages = [
  message("early"),
  message("one"),
  message("two", { qos: 1 }),
  message("refused", { state: "refused" }),
  message("of globex", { tenant: "globex" })
]

const found = (payloads: ReadonlyArray<string>, losses: ReadonlyArray<ToldLoss> = []) => {
  const wants = ({ tenant }: Message) => tenant === "acme"
  const receivers = [{ name: "oven", tenant: "acme", qos: 2 as const, payloads, wants, owedFrom: 1 }]
  return Object.fromEntries(Object.entries(count({ messages, receivers, losses })).filter(([, all]) => all.length > 0))
}

it("finds nothing if each acknowledged message has arrived, and only QoS 1 twice", () => {
  assert.deepStrictEqual(found(["one", "two", "two"]), {})
})

it("finds a withheld, a changed, a doubled and a foreign message", () => {
  assert.deepStrictEqual(found(["two"]), { lost: ["oven: one"] })
  assert.deepStrictEqual(found(["One", "two"]), { lost: ["oven: one"], stray: ["oven: One"] })
  assert.deepStrictEqual(found(["one", "two", "one"]), { doubled: ["oven: one"] })
  assert.deepStrictEqual(found(["one", "two", "of globex"]), { foreign: ["oven: of globex"] })
})

it("accepts a doubled message only for the receivers that it may repeat for", () => {
  const receivers = ["oven", "lab"].map((name) =>
    ({ name, tenant: "", qos: 2, payloads: ["one", "one"], wants: () => true, owedFrom: 0 }) as const
  )
  const { doubled } = count({ messages: [message("one", { mayRepeatFor: ["oven"] })], receivers, losses: [] })
  assert.deepStrictEqual(doubled, ["lab: one"])
})

it("accepts a loss only if alerts name its receiver and enough messages", () => {
  assert.deepStrictEqual(found([], [{ subject: "oven", count: 2 }]), {})
  assert.deepStrictEqual(found([], [{ subject: "oven", count: 1 }]), { lost: ["oven: one", "oven: two"] })
  assert.deepStrictEqual(found(["two"], [{ subject: "lab", count: 1 }]), { lost: ["oven: one"], falseAlarms: ["lab"] })
})

it("tells lost messages from dropped copies that nobody was promised", () => {
  const receiver = (...payloads: ReadonlyArray<string>) =>
    ({ name: "", tenant: "", qos: 1, payloads, wants: () => true, owedFrom: 0 }) as const
  const all = [...messages, message("open", { state: "open" })]
  const witness = receiver("early", "one", "two", "two", "two", "of globex", "open")
  const dropped = droppedCopies(receiver("early", "of globex"), witness, all)
  assert.deepStrictEqual(dropped, { lost: 2, unacknowledged: 1, duplicates: 2 })
})
