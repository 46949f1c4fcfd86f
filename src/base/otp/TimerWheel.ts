/**
 * A hashed timing wheel. It holds hundreds of thousands of deadlines (keep alives, time-outs, expiries, will delays)
 * without a runtime timer for each. Pure: its owner calls `advance` regularly, or asks with `sleep` when to call it.
 * A timer fires once and never early. It fires in the first `advance` after its deadline, rounded up to a
 * whole tick.
 */

const nowhere = -1

/** An actor that has a deadline in the broker's wheel. When the deadline passes, the actor is only woken. */
export interface Timed {
  onTimer(): void
  /**
   * A quiet node does not wake for the timer before this time. The timer then fires with the next tick, at most five
   * seconds late. Infinity is for work that can always wait so long.
   */
  readonly neededAt?: number
}

/**
 * A deadline in a wheel, and the handle to move or cancel it. The slot is a doubly linked list, so removal is cheap.
 */
export class Timer<T> {
  readonly item: T
  /** The deadline, in ticks since the epoch. */
  tick: number
  /** The slot that holds the timer. If the deadline was postponed, the timer may still be in its earlier slot. */
  slot: number = nowhere
  previous: Timer<T> | undefined = undefined
  next: Timer<T> | undefined = undefined

  constructor(item: T, tick: number) {
    this.item = item
    this.tick = tick
  }

  /** False after the timer fired or was cancelled. */
  get active(): boolean {
    return this.slot !== nowhere
  }
}

export class TimerWheel<T> {
  private readonly tickMillis: number
  private readonly slots: number
  /** One list for each slot. The last list holds the timers that `advance` is checking. */
  private readonly heads: Array<Timer<T> | undefined>
  private current: number
  private count = 0
  /** The tick until which the owner sleeps. */
  private sleepsUntil = 0
  private readonly onEarlier: (deadlineMillis: number, item: T) => void

  /** `onEarlier` gets each new deadline that lies before the end of a `sleep`. */
  constructor(tickMillis: number, slots: number, now: number, onEarlier: TimerWheel<T>["onEarlier"] = () => {}) {
    this.onEarlier = onEarlier
    this.tickMillis = tickMillis
    this.slots = slots
    this.heads = new Array<Timer<T> | undefined>(slots + 1).fill(undefined)
    this.current = Math.floor(now / tickMillis)
  }

  /** Number of timers that neither fired nor were cancelled. */
  get size(): number {
    return this.count
  }

  /** O(1). A deadline in the past fires in the next tick. */
  schedule(deadlineMillis: number, item: T): Timer<T> {
    const timer = new Timer(item, this.tickOf(deadlineMillis))
    this.count++
    this.link(timer, timer.tick % this.slots)
    if (timer.tick < this.sleepsUntil) this.onEarlier(deadlineMillis, item)
    return timer
  }

  /** O(1). Does nothing if the timer has fired. */
  cancel(timer: Timer<T>): void {
    if (timer.slot === nowhere) return
    this.unlink(timer)
    this.count--
  }

  /**
   * Moves the deadline. A timer that fired or was cancelled becomes active again. A later deadline costs only one
   * assignment: the timer changes its slot when the wheel reaches the old one. This matters because every packet moves
   * a keep alive.
   */
  reschedule(timer: Timer<T>, deadlineMillis: number): void {
    const tick = this.tickOf(deadlineMillis)
    if (tick < this.sleepsUntil) this.onEarlier(deadlineMillis, timer.item)
    if (timer.slot === nowhere) {
      this.count++
    } else if (tick >= timer.tick) {
      timer.tick = tick
      return
    } else {
      this.unlink(timer)
    }
    timer.tick = tick
    this.link(timer, tick % this.slots)
  }

  /**
   * Returns when `advance` has to be called next, but no later time than `untilMillis`. A timer does not count before
   * the time that `neededAt` returns for it. It visits only the slots up to the result.
   */
  sleep(untilMillis: number, neededAt: (item: T) => number): number {
    let first = this.tickOf(untilMillis)
    for (let tick = this.current + 1; tick < first && tick <= this.current + this.slots; tick++) {
      for (let timer = this.heads[tick % this.slots]; timer !== undefined; timer = timer.next) {
        if (timer.tick < first) first = Math.min(first, Math.max(timer.tick, this.tickOf(neededAt(timer.item))))
      }
    }
    this.sleepsUntil = first
    return first * this.tickMillis
  }

  /**
   * Fires the due timers tick by tick. Timers of one tick fire in no particular order. After a pause longer than one
   * revolution, all due timers do. The callback may schedule, move and cancel timers. If it throws, the caller gets the
   * error, and the next `advance` continues with the next timer. A time before the last advance fires nothing.
   */
  advance(now: number, onDue: (item: T) => void): void {
    const target = Math.floor(now / this.tickMillis)
    this.sleepsUntil = 0
    this.fireVisited(onDue)
    // After a long pause one revolution is enough to visit every slot.
    if (target - this.current > this.slots) this.current = target - this.slots
    while (this.current < target) {
      this.current++
      this.visit(this.current % this.slots)
      this.fireVisited(onDue)
    }
  }

  /** Callbacks may cancel or move any timer, so the slot's timers first move to a separate list. */
  private visit(slot: number): void {
    const first = this.heads[slot]
    this.heads[slot] = undefined
    this.heads[this.slots] = first
    for (let timer = first; timer !== undefined; timer = timer.next) timer.slot = this.slots
  }

  private fireVisited(onDue: (item: T) => void): void {
    for (let timer = this.heads[this.slots]; timer !== undefined; timer = this.heads[this.slots]) {
      this.unlink(timer)
      if (timer.tick > this.current) {
        this.link(timer, timer.tick % this.slots)
      } else {
        this.count--
        onDue(timer.item)
      }
    }
  }

  private tickOf(deadlineMillis: number): number {
    const tick = Math.min(Math.ceil(deadlineMillis / this.tickMillis), Number.MAX_SAFE_INTEGER)
    return tick > this.current ? tick : this.current + 1
  }

  private link(timer: Timer<T>, slot: number): void {
    const first = this.heads[slot]
    timer.slot = slot
    timer.next = first
    if (first !== undefined) first.previous = timer
    this.heads[slot] = timer
  }

  private unlink(timer: Timer<T>): void {
    const { next, previous, slot } = timer
    if (previous === undefined) this.heads[slot] = next
    else previous.next = next
    if (next !== undefined) next.previous = previous
    timer.slot = nowhere
    timer.next = undefined
    timer.previous = undefined
  }
}
