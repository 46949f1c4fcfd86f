import { expect, it } from "@effect/vitest"
import { Observers } from "../../src/metrics/Observers.ts"

const observed = (observers: Observers) =>
  Object.entries(observers).filter(([, call]) => typeof call === "function").map(([name]) => name)

it("only the events that somebody observes have a function", () => {
  const [observers, a, b] = [new Observers(), {}, {}]
  expect(observed(observers)).toEqual([])
  observers.set(a, { subscribed: () => {} })
  observers.set(b, { delivered: () => {} })
  expect(observed(observers)).toEqual(["subscribed", "delivered"])
  observers.set(a, { unsubscribed: () => {} })
  observers.set(b, null)
  expect(observed(observers)).toEqual(["unsubscribed"])
  observers.set(a, null)
  expect([observed(observers), observers.unsubscribed]).toEqual([[], null])
})

it("all observers of an event get it, in their order", () => {
  const [observers, events] = [new Observers(), [] as Array<string>]
  class Noting {
    name = ""
    subscribed(sessionId: string, topicFilter: string, qos: number): void {
      events.push(`${this.name} ${sessionId} ${topicFilter} ${qos}`)
    }
  }
  const all = ["a", "b", "c"].map((name) => Object.assign(new Noting(), { name }))
  for (const one of all) observers.set(one, one)
  observers.subscribed?.("s", "t", 1)
  observers.set(all[1], null)
  observers.subscribed?.("s", "u", 2)
  expect(events).toEqual(["a s t 1", "b s t 1", "c s t 1", "a s u 2", "c s u 2"])
})

it("a holder is followed if one observer follows it", () => {
  const observers = new Observers()
  for (const name of ["a", "b"]) observers.set({}, { follows: ({ clientId }) => clientId === name })
  expect(["a", "b", "c"].map((clientId) => observers.follows?.({ clientId }))).toEqual([true, true, false])
})
