/**
 * The run queue of one broker, with cooperative scheduling. I/O callbacks only store input and queue actors; the
 * scheduler runs the queued actors. A turn is one setImmediate: first the tasks in their order, then the flushes (one
 * write for each socket). After each turn the event loop reads its sockets.
 * A task never runs inside the stack of its sender. A turn has a time limit, and the remaining tasks wait
 * for the next turn. A long task calls `spend` as it works, and continues in its next run when `spend` returns true.
 */
import { clearImmediate, setImmediate } from "node:timers"
import type { Naps } from "./Naps.ts"
import { RunningTask } from "./RunningTask.ts"
import { SteadyClock } from "./SteadyClock.ts"

export interface Task {
  /** Must be plain code and should not throw. A thrown value goes to `onDefect`, and the other tasks still run. */
  run(): void
}

export interface SchedulerOptions {
  /** Default: a new clock. Tests may pass a function that returns milliseconds. */
  readonly clock?: SteadyClock | (() => number)
  /** Time limit of a turn. The next turn runs the remaining tasks. */
  readonly turnMillis?: number
  /** Time limit of one task while others wait. */
  readonly taskMillis?: number
  /** How often the tasks of one turn may queue further tasks. After that, the next turn runs the rest. */
  readonly turnGenerations?: number
  readonly onDefect?: (defect: unknown, task: Task) => void
  /** Called when one run of a task took more than `slowMillis`. All clients had to wait for it. */
  readonly onSlow?: (task: Task, millis: number) => void
  readonly slowMillis?: number
  /** Default: the event loop never sleeps while input waits. */
  readonly naps?: Naps | undefined
}

/**
 * Number of steps, about 1 to 3 ms of work, before a task reads the clock. Smaller values split a burst of messages
 * into several turns, and each turn costs one write for each subscriber.
 */
const stepsPerLook = 32_768

/** The runtime's own work for a turn, such as reading sockets, in ms. */
const turnOverhead = 0.25

const rethrowLater = (defect: unknown) => {
  setImmediate(() => {
    throw defect
  })
}

export class Scheduler {
  /** The clock sees from this whether the broker is idle. */
  turns = 0
  /** The duration of all turns so far, and of the work that was reported with `worked`. */
  workMillis = 0

  readonly clock: SteadyClock
  readonly runningTask = new RunningTask()
  private readonly readClock: () => number
  private readonly turnMillis: number
  private readonly taskMillis: number
  private readonly slowMillis: number
  private readonly turnGenerations: number
  private readonly onDefect: (defect: unknown, task: Task) => void
  private readonly onSlow: ((task: Task, millis: number) => void) | undefined
  private readonly naps: Naps | undefined
  /** The last reading of the clock. */
  private readAt: number

  // Two arrays alternate, so steady work neither shifts nor allocates arrays.
  private running: Array<Task> = []
  private cursor = 0
  private queued: Array<Task> = []
  private urgent: Array<Task> = []
  private urgentCursor = 0
  private later: Array<Task> = []
  private lowPriority: Array<Task> = []
  private tidying: Array<Task> = []
  private tidyingCursor = 0
  private flushing: Array<Task> = []
  private flushCursor = 0
  private flushes: Array<Task> = []

  private current: Task | undefined = undefined
  /** The time limit of the running task, and whether it has passed. */
  private taskEnds = Infinity
  private isLate = false
  /** Steps since the clock was last read. */
  private steps = 0
  private scheduled: ReturnType<typeof setImmediate> | undefined = undefined
  private inTurn = false
  private closed = false
  private idleSince: number
  private idleBefore = 0
  private workAlarm: { readonly at: number; readonly ring: () => void } | undefined

  constructor(options: SchedulerOptions | (() => number) = {}) {
    const settings = typeof options === "function" ? { clock: options } : options
    const { clock = new SteadyClock() } = settings
    this.clock = clock instanceof SteadyClock ? clock : new SteadyClock()
    this.readClock = clock instanceof SteadyClock ? clock.now : clock
    this.turnMillis = settings.turnMillis ?? 5
    this.taskMillis = settings.taskMillis ?? 2
    this.slowMillis = settings.slowMillis ?? 100
    this.onSlow = settings.onSlow
    this.naps = settings.naps
    this.turnGenerations = settings.turnGenerations ?? 64
    this.onDefect = settings.onDefect ?? rethrowLater
    this.readAt = this.idleSince = this.readClock()
  }

  /**
   * In milliseconds. While tasks run or wait, this is the reading from the start of the turn, from the end of the last
   * task, or from within a long task. An idle scheduler reads the clock, because it may have slept for long.
   */
  get now(): number {
    return this.inTurn || this.scheduled !== undefined ? this.readAt : this.refresh()
  }

  /**
   * Runs the task later in this turn or in the next, never inside the caller's stack. The caller must not queue a task
   * twice.
   */
  enqueue(task: Task): void {
    this.queued.push(task)
    if (this.scheduled === undefined && !this.inTurn) this.schedule()
  }

  /** Runs the task before the other queued tasks. For the owner of a mailbox that has just become full. */
  enqueueNext(task: Task): void {
    this.urgent.push(task)
    if (this.scheduled === undefined && !this.inTurn) this.schedule()
  }

  /** Runs the task in the next turn, so that it does not delay the flushes of this one. */
  enqueueLater(task: Task): void {
    if (this.inTurn) this.later.push(task)
    else this.enqueue(task)
  }

  /**
   * Runs the task when no other task waits. For clean-up, which no client waits for. Even a full turn runs a few of
   * these tasks, so that none waits for ever.
   */
  enqueueLast(task: Task): void {
    this.lowPriority.push(task)
    if (this.scheduled === undefined && !this.inTurn) this.schedule()
  }

  /**
   * Runs the task after the tasks of this turn, and with `isLast` after the other flushes too. If a flush calls this,
   * the task runs at the end of the next turn.
   */
  enqueueFlush(task: Task, isLast = false): void {
    if (isLast) this.flushes.unshift(task)
    else this.flushes.push(task)
    if (this.scheduled === undefined && !this.inTurn) this.schedule()
  }

  /**
   * A task reports its work here, in steps of 50 to 100 ns. Returns true when its time is over. The task must then
   * queue itself again and return, so that others can run.
   */
  spend(steps: number): boolean {
    this.steps += steps
    if (this.steps >= stepsPerLook) {
      this.steps = 0
      if (this.refresh() >= this.taskEnds) this.isLate = true
    }
    return this.isLate
  }

  /** Reads the clock, also while tasks run or wait. */
  refresh(): number {
    return this.readAt = this.readClock()
  }

  /** Counts work of the event loop. Code that works for long outside the turns calls it too. */
  worked(millis: number): void {
    this.workMillis += millis
    const alarm = this.workAlarm
    if (alarm === undefined || this.workMillis < alarm.at) return
    this.workAlarm = undefined
    alarm.ring()
  }

  /** Calls `ring` once, after this much further work. It replaces the former alarm. */
  afterWork(millis: number, ring: () => void): void {
    this.workAlarm = { at: this.workMillis + millis, ring }
  }

  /** True while tasks or flushes wait. */
  get busy(): boolean {
    return this.inTurn || this.hasWork()
  }

  /** A clock that stands still while tasks run or wait, in ms. */
  get idleMillis(): number {
    return this.idleBefore + (this.inTurn || this.scheduled !== undefined ? 0 : this.refresh() - this.idleSince)
  }

  /** Drops all queued tasks. No task runs after this. */
  close(): void {
    this.closed = true
    if (this.scheduled !== undefined) clearImmediate(this.scheduled)
    this.scheduled = undefined
    this.clear()
  }

  private clear(): void {
    const { flushes, flushing, lowPriority, queued, running, tidying, urgent } = this
    for (const tasks of [queued, running, urgent, lowPriority, tidying, flushes, flushing]) tasks.length = 0
    this.cursor =
      this.urgentCursor =
      this.tidyingCursor =
      this.flushCursor =
        0
  }

  private readonly turn = (): void => {
    this.scheduled = undefined
    this.inTurn = true
    this.turns++
    const began = this.refresh()
    const deadline = began + this.turnMillis
    const tasks = this.queued.length
    let generations = this.turnGenerations
    // After a defect the cursors point past the task that threw, so the loops continue with the next task.
    for (;;) {
      try {
        while (this.runGeneration(deadline) && --generations > 0);
        // Limited to a tenth of a turn, because sockets with new data are more important.
        const end = this.readAt + this.turnMillis / 10
        while (this.runLowPriority(end) && --generations > 0) this.runGeneration(end)
        break
      } catch (defect) {
        this.report(defect)
      }
    }
    this.taskEnds = Infinity
    this.isLate = false
    this.takeFlushes()
    for (;;) {
      try {
        this.runFlushes()
        break
      } catch (defect) {
        this.report(defect)
      }
    }
    this.current = undefined
    this.runningTask.clear()
    if (this.later.length > 0) {
      for (const task of this.later) this.queued.push(task)
      this.later.length = 0
    }
    this.inTurn = false
    this.idleSince = this.refresh()
    if (this.hasWork()) this.schedule()
    this.worked(this.idleSince - began + turnOverhead)
    this.naps?.afterTurn(tasks, this.idleSince, this.scheduled !== undefined)
  }

  /** Returns false if no task is left or the time limit is reached. */
  private runGeneration(deadline: number): boolean {
    if (this.cursor === this.running.length) {
      if (this.queued.length === 0 && this.urgent.length === 0) return false
      const spare = this.running
      spare.length = 0
      this.running = this.queued
      this.cursor = 0
      this.queued = spare
    }
    for (;;) {
      let task: Task | undefined
      if (this.urgent.length > 0) {
        task = this.urgent[this.urgentCursor++]
        if (this.urgentCursor === this.urgent.length) {
          this.urgent.length = 0
          this.urgentCursor = 0
        }
      } else if (this.cursor < this.running.length) {
        task = this.running[this.cursor++]
      } else {
        // An idle broker must not keep ended tasks in memory through the spare array.
        this.running.length = 0
        this.cursor = 0
        return this.queued.length > 0
      }
      const millis = task === undefined ? 0 : this.runTask(task)
      // After a task that overran its time limit, the next task might take just as long. So the turn ends unless that
      // much time is left.
      if (this.readAt + (millis > this.taskMillis ? millis : 0) >= deadline) return false
    }
  }

  /** Returns true if one of these tasks queued other tasks. */
  private runLowPriority(end: number): boolean {
    if (this.tidyingCursor === this.tidying.length) {
      if (this.lowPriority.length === 0) return false
      const spare = this.tidying
      spare.length = 0
      this.tidying = this.lowPriority
      this.tidyingCursor = 0
      this.lowPriority = spare
    }
    while (this.tidyingCursor < this.tidying.length && this.readAt < end) {
      const task = this.tidying[this.tidyingCursor++]
      if (task !== undefined) this.runTask(task)
      if (this.queued.length > 0 || this.urgent.length > 0) return true
    }
    if (this.tidyingCursor === this.tidying.length) this.tidying.length = this.tidyingCursor = 0
    return false
  }

  /** Returns how long the task took, in ms. */
  private runTask(task: Task): number {
    const started = this.readAt
    this.current = task
    this.runningTask.set(task)
    this.isLate = false
    this.steps = 0
    this.taskEnds = started + this.taskMillis
    task.run()
    const millis = this.refresh() - started
    if (millis > this.slowMillis) this.onSlow?.(task, millis)
    return millis
  }

  /** Reverses the order: messages to subscribers are written before the acknowledgement to their publisher. */
  private takeFlushes(): void {
    const spare = this.flushing
    this.flushing = this.flushes.reverse()
    this.flushes = spare
    this.flushCursor = 0
  }

  private runFlushes(): void {
    while (this.flushCursor < this.flushing.length) {
      const task = this.flushing[this.flushCursor++]
      if (task === undefined) continue
      this.current = task
      this.runningTask.set(task)
      task.run()
    }
    this.flushing.length = 0
  }

  private hasWork(): boolean {
    return this.cursor < this.running.length || this.queued.length > 0 || this.urgent.length > 0 ||
      this.lowPriority.length > 0 || this.tidyingCursor < this.tidying.length || this.flushes.length > 0
  }

  private schedule(): void {
    if (this.closed) return this.clear()
    this.idleBefore += this.refresh() - this.idleSince
    this.scheduled = setImmediate(this.turn)
  }

  private report(defect: unknown): void {
    if (this.current === undefined) return rethrowLater(defect)
    try {
      this.onDefect(defect, this.current)
    } catch (again) {
      rethrowLater(again)
    }
  }
}
