// The session of one client: its subscriptions, the messages for the client, its will and its expiry. It may outlive
// its connection. The router delivers to it, the attached connection hands it acknowledgements and requests, and the
// registry (Sessions.ts) opens and ends it. This file is the actor: it has the state, the inbox and the turn. Each other
// job is a file of functions over the session in life/, so that an idle session needs no further object.
// All that a cluster adds is in move/, behind the field `move`.
// Invariant: only the session's turn attaches or detaches a connection.
import { Exit } from "effect"
import { Actor } from "../../base/otp/Actor.ts"
import type { Timed, Timer } from "../../base/otp/TimerWheel.ts"
import { isOfClient, kindOf, queueNameOf, type SessionKind } from "../../config/sessionIds.ts"
import { trackRefusal } from "../../metrics/DeliveryTracker.ts"
import { defect } from "../../metrics/generalAlerts.ts"
import { noOwner, type Owner } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { RetainedReading } from "../retain/RetainedTree.ts"
import { withoutHidden } from "../router/hiddenTopics.ts"
import type { MissCause, Route } from "../router/Route.ts"
import { isForBridge } from "../router/Subscription.ts"
import { type CheckedSession, followRules } from "./access/applyRules.ts"
import type { ClientIdentity } from "./access/denials.ts"
import { epochColumn } from "./access/sessionHolder.ts"
import { AwaitingPubrel } from "./AwaitingPubrel.ts"
import { chargeConnection, type Charged, setStored, usageOf } from "./charges.ts"
import {
  AdministratorRequest,
  type ClientConnection,
  type SessionCommand,
  type SessionHandle
} from "./ClientConnection.ts"
import { expiryOf } from "./doubt/sessionEnd.ts"
import { type DurableState, userColumns } from "./DurableState.ts"
import type { Addressee } from "./giveUp.ts"
import { type HeldAcks, noReplays } from "./HeldAcks.ts"
import { Inbox } from "./Inbox.ts"
import type { KeptWill, LastWill } from "./LastWill.ts"
import { releaseAcks, sendAck } from "./life/acks.ts"
import { type Attach, attach, detach, renew } from "./life/attachment.ts"
import { onDeadline } from "./life/deadlines.ts"
import { cleanUp, terminate } from "./life/end.ts"
import { mayMiss } from "./life/lastValues.ts"
import { inboxLimit, makesRoom } from "./life/mailboxLimit.ts"
import { awaitedSince, sessionRowOf } from "./life/restore.ts"
import type { MovedMessages } from "./move/MovedMessages.ts"
import { type MovingSession, SessionMove } from "./move/SessionMove.ts"
import { Outgoing } from "./outgoing/Outgoing.ts"
import type { SessionServices } from "./SessionServices.ts"
import type { SessionUsage } from "./SessionTallies.ts"
import { subscribe, subscribed, type SubscribingSession, unsubscribe } from "./subscriptions/subscriptionRequests.ts"
import type { Subscriptions } from "./subscriptions/Subscriptions.ts"

/** The registry, as its sessions see it. */
export interface SessionRegistry {
  /** True while all sessions are being stopped, because the broker stops. */
  readonly isStopping: boolean
  sessionEnded(session: Session): void
  /** An Attach arrived after the session had ended. The registry opens another one. */
  reopen(attach: Attach, clientId: string): void
}

const crashesAllowed = 3

/** The sessions whose next turn records their row. */
const savesDue = new WeakSet<Session>()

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

  /** The attached connection. Only life/attachment.ts changes this, `connected` and `resuming`. */
  client: ClientConnection | null = null
  /** True while a connection is attached. A plain field, because the router reads it at each pick of a shared group. */
  connected = false
  /** When its client left. After a crash, this is the last time at which the broker is known to have run. */
  leftAt: number
  /** The user of the client. Null: the client gave no user name. Undefined: not known. */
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
   * chosen its expiry. Undefined: not known.
   */
  expirySetting: number | null | undefined = undefined
  /** Only life/deadlines.ts sets it. */
  timer: Timer<Timed> | undefined = undefined
  /** True once the session has ended. The registry may not know this yet. */
  isFinished = false
  private isCleanedUp = false

  lastWill: LastWill | null = null
  /** Only life/wills.ts changes this and `isCutOff`. */
  keptWill: KeptWill | null = null
  isCutOff = false

  // Most sessions of a large broker are idle, so these parts are made when they are first needed.
  lazyOutgoing: Outgoing | null = null
  lazyAwaitingPubrel: AwaitingPubrel | null = null
  lazyMove: SessionMove | null = null
  /** `move` sets this while messages can come from another node too. A field, because each delivery reads it. */
  movedMessages: MovedMessages | null = null
  /** How many deliveries are in the store and not in memory, as long as there is no `lazyOutgoing`. */
  stored = 0
  /** Only life/acks.ts sets this and `awaitsSuback`. */
  heldAcks: HeldAcks | null = null
  awaitsSuback = false

  resuming: ClientConnection | null = null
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

  get awaitedSince(): number {
    return awaitedSince(this)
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
    if (this.client !== null) outgoing.attach(this.client)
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

  get addressee(): Addressee {
    const receiver = this.isOfClient ? this.clientId : queueNameOf(this)
    return { receiver, ...userColumns(this), ...epochColumn(this) }
  }

  /** For the management API, which only reads. `stored` messages are on disk, and `outgoing` has all others. */
  get details() {
    const { lastWill: will, lazyOutgoing: outgoing, stored } = this
    return { expiresAt: expiryOf(this), outgoing, stored, will }
  }

  /** True while the client that is attached has not got its CONNACK. */
  get awaitsConnack(): boolean {
    return this.client !== null && !this.client.accepting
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
    if (waiting >= this.services.settings.session.mailboxCapacity && !makesRoom(this, message, route, waiting)) {
      return this.outgoing.noteDrop(message, route)
    }
    // The publisher's acknowledgement waits for this record, so the journal gets it now.
    const record = durable === null
      ? undefined
      : durable.deliver(message, route, route.retainAsPublished && message.retain)
    // Message rules and bridges store more with a message: their results, and its mark.
    if (record && this.client !== null && message.qos === 1 && message.mark === undefined && this.isOfClient) {
      this.services.journal.deferred.expectPuback(record)
    }
    if (message.receiptId !== undefined) this.services.observers.queued?.(this, message, route, Boolean(record))
    inbox.addMessage(message, route, record)
    if (waiting > 0) return
    // Nobody waits for the queue of an absent client, so it is updated while the store writes.
    if (record && this.client === null && this.isOfClient && !this.selectsMessages) this.wakeLater()
    else this.wake()
  }

  /** A denial or `queue.latest_only` deletes records. That has to be in the commit of the message, in case of a crash. */
  private get selectsMessages(): boolean {
    return (this.lazyOutgoing?.acl ?? null) !== null || this.services.settings.queue.latestOnly.length > 0
  }

  isInboxFull(message: Message): boolean {
    return this.inbox.messageCount >= inboxLimit(this, message)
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
    if (this.heldAcks !== null) releaseAcks(this, this.heldAcks)
    this.lazyOutgoing?.readBack()
    if (inbox.acknowledgementCount > 0 && this.lazyOutgoing?.exchangesUnread !== true) {
      if (this.isBehind) this.client?.wake()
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
      onDeadline(this)
    }
    if (this.isFinished) return
    const hasMore = this.awaitsSuback || this.lazyOutgoing?.pump() === true
    this.awaitsSuback = false
    this.client?.outlet.flushIfLarge()
    if (hasMore) this.wake()
  }

  /** With 0, the messages wait until the session is woken again. */
  protected get messagesPerRun(): number {
    return Infinity
  }

  private takeMessages(most = Infinity): void {
    if (this.inbox.messageCount === 0 || most === 0 || this.movedMessages?.holdsInbox === true) return
    if (this.checkedUnder !== this.services.rules.authorization.serial && !followRules(this)) return
    this.inbox.deliverTo(this.outgoing, most)
    const { crowded } = this.services.router
    if (this.inbox.messageCount > 0) this.wake()
    else if (crowded.size > 0) crowded.delete(this)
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
        return attach(this, command)
      case "Detach":
        return detach(this, command.connection, command.publishWill, command.expiryMillis)
      case "Renew":
        return renew(this, command.connection)
      case "Subscribe":
        return subscribe(this, command.connection, command.packet)
      case "Subscribed":
        return subscribed(this, command)
      case "Unsubscribe":
        return unsubscribe(this, command.connection, command.packet)
      case "Unsubscribed":
        return sendAck(this, { connection: command.connection, event: command, replays: noReplays })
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

  // --- what its parts and others call ------------------------------------------------------------------------------

  /** The connection has written CONNACK. A new session has nothing that waits for that. */
  accepted(): void {
    const hasWork = this.lazyOutgoing !== null || this.movedMessages !== null || this.timer !== undefined
    if (hasWork || this.subscriptions !== null || this.inbox.messageCount > 0) this.wake()
  }

  /** Closes the connection, as if it had broken. */
  dismiss(reasonCode: number, reason: string): void {
    const { client } = this
    if (client === null) return
    client.post({ _tag: "Close", reasonCode, reason })
    detach(this, client, true)
  }

  /** Shared groups take back the messages that the client does not get (groups/GiveBack.ts). */
  giveBack(): void {
    // Messages that wait in the inbox belong to the queue now, and may go back with it.
    if (!this.connected) this.takeMessages()
    if (!this.isLeaving && !this.isFinished) this.services.groups.takeBack(this)
  }

  /** The retained messages for a new subscription. */
  retained(topicFilter: string): RetainedReading {
    return withoutHidden(this.clientId, topicFilter, this.services.retainer.cursor(topicFilter))
  }

  mayMiss(message: Message, qos: number, cause: MissCause): void {
    mayMiss(this, message, qos, cause)
  }

  get expectsMessages(): boolean {
    const { inbox, movedMessages: moved } = this
    return inbox.messageCount > 0 || (moved !== null && (moved.isHolding || moved.staging !== null))
  }

  saveSoon(): void {
    const { durable } = this
    if (durable === null || savesDue.has(this)) return
    savesDue.add(this)
    this.command({ _tag: "Step", run: () => savesDue.delete(this) && durable.saveLazily(sessionRowOf(this)) })
  }

  /** Records the session as it is now, for the next start of the node. */
  save(): void {
    this.durable?.save(sessionRowOf(this))
  }

  terminate(reasonCode: number, reason: string, detail = reason): void {
    terminate(this, reasonCode, reason, detail)
  }

  /**
   * The finalizer of the fiber. An interruption ends the session. But a session keeps its state if it has crashed,
   * because it restarts, and if the broker stops, because the store has it for the next start.
   */
  protected override closed(exit: Exit.Exit<void>): void {
    if (Exit.hasInterrupts(exit) && !this.registry.isStopping) {
      this.terminate(ReasonCode.AdministrativeAction, "its session was interrupted")
    }
    if (!this.isFinished || this.isCleanedUp) return
    this.isCleanedUp = true
    cleanUp(this, () => {
      this.registry.sessionEnded(this)
      const late = this.inbox.takeCommands()
      if (late !== null) this.leaveUnhandled(late)
    })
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
