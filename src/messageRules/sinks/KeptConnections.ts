// The connections of a sink to its database. They are opened when they are needed, and kept for the next batch.
// Invariants: there are never more than `pool_size`. A connection that failed or was interrupted is never used again.
import { Effect, Exit, Scope, Semaphore } from "effect"
import type { SinkSettings } from "../../config/Settings.ts"
import { SinkFailed } from "../Sink.ts"

export interface KeptConnection {
  readonly isOpen: () => boolean
}

interface Held<C> {
  readonly connection: C
  readonly scope: Scope.Closeable
}

export class KeptConnections<C extends KeptConnection> {
  private readonly settings: Pick<SinkSettings, "name" | "poolSize" | "timeoutMillis">
  private readonly open: Effect.Effect<C, SinkFailed, Scope.Scope>
  private readonly slots: Semaphore.Semaphore
  private idle: Array<Held<C>> = []

  private constructor(settings: KeptConnections<C>["settings"], open: Effect.Effect<C, SinkFailed, Scope.Scope>) {
    this.settings = settings
    this.open = open
    this.slots = Semaphore.makeUnsafe(settings.poolSize)
  }

  /** The end of the scope closes the connections. */
  static make<C extends KeptConnection>(
    settings: Pick<SinkSettings, "name" | "poolSize" | "timeoutMillis">,
    open: Effect.Effect<C, SinkFailed, Scope.Scope>
  ): Effect.Effect<KeptConnections<C>, never, Scope.Scope> {
    return Effect.acquireRelease(
      Effect.sync(() => new KeptConnections(settings, open)),
      (kept) => kept.close
    )
  }

  /** A failure with "data" leaves the connection usable. */
  use<A>(work: (connection: C) => Effect.Effect<A, SinkFailed>): Effect.Effect<A, SinkFailed> {
    const { name, timeoutMillis } = this.settings
    const inTime = Effect.timeoutOrElse({
      duration: timeoutMillis,
      orElse: () =>
        Effect.fail(new SinkFailed({ kind: "passing", message: `sinks.${name}: no response in ${timeoutMillis} ms` }))
    })
    return this.slots.withPermits(1)(
      Effect.acquireUseRelease(
        Effect.suspend(() => this.take),
        ({ connection }) => inTime(work(connection)),
        (held, exit) => {
          const failed = Exit.isFailure(exit) ? exit.cause.reasons.find((one) => one._tag === "Fail")?.error : undefined
          const isUsable = Exit.isSuccess(exit) || failed?.kind === "data"
          if (!isUsable || !held.connection.isOpen()) return Scope.close(held.scope, Exit.void)
          return Effect.sync(() => void this.idle.push(held))
        }
      )
    )
  }

  private get take(): Effect.Effect<Held<C>, SinkFailed> {
    for (let held = this.idle.pop(); held !== undefined; held = this.idle.pop()) {
      if (held.connection.isOpen()) return Effect.succeed(held)
      Effect.runFork(Scope.close(held.scope, Exit.void))
    }
    const scope = Scope.makeUnsafe()
    return this.open.pipe(
      Effect.provideService(Scope.Scope, scope),
      Effect.map((connection) => ({ connection, scope })),
      Effect.onError(() => Scope.close(scope, Exit.void))
    )
  }

  private get close(): Effect.Effect<void> {
    const { idle } = this
    this.idle = []
    return Effect.forEach(idle, ({ scope }) => Scope.close(scope, Exit.void), { discard: true })
  }
}
