// The QoS 0 messages of a queue that wait behind an earlier message of their topic. Each has a gate, which is the
// position of that message (TopicOrder.ts). Plain state of one OutgoingQueue, which counts and limits them.
// Invariant: messages leave in the order of their gates, and those with the same gate in the order in which they came.
import { firstWhere } from "../../../base/std/SortedMap.ts"

interface Group<Delivery> {
  readonly gate: number
  readonly deliveries: Array<Delivery | undefined>
  head: number
}

export class HeldQos0<Delivery> {
  size = 0
  /** The groups before `head` are empty, and no other one is. */
  private groups: Array<Group<Delivery>> = []
  private head = 0
  /** Tombstones: these messages are removed, but still stand in their groups. The first message is never one of them. */
  private removed: Set<Delivery> | null = null

  /** Infinity if no message waits. */
  get firstGate(): number {
    return this.groups[this.head]?.gate ?? Infinity
  }

  get first(): Delivery | undefined {
    const group = this.groups[this.head]
    return group?.deliveries[group.head]
  }

  add(delivery: Delivery, gate: number): void {
    const { groups } = this
    if (gate < this.firstGate || this.head * 2 > groups.length) {
      groups.splice(0, this.head)
      this.head = 0
    }
    const at = Math.max(this.head, firstWhere(groups, (group) => group.gate >= gate))
    const group = groups[at]
    if (group?.gate === gate) group.deliveries.push(delivery)
    else groups.splice(at, 0, { gate, deliveries: [delivery], head: 0 })
    this.size++
  }

  takeFirst(): Delivery | undefined {
    const first = this.shift()
    if (first !== undefined) this.size--
    while (this.first !== undefined && this.removed?.delete(this.first) === true) this.shift()
    return first
  }

  remove(delivery: Delivery): void {
    if (delivery === this.first) return void this.takeFirst()
    this.removed ??= new Set()
    if (this.removed.add(delivery).size > --this.size) this.rearrange((_, gate) => gate)
  }

  private shift(): Delivery | undefined {
    const group = this.groups[this.head]
    if (group === undefined) return undefined
    const delivery = group.deliveries[group.head]
    group.deliveries[group.head++] = undefined
    if (group.head === group.deliveries.length) this.head++
    else if (group.head * 2 > group.deliveries.length) {
      group.deliveries.splice(0, group.head)
      group.head = 0
    }
    return delivery
  }

  takeLast(): Delivery | undefined {
    for (;;) {
      const group = this.groups.at(-1)
      if (group === undefined || this.size === 0) return undefined
      const delivery = group.deliveries.pop()
      if (group.head === group.deliveries.length) this.groups.pop()
      if (delivery !== undefined && this.removed?.delete(delivery) === true) continue
      this.size--
      return delivery
    }
  }

  /** Each message with its gate, in the order in which they leave. */
  *entries(): Iterable<readonly [Delivery, number]> {
    for (const { deliveries, gate } of this.groups) {
      for (const one of deliveries) if (one !== undefined && this.removed?.has(one) !== true) yield [one, gate]
    }
  }

  /** Gives each message a new gate, or removes it if that is undefined. */
  rearrange(gateOf: (delivery: Delivery, gate: number) => number | undefined): void {
    const before = [...this.entries()]
    this.groups = []
    this.removed = null
    this.head = this.size = 0
    for (const [delivery, former] of before) {
      const gate = gateOf(delivery, former)
      if (gate !== undefined) this.add(delivery, gate)
    }
  }
}
