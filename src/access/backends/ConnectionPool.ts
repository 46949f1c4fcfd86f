// The connection pool of all databases, for sinks and for access control. BackendPool adds what access control needs: a
// circuit breaker, an admission queue, a time-out and one retry (Hedge.ts). Effect's `Pool` does not fit, because the
// retry has to know a reused connection and to close all idle ones.
// Invariant: a connection that has failed or was interrupted is never used again.
import { type Cause, Effect, Exit, Scope } from "effect"
import { AdmissionQueue } from "../../base/otp/AdmissionQueue.ts"
import type { BackendSettings } from "../../config/Settings.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { Breaker } from "../http/Breaker.ts"
import { whenAdmitted } from "../whenAdmitted.ts"
import { type BackendFailure, backendFailure, type BackendHost } from "./Backend.ts"
import { Hedge } from "./Hedge.ts"

/** One connection to a database. The end of its scope closes it. */
export interface DatabaseConnection {
  /** False once the other side has closed it. */
  readonly isOpen: () => boolean
}

interface Held<S> {
  readonly connection: S
  readonly scope: Scope.Closeable
}

export class ConnectionPool<S extends DatabaseConnection, E> {
  isClosed = false
  private readonly open: Effect.Effect<S, E, Scope.Scope>
  private readonly isHarmless: (cause: Cause.Cause<E>) => boolean
  private readonly idle: Array<Held<S>> = []

  /** A harmless failure leaves its connection usable. */
  constructor(open: Effect.Effect<S, E, Scope.Scope>, isHarmless: (cause: Cause.Cause<E>) => boolean) {
    this.open = open
    this.isHarmless = isHarmless
  }

  /** Runs the work on an idle connection, or on a new one. The caller limits the number of calls at a time. */
  borrow<A>(work: (connection: S, isReused: boolean) => Effect.Effect<A, E>): Effect.Effect<A, E> {
    return Effect.suspend(() => {
      const kept = this.takeIdle()
      return Effect.flatMap(kept === undefined ? this.connect() : Effect.succeed(kept), (held) => {
        const working = Effect.suspend(() => work(held.connection, held === kept))
        return Effect.onExit(working, (exit) => this.giveBack(held, exit))
      })
    })
  }

  /** It does not wait, because a driver may say goodbye to a server that is gone. */
  readonly dropIdle: Effect.Effect<void> = Effect.sync(() => {
    for (const { scope } of this.idle.splice(0)) Effect.runFork(Scope.close(scope, Exit.void))
  })

  readonly close: Effect.Effect<void> = Effect.suspend(() => {
    this.isClosed = true
    return Effect.forEach(this.idle.splice(0), ({ scope }) => Scope.close(scope, Exit.void), { discard: true })
  })

  private takeIdle(): Held<S> | undefined {
    for (let held = this.idle.pop(); held !== undefined; held = this.idle.pop()) {
      if (held.connection.isOpen()) return held
      Effect.runFork(Scope.close(held.scope, Exit.void))
    }
    return undefined
  }

  private connect(): Effect.Effect<Held<S>, E> {
    const scope = Scope.makeUnsafe()
    return this.open.pipe(
      Scope.provide(scope),
      Effect.map((connection) => ({ connection, scope })),
      Effect.onError(() => Scope.close(scope, Exit.void))
    )
  }

  private giveBack(held: Held<S>, exit: Exit.Exit<unknown, E>): Effect.Effect<void> {
    const isUsable = Exit.isSuccess(exit) || this.isHarmless(exit.cause)
    if (!isUsable || this.isClosed || !held.connection.isOpen()) return Scope.close(held.scope, Exit.void)
    this.idle.push(held)
    return Effect.void
  }
}

export type PoolSettings = Pick<
  BackendSettings,
  "poolSize" | "maxWaiting" | "timeoutMillis" | "breakerFailures" | "breakerRestMillis"
>

export interface PoolOptions<S extends DatabaseConnection> {
  /** "postgres" */
  readonly name: string
  readonly settings: PoolSettings
  /** It runs within the time-out of a request. So load the driver beforehand. */
  readonly open: Effect.Effect<S, BackendFailure, Scope.Scope>
  readonly host: BackendHost
}

const isRefusal = ({ reasons }: Cause.Cause<BackendFailure>): boolean =>
  reasons.every((reason) => reason._tag === "Fail" && reason.error.kind === "refused")

export class BackendPool<S extends DatabaseConnection> extends ConnectionPool<S, BackendFailure> {
  private readonly options: PoolOptions<S>
  private readonly breaker: Breaker
  private readonly queue: AdmissionQueue
  private readonly hedge: Hedge

  constructor(options: PoolOptions<S>) {
    const { host: { counters, log, onOverload }, name, open, settings } = options
    super(open, isRefusal)
    this.options = options
    this.hedge = new Hedge(settings.timeoutMillis)
    this.queue = new AdmissionQueue({ slots: settings.poolSize, maxWaiting: settings.maxWaiting }, () => {
      counters.database_requests_refused_total++
      onOverload?.(`auth_${name}.pool_size`)
    })
    this.breaker = new Breaker({
      failures: settings.breakerFailures,
      restMillis: settings.breakerRestMillis,
      onOpen: (failure) =>
        log.warning("back end does not respond, requests stop for a while", { back_end: name, failure }, raisedBeside),
      onClose: () => log.info("back end responds again", { back_end: name })
    })
  }

  use<A>(work: (connection: S) => Effect.Effect<A, BackendFailure>): Effect.Effect<A, BackendFailure> {
    const busy = () =>
      Effect.fail(backendFailure("busy", `${this.options.name}: more requests arrive than it can serve in time`))
    return whenAdmitted(this.queue, Effect.suspend(() => this.request(work)), busy)
  }

  /** The time-out begins with the slot. Otherwise an overload would look like a database that is away. */
  private request<A>(work: (connection: S) => Effect.Effect<A, BackendFailure>): Effect.Effect<A, BackendFailure> {
    const { host: { counters, now }, name, settings: { timeoutMillis } } = this.options
    if (this.isClosed) return Effect.fail(backendFailure("away", `${name}: closed`))
    if (!this.breaker.admits(now())) {
      counters.database_requests_refused_total++
      return Effect.fail(backendFailure("away", `${name}: away, requests stop for a while`))
    }
    counters.database_requests_total++
    return this.attempt(work).pipe(
      Effect.timeoutOrElse({
        duration: timeoutMillis,
        orElse: () => Effect.fail(backendFailure("away", `${name}: no response in ${timeoutMillis} ms`))
      }),
      Effect.onExit((exit) => Effect.sync(() => this.recordOutcome(exit)))
    )
  }

  /** Requests change nothing in the database, so one that met a dead connection is repeated once. */
  private attempt<A>(work: (connection: S) => Effect.Effect<A, BackendFailure>): Effect.Effect<A, BackendFailure> {
    let mayBeStale = false
    return this.hedge.run({
      first: this.borrow((connection, isReused) => {
        mayBeStale = isReused
        return work(connection)
      }),
      mayBeStale: () => mayBeStale,
      // If one idle connection is dead, all probably are.
      second: () => Effect.andThen(this.dropIdle, this.borrow(work)),
      isLost: ({ kind }) => kind === "away"
    })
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
    if (failure?.kind === "away") this.breaker.failedWith(failure.message, now())
    else this.breaker.succeeded()
  }
}
