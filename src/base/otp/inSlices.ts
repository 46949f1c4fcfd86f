// Runs long work of the control plane in slices, so that it never holds the event loop. One slice runs in each turn of
// the scheduler, after the tasks that clients wait for. The work is a generator that yields the cost of each step.
// Invariant: a slice ends as soon as its steps cost `stepsPerSlice`, however long the work is.
import { Effect } from "effect"
import type { Scheduler, Task } from "./Scheduler.ts"

/** A step costs 0.2 to 1 µs, so a slice takes less than 1 ms. */
export const stepsPerSlice = 1_000

/** Yields the cost of each step and returns the result. The state of the broker may change after each `yield`. */
export type Work<A> = Generator<number, A, void>

/** Does all of the work now. For work that is known to be short. */
export const atOnce = <A>(work: Generator<unknown, A, void>): A => {
  for (;;) {
    const step = work.next()
    if (step.done === true) return step.value
  }
}

/** Passes the cost of each step to `count`. */
export function* countingSteps<A>(work: Work<A>, count: (steps: number) => void): Work<A> {
  for (let step = work.next();; step = work.next()) {
    if (step.done === true) return step.value
    count(step.value)
    yield step.value
  }
}

export class SlicedWork<A> implements Task {
  private readonly work: Work<A>
  private readonly scheduler: Pick<Scheduler, "enqueueLast">
  private readonly done: (result: Effect.Effect<A>) => void
  private isCancelled = false

  constructor(work: Work<A>, scheduler: Pick<Scheduler, "enqueueLast">, done: (result: Effect.Effect<A>) => void) {
    this.work = work
    this.scheduler = scheduler
    this.done = done
  }

  run(): void {
    if (this.isCancelled) return
    try {
      for (let left = stepsPerSlice; left > 0;) {
        const step = this.work.next()
        if (step.done === true) return this.done(Effect.succeed(step.value))
        left -= step.value
      }
    } catch (defect) {
      return this.done(Effect.die(defect))
    }
    this.scheduler.enqueueLast(this)
  }

  cancel(): void {
    this.isCancelled = true
  }
}

/** Returns the result of the work. If the caller is interrupted, the work stops. */
export const inSlices = <A>(scheduler: Pick<Scheduler, "enqueueLast">, work: () => Work<A>): Effect.Effect<A> =>
  Effect.callback<A>((resume) => {
    const task = new SlicedWork(work(), scheduler, resume)
    scheduler.enqueueLast(task)
    return Effect.sync(() => task.cancel())
    // The result comes inside the turn of the scheduler. The caller must continue in its own turn.
  }).pipe(Effect.ensuring(Effect.yieldNow))

/** Work that does not know its costs. One step takes microseconds. */
export type Steps<A> = Generator<void, A>

/** In ms. Other clients wait no longer than one slice and its last step. */
const sliceMillis = 2

/** Slices by the clock. It needs no scheduler, so commands use it too, and short work finishes at once. */
export const inTimeSlices = <A>(steps: Steps<A>): Effect.Effect<A> =>
  Effect.suspend(() => {
    const end = performance.now() + sliceMillis
    do {
      const { done, value } = steps.next()
      if (done === true) return Effect.succeed(value)
    } while (performance.now() < end)
    // A timer is needed, because the runtime reads its sockets before it runs timers.
    return Effect.andThen(Effect.sleep(0), inTimeSlices(steps))
  })
