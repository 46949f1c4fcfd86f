// Hedged requests. A kept connection can be dead without a sign, for example after a failover. So a request that such a
// connection has lost, or has left without a response for unusually long, is sent once more on a new connection. The
// first response counts.
import { Effect, Exit, Fiber } from "effect"
import { monotonicMillis } from "../../base/otp/monotonicMillis.ts"

/** Queued logins wait only a little longer than this, and the second attempt needs the rest of the time limit. */
const longestDelayMillis = 2_000

export interface HedgedRequest<A, E> {
  readonly first: Effect.Effect<A, E>
  /** True once `first` may use a kept connection. */
  readonly mayBeStale: () => boolean
  /** Uses a new connection. `isSilent` is true if `first` still waits. */
  readonly second: (isSilent: boolean) => Effect.Effect<A, E>
  /** True if the error concerns the connection, so it is no response. */
  readonly isLost: (error: E) => boolean
}

export class Hedge {
  private readonly delayMillis: number
  /** The duration of the last successful attempt. A server that is slow in general must not get each request twice. */
  private usualMillis = 0

  constructor(timeoutMillis: number) {
    this.delayMillis = Math.min(timeoutMillis / 2, longestDelayMillis)
  }

  run<A, E>({ first, isLost, mayBeStale, second }: HedgedRequest<A, E>): Effect.Effect<A, E> {
    return Effect.contextWith((context) =>
      Effect.callback<A, E>((resume) => {
        const fork = Effect.runForkWith<never>(context)
        const attempts: Array<Fiber.Fiber<A, E>> = []
        let running = 0
        let isOver = false
        const onExit = (exit: Exit.Exit<A, E>): void => {
          running--
          if (isOver) return
          const hasNoResponse = Exit.isFailure(exit) &&
            exit.cause.reasons.some((reason) => reason._tag === "Fail" && isLost(reason.error))
          if (hasNoResponse && (running > 0 || repeat(false))) return
          isOver = true
          // A driver may need seconds to give up a dead connection, so the response does not wait for that.
          for (const fiber of [timer, ...attempts]) fiber.interruptUnsafe()
          resume(exit)
        }
        const begin = (attempt: Effect.Effect<A, E>): void => {
          running++
          const fiber = fork(this.timed(attempt))
          attempts.push(fiber)
          fiber.addObserver(onExit)
        }
        const repeat = (isSilent: boolean): boolean => {
          if (attempts.length > 1 || !mayBeStale()) return false
          begin(second(isSilent))
          return true
        }
        const timer = fork(
          Effect.map(Effect.sleep(Math.max(this.delayMillis, 2 * this.usualMillis)), () => repeat(true))
        )
        begin(first)
        return Effect.suspend(() => {
          isOver = true
          return Fiber.interruptAll([timer, ...attempts])
        })
      })
    )
  }

  private timed<A, E>(attempt: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return Effect.flatMap(
      monotonicMillis,
      (start) => Effect.tap(attempt, () => Effect.map(monotonicMillis, (end) => this.usualMillis = end - start))
    )
  }
}
