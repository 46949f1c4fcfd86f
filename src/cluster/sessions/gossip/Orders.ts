// Decides about the orders to give a session away, while no single node decides who owns it. An order may be late or
// repeated, so the tokens and the connection of the session count too. Plain code in the cluster's turns.
// Invariant: in an unsettled cluster, an order closes a connection only after the other node was asked.
import type { Session } from "../../../session/Session.ts"
import type { Sessions } from "../../../session/Sessions.ts"
import { FrameKind, reconciles } from "../../Bus.ts"
import * as Layout from "../../Layout.ts"
import type { Arrivals } from "../Arrivals.ts"
import type { ClusterContext } from "../ClusterContext.ts"
import { isClaimed, Wanted } from "../orderFrames.ts"
import type { Order, Ownership } from "../Ownership.ts"
import type { ClusterReconciler } from "../reconcile/ClusterReconciler.ts"
import type { MoveName } from "../step.ts"
import type { Takeover } from "../Takeover.ts"
import type { Directory } from "./Directory.ts"

export interface OrdersOptions extends ClusterContext {
  readonly directory: Pick<Directory, "gaveUp" | "raise" | "tokenOf">
  readonly takeover: Pick<Takeover, "departures" | "isOffering">
  readonly reconciler?: Pick<ClusterReconciler, "absences" | "records"> | undefined
}

export class Orders {
  private readonly options: OrdersOptions
  /** The token of the connection that the other node was asked about. */
  private readonly askedAbout = new WeakMap<Order, number>()
  /** True if the other node still wants the session. It holds only while the response is handled. */
  private readonly responses = new Map<Order, boolean>()

  constructor(options: OrdersOptions) {
    this.options = options
  }

  decide(order: Order): ReturnType<Ownership["decideOrder"]> {
    const { bus, directory } = this.options
    const { clientId, peer, wanted } = order
    if (this.isOverruled(order)) {
      this.tellNewer(order)
      return "overruled"
    }
    if (!this.responses.has(order) && this.askIfDoubtful(order)) return "doubtful"
    if (wanted === Wanted.Merge) this.cancelOutdatedWill(clientId)
    directory.gaveUp(clientId)
    if (wanted === Wanted.End || bus.peers.has(peer)) return "ready"
    this.recordWaiting(clientId)
    return "no link"
  }

  /** The directory does not know a session that waits for a link. With a connection record, a claim searches for it. */
  private recordWaiting(clientId: string): void {
    const { bus, reconciler, sessions } = this.options
    const move = sessions.get(clientId)?.move
    if (move?.isOutdated === false) reconciler?.records.record(clientId, { node: bus.self.name, token: move.token })
  }

  /** The other node has said whether it still wants the session. */
  onResponse({ clientId, peer, token }: MoveName, isWanted: boolean): void {
    const { departures } = this.options.takeover
    for (const order of departures.asking(clientId)) {
      if (order.peer !== peer || order.token !== token) continue
      // The response does not hold for a later connection.
      if (this.connectionAtRisk(clientId) === this.askedAbout.get(order)) this.responses.set(order, isWanted)
      departures.onResponse(order)
      this.responses.delete(order)
    }
  }

  private isOverruled(order: Order): boolean {
    const { clientId, token, wanted } = order
    const sparesClient = wanted === Wanted.Idle || this.responses.get(order) === false
    if (sparesClient && this.keepIfConnected(clientId)) return true
    // A client may still wait for its session, even if it has connected here after its claim.
    return !isClaimed(wanted) && token < this.options.directory.tokenOf(clientId)
  }

  /** Asks if the order would close a connection, because the other node may not want the session any more. */
  private askIfDoubtful(order: Order): boolean {
    const { bus } = this.options
    const { clientId, peer, token, wanted } = order
    const connection = this.connectionAtRisk(clientId)
    if (connection === 0 || !reconciles(bus.peers.get(peer))) return false
    this.askedAbout.set(order, connection)
    const question = { clientId, token, connection, isForClaim: wanted !== Wanted.Merge }
    bus.send(peer, FrameKind.AskWanted, WantedQuestion.write(question))
    return true
  }

  /** Returns the token of the connection that an order would close. 0: there is none, or the cluster is settled. */
  private connectionAtRisk(clientId: string): number {
    const { directory, reconciler, sessions } = this.options
    if (reconciler?.absences.isUnsettled !== true) return 0
    // The registry may serve a waiting CONNECT just before it gets the order.
    return this.connected(clientId)?.move.token ?? (sessions.claiming.has(clientId) ? directory.tokenOf(clientId) : 0)
  }

  /** Returns true if the client is connected here. Then this node holds its client id with a new token. */
  private keepIfConnected(clientId: string): boolean {
    const { directory, reconciler, takeover } = this.options
    if (this.connected(clientId) === undefined || takeover.isOffering) return false
    // The directory names the wrong node until it has the new token.
    reconciler?.absences.unsettle()
    return directory.raise(clientId) > 0
  }

  /** Tells the other node that the client has connected here after its claim. */
  private tellNewer({ clientId, peer }: Order): void {
    const { bus, reconciler } = this.options
    const session = this.connected(clientId)
    if (session === undefined) return
    reconciler?.records.record(clientId, { node: bus.self.name, token: session.move.token })
    reconciler?.records.remind(peer, clientId)
  }

  /**
   * Another node has a newer session of this client. A crash can bring back a session that had just ended. If the client
   * moved before the crash, no connection record outdates its will. A durable session loses its will in the merge.
   */
  private cancelOutdatedWill(clientId: string): void {
    const session = this.options.sessions.get(clientId)
    if (session?.expiryMillis === 0) session.returned()
  }

  private connected(clientId: string): Session | undefined {
    const session = this.options.sessions.get(clientId)
    return session?.connected === true && session.isOfClient ? session : undefined
  }
}

export const WantedQuestion = Layout.struct({
  /** The token of the order. */
  token: Layout.uint64,
  /** The token of the connection that the order would close. */
  connection: Layout.uint64,
  /** True if a claim has caused the order, and false for a merge. */
  isForClaim: Layout.flag,
  clientId: Layout.text
})
export type WantedQuestion = Layout.Type<typeof WantedQuestion>

interface ConfirmationsOptions {
  readonly self: string
  readonly respond: (peer: string, question: WantedQuestion, isWanted: boolean) => void
  readonly sessions: Pick<Sessions, "get">
  readonly directory: Pick<Directory, "isClaiming" | "isClaimingForUser">
  readonly arrivals: Pick<Arrivals, "isAwaited">
}

/**
 * The other side of that question: does this node still want the session? One claim can cause several orders, and some
 * of them come after its CONNECT is acknowledged.
 * Invariant: the response is yes only if a claim waits for this move, or if this node has a newer session. So an order
 * that nobody needs any more closes no connection.
 */
export class Confirmations {
  private readonly options: ConfirmationsOptions
  /** Questions that wait for the response to a claim of this node. The claim's time limit ends this wait too. */
  private readonly waiting: Array<readonly [peer: string, question: WantedQuestion]> = []

  constructor(options: ConfirmationsOptions) {
    this.options = options
  }

  onQuestion(peer: string, question: WantedQuestion): void {
    const { respond, arrivals, directory } = this.options
    const { clientId, isForClaim, token } = question
    const isWanted = arrivals.isAwaited({ clientId, token, peer }) || this.hasNewerSession(peer, question) ||
      (isForClaim && directory.isClaimingForUser(clientId))
    // The question can overtake the response to the claim, because that response comes from a third node.
    if (!isWanted && isForClaim && directory.isClaiming(clientId)) return void this.waiting.push([peer, question])
    respond(peer, question, isWanted)
  }

  /** Two nodes can make the same token. Then the greater name wins, as in the directory. */
  private hasNewerSession(peer: string, { clientId, connection }: WantedQuestion): boolean {
    const { self, sessions } = this.options
    const session = sessions.get(clientId)
    if (session === undefined || session.move.isOutdated) return false
    return session.move.token === connection ? self > peer : session.move.token > connection
  }

  /** Checks the waiting questions again. Call this after the response to a claim, and at each tick. */
  look(): void {
    if (this.waiting.length === 0) return
    for (const [peer, question] of this.waiting.splice(0)) this.onQuestion(peer, question)
  }
}
