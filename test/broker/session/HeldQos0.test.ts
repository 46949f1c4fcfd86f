// The held QoS 0 messages of a queue behave like a sorted list, also when single ones are removed.
import { expect, it } from "vitest"
import { HeldQos0 } from "../../../src/broker/session/outgoing/HeldQos0.ts"
import { seeded } from "../../base/otp/turns.ts"

it.each([1, 2, 3])("equals a list under random steps, seed %i", (seed) => {
  const random = seeded(seed)
  const held = new HeldQos0<number>()
  const list: Array<[number, number]> = []
  for (let step = 0; step < 2_000; step++) {
    const kind = list.length === 0 ? 0 : random(8)
    if (kind < 4) {
      const gate = random(5)
      held.add(step, gate)
      list.splice(list.findLastIndex(([, other]) => other <= gate) + 1, 0, [step, gate])
    } else if (kind === 4) expect(held.takeFirst()).toBe(list.shift()[0])
    else if (kind === 5) expect(held.takeLast()).toBe(list.pop()[0])
    else held.remove(list.splice(random(list.length), 1)[0][0])
    expect([held.size, held.first, [...held.entries()]]).toEqual([list.length, list[0]?.[0], list])
  }
})
