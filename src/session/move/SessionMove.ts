// The cluster's state of one session: its token, whether it is outdated or leaving, and the doubts about its will. The
// session reports the events of its life here. Without a cluster, no session has this part. The methods run in the
// session's turn, but the registry calls `outdate` and `applyRecord` in its own.
// Invariant: no client resumes an outdated session, and its will is published only to replace its own retained status.
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { MessageId } from "../../router/RemoteRoutes.ts"
import type { SessionRow } from "../../store/Engine.ts"
import type { LastWill } from "../LastWill.ts"
import { MovedMessages, type ReceivingSession } from "./MovedMessages.ts"
import {
  type ConnectionRecord,
  type Reconciler,
  takenOverElsewhere,
  type WillCopy,
  type WillOrigin
} from "./RemoteSessions.ts"

/** The session, as its move sees it. */
export interface MovingSession extends ReceivingSession {
  lastWill: LastWill | null
  movedMessages: MovedMessages | null
  dismiss(reasonCode: number, reason: string): void
  save(): void
}

type ClusterColumns = Pick<SessionRow, "outdated" | "token">

export const hasClusterColumns = ({ outdated, token = 0 }: ClusterColumns): boolean => token > 0 || outdated === true

/** Every session in a cluster has one, so all that only a move needs is in `messages`. */
export class SessionMove {
  /** The token of the client's last connection to this session (RemoteSessions.ts). 0: there was no cluster. */
  token = 0
  /** The token of the clean start with which the session began. Null: it began otherwise. */
  cleanToken: number | null = null
  /** The message positions of all nodes when the client subscribed. Null: no node was absent then. */
  subscribedAt: ReadonlyArray<MessageId> | null = null
  /** True from the order to leave until the session is on the other node or the move is cancelled. */
  isLeaving = false
  /** True if the client has a newer session. No client may resume this one, but the newer one gets its messages. */
  isOutdated = false
  /** False from a move or a restart until a client attaches, or the database names this node as the owner. */
  isConfirmed = true
  private readonly session: MovingSession

  constructor(session: MovingSession) {
    this.session = session
  }

  get messages(): MovedMessages {
    const { session } = this
    return session.movedMessages ??= new MovedMessages(session, session.services)
  }

  /** After a clean start, the client does not want messages that another node still has for it. */
  get startedClean(): boolean {
    return this.cleanToken !== null
  }

  /** If a client has two sessions, the one with the higher rank stays. */
  get rank(): number {
    return this.isOutdated ? 0 : this.token
  }

  /** True if the session keeps a deduplication window, because it has moved a short time ago. */
  get mayHaveCopies(): boolean {
    return (this.session.movedMessages?.dedup ?? null) !== null
  }

  /** True if a broken move may have left the session here, although its owner has the same messages. */
  get mayBeCopy(): boolean {
    return !this.isConfirmed && this.mayHaveCopies && this.session.isOfClient && this.reconciler?.hasDatabase === true
  }

  /** True if the client has a later session. With a database, its connection record can say so before the row does. */
  get isSuperseded(): boolean {
    const { reconciler } = this
    const record = reconciler?.recordOf(this.session.clientId)
    return this.isOutdated || (record !== undefined && this.token < record.token && record.node !== reconciler?.node)
  }

  get columns(): ClusterColumns {
    const { token } = this
    return this.isOutdated ? { token, outdated: true } : token === 0 ? {} : { token }
  }

  private get reconciler(): Reconciler | null {
    return this.session.services.cluster.reconciler
  }

  // --- the life of the session -------------------------------------------------------------------------------------

  restore({ outdated = false, token = 0 }: ClusterColumns): void {
    this.token = token
    this.isOutdated = outdated
    this.isConfirmed = false
  }

  attached(sessionPresent: boolean, cleanStart: boolean): void {
    const { durable, movedMessages } = this.session
    this.isConfirmed = true
    if (movedMessages !== null) movedMessages.accepts = null
    if (!sessionPresent) this.cleanToken = cleanStart ? this.token : null
    if (this.reconciler?.isUnsettled === true && durable !== null) {
      this.messages.keepDedup(sessionPresent ? undefined : { before: [], blocks: [] })
    }
    this.willChanges()
  }

  subscribed(): void {
    this.subscribedAt = this.session.services.router.remote.lastIdsInOutage() ?? this.subscribedAt
  }

  /** Copies of the session on other nodes have to end too. */
  ends(): void {
    const { reconciler, session: { clientId, isOfClient } } = this
    if (reconciler === null || !isOfClient || this.isOutdated) return
    if (reconciler.isUnsettled || this.mayHaveCopies) reconciler.ended(clientId, this.token)
  }

  // --- the will ----------------------------------------------------------------------------------------------------

  get willOrigin(): WillOrigin {
    return { token: this.token, node: undefined }
  }

  /** Another node keeps a copy of the will. The cluster reads `willCopy` after this turn. */
  willChanges(): void {
    if (this.session.lastWill !== null) this.reconciler?.willChanged(this.session.clientId)
  }

  /** A new connection publishes nothing before the backup node has its will. Call this after `attached`. */
  holdUntilCopied(connection: { wake(): void }): void {
    const { reconciler, session: { clientId, lastWill } } = this
    if (lastWill === null || reconciler === null) return
    lastWill.awaitsCopy = reconciler.holdUntilCopied(clientId, () => {
      lastWill.awaitsCopy = false
      connection.wake()
    })
  }

  /** Undefined if there is no will to publish. */
  get willCopy(): WillCopy | undefined {
    const { clientId, expiryMillis, lastWill, services } = this.session
    const row = lastWill?.row(clientId) ?? null
    if (lastWill === null || row === null) return undefined
    const isArmed = row.dueAt < Infinity
    const delayMillis = isArmed ? row.dueAt - services.scheduler.now : lastWill.delayMillis(services, expiryMillis)
    return { token: lastWill.origin.token, packet: row.packet, by: row.by ?? "", isArmed, delayMillis }
  }

  /**
   * True until the node knows whether the will is still valid. The session keeps the will meanwhile, so it stays in the
   * store and on its backup node, and a crash does not lose it.
   */
  get defersDeadlines(): boolean {
    return this.session.lastWill !== null && this.reconciler?.isResyncing === true
  }

  /** Calls `run` in the session's turn, when `defersDeadlines` has become false. */
  defer(run: () => void): void {
    this.reconciler?.afterResync(() => this.session.command({ _tag: "Step", run }))
  }

  // --- the client has been on another node -------------------------------------------------------------------------

  /** The client has a newer session on another node. */
  outdate(): void {
    const { session } = this
    if (!session.isOfClient || this.isOutdated || this.reconciler === null) return
    this.isOutdated = true
    // Other nodes have kept no messages for it since the client left. So later positions say nothing about what it has.
    this.messages.keepDedup()
    this.willChanges()
    const { node, token, willsBefore } = this.reconciler.recordOf(session.clientId)
    const hasLaterEnded = token > this.token && willsBefore > token && node !== this.reconciler.node
    // The reconciler lets this will pass only if the status of its connection is still in force.
    if (hasLaterEnded && !this.isLeaving) session.lastWill?.publish(session.services, session.clientId)
    if (session.lastWill?.content !== undefined && !this.isLeaving) session.services.counters.wills_outdated_total++
    session.lastWill = null
    session.save()
  }

  /** The session or its will may be outdated. `given` comes from the database, other records from the reconciler. */
  applyRecord(given?: ConnectionRecord): void {
    const { reconciler, session, session: { clientId }, token } = this
    if (reconciler === null || session.isFinished || !session.isOfClient) return
    const record = given ?? reconciler.recordOf(clientId)
    const dismiss = (reasonCode: number, reason: string) =>
      session.command({ _tag: "Step", run: () => session.dismiss(reasonCode, reason) })
    if (token < record.endedBefore) {
      if (token < record.token) this.outdate()
      this.isOutdated = true
      session.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: takenOverElsewhere })
    } else if (token < record.token && record.node !== reconciler.node) {
      // A crash can lose the token of the last connection. So with a database, only the row outdates a stored session.
      if (given !== undefined || session.connected || !reconciler.hasDatabase) this.outdate()
      dismiss(ReasonCode.SessionTakenOver, takenOverElsewhere)
    } else if (token < record.willsBefore || reconciler.hasWillOvertaken(clientId, token)) {
      dismiss(ReasonCode.UnspecifiedError, "another node has published its will while this node was out of reach")
    }
  }
}
