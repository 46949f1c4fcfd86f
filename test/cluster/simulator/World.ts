// The time, the random numbers and the event loop of one simulated run. All processes of the run share one queue of events.
// Invariant: nothing here depends on the real clock, so a seed repeats a run exactly.
import { drainMicrotasks } from "bun:jsc"

/** One run of a program, from its start to its crash. All clients together are one process too. */
export class Process {
  readonly name: string
  /** How far the system clock of its machine is ahead, in ms. */
  clockError = 0
  endedAt = Infinity
  /** True if its machine has lost its power, so that no connection was closed. */
  hasVanished = false
  /** The events that wait for the end of a freeze. Null: the process runs. */
  frozen: Array<WorldEvent> | null = null

  constructor(name: string) {
    this.name = name
  }

  get isDead(): boolean {
    return this.endedAt < Infinity
  }
}

export class WorldEvent {
  at: number
  order = 0
  readonly process: Process
  /** Null: the event was cancelled. */
  run: (() => void) | null

  constructor(at: number, process: Process, run: () => void) {
    this.at = at
    this.process = process
    this.run = run
  }

  /** As on the timers of the runtime. */
  unref(): this {
    return this
  }
}

const isBefore = (one: WorldEvent, other: WorldEvent) =>
  one.at < other.at || (one.at === other.at && one.order < other.order)

/** So many events within one millisecond mean that a node is in an endless loop. */
const maxAtOnce = 200_000

export class World {
  /** Since the start of the run, in ms. */
  now = 0
  readonly outside = new Process("outside")
  /** The process whose code is running. */
  current = this.outside
  /** Gets a line for each step. Null: nobody wants to read them. */
  readonly trace: ((line: string) => void) | null
  events = 0
  private readonly heap: Array<WorldEvent> = []
  private order = 0
  private state: number

  constructor(seed: number, print?: (line: string) => void) {
    this.state = Math.imul(seed, 0x9e3779b1)
    this.trace = print === undefined ? null : (line) => print(`${this.now.toFixed(1).padStart(8)} ${line}`)
  }

  random(): number {
    let mixed = this.state = (this.state + 0x9e3779b9) | 0
    mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b)
    mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35)
    return ((mixed ^ (mixed >>> 16)) >>> 0) / 2 ** 32
  }

  between(least: number, most: number): number {
    return least + this.random() * (most - least)
  }

  /** Each order of magnitude is equally likely. */
  spread(least: number, most: number): number {
    return least * (most / least) ** this.random()
  }

  chance(share: number): boolean {
    return this.random() < share
  }

  pick<A>(list: ReadonlyArray<A>): A {
    return list[Math.floor(this.random() * list.length)]
  }

  after(millis: number, run: () => void, process = this.outside): WorldEvent {
    return this.at(this.now + millis, run, process)
  }

  at(time: number, run: () => void, process = this.outside): WorldEvent {
    const event = new WorldEvent(time, process, run)
    this.push(event)
    return event
  }

  thaw(process: Process): void {
    const waiting = process.frozen ?? []
    process.frozen = null
    for (const event of waiting) {
      event.at = this.now
      this.push(event)
    }
  }

  async advance(millis: number): Promise<void> {
    const end = this.now + millis
    await this.runUntil(end)
    this.now = end
    this.current = this.outside
  }

  private runUntil(end: number): void {
    let atOnce = 0
    while (this.heap.length > 0 && this.heap[0].at <= end) {
      const event = this.pop()
      const { process, run } = event
      if (run === null || process.isDead) continue
      if (process.frozen !== null) {
        process.frozen.push(event)
        continue
      }
      atOnce = Math.floor(event.at) > this.now ? 0 : atOnce + 1
      if (atOnce > maxAtOnce) throw new Error(`${process.name} is in an endless loop`)
      this.now = event.at
      this.current = process
      this.events++
      run()
      // The promises of a process go on within its event.
      drainMicrotasks()
    }
  }

  private push(event: WorldEvent): void {
    const { heap } = this
    event.order = ++this.order
    let index = heap.length
    while (index > 0 && isBefore(event, heap[(index - 1) >> 1])) {
      heap[index] = heap[(index - 1) >> 1]
      index = (index - 1) >> 1
    }
    heap[index] = event
  }

  private pop(): WorldEvent {
    const { heap } = this
    const first = heap[0]
    const last = heap.pop()
    if (heap.length === 0) return first
    let index = 0
    for (let child = 1; child < heap.length; child = 2 * index + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1], heap[child])) child++
      if (!isBefore(heap[child], last)) break
      heap[index] = heap[child]
      index = child
    }
    heap[index] = last
    return first
  }
}
