// Decides when a crashed worker restarts, and when the node has to stop. Plain code without I/O, used by runWorkers.ts.
// Invariant: a worker that crashes again and again restarts for ever, with pauses, because the other workers still
// serve clients. The node stops only if all its workers crash like that.
import { backoffMillis } from "../../std/backoff.ts"

const firstBackoffMillis = 500
const maxBackoffMillis = 30_000
/** After a run of this length, the next back-off is the shortest one again. */
const soundAfterMillis = 60_000
/** The node stops when every worker has crashed this many times in a row. That takes about a minute. */
const mostInARow = 8

interface Course {
  /** Crashes in a row. A long run resets it. */
  times: number
  /** Start of the present run, in milliseconds. Undefined while the worker does not run. */
  runsSince: number | undefined
}

export class Restarts {
  private readonly courses = new Map<number, Course>()

  started(worker: number, now: number): void {
    const { times = 0 } = this.courses.get(worker) ?? {}
    this.courses.set(worker, { times, runsSince: now })
  }

  /** Returns the number of crashes in a row, and the back-off before the next start. */
  ended(worker: number, now: number): { readonly times: number; readonly pauseMillis: number } {
    const course = this.courses.get(worker) ?? { times: 0, runsSince: undefined }
    const times = isSound(course, now) ? 1 : course.times + 1
    this.courses.set(worker, { times, runsSince: undefined })
    return { times, pauseMillis: backoffMillis(firstBackoffMillis, maxBackoffMillis, times - 1) }
  }

  isPointless(now: number): boolean {
    const all = [...this.courses.values()]
    return all.length > 0 && all.every((course) => course.times >= mostInARow && !isSound(course, now))
  }
}

const isSound = ({ runsSince }: Course, now: number): boolean =>
  runsSince !== undefined && now - runsSince > soundAfterMillis
