// The cluster's state of one session: its token, whether it is outdated or leaving, and the doubts about its will. The
// session reports the events of its life here. Without a cluster, no session has this part. The methods run in the
// session's turn, but the registry calls `outdate` and `applyRecord` in its own.
// Invariant: no client resumes an outdated session, and its will is published only to replace its own retained status.
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import type { SessionRow } from "../../../store/Engine.ts"
import type { MessageId } from "../../router/RemoteRoutes.ts"
import { verifiedUserOf } from "../access/sessionHolder.ts"
import { sessionLost, sessionReplaced } from "../alerts.ts"
import type { SessionUser } from "../DurableState.ts"
import { noteFate } from "../giveUp.ts"
import type { LastWill } from "../LastWill.ts"
import { reportDrops } from "../reportDrops.ts"
import { MovedMessages, type ReceivingSession } from "./MovedMessages.ts"
import {
  type ConnectionRecord,
  type Reconciler,
  takenOverElsewhere,
  type WillCopy,
  type WillOrigin
} from "./RemoteSessions.ts"

/** The session, as its move sees it. */
export interface MovingSession extends ReceivingSession, SessionUser {
  lastWill: LastWill | null
  movedMessages: MovedMessages | null
  countPromised(): number
  dismiss(reasonCode: number, reason: string): void
  save(): void
}

/** The key is the client id. The value has the token of the session, a space, and the node to which it was sent. */
export const sentKind = "session_sent"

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
  /** With gossip, the node that may have stored this session. No client resumes it until that node denies it. */
  sentTo = ""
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

  /** True if the session keeps a deduplication window, because it has moved a short time ago. */
  get mayHaveCopies(): boolean {
    return (this.session.movedMessages?.dedup ?? null) !== null
  }

  /** True if a broken move may have left the session here, although its owner has the same messages. */
  get mayBeCopy(): boolean {
    if (this.sentTo !== "") return true
    return !this.isConfirmed && this.mayHaveCopies && this.session.isOfClient &&
      this.reconciler?.policy.sentCopiesMayServe === true
  }

  /**
   * True while this copy may have messages that the session on another node still lacks. That session may be in use, so
   * this copy does not expire.
   */
  get mayBeNeeded(): boolean {
    return (this.isOutdated || this.mayBeCopy) && this.reconciler?.isUnsettled === true && this.session.pending > 0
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
    this.forgetSent()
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

  /** Kept messages follow the SUBACK, because an application may set its handler only then. */
  sentSuback(): void {
    const { clientId, durable, isOfClient } = this.session
    if (this.subscribedAt === null || durable === null || !isOfClient || this.startedClean) return
    this.reconciler?.subscribed.emit(clientId)
  }

  /** Copies of the session on other nodes have to end too. */
  ends(): void {
    const { reconciler, session: { clientId, isOfClient } } = this
    this.forgetSent()
    if (reconciler === null || !isOfClient || this.isOutdated) return
    if (reconciler.isUnsettled || this.mayHaveCopies) reconciler.ended(clientId, this.token)
  }

  /** The will of a connection and the record of a sent copy name the token, so it stays for these. */
  get mayRaiseToken(): boolean {
    const { connected, isOfClient } = this.session
    return isOfClient && !connected && !this.isOutdated && !this.isLeaving && this.sentTo === ""
  }

  raiseToken(token: number): void {
    this.token = token
    this.session.save()
  }

  // --- a copy that was sent ----------------------------------------------------------------------------------------

  /** The readout waits for this commit. So a crash cannot leave two copies that both serve. */
  sendTo(node: string): void {
    const { clientId, durable, services: { journal } } = this.session
    this.sentTo = node
    if (durable !== null) journal.putRecord(sentKind, clientId, Buffer.from(`${this.token} ${node}`))
  }

  /** Returns false if the record is about another session. */
  restoreSent(value: Uint8Array): boolean {
    const [token, node = ""] = Buffer.from(value).toString().split(/ (.*)/s)
    if (Number(token) === this.token && !this.isOutdated) this.sentTo = node
    return this.sentTo !== ""
  }

  /** The receiver has not stored the session, so this copy serves again. */
  thaw(): void {
    this.forgetSent()
    this.session.command({ _tag: "Step", run: () => this.messages.giveBack() })
  }

  private forgetSent(): void {
    const { clientId, durable, services: { journal } } = this.session
    if (this.sentTo !== "" && durable !== null) journal.deleteRecordLazily(sentKind, clientId)
    this.sentTo = ""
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
    const { endedBefore, node, token, willsBefore } = this.reconciler.recordOf(session.clientId)
    const hasMoved = this.sentTo !== "" || this.isLeaving || !this.reconciler.policy.claimsMissSessions
    if (!hasMoved && session.expiryMillis > 0 && this.token >= endedBefore) {
      session.services.log.warning("cluster: the client has a newer session, which gets the queue of this one", {
        client_id: session.clientId
      }, sessionReplaced)
    }
    // Other nodes have kept no messages for it since the client left. So later positions say nothing about what it has.
    this.messages.keepDedup()
    this.willChanges()
    // During a resync, the record of the later will may still be on its way.
    const hasLaterEnded = token > this.token && (willsBefore > token || this.reconciler.isResyncing) &&
      node !== this.reconciler.node
    // The reconciler lets this will pass only if the status of its connection is still in force.
    if (hasLaterEnded && !this.isLeaving) session.lastWill?.publish(session.services, session.clientId)
    if (session.lastWill?.content !== undefined && !this.isLeaving) session.services.counters.wills_outdated_total++
    session.lastWill = null
    session.save()
    this.forgetSent()
  }

  /** A clean start that finds its session fetches it. So this one has not reached the session, and may be a stranger's. */
  private reportUncheckedEnd(): void {
    const { session, session: { services } } = this
    const isCurrent = !this.isOutdated && !this.isLeaving && !this.mayBeCopy && session.expiryMillis > 0
    if (!isCurrent || services.settings.authentication.takeover !== "same_user") return
    if (verifiedUserOf(session) === null) return
    const reason = "a client has started clean while this node was out of reach and could not check its user"
    reportDrops(services, session, { kind: sessionLost, count: session.countPromised(), reason })
  }

  /** The session or its will may be outdated. `given` comes from the database, other records from the reconciler. */
  applyRecord(given?: ConnectionRecord): void {
    const { reconciler, session, session: { clientId }, token } = this
    if (reconciler === null || session.isFinished || !session.isOfClient) return
    const record = given ?? reconciler.recordOf(clientId)
    const dismiss = (reasonCode: number, reason: string) =>
      session.command({ _tag: "Step", run: () => session.dismiss(reasonCode, reason) })
    if (token < record.endedBefore) {
      if (token < record.token) {
        this.reportUncheckedEnd()
        this.outdate()
      } else if (this.sentTo !== "" || this.isLeaving) {
        // The session has ended on its new node. Any other one may have been replaced by a session that is gone by now.
        noteFate(session, "deleted")
      }
      this.isOutdated = true
      session.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: takenOverElsewhere })
    } else if (token < record.token && record.node !== reconciler.node) {
      if (given !== undefined || session.connected || reconciler.policy.recordsOutdateStoredSessions) this.outdate()
      dismiss(ReasonCode.SessionTakenOver, takenOverElsewhere)
    } else if (token < record.willsBefore || reconciler.hasWillOvertaken(clientId, token)) {
      dismiss(ReasonCode.UnspecifiedError, "another node has published its will while this node was out of reach")
    }
  }
}
