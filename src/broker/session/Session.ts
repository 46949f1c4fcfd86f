// The session of one client: its subscriptions, the messages for the client, its will and its expiry. It may outlive
// its connection. The router delivers to it, the attached connection hands it acknowledgements and requests, and the
// registry (Sessions.ts) opens and ends it. The sections of this file follow the life of a session, from its inbox to
// its end. In its own turn the registry also sets up a session, and calls `returned` and `forget`.
// All that a cluster adds is in move/, behind the field `move`.
// Invariant: at most one connection is attached, and only the session's turn attaches or detaches it.
import { Exit } from "effect"
import { Actor } from "../../base/otp/Actor.ts"
import type { Timed, Timer } from "../../base/otp/TimerWheel.ts"
import { invariant } from "../../base/std/invariant.ts"
import { isOfClient, kindOf, type SessionKind } from "../../config/sessionIds.ts"
import { trackRefusal } from "../../metrics/DeliveryTracker.ts"
import { dropReasons } from "../../metrics/dropReasons.ts"
import { defect, raisedBeside } from "../../metrics/generalAlerts.ts"
import { noOwner, type Owner, parseOwner } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { SessionRow, StoredSession, SubscriptionRow } from "../../store/Engine.ts"
import { whenCommittedOrStalled } from "../../store/whenCommitted.ts"
import type { RetainedReading } from "../retain/RetainedTree.ts"
import { withoutHidden } from "../router/hiddenTopics.ts"
import { Route } from "../router/Route.ts"
import { isForBridge, isShared, type Subscription } from "../router/Subscription.ts"
import {
  applyChangedRules,
  applyRulesToResumed,
  type CheckedSession,
  hasNothingToCheck,
  noteChecked
} from "./access/applyRules.ts"
import type { ClientIdentity } from "./access/ReadAuthorizer.ts"
import { epochColumn, restoreEpoch } from "./access/sessionHolder.ts"
import { reachColumn, restoreReach } from "./access/tenantReach.ts"
import { queueFull } from "./alerts.ts"
import { AwaitingPubrel } from "./AwaitingPubrel.ts"
import { changeOwner, charge, chargeConnection, type Charged, setStored, usageOf } from "./charges.ts"
import {
  AdministratorRequest,
  type ClientConnection,
  type ConnectionEvent,
  type SessionCommand,
  type SessionHandle
} from "./ClientConnection.ts"
import { DurableState, expiryColumns, leftAtOf, userColumns } from "./DurableState.ts"
import { type HeldAck, HeldAcks } from "./HeldAcks.ts"
import { Inbox } from "./Inbox.ts"
import { KeptWill, LastWill } from "./LastWill.ts"
import type { MovedMessages } from "./move/MovedMessages.ts"
import { hasClusterColumns, type MovingSession, SessionMove } from "./move/SessionMove.ts"
import { countDropped, recordEnd } from "./outgoing/DropLog.ts"
import { costOf, sizeOf } from "./outgoing/MemoryHolder.ts"
import { Outgoing } from "./outgoing/Outgoing.ts"
import { burstCapacity, graceMillis, storedSizeOf } from "./outgoing/queueCapacity.ts"
import { countDrop } from "./outgoing/ZoneDrops.ts"
import { reportDrops } from "./reportDrops.ts"
import type { SessionServices } from "./SessionServices.ts"
import type { SessionUsage } from "./SessionTallies.ts"
import { subscribe, subscribed, type SubscribingSession, unsubscribe } from "./subscriptions/subscriptionRequests.ts"
import { storedSubscription, Subscriptions } from "./subscriptions/Subscriptions.ts"

/** The registry, as its sessions see it. */
export interface SessionRegistry {
  /** True while all sessions are being stopped, because the broker stops. */
  readonly isStopping: boolean
  sessionEnded(session: Session): void
  /** An Attach arrived after the session had ended. The registry opens another one. */
  reopen(attach: Attach, clientId: string): void
}

export type Attach = Extract<SessionCommand, { readonly _tag: "Attach" }>

const crashesAllowed = 3
const noReplays: ReadonlyArray<Subscription> = []

/** The attached connection gets this event when its client opens a new connection. */
const sentAway = ({ remoteAddress }: ClientConnection): ConnectionEvent => ({
  _tag: "Close",
  reasonCode: ReasonCode.SessionTakenOver,
  reason: "taken over by a new connection",
  detail: sameClientId(remoteAddress)
})

export const sameClientId = (remoteAddress: string): string => `the same client id connected from ${remoteAddress}`

/** A session has 38 fields, including those of Actor. With a 39th, Bun needs 112 bytes more for each client. */
export class Session extends Actor implements CheckedSession, MovingSession, SessionHandle, SubscribingSession, Timed {
  /** The id of the session. For nearly all clients this is the client id (config/sessionIds.ts). */
  readonly clientId: string
  readonly services: SessionServices
  private readonly registry: SessionRegistry
  readonly inbox = new Inbox()
  subscriptions: Subscriptions | null = null
  /** Null: the session does not outlive the process. */
  durable: DurableState | null = null

  private connection: ClientConnection | null = null
  /** True while a connection is attached. A plain field, because the router reads it at each pick of a shared group. */
  connected = false
  /** When its client left. The grace period of its queue begins then (outgoing/queueCapacity.ts). */
  leftAt: number
  /**
   * The user of the client. Null: the client gave no user name. Undefined: not known, because an earlier version stored
   * the session.
   */
  userName: string | null | undefined = undefined
  /** The owner of its last connection. */
  owner: Owner = noOwner
  /** Only charges.ts changes this, `owner` and `stored`. */
  charged: Charged = "nothing"
  /**
   * How long the session outlives its connection, in ms. 0: it ends with its connection. Infinity: it never expires.
   */
  expiryMillis = 0
  expiresAt = Infinity
  /**
   * The value of `session.persistent_expiry` that the session has seen last (persistentExpiry.ts). Null: the client has
   * chosen its expiry. Undefined: not known, because an earlier version stored the session.
   */
  expirySetting: number | null | undefined = undefined
  private timer: Timer<Timed> | undefined = undefined
  /** True once the session has ended. The registry may not know this yet. */
  isFinished = false
  private isCleanedUp = false

  lastWill: LastWill | null = null
  private keptWill: KeptWill | null = null
  /** True after a crash of the broker, until the client is back. */
  private isCutOff = false

  // Most sessions of a large broker are idle, so these parts are made when they are first needed.
  lazyOutgoing: Outgoing | null = null
  private lazyAwaitingPubrel: AwaitingPubrel | null = null
  private lazyMove: SessionMove | null = null
  /** `move` sets this while messages can come from another node too. A field, because each delivery reads it. */
  movedMessages: MovedMessages | null = null
  /** How many deliveries are in the store and not in memory, as long as there is no `lazyOutgoing`. */
  stored = 0
  /** CONNACK, SUBACK and UNSUBACK that wait for the store. */
  private heldAcks: HeldAcks | null = null
  /** Retained messages go in the next turn, after the connection has written SUBACK. */
  private awaitsSuback = false

  /**
   * The connection that wants to resume the session. It waits until the access rules have checked the subscriptions.
   */
  private resuming: ClientConnection | null = null
  /** The client for which the session was checked last, and the serial number of the rules. */
  checkedFor: ClientIdentity | null = null
  checkedUnder = 0
  private crashes = 0

  constructor(clientId: string, services: SessionServices, registry: SessionRegistry) {
    super(clientId, services.scheduler)
    this.clientId = clientId
    this.services = services
    this.registry = registry
    this.leftAt = services.scheduler.now
  }

  get kind(): SessionKind {
    return kindOf(this.clientId)
  }

  get isOfClient(): boolean {
    return isOfClient(this.clientId)
  }

  get outgoing(): Outgoing {
    if (this.lazyOutgoing !== null) return this.lazyOutgoing
    const outgoing = new Outgoing(this.services, this, this.durable, this.stored)
    setStored(this, 0)
    this.prepare(outgoing)
    if (this.connection !== null) outgoing.attach(this.connection)
    return this.lazyOutgoing = outgoing
  }

  /** Called before the first message goes out. */
  protected prepare(_outgoing: Outgoing): void {}

  /**
   * True if the client keeps its exchanges although this node has begun a new session for it. Exchanges from another
   * node then continue with their packet identifiers.
   */
  get keepsExchanges(): boolean {
    return false
  }

  get awaitingPubrel(): AwaitingPubrel {
    return this.lazyAwaitingPubrel ??= new AwaitingPubrel(this.durable, this.services.digestBudget)
  }

  /** Only the code that moves sessions between nodes uses this. */
  get move(): SessionMove {
    return this.lazyMove ??= new SessionMove(this)
  }

  /** Null without a cluster. */
  get inCluster(): SessionMove | null {
    return this.services.cluster.reconciler === null ? this.lazyMove : this.move
  }

  /** True while the session is on its way to another node. */
  get isLeaving(): boolean {
    return this.lazyMove?.isLeaving === true
  }

  /** How many messages wait for the client or are in flight. */
  get pending(): number {
    return this.lazyOutgoing?.pending ?? this.stored
  }

  /** How many of the pending messages have QoS 1 or 2. */
  countPromised(): number {
    return this.lazyOutgoing?.countPromised() ?? this.stored
  }

  /** The part of its queue that is in the store. */
  get storedLoad(): Pick<Outgoing, "storedBytes" | "storedMessages"> {
    const { durable, lazyOutgoing, stored } = this
    return lazyOutgoing ?? { storedMessages: stored, storedBytes: stored > 0 ? durable?.storedBytes ?? 0 : 0 }
  }

  /** For the management API and for the parts of the session, which only read. */
  get client(): ClientConnection | null {
    return this.connection
  }

  /** Lists the client's QoS 2 messages that still wait for PUBREL. */
  get openPubrels(): ReturnType<AwaitingPubrel["toArray"]> {
    return this.lazyAwaitingPubrel?.toArray() ?? []
  }

  /** For the management API, which only reads. `stored` messages are on disk, and `outgoing` has all others. */
  get details() {
    const { expiresAt, lastWill: will, lazyOutgoing: outgoing, stored } = this
    return { expiresAt, outgoing, stored, will }
  }

  /** True while the client that is attached has not got its CONNACK. */
  get awaitsConnack(): boolean {
    return this.connection !== null && !this.connection.accepting
  }

  /** True while CONNACK, SUBACK or UNSUBACK has not left yet. */
  get awaitsAck(): boolean {
    return this.heldAcks !== null || this.awaitsConnack
  }

  // --- the ledger (charges.ts) -------------------------------------------------------------------------------------

  get usage(): SessionUsage {
    return usageOf(this)
  }

  chargeReaders(): void {
    this.services.streams.readers.settle(this)
  }

  chargeSubscriptions(cost: number): void {
    if (this.charged !== "nothing") this.services.tallies.addSubscriptions(this.owner, cost)
  }

  // --- what others leave in the inbox ------------------------------------------------------------------------------

  /** The router delivers a message, in the turn of its publisher. */
  deliver(message: Message, route: Route): void {
    // The router does not know yet that the session has ended.
    if (this.isFinished) {
      this.services.counters.deliveries_dropped_session_ended_total++
      return trackRefusal(this.services.observers, this, message, route, "session_ended")
    }
    // A message of a shared group is always accepted, because no other member gets it. Other messages may have reached
    // the session on its new node.
    if (route.group === undefined && this.movedMessages?.isElsewhere(message, route) === true) return
    const { durable, inbox } = this
    const waiting = inbox.messageCount
    if (waiting >= this.services.settings.session.mailboxCapacity && !this.makesRoom(message, route, waiting)) return
    // The publisher's acknowledgement waits for this record, so the journal gets it now.
    const record = durable === null
      ? undefined
      : durable.deliver(message, route, route.retainAsPublished && message.retain)
    // Message rules and bridges store more with a message: their results, and its mark.
    if (record && this.connection !== null && message.qos === 1 && message.mark === undefined && this.isOfClient) {
      this.services.journal.deferred.expectPuback(record)
    }
    if (message.receiptId !== undefined) this.services.observers.queued?.(this, message, route, Boolean(record))
    inbox.addMessage(message, route, record)
    if (waiting === 0) this.wake()
  }

  /**
   * The inbox has reached `session.mailbox_capacity`. The session runs next, before any other sender gets a turn.
   * A sender cannot stop within its batch, such as the frames of a link. So the inbox takes a whole burst, and leaves
   * the decision to the queue. During a move and before CONNACK it serves as the queue, and holds as many messages.
   * Returns false if the message is dropped.
   */
  private makesRoom(message: Message, route: Route, waiting: number): boolean {
    const { counters, log, memory, observers, settings: { queue, session: { mailboxCapacity } } } = this.services
    const isHolding = this.movedMessages?.holdsInbox === true || this.awaitsConnack
    // The ledger does not see the inbox. So it gets as many messages of this size as would fit into the ledger.
    const held = queue.capacity || Math.min(burstCapacity, memory.limit / costOf(sizeOf(message), 1))
    if (waiting < Math.max(mailboxCapacity * 2, isHolding ? held : burstCapacity)) {
      if (waiting === mailboxCapacity) this.wakeNext()
      return true
    }
    if (!message.topicName.isSystem) {
      counters.deliveries_dropped_mailbox_full_total++
      const qos = Math.min(message.qos, route.qos)
      reportDrops(this.services, this, { kind: queueFull, qos, reason: dropReasons.mailbox_full })
    }
    countDrop(this.services.drops, "mailbox_full")
    trackRefusal(observers, this, message, route, "mailbox_full")
    const limit = isHolding ? "queue.capacity" : "session.mailbox_capacity"
    log.warning("mailbox of a session full: message dropped", {
      client_id: this.clientId,
      topic: message.topic,
      limit
    }, raisedBeside)
    log.history.record(this.clientId, { event: "messages_dropped", reason: "the mailbox is full", by: limit })
    return false
  }

  /** The client has sent a PUBACK, PUBREC or PUBCOMP: packet identifier | reason code << 16 | packet type << 24. */
  acknowledge(packed: number): void {
    this.inbox.addAcknowledgement(packed)
    if (this.inbox.acknowledgementCount === this.services.settings.store.maxHeldAnswers) {
      this.services.counters.connections_held_total++
    }
    this.wake()
  }

  /**
   * See `SessionHandle.isBehind`. During a turn of the connection this may be true only because the session has not run
   * yet.
   */
  get isBehind(): boolean {
    const count = this.inbox.acknowledgementCount
    return (count > 0 && count >= this.services.settings.store.maxHeldAnswers) || this.lastWill?.awaitsCopy === true
  }

  get isForBridge(): boolean {
    // A bridge subscribes to all its topics with the same options, so checking the first subscription is enough.
    if (this.subscriptions === null) return false
    for (const subscription of this.subscriptions.values()) return isForBridge(subscription)
    return false
  }

  command(command: SessionCommand): void {
    if (this.isFinished) return this.refuse(command)
    this.inbox.addCommand(command)
    // A Detach is not urgent. It is still handled before the commands of the client's next connection.
    if (command._tag === "Detach") return this.wakeLast()
    // A request has to take effect before later packets of other clients, so this session runs next.
    this.wakeNext()
  }

  onTimer(): void {
    this.wake()
  }

  // --- one turn ----------------------------------------------------------------------------------------------------

  protected receive(): void {
    if (this.isFinished) return
    const { inbox } = this
    if (this.heldAcks !== null) this.releaseAcks(this.heldAcks)
    this.lazyOutgoing?.readBack()
    if (inbox.acknowledgementCount > 0 && this.lazyOutgoing?.exchangesUnread !== true) {
      if (this.isBehind) this.connection?.wake()
      inbox.acknowledgeTo(this.outgoing)
    }
    const commands = inbox.takeCommands()
    if (commands !== null) this.handleAll(commands)
    // [MQTT-3.2.0-1] [MQTT5-3.2.0-1] Nothing goes out before CONNACK. The connection wakes its session after it.
    if (this.isFinished || this.awaitsConnack) return
    if (this.connected) this.services.groups.wakeQueuesOf(this)
    this.movedMessages?.runDeferred()
    this.takeMessages(this.messagesPerRun)
    if (this.timer !== undefined && !this.timer.active) {
      this.timer = undefined
      this.onDeadline()
    }
    if (this.isFinished) return
    if (this.awaitsSuback) this.awaitsSuback = false
    else if (this.lazyOutgoing?.pump() !== true) return
    this.wake()
  }

  /** With 0, the messages wait until the session is woken again. */
  protected get messagesPerRun(): number {
    return Infinity
  }

  private takeMessages(most = Infinity): void {
    if (this.inbox.messageCount === 0 || most === 0 || this.movedMessages?.holdsInbox === true) return
    this.inbox.deliverTo(this.outgoing, most)
    if (this.inbox.messageCount > 0) this.wake()
  }

  private handleAll(commands: ReadonlyArray<SessionCommand>): void {
    let handled = 0
    try {
      for (const command of commands) {
        if (this.isFinished) break
        handled++
        this.handle(command)
      }
    } finally {
      if (handled < commands.length) this.leaveUnhandled(commands.slice(handled))
    }
  }

  private leaveUnhandled(commands: ReadonlyArray<SessionCommand>): void {
    if (this.isFinished) { for (const late of commands) this.refuse(late) }
    else this.inbox.returnCommands(commands)
  }

  private handle(command: SessionCommand): void {
    switch (command._tag) {
      case "Attach":
        return this.attach(command)
      case "Detach":
        return this.detach(command.connection, command.publishWill, command.expiryMillis)
      case "Renew":
        return this.renew(command.connection)
      case "Subscribe":
        return subscribe(this, command.connection, command.packet)
      case "Subscribed":
        return subscribed(this, command)
      case "Unsubscribe":
        return unsubscribe(this, command.connection, command.packet)
      case "Unsubscribed":
        return this.sendAck({ connection: command.connection, event: command, replays: noReplays })
      case "Step":
        return command.run()
      case "End":
        return this.terminate(command.reasonCode, command.reason, command.detail)
      default:
        return command satisfies never
    }
  }

  /**
   * The command came too late for this session. A connection that wanted to attach gets another session. A step and an
   * administrator learn that the session has ended. The other commands need no ack.
   */
  private refuse(command: SessionCommand): void {
    if (command._tag === "Attach") this.registry.reopen(command, this.clientId)
    else if (command._tag === "Step") command.onEnded?.()
    else if ("connection" in command && command.connection instanceof AdministratorRequest) {
      command.connection.post({
        _tag: "Close",
        reasonCode: ReasonCode.UnspecifiedError,
        reason: "the session has ended"
      })
    }
  }

  // --- connections -------------------------------------------------------------------------------------------------

  private attach(command: Attach): void {
    const { expiryMillis, connection, sessionPresent } = command
    const { will } = command.connect
    const takenOver = this.connection !== null || command.takenOver === true
    // If two connections wait for the access rules, the later one gets the session.
    if (this.resuming !== null && this.resuming !== connection) this.resuming.post(sentAway(connection))
    this.resuming = connection
    if (this.connection !== null) {
      // [MQTT-3.1.4-2] [MQTT5-3.1.4-3] The client that is connected now is disconnected.
      if (this.isOfClient) this.services.counters.sessions_taken_over_total++
      this.connection.post(sentAway(connection))
      this.loseConnection()
    }
    chargeConnection(this, true)
    if (hasNothingToCheck(this)) noteChecked(this, connection)
    else if (!this.reauthorize(command, takenOver)) return
    this.resuming = null
    const formerWill = takenOver ? this.lastWill : null
    invariant(this.connection === null, "at most one connection is attached to a session")
    this.connection = connection
    this.connected = true
    this.expiryMillis = expiryMillis
    this.expiresAt = Infinity
    this.expirySetting = connection.version === 5 ? null : this.services.settings.session.persistentExpiryMillis
    const { inCluster } = this
    inCluster?.willChanges()
    // [MQTT-3.1.2-8] [MQTT-3.1.2-12] [MQTT5-3.1.2-7]
    this.lastWill = will === undefined
      ? null
      : new LastWill(will, connection.subject, connection.mountpoint, inCluster?.willOrigin)
    const { journal } = this.services
    if (journal.enabled && expiryMillis > 0 && this.durable === null) {
      invariant(this.inbox.messageCount === 0, "a session is durable before it gets its first message")
      this.durable = new DurableState(journal, journal.nextSession(), 0)
    }
    inCluster?.attached(sessionPresent, command.connect.cleanStart)
    inCluster?.holdUntilCopied(connection)
    this.save()
    this.keepWill()
    this.sendAck(
      { connection, event: { _tag: "Attached", session: this, sessionPresent }, replays: noReplays },
      command.batch
    )
    // From now on the session reads the messages that were stored before a restart.
    if (this.stored > 0) this.outgoing.attach(connection)
    else this.lazyOutgoing?.attach(connection)
    this.readStreams()
    this.setTimer()
    // [MQTT5-3.1.3-9] The new connection cancels the will of the old one if the will delay has not ended. A will
    // without a delay is published.
    formerWill?.arm(this.services, this.clientId, this.scheduler.now, Infinity)
  }

  /** Returns false if the client is refused, or if the access rules need more time. The command comes again then. */
  private reauthorize(command: Attach, takenOver: boolean): boolean {
    const { connection } = command
    const result = applyRulesToResumed(this, connection, () => {
      if (this.resuming === connection) this.command({ ...command, takenOver })
    })
    if (result !== "undecided") return result
    this.resuming = null
    const reason = "a plugin has no result for a subscription of the session"
    connection.post({ _tag: "Refused", reasonCode: ReasonCode.ServerUnavailable, reason })
    if (takenOver) this.goOffline(true)
    else chargeConnection(this, false)
    return false
  }

  /** The will is checked with the new token, also after a crash or on another node. */
  private renew(connection: ClientConnection): void {
    if (this.connection !== connection) return
    if (this.lastWill !== null) {
      this.lastWill.subject = connection.subject
      this.inCluster?.willChanges()
      this.save()
      this.keepWill()
    }
    applyChangedRules(this, "the token was renewed", () => connection.post({ _tag: "Renewed" }))
  }

  /** The connection has written CONNACK. A new session has nothing that waits for that. */
  accepted(): void {
    const hasWork = this.lazyOutgoing !== null || this.movedMessages !== null || this.timer !== undefined
    if (hasWork || this.subscriptions !== null || this.inbox.messageCount > 0) this.wake()
  }

  /**
   * A session that ends with its connection is not stored, but its will is. So a crash of the broker does not lose the
   * will.
   */
  private keepWill(): void {
    this.isCutOff = false
    this.keptWill?.forget()
    this.keptWill = this.durable === null ? KeptWill.of(this.services, this, this.lastWill) : null
  }

  private detach(connection: ClientConnection, publishWill: boolean, expiryMillis: number | undefined): void {
    if (this.connection === connection) this.goOffline(publishWill, expiryMillis)
  }

  private goOffline(publishWill: boolean, expiryMillis?: number): void {
    this.loseConnection()
    if (expiryMillis !== undefined) this.expiryMillis = expiryMillis
    this.inCluster?.willChanges()
    const now = this.scheduler.now
    if (!publishWill) this.lastWill = null // [MQTT-3.1.2-10] [MQTT5-3.1.2-10] DISCONNECT 0x00 removes the will
    const isDeferred = this.inCluster?.defersDeadlines === true
    if (isDeferred) this.lastWill?.armAt(now, this.expiryMillis, this.services)
    else this.lastWill?.arm(this.services, this.clientId, now, this.expiryMillis)
    // [MQTT-4.1.0-1] [MQTT-4.1.0-2] [MQTT5-3.1.2-23] [MQTT5-4.1.0-1] [MQTT5-4.1.0-2] The session lives as long as its
    // connection, and then until it expires.
    if (this.expiryMillis === 0 && !isDeferred) return this.terminate(ReasonCode.Success, "")
    this.expiresAt = now + this.expiryMillis
    this.save()
    if (isDeferred) this.onDeadline()
    else this.setTimer()
  }

  /** Closes the connection, as if it had broken. */
  dismiss(reasonCode: number, reason: string): void {
    const { connection } = this
    if (connection === null) return
    connection.post({ _tag: "Close", reasonCode, reason })
    this.detach(connection, true, undefined)
  }

  loseConnection(): void {
    const { connection } = this
    connection?.detached?.()
    this.connection = null
    this.connected = false
    this.leftAt = this.scheduler.now
    chargeConnection(this, false)
    this.lazyOutgoing?.detach()
    const requeueJobs = connection === null ? undefined : this.services.groups.jobs?.connectionLost(this, connection)
    this.giveBack()
    requeueJobs?.()
  }

  /** Shared groups take back the messages that the client does not get (groups/GiveBack.ts). */
  giveBack(): void {
    // Messages that wait in the inbox belong to the queue now, and may go back with it.
    if (!this.connected) this.takeMessages()
    if (!this.isLeaving && !this.isFinished) this.services.groups.takeBack(this)
  }

  // --- acks that wait for the store -----------------------------------------------------------------------------

  /** Sends an ack to the connection as soon as the store has committed the changes that it confirms. */
  sendAck(ack: HeldAck, batch = 0): void {
    const { journal } = this.services
    const needed = ack.connection.asksMore === true ? 0 : Math.max(batch, this.durable?.changedIn ?? 0)
    if (this.heldAcks === null && needed <= journal.committed) return this.give(ack)
    this.heldAcks ??= new HeldAcks(journal, this)
    this.heldAcks.hold(ack, needed)
  }

  private releaseAcks(heldAcks: HeldAcks): void {
    for (const ack of heldAcks.takeCommitted()) this.give(ack)
    if (heldAcks.isEmpty) this.heldAcks = null
  }

  private give({ event, connection, replays, undo }: HeldAck): void {
    if (event._tag === "Attached" && (this.services.pendingEnds.areRulesSplit || this.awaitsWill)) {
      return this.postLater(connection, event)
    }
    connection.post(event)
    if (undo !== undefined) return this.command(undo)
    if (event._tag === "Subscribed") this.inCluster?.sentSuback()
    if (replays.length === 0 || (this.connection !== connection && !(connection instanceof AdministratorRequest))) {
      return
    }
    for (const subscription of replays) {
      if (subscription.stream !== undefined) {
        if (this.subscriptions?.get(subscription.topicFilter) === subscription) this.outgoing.readStream(subscription)
        continue
      }
      const cursor = this.retained(subscription.filter)
      // A session that has nothing to send needs no `Outgoing`.
      if (!cursor.done) this.outgoing.replay(cursor, Route.of(this, subscription, undefined))
    }
    this.awaitsSuback = this.lazyOutgoing !== null
  }

  private postLater(connection: HeldAck["connection"], event: ConnectionEvent): void {
    const { journal, pendingEnds } = this.services
    const post = () => connection.post(event)
    const afterEnds = () => pendingEnds.areRulesSplit ? pendingEnds.after(this.clientId, post) : post()
    whenCommittedOrStalled(journal, this.awaitsWill ? journal.barrier() : 0, afterEnds)
  }

  /** With a shared database, CONNACK waits for the will. Its copy on the backup node does not survive that node's stop. */
  private get awaitsWill(): boolean {
    return this.keptWill !== null && this.services.cluster.reconciler?.hasDatabase === true
  }

  private readStreams(): void {
    if (this.subscriptions === null || this.subscriptions.ofStreams.size === 0) return
    for (const subscription of this.subscriptions.ofStreams.values()) this.outgoing.readStream(subscription)
  }

  /** The retained messages for a new subscription. */
  protected retained(topicFilter: string): RetainedReading {
    return withoutHidden(this.clientId, topicFilter, this.services.retainer.cursor(topicFilter))
  }

  // --- the store ---------------------------------------------------------------------------------------------------

  get row(): Omit<SessionRow, "session"> {
    const { clientId, connected, expiresAt, expiryMillis, services: { zone } } = this
    const will = this.lastWill?.row(clientId) ?? null
    const columns = { ...userColumns(this), ...this.isOfClient && expiryColumns(this), ...this.lazyMove?.columns }
    const login = { ...reachColumn(this), ...epochColumn(this) }
    return { clientId, expiryMillis, expiresAt, connected, will, zone, ...columns, ...login }
  }

  /** Records the session as it is now, for the next start of the node. */
  save(): void {
    this.durable?.save(this.row)
  }

  /**
   * Restores the session from the last committed batch, before the broker listens. `begin` follows once all sessions
   * are read.
   */
  restore(stored: StoredSession, subscriptions: ReadonlyArray<Subscription>, committedAt: number): void {
    invariant(this.durable === null && this.connection === null, "only a new session is restored")
    const { row } = stored
    this.durable = new DurableState(this.services.journal, row.session, stored.lastSequence, stored.pendingBytes)
    this.userName = row.userName
    restoreReach(this, row)
    restoreEpoch(this, row)
    changeOwner(this, parseOwner(row.owner))
    if (hasClusterColumns(row)) this.move.restore(row)
    this.expiryMillis = row.expiryMillis
    this.expiresAt = row.connected ? committedAt + row.expiryMillis : row.expiresAt
    this.expirySetting = row.expirySetting
    // A restart gives an abandoned session no new grace period. For the others, the downtime does not count.
    const leftAt = leftAtOf(row) ?? Infinity
    if (leftAt < committedAt - graceMillis) this.leftAt = leftAt
    setStored(this, stored.pending)
    if (stored.awaitingPubrel.length > 0) this.awaitingPubrel.restore(stored.awaitingPubrel)
    for (const subscription of subscriptions) (this.subscriptions ??= new Subscriptions(this)).set(subscription)
    if (row.will === null) return
    this.lastWill = LastWill.restore(row.will, row, this.services)
    // The node has crashed while the client was connected: its connection ended when the last batch was committed.
    if (row.connected) this.lastWill?.armAt(committedAt, this.expiryMillis, this.services)
  }

  /**
   * The deadlines of a restored session run from now on. `hadClient`: its client was connected when the broker crashed.
   */
  begin(hadClient: boolean): void {
    if (this.isFinished) return
    this.isCutOff = hadClient
    if (hadClient) this.expiresAt = Math.max(this.expiresAt, this.lastWill?.awaitReturn(this.scheduler.now) ?? 0)
    // The session ends before a client can resume it.
    if (this.expiresAt <= this.scheduler.now) return this.command({ _tag: "Step", run: () => this.onDeadline() })
    if (hadClient) this.save()
    if (this.lazyMove?.isOutdated !== true) this.giveBack()
    this.setTimer()
  }

  /**
   * The client is back after a crash of the broker, and it gets a new session. The will of this session is not
   * published.
   */
  returned(): void {
    if (this.isCutOff) this.lastWill = null
  }

  /** Adds the subscriptions of another session of this client. Calls `done` when the router has them. */
  takeSubscriptions(rows: ReadonlyArray<Omit<SubscriptionRow, "session">>, done: () => void): void {
    const all = rows.flatMap(storedSubscription)
    for (const subscription of all) {
      ;(this.subscriptions ??= new Subscriptions(this)).set(subscription)
      this.durable?.subscribed(subscription)
    }
    this.readStreams()
    if (all.length === 0) done()
    else this.route(all, done)
  }

  /** If the mailbox of the router is full, the session asks again. */
  route(subscriptions: ReadonlyArray<Subscription>, done: () => void): void {
    if (this.services.router.subscribe(this, subscriptions, done)) return
    this.command({ _tag: "Step", run: () => this.route(subscriptions, done) })
  }

  // --- deadlines ---------------------------------------------------------------------------------------------------

  private onDeadline(): void {
    if (this.isLeaving) return
    if (this.inCluster?.defersDeadlines === true) return this.move.defer(() => this.onDeadline())
    const { now } = this.scheduler
    if (this.lastWill !== null && this.lastWill.dueAt <= now) {
      this.inCluster?.willChanges()
      this.lastWill.publish(this.services, this.clientId)
      this.save()
    }
    if (this.expiresAt <= now) return this.terminate(ReasonCode.Success, "")
    const retry = this.services.settings.session.retryIntervalMillis
    if (this.retries) this.outgoing.retry(now - retry)
    this.setTimer()
  }

  /**
   * Only 3.1 and 3.1.1 clients get a message again on a live connection, and only if that is configured
   * [MQTT5-4.4.0-1].
   */
  private get retries(): boolean {
    return this.services.settings.session.retryIntervalMillis > 0 && this.connection !== null &&
      this.connection.version !== 5
  }

  setTimer(): void {
    const retryAt = this.retries ? this.scheduler.now + this.services.settings.session.retryIntervalMillis : Infinity
    const next = Math.min(this.expiresAt, this.lastWill?.dueAt ?? Infinity, retryAt)
    if (this.timer !== undefined) this.services.wheel.cancel(this.timer)
    this.timer = next === Infinity || this.isLeaving ? undefined : this.services.wheel.schedule(next, this)
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  /**
   * Ends the session and removes its subscriptions. A waiting will is published [MQTT5-3.1.2-8]. Messages of shared
   * subscriptions go back to their groups.
   */
  terminate(reasonCode: number, reason: string, detail = reason): void {
    this.inCluster?.ends()
    if (this.connection !== null) {
      this.connection.post({ _tag: "Close", reasonCode, reason, detail })
      this.loseConnection()
    } else if (this.inbox.messageCount > 0) this.inbox.deliverTo(this.outgoing)
    recordEnd(this, reasonCode, detail)
    this.conclude()
  }

  /** Ends the session without its will and without giving messages back. Returns the batch of its end. */
  discard(): number {
    this.lastWill = null
    this.services.observers.ended?.(this, "moved")
    const bytes = storedSizeOf(this.storedLoad)
    this.lazyOutgoing?.release()
    this.lazyOutgoing = null
    setStored(this, 0)
    const batch = this.durable?.end() ?? 0
    if (this.durable !== null) this.services.budget.willFree(bytes)
    this.conclude()
    return batch
  }

  private conclude(): void {
    charge(this, "nothing")
    this.isFinished = true
    this.stop()
  }

  /**
   * The finalizer of the fiber. An interruption ends the session. But a session keeps its state if it has crashed,
   * because it restarts, and if the broker stops, because the store has it for the next start.
   */
  protected override closed(exit: Exit.Exit<void>): void {
    if (Exit.hasInterrupts(exit) && !this.registry.isStopping) {
      this.terminate(ReasonCode.AdministrativeAction, "its session was interrupted")
    }
    if (this.isFinished && !this.isCleanedUp) this.cleanUp()
  }

  private cleanUp(): void {
    this.isCleanedUp = true
    // The most important steps come first, because a later step may throw.
    if (!this.leavesShared) this.durable?.leave()
    this.keptWill?.forget()
    this.movedMessages?.end()
    this.registry.sessionEnded(this)
    const late = this.inbox.takeCommands()
    if (late !== null) this.leaveUnhandled(late)
    this.movedMessages?.runDeferred()
    this.lazyAwaitingPubrel?.close()
    this.services.groups.sessionEnded(this)
    this.services.groups.takeBack(this, () => this.dropMessages())
    if (this.subscriptions !== null) {
      this.services.router.removeSubscriber(this, this.subscriptions.keys())
      this.subscriptions = null
      this.chargeReaders()
    }
    this.inCluster?.willChanges()
    this.lastWill?.publish(this.services, this.clientId)
    if (this.timer !== undefined) this.services.wheel.cancel(this.timer)
    this.timer = undefined
    if (this.isOfClient) this.services.counters.sessions_ended_total++
  }

  private dropMessages(): void {
    this.durable?.leave()
    if (this.durable !== null) this.services.budget.willFree(storedSizeOf(this.storedLoad))
    this.services.observers.ended?.(this, "session_ended")
    countDropped(this, this.pending, () => this.countPromised())
    setStored(this, 0)
    // Without a store of its own, the session may have records of the queue of a shared group.
    if (this.durable === null) this.lazyOutgoing?.finishRecords()
    this.lazyOutgoing?.release()
  }

  /**
   * A new session replaces this one. This call ends the old session in the store at once. It returns the batch for
   * which the CONNACK of the new session has to wait.
   */
  forget(): number {
    // If the session has messages of shared subscriptions, it first gives them back. If the broker
    // restarts in between, the store has two sessions of one client, and the later one counts.
    return this.leavesShared ? 0 : this.durable?.end() ?? 0
  }

  /** Deliveries of shared subscriptions may be in the store. */
  private get leavesShared(): boolean {
    if (this.durable === null || this.pending + this.inbox.messageCount === 0) return false
    return this.subscriptions !== null && this.subscriptions.topicFilters().some(isShared)
  }

  // --- after a crash -----------------------------------------------------------------------------------------------

  /** A session that ends with its connection survives no crash. */
  get hasCrashedOut(): boolean {
    return this.crashes > (this.expiryMillis === 0 ? 0 : crashesAllowed)
  }

  override crash(cause: unknown): void {
    this.services.log.error("session crashed", { client_id: this.clientId, defect: String(cause) }, defect)
    super.crash(cause)
  }

  /**
   * The step that crashed is lost. Subscriptions, queue and exchanges are kept, and the client has to connect again. A
   * session that crashes too often is ended, so that its supervisor does not give up and end the other sessions.
   */
  protected override restarted(): void {
    this.services.counters.sessions_crashed_total++
    if (this.isFinished) return this.stop()
    this.crashes++
    chargeConnection(this, false)
    const reason = "its session crashed"
    if (this.crashes > crashesAllowed) return this.terminate(ReasonCode.ImplementationSpecificError, reason)
    // [MQTT-4.8.0-2] a transient error closes the connection
    this.dismiss(ReasonCode.ImplementationSpecificError, reason)
  }
}
