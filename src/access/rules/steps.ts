// Runs long work in short steps, so that a large file of access rules does not block the clients. A generator does the
// work and yields after each small part. `inSlices` lets other work run every few milliseconds. Unlike
// otp/inSlices.ts it needs no scheduler, so commands use it too.
import { Effect } from "effect"

/** Yields nothing and returns the result. One step takes microseconds. */
export type Steps<A> = Generator<void, A>

/** In ms. Other clients wait no longer than one slice and its last step. */
const sliceMillis = 2

export const inSlices = <A>(steps: Steps<A>): Effect.Effect<A> =>
  Effect.suspend(() => {
    const end = performance.now() + sliceMillis
    do {
      const { done, value } = steps.next()
      if (done === true) return Effect.succeed(value)
    } while (performance.now() < end)
    // A timer is needed, because the runtime reads its sockets before it runs timers.
    return Effect.andThen(Effect.sleep(0), inSlices(steps))
  })
