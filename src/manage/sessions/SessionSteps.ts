// Runs steps in the turns of many sessions, and waits for them. A later slice or timer does not prove that they have
// run, because a busy scheduler spreads them over several turns.
import { Effect, Latch } from "effect"
import type { Session } from "../../broker/session/Session.ts"

export class SessionSteps {
  private pending = 0
  private readonly idle = Latch.makeUnsafe(true)

  /** Completes when each step has run, or its session has ended. The caller continues outside the session's turn. */
  readonly done: Effect.Effect<void> = Effect.andThen(this.idle.await, Effect.yieldNow)

  add(session: Session, step: (session: Session) => void): void {
    if (this.pending++ === 0) this.idle.closeUnsafe()
    const settle = (): void => {
      if (--this.pending === 0) this.idle.openUnsafe()
    }
    const run = (): void => {
      try {
        step(session)
      } finally {
        settle()
      }
    }
    session.command({ _tag: "Step", run, onEnded: settle })
  }
}
