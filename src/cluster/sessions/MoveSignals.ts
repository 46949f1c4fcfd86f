// Sends the short frames by which nodes lead a move: fences, confirmations and refusals. Takeover.ts reads them. Each
// begins with the token, the client id and the name of a node. This code runs in the cluster's turns.
// Invariant: a fence is confirmed only after the messages that this node had for the peer before.
import type { Sessions } from "../../session/Sessions.ts"
import type { Journal } from "../../store/Journal.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import { BodyWriter } from "../BodyWriter.ts"
import { type Bus, FrameKind } from "../Bus.ts"
import type { SessionGaps } from "../forward/SessionGaps.ts"
import type { SetVersion } from "../routes/routeFrames.ts"
import type { ClusterReconciler } from "./reconcile/ClusterReconciler.ts"
import type { MoveName } from "./step.ts"

export interface MoveSignalsOptions {
  readonly bus: Bus
  readonly sessions: Pick<Sessions, "get">
  readonly journal: Journal
  /** Runs the task in a turn of the cluster. */
  readonly post: (task: () => void) => void
  /** Sends all changed subscriptions of this node to the peers. Returns the version of the routes that they have then. */
  readonly flushRoutes: () => SetVersion
  /** Tells the peers which sessions have these topic filters now. */
  readonly listAgain?: (topicFilters: ReadonlyArray<string>) => void
  /** Calls `run` in a turn of the cluster, when all current messages for this peer have been sent. */
  readonly afterMessages: (peer: string, run: () => void) => void
  readonly gaps?: Pick<SessionGaps, "cameIn">
  readonly reconciler?: Pick<ClusterReconciler, "facts">
}

const noRoutes: SetVersion = { epoch: 0, version: 0 }

export class MoveSignals {
  private readonly options: MoveSignalsOptions
  private readonly body = new BodyWriter(1024)

  constructor(options: MoveSignalsOptions) {
    this.options = options
  }

  /** Returns false if the frame was not sent. */
  send(kind: FrameKind, { clientId, peer, token }: MoveName, node = "", routes?: SetVersion): boolean {
    const body = this.body.reset().uint64(token).text(clientId).text(node)
    if (routes !== undefined) body.uint64(routes.epoch).uint64(routes.version)
    return this.options.bus.send(peer, kind, body.written())
  }

  /** The session is on disk here. Asks all peers to confirm, and tells the former holder. */
  fence(move: MoveName, merges: boolean): void {
    const { afterMessages, bus, flushRoutes, gaps, listAgain, sessions } = this.options
    const { clientId, peer: from, token } = move
    const routes = flushRoutes()
    const session = sessions.get(clientId)
    if (merges) listAgain?.(session?.subscriptions?.topicFilters() ?? [])
    gaps?.cameIn(clientId, merges, session?.move.subscribedAt ?? null)
    for (const peer of bus.peers.keys()) this.send(FrameKind.Fence, { clientId, peer, token }, from)
    afterMessages(from, () => this.send(FrameKind.SessionTaken, move, "", routes))
  }

  /** Asks the member to confirm as soon as it knows these routes of the session's new node. */
  askFence(member: string, { clientId, peer, token }: MoveName, routes: SetVersion): void {
    this.send(FrameKind.AskFence, { clientId, peer: member, token }, peer, routes)
  }

  /** Confirms a fence of the move from the node `from`. */
  passFence(move: MoveName, from: string): void {
    this.options.afterMessages(move.peer, () => this.send(FrameKind.FencePassed, move, from))
  }

  /** The late messages are on disk here, so the former holder may end its session. */
  lateTaken(move: MoveName): void {
    this.send(FrameKind.SessionTaken, move, "", noRoutes)
  }

  /** The former holder has to take its session back. */
  refuse(move: MoveName): void {
    this.options.reconciler?.facts.remind(move.peer, move.clientId)
    this.send(FrameKind.LateRefused, move)
  }

  /** The session with this number has ended here. After `batch` it will not be sent again. */
  ended({ clientId, peer }: MoveName, session: number, batch: number): void {
    const { journal, post } = this.options
    whenCommitted(
      journal,
      batch,
      () => post(() => this.send(FrameKind.SessionEnded, { clientId, peer, token: session }))
    )
  }
}
