/**
 * Base class of everything that owns state. A life of an actor is one supervised fiber. The fiber is parked until the
 * actor stops or crashes, or until somebody interrupts it. Its finalizer is `closed`.
 * The Scheduler runs the actor's batches as plain code (docs/adr/0001). Other code leaves input and calls `wake`.
 * `receive` never runs inside a sender's stack and never twice at once. If it throws, only this actor
 * crashes, as a defect of its fiber.
 */
import { Effect, Exit, Fiber } from "effect"
import type { Scheduler, Task } from "./Scheduler.ts"

/** Starts a fiber and runs it until it has to wait, as `Effect.runFork` does. */
export type Fork = <A, E>(effect: Effect.Effect<A, E>) => Fiber.Fiber<A, E>

type Resume = (exit: Exit.Exit<void>) => void

/** Resumes the fiber that has parked last. */
let lastParked: Resume | undefined = undefined

const parked = Effect.callback<void>((resume) => {
  lastParked = resume
})

type AnyFiber = Fiber.Fiber<unknown, unknown>

export type LifeObserver<Key> = (key: Key, fiber: AnyFiber, exit: Exit.Exit<unknown, unknown>) => void

/** The fiber of a life knows its actor, and who observes it. */
type Life = AnyFiber & { actor?: Actor; observer?: LifeObserver<never>; key?: unknown }

/**
 * Like `fiber.addObserver`. The life of an actor adds the observer only in its finalizer, because a closure and a list
 * for each would take 200 bytes.
 */
export const observeLife = <Key>(fiber: Life, observer: LifeObserver<Key>, key: Key): void => {
  if (fiber.actor === undefined || fiber.actor.ended) {
    return void fiber.addObserver((exit) => observer(key, fiber, exit))
  }
  fiber.observer = observer
  fiber.key = key
}

const idle = 0
const lowPriority = 1
const queued = 2
const urgent = 3

export abstract class Actor implements Task {
  /** The program of every life. One effect for each actor would take 350 bytes more. */
  private static readonly life = Effect.onExitPrimitive(parked, (exit) => {
    const fiber: Life | undefined = Fiber.getCurrent()
    if (fiber?.observer !== undefined) fiber.addObserver(fiber.observer.bind(undefined, fiber.key as never, fiber))
    return void fiber?.actor?.finalize(exit)
  })

  readonly name: string
  protected readonly scheduler: Scheduler
  private queueing: typeof idle | typeof lowPriority | typeof queued | typeof urgent = idle
  private over = false
  /** Ends the fiber of the present life. */
  private resume: Resume | undefined = undefined
  /** The end of an actor that had no fiber yet. The first fiber reports it. */
  private unreported: Exit.Exit<void> | undefined = undefined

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

  /** The finalizer of the fiber: plain code that releases the actor's resources before the supervisor sees the exit. */
  protected closed(_exit: Exit.Exit<void>): void {}

  /** True between two lives and after the last one. False before the first life, when an actor can already be woken. */
  get ended(): boolean {
    return this.over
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
    this.queueing = lowPriority
    this.scheduler.enqueueLast(this)
  }

  /** Like `wake`, but the actor runs in the next turn. */
  wakeLater(): void {
    if (this.queueing !== idle || this.over) return
    this.queueing = lowPriority
    this.scheduler.enqueueLater(this)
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
    this.end(Exit.die(defect))
  }

  /** Ends the life normally. */
  stop(): void {
    this.end(Exit.void)
  }

  /**
   * Begins a life and returns its fiber. The fiber succeeds after `stop`, and dies with the defect after a crash. If
   * the actor has lived before, this is a restart.
   */
  live(fork: Fork): Fiber.Fiber<void> {
    const { unreported } = this
    this.unreported = undefined
    if (unreported !== undefined) return fork(unreported)
    if (this.resume !== undefined) return fork(Effect.die(new Error(`${this.name} is alive already`)))
    const fiber: Life & Fiber.Fiber<void> = fork(Actor.life)
    fiber.actor = this
    this.resume = lastParked
    if (this.over) this.restart()
    return fiber
  }

  private restart(): void {
    this.over = false
    try {
      this.restarted()
    } catch (defect) {
      return this.end(Exit.die(defect))
    }
    // Input that arrived between two lives has not woken the actor.
    this.wake()
  }

  /** The fiber runs its finalizer and exits within this call. */
  private end(exit: Exit.Exit<void>): void {
    if (this.over) return
    if (this.resume !== undefined) return this.resume(exit)
    this.unreported = exit
    this.finalize(exit)
  }

  private finalize(exit: Exit.Exit<void>): void {
    this.over = true
    this.resume = undefined
    this.closed(exit)
  }
}
