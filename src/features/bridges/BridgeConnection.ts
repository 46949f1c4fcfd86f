// Keeps one connection of a bridge open. It chooses the address (failover), the version of MQTT and the back-off of
// each attempt. It ends a connection that this node should not have any more. Invariant: at most one attempt or
// connection exists at a time.
import type { Effect, Fiber, FileSystem } from "effect"
import { isDeepStrictEqual } from "node:util"
import { Actor } from "../../base/otp/Actor.ts"
import type { Supervisor } from "../../base/otp/Supervisor.ts"
import type { Timed, Timer } from "../../base/otp/TimerWheel.ts"
import { dial } from "../../base/platform/outbound/dial.ts"
import type { DialFailure } from "../../base/platform/outbound/dialFailure.ts"
import type { TcpHandlers, TcpSocket } from "../../base/platform/Tcp.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { ConsumerParts } from "../../broker/consumer/SessionClient.ts"
import { WaitingMessages } from "../../broker/consumer/WaitingMessages.ts"
import { PublishQueue } from "../../broker/publish/PublishQueue.ts"
import { brokerSource } from "../../broker/publish/Source.ts"
import { BridgeSession } from "../../broker/session/bridges/BridgeSession.ts"
import type { Session } from "../../broker/session/Session.ts"
import { shownAddress } from "../../config/shownAddress.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { Message } from "../../mqtt/Message.ts"
import { PacketType, type QoS } from "../../mqtt/Packet.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { bridgeDown } from "./alerts.ts"
import type { BridgeState, ConnectionStatus } from "./BridgeStatus.ts"
import type { BridgeTally } from "./BridgeTally.ts"
import { BridgeTranslation } from "./BridgeTranslation.ts"
import { type RemoteAccess, remoteAccess } from "./remoteAccess.ts"
import { RemoteConnection, type RemoteEnding, type RemoteOwner, type RemoteParts } from "./RemoteConnection.ts"
import { loginOf, protocolsFor, RemoteCapabilities, sendsRetain, statusPayload } from "./remoteLogin.ts"
import type { RemoteFilters } from "./RemoteSubscriptions.ts"
import type { BridgeSettings } from "./settings/bridges.ts"
import { remoteLimits } from "./settings/remoteLimits.ts"
import type { RemoteValues } from "./states/RemoteValues.ts"
import type { LoopWatch } from "./topics/LoopWatch.ts"
import type { TopicMappings } from "./topics/TopicMappings.ts"

/** `done` is called unless the fiber was interrupted. */
export type RunBeside = <A, E extends Error>(
  effect: Effect.Effect<A, E, FileSystem.FileSystem>,
  done: (result: A | E) => void
) => Fiber.Fiber<unknown, unknown>

/** Called when a connection comes or goes. Undefined: this node does not run the bridge any more. */
export type OnState = (remoteClientId: string, isConnected: boolean | undefined) => void

type BarredState = Exclude<BridgeState, "connected" | "waiting">

export interface ConnectionParts extends ConsumerParts {
  readonly core: RemoteParts["core"] & Parts<"journal" | "topics">
  readonly settings: BridgeSettings
  readonly remoteClientId: string
  /** Returns the name of this broker in marks. */
  readonly identity: () => string
  readonly mappings: TopicMappings
  readonly loops: LoopWatch
  readonly values: RemoteValues
  /**
   * The filters that this connection subscribes to at the remote broker. Only the first connection of a bridge
   * subscribes to anything.
   */
  readonly filters: ReadonlyMap<string, QoS>
  /** Filters of earlier settings that the remote broker may still have. The connection unsubscribes from them. */
  readonly formerFilters: () => Iterable<string>
  /** Undefined for the connection to a former session. */
  readonly index: number | undefined
  readonly tally: BridgeTally
  readonly supervisor: Supervisor
  readonly run: RunBeside
  readonly onState: OnState
}

/** The back-off after this broker has refused the session of a connection, for example because its node is down. */
export const sessionRetryMillis = 500
/** After this time without a failure a connection counts as good, and the next back-off is short again. */
const goodAfterMillis = 10_000
/** The interval at which a lazy bridge checks for waiting messages. */
const lookMillis = 1_000
/**
 * If this many connections in a row end without an acknowledgement, the bridge sends one message at a time. If as many
 * connections then end at the same message, the bridge drops it.
 */
const maxUnacknowledgedConnections = 2
const maxFailuresPerMessage = 3
/** A bridge is stalled if this many connections in a row have ended without getting a message across. */
const stalledAfterConnections = 2
/** Limit of remembered topics whose messages were dropped. The next message with such a topic is dropped sooner. */
const maxRefusedTopics = 1_000
/** Limit of messages for `local_status_topic` that wait for a plugin. */
const maxWaitingStatuses = 100

/** While the remote is unreachable, the state alternates between "connecting" and "waiting". Both are one phase. */
const phaseOf = (state: BridgeState): BridgeState => state === "connecting" ? "waiting" : state

const saysDisconnected = (status: Message): boolean =>
  status.payloadLength === 1 && status.payload.equals(statusPayload(false))

const handlers: Omit<TcpHandlers<RemoteConnection>, "open"> = {
  data: (connection, chunk) => connection.onChunk(chunk),
  drain: (connection) => connection.onDrain(),
  close: (connection) => connection.onSocketClosed()
}

/** Exponential back-off with decorrelated jitter, so that thousands of bridges do not come back at the same moment. */
const nextBackoff = ({ retryMaxMillis, retryMinMillis }: BridgeSettings, lastMillis: number): number =>
  Math.min(retryMaxMillis, retryMinMillis + Math.random() * Math.max(0, lastMillis * 3 - retryMinMillis))

export class BridgeConnection extends Actor implements RemoteOwner, Timed {
  parts: ConnectionParts
  /** True once another client with its client id has taken the session at the remote broker. */
  wasTakenOver = false
  /** Why it must not connect. Undefined: it may. */
  private barred: { readonly state: BarredState; readonly reason: string } | undefined
  private state: BridgeState = "stopped"
  private reason = ""
  private since: number
  private reportedState: boolean | undefined
  private failure = ""
  private failedAt: number | undefined
  private retryAt = 0
  private readonly statusQueue: PublishQueue
  private correctedStatus: Message | undefined
  private backoffMillis = 0
  private readonly waiting = new WaitingMessages()
  private address = 0
  /** Addresses that have failed since the last back-off. */
  private tried = 0
  private protocols: ReturnType<typeof protocolsFor>
  private protocolIndex = 0
  /**
   * True if the earlier protocol versions got no response from the remote broker, not even a refusal. If the remote
   * broker accepts this version, the bridge tries the first version once more.
   */
  private isGuess = false
  private isAskedAgain = false
  /** The addresses that have accepted the first protocol version. */
  private readonly accepted = new Set<string>()
  private cancelAttempt: (() => void) | null = null
  private connection: RemoteConnection | null = null
  private serial = 0
  private timer: Timer<Timed> | undefined
  private usedAt = 0
  /** The time of the last attempt to reach the first address while another one is in use. */
  private lookedAt = 0
  private tls: RemoteAccess["tls"] | undefined
  /** The subscriptions at each remote broker, by its address. */
  private readonly filtersAtRemotes = new Map<string, RemoteFilters>()
  /** The client id that these subscriptions belong to. */
  private filtersOf = ""
  private readonly capabilitiesOfRemotes = new Map<string, RemoteCapabilities>()
  private unacknowledgedConnections = 0
  private messageFailures = 0
  /** The number of connections in a row that have ended in silence. */
  private timeouts = 0
  /** The connections in a row that have ended before a message was across. */
  private unfinished: { readonly direction: "out" | "in"; readonly count: number; readonly since: number } | undefined
  private readonly refusedTopics = new Set<string>()

  constructor(parts: ConnectionParts) {
    super(`bridge ${parts.settings.name}`, parts.core.scheduler)
    this.parts = parts
    this.statusQueue = new PublishQueue(
      { ...parts.core, publish: parts.zone.publish },
      brokerSource,
      maxWaitingStatuses
    )
    this.since = this.scheduler.refresh()
    this.protocols = protocolsFor(parts.settings)
    this.barred = { state: "stopped", reason: "it was not started yet" }
  }

  // --- what others ask ---------------------------------------------------------------------------------------------

  allow(): void {
    if (this.barred === undefined) return
    this.barred = undefined
    this.retryAt = 0
    this.wake()
  }

  bar(state: BarredState, reason: string): void {
    this.barred = { state, reason }
    this.unfinished = undefined
    this.wake()
  }

  /** Takes changed settings, and connects anew with them. Waiting messages stay. */
  change(parts: ConnectionParts): void {
    this.parts = parts
    this.address = 0
    this.tried = 0
    this.protocols = protocolsFor(parts.settings)
    this.protocolIndex = 0
    this.accepted.clear()
    this.capabilitiesOfRemotes.clear()
    this.retryAt = 0
    this.unfinished = undefined
    this.stopAttempt()
    this.connection?.disconnect("the settings of the bridge have changed")
    this.wake()
  }

  reconnect(reason: string): void {
    this.connection?.disconnect(reason)
  }

  get status(): ConnectionStatus {
    const { connection, failedAt, failure, reason, retryAt, since, stall, state } = this
    return {
      clientId: this.parts.remoteClientId,
      state,
      reason: state === "connected" && stall !== undefined ? `no progress: ${stall.reason}` : reason,
      stall,
      failure,
      failedAt,
      address: shownAddress(this.addressInUse),
      since,
      retryAt: state === "waiting" ? retryAt : undefined,
      version: connection === null ? undefined : connection.version === 5 ? 5 : 4,
      roundTripMillis: connection?.roundTripMillis,
      ...this.waiting.look(this.session)
    }
  }

  get isConnected(): boolean {
    return this.connection?.isAccepted === true
  }

  /** True if the remote broker has confirmed exactly the wanted subscriptions, or has had the time to refuse some. */
  get isSubscribed(): boolean {
    const { connection, parts: { filters, settings }, scheduler } = this
    if (connection?.isAccepted !== true) return false
    return isDeepStrictEqual(this.filtersAtRemotes.get(this.addressInUse), filters) ||
      scheduler.now - connection.connectedAt > settings.answerTimeoutMillis
  }

  private get stall(): ConnectionStatus["stall"] {
    const { connection, parts: { settings }, scheduler: { now }, unfinished } = this
    // From then on, the alert bridge_down says more.
    if (connection === null && now - this.since > (bridgeDown.delayMillis ?? 0)) return undefined
    if (unfinished !== undefined && unfinished.count >= stalledAfterConnections && !this.hasRecovered) {
      const what = unfinished.direction === "out" ? "a message was acknowledged" : "a large message had arrived"
      return { since: unfinished.since, reason: `${unfinished.count} connections in a row ended before ${what}` }
    }
    const since = connection?.unacknowledgedSince ?? Infinity
    const isLate = now - since >= 2 * settings.answerTimeoutMillis
    return isLate ? { since, reason: "the remote broker acknowledges no message" } : undefined
  }

  /** True if the message at which the last connections have ended is across, or does not wait any more. */
  private get hasRecovered(): boolean {
    const { connection, scheduler: { now }, unfinished } = this
    if (unfinished?.direction === "out") return this.pending === 0 || (connection?.acknowledged ?? 0) > 0
    if (connection?.isAccepted !== true) return false
    return connection.hasReceivedLarge ||
      (now - connection.connectedAt >= goodAfterMillis && !connection.isReceivingLarge)
  }

  /** Completes when `status` knows the age of the oldest message. */
  get readWaiting(): Effect.Effect<void> {
    return this.waiting.read(this.session)
  }

  get session(): Session | undefined {
    return this.parts.sessions.get(this.parts.clientId)
  }

  onTimer(): void {
    this.wake()
  }

  // --- one turn ----------------------------------------------------------------------------------------------------

  protected receive(): void {
    const { barred, scheduler: { now } } = this
    if (barred !== undefined) {
      this.stopAttempt()
      this.connection?.disconnect(barred.reason)
      if (this.connection === null) this.enter(barred.state, barred.reason)
      return
    }
    if (this.connection !== null) return this.lookAfter(this.connection, now)
    if (this.cancelAttempt !== null) return
    if (now < this.retryAt) return this.setTimer(this.retryAt)
    if (this.isLazy && this.pending < this.parts.settings.lazyMessages) {
      this.enter("idle", "no messages wait")
      return this.setTimer(now + lookMillis)
    }
    // A new connection would push out that of a node which has taken the bridge over.
    if (this.parts.core.journal.lease.hasLapsed) return this.parts.core.journal.wait(this)
    this.attempt()
  }

  private get addressInUse(): string {
    return this.parts.settings.addresses[this.address] ?? ""
  }

  private get capabilities(): RemoteCapabilities {
    return getOrInsert(this.capabilitiesOfRemotes, this.addressInUse, () => new RemoteCapabilities())
  }

  private get isLazy(): boolean {
    return this.parts.settings.start === "lazy"
  }

  private get pending(): number {
    return this.session?.pending ?? 0
  }

  private lookAfter(connection: RemoteConnection, now: number): void {
    const { lazyIdleMillis } = this.parts.settings
    if (connection.isAccepted && now - connection.connectedAt >= goodAfterMillis) {
      this.backoffMillis = 0
      if (connection.isCautious && !connection.isTransferring && connection.unacknowledgedSince === Infinity) {
        this.unacknowledgedConnections = 0
        this.messageFailures = 0
        return connection.disconnect("no message is in doubt any more")
      }
    }
    if (this.isLazy) {
      if (this.pending > 0 || connection.isTransferring) this.usedAt = now
      if (now - this.usedAt >= lazyIdleMillis) return connection.disconnect("no messages wait")
    }
    if (connection.isAccepted) this.lookForFirst(connection, now)
    this.setTimer(now + (this.isLazy ? lookMillis : goodAfterMillis))
  }

  /**
   * While another address is in use, this checks now and then whether the first address responds again. If so, the
   * bridge returns to it.
   */
  private lookForFirst(connection: RemoteConnection, now: number): void {
    const { addresses: [first], connectTimeoutMillis, dialLimits, retryMaxMillis, roundRobin } = this.parts.settings
    if (this.address === 0 || first === undefined || roundRobin || this.tls === undefined) return
    if (now - Math.max(this.lookedAt, connection.connectedAt) < retryMaxMillis) return
    this.lookedAt = now
    const onOpen = (socket: TcpSocket): void => {
      socket.destroy()
      if (this.connection !== connection) return
      this.address = 0
      connection.disconnect(`${first} responds again`)
    }
    dial(
      { address: first, dialLimits, timeoutMillis: connectTimeoutMillis, tls: this.tls },
      { open: onOpen, data: () => {}, drain: () => {}, close: () => {} },
      () => {}
    )
  }

  private setTimer(deadline: number): void {
    if (this.timer !== undefined) this.parts.core.wheel.cancel(this.timer)
    this.timer = this.parts.core.wheel.schedule(deadline, this)
  }

  private enter(state: BridgeState, reason: string): void {
    if (phaseOf(this.state) !== phaseOf(state)) this.since = this.scheduler.now
    this.state = state
    this.reason = reason
    this.tell(state === "elsewhere" ? undefined : state === "connected")
  }

  private tell(isConnected: boolean | undefined): void {
    if (this.reportedState === isConnected) return
    this.reportedState = isConnected
    this.parts.onState(this.parts.remoteClientId, isConnected)
    this.publishStatus(isConnected === true)
  }

  /** Only the first connection of a bridge publishes its status, here and at the remote broker. */
  private get hasStatus(): boolean {
    return this.parts.index === 0
  }

  /** Called once a second. Another node publishes "0" when it starts or hands the bridge over, which may be late. */
  checkStatus(): void {
    const { session, parts: { settings: { localStatusTopic } } } = this
    if (this.state !== "connected" || localStatusTopic === "" || !(session instanceof BridgeSession)) return
    const status = session.retainedOn(localStatusTopic)
    if (status === undefined || status === this.correctedStatus || !saysDisconnected(status)) return
    this.correctedStatus = status
    this.publishStatus(true)
  }

  /** The status topics may lie within the incoming topics. Then the will of the last connection comes back. */
  private isOldStatus(message: Message, here: string): boolean {
    const { localStatusTopic, remoteStatusTopic } = this.parts.settings
    if ((message.topic !== remoteStatusTopic && here !== localStatusTopic) || !saysDisconnected(message)) return false
    if (message.topic === remoteStatusTopic && this.connection?.isAccepted === true) this.connection.tellStatus(true)
    return true
  }

  private publishStatus(isConnected: boolean): void {
    const { localStatusTopic } = this.parts.settings
    if (localStatusTopic === "" || !this.hasStatus) return
    const message = Message.make({
      topic: localStatusTopic,
      payload: statusPayload(isConnected),
      qos: 1,
      retain: true,
      publisher: "",
      properties: null,
      now: this.scheduler.now
    })
    this.statusQueue.push(message)
  }

  // --- an attempt --------------------------------------------------------------------------------------------------

  private attempt(): void {
    const { run, settings } = this.parts
    this.enter("connecting", this.reason)
    // Without files to read, `run` calls back before it returns. So this has to be set first.
    const cancel = this.cancelAttempt = (): void => fiber.interruptUnsafe()
    const fiber = run(remoteAccess(settings), (result) => {
      if (this.cancelAttempt !== cancel) return
      if (result instanceof Error) return this.failed(result.message)
      this.cancelAttempt = this.dial(result)
    })
  }

  private dial(access: RemoteAccess): () => void {
    // Reusing the object also reuses its TLS context, which takes milliseconds to make (platform/outbound/dialTls.ts).
    const tls = this.tls = isDeepStrictEqual(this.tls, access.tls) && this.tls !== undefined ? this.tls : access.tls
    const { connectTimeoutMillis, dialLimits } = this.parts.settings
    return dial(
      { address: this.addressInUse, dialLimits, timeoutMillis: connectTimeoutMillis, tls },
      { ...handlers, open: (socket) => this.open(new RemoteConnection(socket, this.connectionParts(access), this)) },
      ({ reason, step }: DialFailure) => this.failed(`${step}: ${reason}`)
    )
  }

  private open(connection: RemoteConnection): RemoteConnection {
    invariant(this.connection === null, "a connection of a bridge has one socket at a time")
    this.cancelAttempt = null
    this.connection = connection
    const id = `${this.parts.clientId} ${++this.serial}`
    this.parts.supervisor.startChild({ id, kind: "worker", restart: "temporary", start: connection })
    return connection
  }

  private connectionParts(access: RemoteAccess) {
    const { identity, loops, mappings, remoteClientId, settings, tally, ...consumer } = this.parts
    const { core: { scheduler, topics }, zone: { settings: { connection } } } = consumer
    const { capabilities } = this
    const limits = remoteLimits(settings.peer)
    const login = capabilities.fitted(
      loginOf(
        { ...settings, remoteStatusTopic: this.hasStatus ? settings.remoteStatusTopic : "" },
        this.protocols[this.protocolIndex],
        {
          ...access,
          clientId: remoteClientId,
          brokerName: identity(),
          connection
        }
      )
    )
    return {
      ...consumer,
      login,
      capabilities,
      mappings,
      address: this.addressInUse,
      statusTopic: settings.remoteStatusTopic,
      takesRetain: connection.retainAvailable,
      publishHere: (message: Message) => this.statusQueue.push(message),
      translation: new BridgeTranslation({
        mappings,
        tally,
        topics,
        scheduler,
        limits,
        sendsRetain: sendsRetain(settings),
        takesRetain: connection.retainAvailable,
        maxHops: settings.maxHops,
        mapsResponseTopic: settings.mapResponseTopic,
        version: login.version,
        loops,
        isOldStatus: (message, here) => this.isOldStatus(message, here)
      }),
      tally,
      remoteLimits: limits,
      connectTimeoutMillis: settings.connectTimeoutMillis,
      answerTimeoutMillis: settings.answerTimeoutMillis,
      timeouts: this.timeouts,
      isCautious: this.unacknowledgedConnections >= maxUnacknowledgedConnections,
      atRemote: this.filtersAtRemote(remoteClientId)
    }
  }

  private filtersAtRemote(remoteClientId: string): RemoteFilters {
    if (this.filtersOf !== remoteClientId) this.filtersAtRemotes.clear()
    this.filtersOf = remoteClientId
    const atRemote = getOrInsert(this.filtersAtRemotes, this.addressInUse, (): RemoteFilters => new Map())
    for (const filter of this.parts.formerFilters()) if (!atRemote.has(filter)) atRemote.set(filter, "unsure")
    return atRemote
  }

  private stopAttempt(): void {
    this.cancelAttempt?.()
    this.cancelAttempt = null
  }

  // --- RemoteOwner -------------------------------------------------------------------------------------------------

  connectionReady(connection: RemoteConnection): void {
    this.tried = 0
    this.usedAt = this.scheduler.now
    this.capabilities.mayHaveNewSession = false
    if (this.isGuess) {
      this.protocolIndex = 0
      this.isGuess = false
      this.isAskedAgain = true
      return connection.disconnect("the remote broker responds, so it is asked for the newest version of MQTT again")
    }
    this.isAskedAgain = false
    if (this.protocolIndex === 0) this.accepted.add(this.addressInUse)
    this.enter("connected", "")
    this.parts.core.log.info("bridge connected", {
      bridge: this.parts.settings.name,
      address: shownAddress(this.addressInUse),
      version: connection.version === 5 ? "5" : "3.1.1"
    })
    this.setTimer(this.scheduler.now + (this.isLazy ? lookMillis : goodAfterMillis))
  }

  connectionEnded(connection: RemoteConnection, ending: RemoteEnding): void {
    if (this.connection !== connection) return
    if (ending.step === "connected") this.noteProgress(connection, ending)
    this.connection = null
    this.wasTakenOver ||= ending.reasonCode === ReasonCode.SessionTakenOver
    this.detectPoisonMessage(connection, ending)
    if (ending.step === "connack" && ending.reasonCode !== undefined) this.capabilities.refused(ending.reasonCode)
    else if (ending.step !== "connected") this.capabilities.mayHaveNewSession = true
    if (!ending.isByRemote) {
      if (ending.step === "session") this.retryAt = this.scheduler.now + sessionRetryMillis
      this.enter("connecting", ending.reason)
      return this.wake()
    }
    if (ending.step === "connack" && this.tryNextProtocol(ending)) return this.wake()
    this.failed(ending.reason)
  }

  private noteProgress(connection: RemoteConnection, { isByRemote }: RemoteEnding): void {
    if (this.hasRecovered) this.unfinished = undefined
    if (!isByRemote) return
    const { acknowledged, hasLeftMessage, hasReceivedLarge, hasTimedOut, isReceivingLarge } = connection
    this.timeouts = !hasTimedOut ? 0 : acknowledged > 0 ? 1 : this.timeouts + 1
    const isOut = acknowledged === 0 && hasLeftMessage
    if (!isOut && (hasReceivedLarge || !isReceivingLarge)) return
    const { count = 0, since = this.scheduler.now } = this.unfinished ?? {}
    this.unfinished = { direction: isOut ? "out" : "in", count: count + 1, since }
  }

  /**
   * A remote broker that does not know a version says so, or closes the connection without a response. But a remote
   * broker may also close it while it starts, or behind a proxy. So a missing response counts as a refusal only if the
   * remote broker has never accepted the version.
   */
  private tryNextProtocol({ reasonCode }: RemoteEnding): boolean {
    const isSilent = reasonCode === undefined
    if (isSilent ? this.accepted.has(this.addressInUse) : reasonCode !== ReasonCode.UnsupportedProtocolVersion) {
      return false
    }
    this.protocolIndex = (this.protocolIndex + 1) % this.protocols.length
    if (this.protocolIndex === 0) this.isAskedAgain = false
    this.isGuess = this.protocolIndex > 0 && !this.isAskedAgain && (isSilent || this.isGuess)
    return this.protocolIndex > 0
  }

  private failed(reason: string): void {
    const { settings, tally } = this.parts
    const { log, scheduler } = this.parts.core
    this.cancelAttempt = null
    this.failure = reason
    this.failedAt = scheduler.refresh()
    tally.reconnects++
    const address = shownAddress(this.addressInUse)
    this.tried++
    this.address = (this.address + 1) % settings.addresses.length
    const isOver = this.tried >= settings.addresses.length
    if (isOver) {
      this.tried = 0
      if (!settings.roundRobin) this.address = 0
      this.backoffMillis = nextBackoff(settings, this.backoffMillis)
      this.retryAt = scheduler.refresh() + this.backoffMillis
    }
    log.warning("bridge not connected", {
      bridge: settings.name,
      address,
      reason,
      retry_seconds: isOver ? Math.round((this.retryAt - scheduler.now) / 100) / 10 : undefined
    }, bridgeDown)
    this.enter(isOver ? "waiting" : "connecting", reason)
    this.wake()
  }

  // --- messages that the remote broker does not take ---------------------------------------------------------------

  /**
   * A remote broker with MQTT 3 cannot refuse a message, so some services close the connection whenever they get a
   * message that they do not accept. A bad link looks similar. So the bridge blames a message only if it was alone in
   * flight, and the remote broker had just responded to a PINGREQ. This has to happen several times.
   */
  private detectPoisonMessage(connection: RemoteConnection, { mayBlameMessage, step }: RemoteEnding): void {
    if (connection.acknowledged > 0) {
      this.unacknowledgedConnections = 0
      this.messageFailures = 0
      return
    }
    const { session } = this
    const sent = session?.details.outgoing?.inflight.inOrder().find(({ written }) => written)
    if (step !== "connected" || !mayBlameMessage || sent === undefined) return
    if (!connection.isCautious) {
      this.unacknowledgedConnections++
      return
    }
    const topic = sent.message?.topic ?? ""
    if (++this.messageFailures < maxFailuresPerMessage && !this.refusedTopics.has(topic)) return
    this.messageFailures = 0
    if (this.refusedTopics.size < maxRefusedTopics) this.refusedTopics.add(topic)
    this.parts.tally.drop(
      "refused",
      { topic, qos: sent.qos },
      "the remote broker closes the connection whenever it gets this message"
    )
    const ack = sent.qos === 2 ? PacketType.Pubrec : PacketType.Puback
    session?.acknowledge(sent.packetIdentifier | ReasonCode.UnspecifiedError << 16 | ack << 24)
  }

  protected override closed(): void {
    this.stopAttempt()
    this.connection?.disconnect("the bridge ends")
    this.tell(undefined)
    if (this.timer !== undefined) this.parts.core.wheel.cancel(this.timer)
  }
}
