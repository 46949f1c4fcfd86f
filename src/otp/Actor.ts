/**
 * Base class of everything that owns state. An actor lives in an ordinary supervised fiber, which sleeps until the
 * actor ends. A supervisor starts that fiber only when it is needed (`watch`).
 * A life is the time from a start to the next crash or stop. The Scheduler runs the actor's batches as
 * plain code (docs/adr/0001). Other code leaves input for an actor and calls `wake`.
 * Invariant: `receive` never runs inside a sender's stack and never twice at once. If it throws, only this actor
 * crashes, as a defect of its fiber.
 */
import { Effect } from "effect"
import type { Scheduler, Task } from "./Scheduler.ts"

type Resume = (effect: Effect.Effect<void>) => void

/** Stands in for the fiber of an actor. `exit` is `Effect.void` after `stop`, and has the defect after a crash. */
export interface Watcher {
  lifeEnded(exit: Effect.Effect<void>): void
}

const idle = 0
const patient = 1
const queued = 2
const urgent = 3

export abstract class Actor implements Task {
  readonly name: string
  protected readonly scheduler: Scheduler
  private queueing: typeof idle | typeof patient | typeof queued | typeof urgent = idle
  private over = false
  private wasStopped = false
  private resume: Resume | undefined = undefined
  private watcher: Watcher | undefined = undefined
  /** The result of a life that ended while no fiber waited for it. The next run of `life` reports it. */
  private unreported: Effect.Effect<void> | undefined = undefined

  constructor(name: string, scheduler: Scheduler) {
    this.name = name
    this.scheduler = scheduler
  }

  /** Handles all waiting input. Must be plain code. If it throws, this actor crashes. */
  protected abstract receive(): void

  /**
   * Called when the actor starts again after a crash, an interruption or a stop. Rebuild the state that may be damaged.
   */
  protected restarted(): void {}

  /**
   * Called when a life ends for any reason, before the supervisor learns of it. Plain code that releases the actor's
   * resources.
   */
  protected closed(): void {}

  /** True between two lives and after the last one. False before the first life, when an actor can already be woken. */
  get ended(): boolean {
    return this.over
  }

  /** True if the last life ended by `stop`, and not by a crash or an interruption. */
  get stopped(): boolean {
    return this.wasStopped
  }

  /** Schedules one run of `receive`, however often it is called before that run. Does nothing after the actor's end. */
  wake(): void {
    if (this.queueing >= queued || this.over) return
    this.queueing = queued
    this.scheduler.enqueue(this)
  }

  /** Like `wake`, but the actor runs after all work that clients wait for. */
  wakeLast(): void {
    if (this.queueing !== idle || this.over) return
    this.queueing = patient
    this.scheduler.enqueueLast(this)
  }

  /** Like `wake`, but the actor runs before those that are queued already. */
  wakeNext(): void {
    if (this.queueing === urgent || this.over) return
    this.queueing = urgent
    this.scheduler.enqueueNext(this)
  }

  /**
   * Called by the scheduler. Does nothing if the actor has ended, or if a more urgent entry in the queue has already
   * run it.
   */
  run(): void {
    if (this.queueing === idle) return
    this.queueing = idle
    if (this.over) return
    try {
      this.receive()
    } catch (defect) {
      this.crash(defect)
    }
  }

  /** Ends the life with a defect. The supervisor has already reacted when this returns. */
  crash(defect: unknown): void {
    this.end(Effect.die(defect))
  }

  /** Ends the life normally. */
  stop(): void {
    this.wasStopped = true
    this.end(Effect.void)
  }

  /**
   * The fiber's whole program: it sleeps until the life ends. It succeeds after `stop` and dies with the defect after a
   * crash. An interruption ends the life too. To start the same actor again, run this effect again.
   */
  get life(): Effect.Effect<void> {
    return Effect.callback<void>((resume) => {
      this.park(resume)
      return Effect.sync(() => this.end(undefined))
    })
  }

  /** Reports the end of the present life without a fiber. Returns false if the actor has ended or has a fiber. */
  watch(watcher: Watcher): boolean {
    if (this.over || this.isAwaited) return false
    this.watcher = watcher
    return true
  }

  /** After this, a fiber may run `life`. */
  unwatch(): void {
    this.watcher = undefined
  }

  private get isAwaited(): boolean {
    return this.resume !== undefined || this.watcher !== undefined
  }

  private park(resume: Resume): void {
    const unreported = this.unreported
    if (unreported !== undefined) {
      this.unreported = undefined
      return resume(unreported)
    }
    if (this.isAwaited) return resume(Effect.die(new Error(`${this.name} is alive already`)))
    if (this.over) {
      this.over = false
      this.wasStopped = false
      try {
        this.restarted()
      } catch (defect) {
        this.over = true
        return resume(Effect.die(defect))
      }
      // The call of `restarted` may have ended the actor, which sets `unreported`.
      const ended: Effect.Effect<void> | undefined = this.unreported
      if (ended !== undefined) {
        this.unreported = undefined
        return resume(ended)
      }
      // Input that arrived between two lives has not woken the actor.
      this.wake()
    }
    this.resume = resume
  }

  /** `exit` is undefined if the fiber is already ending because of an interruption. */
  private end(exit: Effect.Effect<void> | undefined): void {
    if (this.over) return
    this.over = true
    const { resume, watcher } = this
    this.resume = this.watcher = undefined
    try {
      this.closed()
    } catch (defect) {
      if (exit !== undefined) exit = Effect.die(defect)
    }
    if (exit === undefined) return
    if (watcher !== undefined) watcher.lifeEnded(exit)
    else if (resume !== undefined) resume(exit)
    else this.unreported = exit
  }
}
