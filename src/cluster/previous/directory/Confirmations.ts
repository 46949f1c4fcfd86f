// A node of 0.3.0 asks before an order closes a connection. This part responds.
import type { Sessions } from "../../../broker/session/Sessions.ts"
import * as Layout from "../../Layout.ts"
import type { Arrivals } from "../../sessions/Arrivals.ts"
import type { Directory } from "./Directory.ts"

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
  readonly arrivals: Pick<Arrivals, "isAwaited" | "awaitsFrom">
}

/**
 * Does this node still want the session? One claim can cause several orders, and some
 * of them come after its CONNECT is acknowledged.
 * Invariant: the response is yes only if a claim waits for this move, or if this node has a newer session. So an order
 * that nobody needs any more closes no connection.
 */
export class Confirmations {
  private readonly options: ConfirmationsOptions
  /** Questions that wait for a claim of this node, or for its move. Their time limits end this wait too. */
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
    // After a no to a second order, the peer would raise its token above that of the connection that waits here.
    const isEarly = directory.isClaiming(clientId) || arrivals.awaitsFrom(peer, clientId)
    if (!isWanted && isForClaim && isEarly) return void this.waiting.push([peer, question])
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
