// A supervisor as in Erlang/OTP. It starts children, restarts or forgets those that end, and stops them in reverse
// order (`ChildSpec.id` has the exception).
// A crashed child restarts alone, with exponential back-off (docs/adr/0002).
// If children crash too often, the supervisor stops them all and fails. Its parent decides what happens next.
// The supervisor's state is plain and changes synchronously. So plain code can start children, and a crash is handled
// by the time the crashed fiber has ended.
// Invariant: a child has at most one life at a time, and no life outlasts the supervisor, except abandoned children.
import { Cause, Clock, Context, Data, Effect, Exit, Fiber, type Scope } from "effect"
import { backoffMillis, withJitter } from "../std/backoff.ts"
import { Actor, type Fork, type LifeObserver, observeLife } from "./Actor.ts"
import { Roster, type RosterMember } from "./Roster.ts"

/**
 * permanent: always restarted. transient: restarted after a crash. temporary: never restarted, and forgotten when it
 * ends.
 */
export type Restart = "permanent" | "transient" | "temporary"

export interface ChildSpec {
  /**
   * Unique under its supervisor. Use a number if there can be very many children. They need less memory, but they have
   * no order among each other. The supervisor cannot find them by their id, and does not notice a repeated number.
   */
  readonly id: string | number
  readonly kind: "worker" | "supervisor"
  readonly restart: Restart
  /**
   * The program of one life: an actor (needs the least memory), or an effect whose scope closes at the end of each
   * life.
   */
  readonly start: Actor | Effect.Effect<unknown, unknown, Scope.Scope>
  /** Returns the children of this child for the tree, at most `limit`. */
  readonly inspect?: (limit: number) => Pick<TreeNode, "children" | "omitted">
}

/** A child as `ctl tree` shows it. */
export interface TreeNode {
  readonly name: string
  readonly kind: "worker" | "supervisor"
  readonly restart: Restart
  readonly status: "running" | "restarting" | "stopping" | "ended"
  readonly restarts: number
  readonly children: ReadonlyArray<TreeNode>
  /** Number of children that are not in the list. Absent if the list is complete. */
  readonly omitted?: number
}

/** The end of a child, for the log. */
export interface CrashReport {
  readonly supervisor: string
  readonly child: string
  /** Number of restarts of this child, this one included. */
  readonly restarts: number
  /** Formatted for people. */
  readonly cause: string
  /** The error or defect. Undefined if a permanent child ended without one. */
  readonly defect: unknown
  /**
   * restarted: immediately. restart-later: after delayMillis. ended: it will not be restarted. gave-up: too many
   * restarts, so the supervisor ends too. abandoned: the child did not end within its time limit, and nobody waits
   * for it any longer.
   */
  readonly action: "restarted" | "restart-later" | "ended" | "gave-up" | "abandoned"
  readonly delayMillis: number
}

export interface SupervisorOptions {
  readonly name: string
  readonly intensity: Intensity
  /** Called when a child ends without being asked to. Must be plain code. */
  readonly onCrash?: (report: CrashReport) => void
  readonly backoff?: Backoff
  /**
   * How children are stopped at the end. one-by-one (default): in reverse order, each after the previous one has ended.
   * together: none waits for another, for thousands of independent children.
   */
  readonly shutdown?: "one-by-one" | "together"
  readonly random?: () => number
}

export class IntensityExceeded extends Data.TaggedError("IntensityExceeded")<{
  readonly supervisor: string
  readonly child: string
  readonly intensity: Intensity
  readonly cause: string
}> {
  override get message() {
    const { times, withinMillis } = this.intensity
    return `${this.supervisor} gave up: more than ${times} restarts within ${withinMillis} ms, the last of ${this.child}: ${this.cause}`
  }
}

/** The time limit for the end of a worker. A supervisor takes as long as its children need. */
const shutdownMillis = 5000
/** The event loop gets a turn after this many children have stopped together. A connection takes about 20 µs. */
const endsPerTurn = 256

/** Data that a child has only after its first crash. */
interface Recovery {
  restarts: number
  /** Number of lives in a row that ended too soon. */
  failures: number
  startedAt: number
  /** Waits before it starts the next life. */
  delay: Fiber.Fiber<unknown> | undefined
}

type Role = Omit<ChildSpec, "id" | "start">

/** Connections and sessions share these, so that no spec stays in memory for each of them. */
const workerRoles: Readonly<Record<Restart, Role>> = {
  permanent: { kind: "worker", restart: "permanent" },
  transient: { kind: "worker", restart: "transient" },
  temporary: { kind: "worker", restart: "temporary" }
}

/** There can be many of these. With a ninth field, Bun needs 16 bytes more for each. */
class Child implements RosterMember {
  readonly id: ChildSpec["id"]
  readonly start: ChildSpec["start"]
  readonly role: Role
  status: TreeNode["status"] = "ended"
  fiber: Fiber.Fiber<unknown, unknown> | undefined = undefined
  recovery: Recovery | undefined = undefined
  position = 0
  /** A restart of the supervisor must not start the child again. */
  isTerminated = false

  constructor(spec: ChildSpec) {
    this.id = spec.id
    this.start = spec.start
    this.role = spec.kind === "worker" && spec.inspect === undefined ? workerRoles[spec.restart] : spec
  }

  get isAlive(): boolean {
    return this.fiber !== undefined
  }
}

export class Supervisor {
  readonly name: string
  private readonly options: SupervisorOptions
  private readonly backoff: Backoff
  private readonly limit: RestartLimit
  private readonly clock: Clock.Clock
  private readonly fork: Fork
  /** In the order of their first start. */
  private readonly named = new Map<string, Child>()
  /** The children with a number as their id. They follow the named ones. */
  private readonly numbered = new Roster<Child>()
  private phase: "up" | "stopping" | "down" | "closed" = "up"
  private stopping: Fiber.Fiber<void> | undefined = undefined
  private failure: IntensityExceeded | undefined = undefined
  private failUpward: ((failure: Effect.Effect<never, IntensityExceeded>) => void) | undefined = undefined

  private constructor(options: SupervisorOptions, context: Context.Context<never>) {
    this.name = options.name
    this.options = options
    this.backoff = options.backoff ?? defaultBackoff
    this.limit = new RestartLimit(options.intensity)
    this.clock = Context.get(context, Clock.Clock)
    this.fork = Effect.runForkWith(context)
  }

  /** Starts without children. When the scope ends, all children stop in reverse order. */
  static make(options: SupervisorOptions): Effect.Effect<Supervisor, never, Scope.Scope> {
    return Effect.acquireRelease(
      Effect.map(Effect.context<never>(), (context) => new Supervisor(options, context)),
      (supervisor) => supervisor.close
    )
  }

  get children(): number {
    return this.named.size + this.numbered.size
  }

  /** False from the moment at which the supervisor begins to stop its children. */
  get isRunning(): boolean {
    return this.phase === "up"
  }

  has(id: string): boolean {
    return this.named.has(id)
  }

  /**
   * Starts the first life of a child synchronously, from plain code or effects. Returns false if the supervisor is not
   * running. Throws if a child with this name is running, because that is a bug in the caller.
   */
  startChild(spec: ChildSpec): boolean {
    if (!this.isRunning) return false
    const { id } = spec
    const child = new Child(spec)
    if (typeof id === "number") this.numbered.add(child)
    else if ((this.named.get(id)?.status ?? "ended") === "ended") this.named.set(id, child)
    else throw new Error(`${this.name} has a child ${id} already`)
    this.begin(child)
    return true
  }

  /**
   * Stops a child permanently. Finishes when its life has ended or was abandoned. Does nothing if there is no such
   * child.
   */
  terminateChild(id: string): Effect.Effect<void> {
    return Effect.suspend(() => {
      const child = this.named.get(id)
      if (child === undefined) return Effect.void
      child.isTerminated = true
      const forget = Effect.sync(() => this.forget(child))
      return this.askToEnd(child) ? forget : Effect.andThen(this.awaitEnd(child), forget)
    })
  }

  /** For the supervisor above this one. */
  get asChild(): ChildSpec {
    const inspect = (limit?: number) => this.tree(limit, limit)
    return { id: this.name, kind: "supervisor", restart: "permanent", start: this.run, inspect }
  }

  /** The current state: at most `own` children of this supervisor, and at most `limit` of each supervisor below it. */
  tree(limit = Infinity, own = Infinity): TreeNode {
    const children: Array<TreeNode> = []
    for (const { id, recovery, role, status } of this.all()) {
      if (children.length >= own) break
      const below = role.inspect?.(limit)
      children.push({
        name: String(id),
        kind: role.kind,
        restart: role.restart,
        status,
        restarts: recovery?.restarts ?? 0,
        children: below?.children ?? [],
        ...(below?.omitted === undefined ? {} : { omitted: below.omitted })
      })
    }
    return {
      name: this.name,
      kind: "supervisor",
      restart: "permanent",
      status: this.phase === "up" ? "running" : this.phase === "stopping" ? "stopping" : "ended",
      restarts: 0,
      children,
      ...(this.children > children.length ? { omitted: this.children - children.length } : {})
    }
  }

  /**
   * The program that a parent supervises. It sleeps until the children crash too often, and fails after they were
   * stopped. An interruption stops the children too. A new run starts the children again, except temporary children and
   * those that have ended permanently.
   */
  get run(): Effect.Effect<never, IntensityExceeded> {
    return Effect.callback<never, IntensityExceeded>((resume) => {
      if (this.phase === "closed") return resume(Effect.interrupt)
      if (this.failure !== undefined) {
        const failure = this.failure
        this.failure = undefined
        return resume(Effect.fail(failure))
      }
      this.failUpward = resume
      if (this.phase === "down") this.up()
      return this.shutdown
    })
  }

  private *all(): Iterable<Child> {
    yield* this.named.values()
    yield* this.numbered
  }

  /** In ms of the monotonic clock. */
  private now(): number {
    return Number(this.clock.monotonicTimeNanosUnsafe() / 1_000_000n)
  }

  private up(): void {
    this.phase = "up"
    this.stopping = undefined
    this.limit.reset()
    for (const child of [...this.all()]) {
      if (child.recovery !== undefined) child.recovery.failures = 0
      if (this.phase === "up" && !child.isAlive) this.begin(child)
    }
  }

  private begin(child: Child): void {
    if (child.isTerminated) return
    const { start } = child
    child.status = "running"
    if (child.recovery !== undefined) child.recovery.startedAt = this.now()
    const fiber = start instanceof Actor ? start.live(this.fork) : this.fork(Effect.scoped(start))
    child.fiber = fiber
    observeLife(fiber, this.ended, child)
  }

  private readonly ended: LifeObserver<Child> = (child, fiber, exit) => {
    if (child.fiber !== fiber) return
    child.fiber = undefined
    const cause = Exit.isFailure(exit) && !Cause.hasInterruptsOnly(exit.cause) ? exit.cause : undefined
    if (child.status === "stopping") {
      child.status = "ended"
      if (cause !== undefined) this.report(child, cause, "ended", 0)
      return
    }
    const { restart } = child.role
    if (restart === "permanent" || (restart === "transient" && cause !== undefined)) return this.recover(child, cause)
    if (cause !== undefined) this.report(child, cause, "ended", 0)
    child.status = "ended"
    this.forget(child)
  }

  private forget(child: Child): void {
    const { id } = child
    if (typeof id === "number") this.numbered.delete(child)
    else if (this.named.get(id) === child) this.named.delete(id)
  }

  private recover(child: Child, cause: Cause.Cause<unknown> | undefined): void {
    const now = this.now()
    child.status = "restarting"
    if (!this.limit.allows(now)) {
      this.report(child, cause, "gave-up", 0)
      return this.giveUp(child, cause)
    }
    const recovery = child.recovery ??= { restarts: 0, failures: 0, startedAt: now, delay: undefined }
    const steady = Math.max(this.options.intensity.withinMillis, this.backoff.maxMillis)
    if (now - recovery.startedAt > steady) recovery.failures = 0
    const atOnce = recovery.failures === 0
    // If a child ends during its start, each restart would make the stack deeper. To prevent that, the supervisor
    // sleeps before the second restart and all later ones.
    const random = (this.options.random ?? Math.random)()
    const delayMillis = atOnce ? 0 : Math.max(1, backoffDelay(this.backoff, recovery.failures, random))
    recovery.restarts++
    recovery.failures++
    this.report(child, cause, atOnce ? "restarted" : "restart-later", delayMillis)
    if (atOnce) return this.begin(child)
    recovery.delay = this.fork(Effect.flatMap(Effect.sleep(delayMillis), () =>
      Effect.sync(() => {
        recovery.delay = undefined
        this.begin(child)
      })))
  }

  private giveUp(child: Child, cause: Cause.Cause<unknown> | undefined): void {
    const failure = new IntensityExceeded({
      supervisor: this.name,
      child: String(child.id),
      intensity: this.options.intensity,
      cause: prettyCause(cause)
    })
    this.fork(Effect.andThen(
      this.shutdown,
      Effect.sync(() => {
        const failUpward = this.failUpward
        this.failUpward = undefined
        if (failUpward === undefined) this.failure = failure
        else failUpward(Effect.fail(failure))
      })
    ))
  }

  /**
   * Stops all children, in a separate fiber, so that callers may be interrupted. Further calls wait for the same end.
   */
  private get shutdown(): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (this.phase === "up") {
        this.phase = "stopping"
        const lastFirst = [...this.all()].reverse()
        for (const child of lastFirst) {
          child.recovery?.delay?.interruptUnsafe()
          child.status = child.isAlive ? "stopping" : "ended"
        }
        const program = Effect.andThen(
          this.options.shutdown === "together" ? this.endTogether(lastFirst) : this.endInOrder(lastFirst),
          Effect.sync(() => {
            if (this.phase === "stopping") this.phase = "down"
            for (const child of lastFirst) if (child.role.restart === "temporary") this.forget(child)
          })
        )
        this.stopping = this.fork(program)
      }
      return this.stopping === undefined ? Effect.void : Effect.asVoid(Fiber.await(this.stopping))
    })
  }

  private get close(): Effect.Effect<void> {
    return Effect.andThen(
      this.shutdown,
      Effect.sync(() => {
        this.phase = "closed"
        this.named.clear()
        this.numbered.clear()
      })
    )
  }

  private readonly endInOrder = Effect.fnUntraced({ self: this }, function* (this: Supervisor, children: Array<Child>) {
    for (const child of children) if (!this.askToEnd(child)) yield* this.awaitEnd(child)
  })

  private readonly endTogether = Effect.fnUntraced(
    { self: this },
    function* (this: Supervisor, children: Array<Child>) {
      const slow: Array<Child> = []
      for (const [index, child] of children.entries()) {
        if (index > 0 && index % endsPerTurn === 0) yield* Effect.yieldNow
        if (!this.askToEnd(child)) slow.push(child)
      }
      yield* Effect.forEach(slow, (child) => this.awaitEnd(child), { concurrency: "unbounded", discard: true })
    }
  )

  /** Returns true if the child has already ended. The fiber of an actor ends within this call. */
  private askToEnd(child: Child): boolean {
    child.recovery?.delay?.interruptUnsafe()
    if (child.recovery !== undefined) child.recovery.delay = undefined
    if (child.fiber === undefined) {
      child.status = "ended"
      return true
    }
    child.status = "stopping"
    child.fiber.interruptUnsafe()
    return child.fiber === undefined
  }

  private awaitEnd(child: Child): Effect.Effect<void> {
    const fiber = child.fiber
    if (fiber === undefined) return Effect.void
    const end = Effect.asVoid(Fiber.await(fiber))
    if (child.role.kind === "supervisor") return end
    return Effect.timeoutOrElse(end, {
      duration: shutdownMillis,
      orElse: () =>
        Effect.sync(() => {
          if (child.fiber !== fiber) return
          child.fiber = undefined
          child.status = "ended"
          const late = Cause.die(new Error(`did not end within ${shutdownMillis} ms`))
          this.report(child, late, "abandoned", 0)
        })
    })
  }

  private report(
    child: Child,
    cause: Cause.Cause<unknown> | undefined,
    action: CrashReport["action"],
    delayMillis: number
  ): void {
    try {
      this.options.onCrash?.({
        supervisor: this.name,
        child: String(child.id),
        restarts: child.recovery?.restarts ?? 0,
        cause: prettyCause(cause),
        defect: cause === undefined ? undefined : Cause.squash(cause),
        action,
        delayMillis
      })
    } catch {
      // A failing report must not prevent the restart.
    }
  }
}

const prettyCause = (cause: Cause.Cause<unknown> | undefined): string =>
  cause === undefined ? "ended, although it is permanent" : Cause.pretty(cause)

interface Intensity {
  readonly times: number
  readonly withinMillis: number
}

/**
 * The first restart is immediate. The n-th after it waits firstMillis * 2^(n-1), at most maxMillis. `jitter` (0..1) is
 * the largest share by which this time varies at random.
 */
interface Backoff {
  readonly firstMillis: number
  readonly maxMillis: number
  readonly jitter: number
}

const defaultBackoff: Backoff = { firstMillis: 50, maxMillis: 5000, jitter: 0.2 }

/**
 * The restart limit of one supervisor, over a sliding window.
 * Invariant: within any `withinMillis`, at most `times` restarts are allowed.
 */
export class RestartLimit {
  readonly intensity: Intensity
  private restarts: Array<number> = []

  constructor(intensity: Intensity) {
    this.intensity = intensity
  }

  /** Counts a restart. Returns false if it exceeds the limit. */
  allows(now: number): boolean {
    const since = now - this.intensity.withinMillis
    this.restarts = this.restarts.filter((at) => at >= since)
    this.restarts.push(now)
    return this.restarts.length <= this.intensity.times
  }

  reset(): void {
    this.restarts = []
  }
}

/** `failures` is the number of earlier lives in a row that ended too soon. `random` is in [0, 1). */
export const backoffDelay = ({ firstMillis, jitter, maxMillis }: Backoff, failures: number, random: number): number =>
  failures === 0 ? 0 : withJitter(backoffMillis(firstMillis, maxMillis, failures - 1), jitter, random)
