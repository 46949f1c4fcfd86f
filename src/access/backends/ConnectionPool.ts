// Holds the connections to one database, and a breaker. It limits the connections, the waiting requests and the time
// for a response.
// Invariants: a connection that failed is never used again. Requests change nothing in the database, so a request that
// met a closed connection is repeated once on a new one. The log gets one line when a database becomes unreachable, and
// one when it is back.
import { Effect, Exit, Fiber, Scope, Semaphore } from "effect"
import type { BackendSettings } from "../../config/Settings.ts"
import { Breaker } from "../http/Breaker.ts"
import { type BackendFailure, backendFailure, type BackendHost } from "./Backend.ts"

/** One connection to a database. The end of its scope closes it. */
export interface DatabaseConnection {
  /** False once the other side has closed it. */
  readonly isOpen: () => boolean
}

export type PoolSettings = Pick<
  BackendSettings,
  "poolSize" | "maxWaiting" | "timeoutMillis" | "breakerFailures" | "breakerRestMillis"
>

export interface PoolOptions<S extends DatabaseConnection> {
  /** "postgres" */
  readonly name: string
  readonly settings: PoolSettings
  readonly open: Effect.Effect<S, BackendFailure, Scope.Scope>
  readonly host: BackendHost
}

interface Held<S> {
  readonly connection: S
  readonly scope: Scope.Closeable
}

export class ConnectionPool<S extends DatabaseConnection> {
  private readonly options: PoolOptions<S>
  private readonly slots: Semaphore.Semaphore
  private readonly idle: Array<Held<S>> = []
  private readonly breaker: Breaker
  private present = 0
  private closed = false

  constructor(options: PoolOptions<S>) {
    this.options = options
    const { host: { log }, name, settings } = options
    this.slots = Semaphore.makeUnsafe(settings.poolSize)
    this.breaker = new Breaker({
      failures: settings.breakerFailures,
      restMillis: settings.breakerRestMillis,
      onOpen: (failure) =>
        log.warning("back end does not respond, requests stop for a while", { back_end: name, failure }),
      onClose: () => log.info("back end responds again", { back_end: name })
    })
  }

  /**
   * Callers may be interrupted while they wait. The request continues and the connection is kept, so clients that
   * disconnect early cannot make the broker open ever more connections.
   */
  use<A>(work: (connection: S) => Effect.Effect<A, BackendFailure>): Effect.Effect<A, BackendFailure> {
    return Effect.suspend(() => {
      const refusal = this.refusal()
      if (refusal !== undefined) return Effect.fail(refusal)
      this.present++
      this.options.host.counters.database_requests_total++
      return Effect.flatMap(Effect.forkDetach(this.request(work)), Fiber.join)
    })
  }

  readonly close: Effect.Effect<void> = Effect.suspend(() => {
    this.closed = true
    return this.dropIdle()
  })

  private refusal(): BackendFailure | undefined {
    const { host: { counters, now }, name, settings: { maxWaiting, poolSize } } = this.options
    if (this.closed) return backendFailure("away", `${name}: closed`)
    if (this.present >= maxWaiting + poolSize) {
      counters.database_requests_refused_total++
      return backendFailure("busy", `${name}: ${maxWaiting} requests wait already (max_waiting)`)
    }
    if (this.breaker.admits(now())) return undefined
    counters.database_requests_refused_total++
    return backendFailure("away", `${name}: away, requests stop for a while`)
  }

  private request<A>(work: (connection: S) => Effect.Effect<A, BackendFailure>): Effect.Effect<A, BackendFailure> {
    const { name, settings: { timeoutMillis } } = this.options
    return Effect.suspend(() => {
      let started = false
      const begin = Effect.suspend(() => {
        started = true
        return this.attempt(work, true)
      })
      return this.slots.withPermits(1)(begin).pipe(
        Effect.timeoutOrElse({
          duration: timeoutMillis,
          orElse: () =>
            Effect.fail(
              started
                ? backendFailure("away", `${name}: no response in ${timeoutMillis} ms`)
                : backendFailure("busy", `${name}: no connection free in ${timeoutMillis} ms`)
            )
        }),
        Effect.onExit((exit) => {
          this.present--
          return Effect.sync(() => this.recordOutcome(exit))
        })
      )
    })
  }

  private attempt<A>(
    work: (connection: S) => Effect.Effect<A, BackendFailure>,
    again: boolean
  ): Effect.Effect<A, BackendFailure> {
    return Effect.suspend(() => {
      const kept = this.takeIdle()
      return Effect.flatMap(
        kept === undefined ? this.open() : Effect.succeed(kept),
        (held) =>
          work(held.connection).pipe(
            Effect.onExit((exit) => this.giveBack(held, exit)),
            Effect.catchIf(
              ({ kind }) => kind === "away" && kept !== undefined && again,
              // If the server has closed one idle connection, it has probably closed all.
              () => Effect.andThen(this.dropIdle(), this.attempt(work, false))
            )
          )
      )
    })
  }

  private takeIdle(): Held<S> | undefined {
    for (let held = this.idle.pop(); held !== undefined; held = this.idle.pop()) {
      if (held.connection.isOpen()) return held
      Effect.runFork(Scope.close(held.scope, Exit.void))
    }
    return undefined
  }

  private open(): Effect.Effect<Held<S>, BackendFailure> {
    return Effect.suspend(() => {
      const scope = Scope.makeUnsafe()
      return this.options.open.pipe(
        Scope.provide(scope),
        Effect.map((connection) => ({ connection, scope })),
        Effect.onExit((exit) => Exit.isFailure(exit) ? Scope.close(scope, exit) : Effect.void)
      )
    })
  }

  private giveBack<A>(held: Held<S>, exit: Exit.Exit<A, BackendFailure>): Effect.Effect<void> {
    const usable = Exit.match(exit, {
      onSuccess: () => true,
      onFailure: (cause) => cause.reasons.every((reason) => reason._tag === "Fail" && reason.error.kind === "refused")
    })
    if (usable && !this.closed && held.connection.isOpen()) {
      this.idle.push(held)
      return Effect.void
    }
    return Scope.close(held.scope, Exit.void)
  }

  private dropIdle(): Effect.Effect<void> {
    return Effect.forEach(this.idle.splice(0), ({ scope }) => Scope.close(scope, Exit.void), { discard: true })
  }

  /**
   * Only an unreachable database counts as a failure. A database that responds with an error can still respond to other
   * requests.
   */
  private recordOutcome(exit: Exit.Exit<unknown, BackendFailure>): void {
    const { counters, now } = this.options.host
    const failure = Exit.isFailure(exit)
      ? exit.cause.reasons.find((reason) => reason._tag === "Fail")?.error
      : undefined
    if (failure !== undefined) counters.database_failures_total++
    if (failure?.kind === "busy") this.breaker.abandoned()
    else if (failure?.kind === "away") this.breaker.failedWith(failure.message, now())
    else this.breaker.succeeded()
  }
}
