// The records of the sessions that move in one direction. It applies `step` to them and runs the actions.
// Invariant: a move has its new phase before its actions run, and it is removed when it is done.
import { invariant } from "../../base/std/invariant.ts"
import type { Backlogs } from "../forward/Backlogs.ts"
import type { SessionGaps } from "../forward/SessionGaps.ts"
import type { SetVersion } from "../routes/routeRows.ts"
import type { ClusterContext, PostingContext } from "./ClusterContext.ts"
import type { Signal } from "./orderFrames.ts"
import type { Ownership } from "./Ownership.ts"
import type { ClusterReconciler } from "./reconcile/ClusterReconciler.ts"
import { type Move, type MoveAction, type MoveEvent, type Phase, step } from "./step.ts"

/** The routes and the repair, as moves see them. */
export interface MoveNeeds extends ClusterContext {
  /** Sends all changed subscriptions of this node to the peers. Returns the version of the routes that they have then. */
  readonly flushRoutes: () => SetVersion
  /** Tells the peers which sessions have these topic filters now. */
  readonly listAgain: (topicFilters: ReadonlyArray<string>) => void
  /** Calls `run` in a turn of the cluster, when all current messages for this peer have been sent. */
  readonly afterMessages: (peer: string, run: () => void) => void
  /** Gets a call for each session that arrives or leaves. */
  readonly gaps: SessionGaps
  readonly backlogs: Backlogs
  readonly reconciler: ClusterReconciler
}

export interface MovesOptions extends MoveNeeds, PostingContext {
  readonly ownership: () => Ownership
  readonly signal: Signal
  /** Called after the actions of a step. */
  readonly onStep: (move: Move, from: Phase, event: MoveEvent) => void
}

type Actions<M> = { readonly [Action in MoveAction]?: (move: M) => void }

export class Moves<M extends Move> {
  readonly all = new Set<M>()
  /** A client id can have several moves, because several nodes can have a session for it. */
  private readonly byClientId = new Map<string, ReadonlyArray<M>>()
  private readonly options: MovesOptions
  private readonly actions: Actions<M>

  constructor(options: MovesOptions, actions: Actions<M>) {
    this.options = options
    this.actions = actions
  }

  of(clientId: string): ReadonlyArray<M> {
    return this.byClientId.get(clientId) ?? []
  }

  add(move: M): M {
    this.all.add(move)
    this.byClientId.set(move.clientId, [...this.of(move.clientId), move])
    this.progressed(move)
    return move
  }

  /** Restarts the time limit for the next step. */
  progressed(move: M): void {
    move.deadline = this.options.now() + this.options.moveMillis
  }

  /** Call it in each tick. The time in which a slow link carries the session, or other data before it, does not count. */
  isLate(move: M, now: number): boolean {
    move.deadline += this.options.requests.delayOf(move.peer)
    return now >= move.deadline
  }

  fire(move: M, event: MoveEvent): void {
    const next = step(move, event)
    if (next === undefined) return
    invariant(this.all.has(move), "only a move that is under way changes its phase")
    const from = move.phase
    move.phase = next.phase
    this.progressed(move)
    if (next.phase === "done") this.remove(move)
    for (const action of next.actions) this.actions[action]?.(move)
    this.options.onStep(move, from, event)
  }

  private remove(move: M): void {
    this.all.delete(move)
    const others = this.of(move.clientId).filter((other) => other !== move)
    if (others.length === 0) this.byClientId.delete(move.clientId)
    else this.byClientId.set(move.clientId, others)
  }
}
