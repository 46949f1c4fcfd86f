// A client within the broker: it opens a durable session, keeps its subscriptions as its settings say, and forwards its
// messages. A bridge, for example, forwards them to another broker. A subclass says what happens when the session is
// there, and gives the outlet into which the session writes its packets. The session has exactly the wanted
// subscriptions before `ready` is called.
import { nobodyKnown, type Subject } from "../../access/rules/Rule.ts"
import { Actor } from "../../base/otp/Actor.ts"
import type { Supervisor } from "../../base/otp/Supervisor.ts"
import {
  type Connect,
  noMaximumPacketSize,
  type ProtocolVersion,
  type Subscribe,
  type SubscriptionRequest
} from "../../mqtt/Packet.ts"
import type { ConnectionServices } from "../connection/ConnectionServices.ts"
import { permitted, RuleAsking } from "../connection/RuleAsking.ts"
import type { ClientConnection, ConnectionEvent, SessionHandle } from "../session/ClientConnection.ts"
import type { OutgoingAliases } from "../session/outgoing/OutgoingAliases.ts"
import type { Outlet, OutletSocket } from "../session/outgoing/Outlet.ts"
import type { Session } from "../session/Session.ts"
import type { Sessions } from "../session/Sessions.ts"
import type { Translation } from "../session/Translation.ts"
import type { Zone } from "./Zone.ts"

export interface ConsumerParts {
  readonly zone: Zone
  readonly sessions: Sessions
  /** The id of the session. No client id leads to it (config/sessionIds.ts). */
  readonly clientId: string
  /** The user whose access rules apply. "" = no rule applies. */
  readonly userName: string
  readonly subscriptions: ReadonlyArray<SubscriptionRequest>
  /** How long the session stays while nobody takes its messages. Undefined: for ever. 0: it is not stored. */
  readonly expiryMillis?: number
}

/** A topic filter that the access rules or a limit refuse. */
export interface RefusedFilter {
  readonly topicFilter: string
  readonly reasonCode: number
}

/** The socket of a client to which its session writes no packets. */
export const nowhere: OutletSocket = { write: () => true, bufferedBytes: 0 }

const subscribeIdentifier = 1
const unsubscribeIdentifier = 2

const sameOptions = (a: SubscriptionRequest, b: Omit<SubscriptionRequest, "stream"> | undefined): boolean =>
  b !== undefined && a.qos === b.qos && a.noLocal === b.noLocal && a.retainAsPublished === b.retainAsPublished

const subjectOf = ({ clientId, userName }: ConsumerParts): Subject => ({
  ...nobodyKnown(clientId),
  userName: userName === "" ? undefined : userName,
  superuser: userName === ""
})

export abstract class SessionClient extends Actor implements ClientConnection {
  readonly services: ConnectionServices
  readonly subject: Subject
  readonly outlet: Outlet
  readonly mountpoint = ""
  readonly cleanStart = false
  version: ProtocolVersion = 5
  translation: Translation | undefined = undefined
  accepting = false
  connectedAt = 0
  keepAliveSeconds = 0
  receiveMaximum = 65_535
  maximumPacketSize = noMaximumPacketSize
  aliases: OutgoingAliases | undefined = undefined
  protected readonly parts: ConsumerParts
  protected session: SessionHandle | null = null
  private events: Array<ConnectionEvent> = []
  private ruleAsking: RuleAsking | null = null
  private isGone = false
  /** The subscriptions that wait for their response. */
  private asked: ReadonlyArray<SubscriptionRequest> = []
  private refused: ReadonlyArray<RefusedFilter> = []

  constructor(name: string, outlet: Outlet, parts: ConsumerParts) {
    super(name, parts.zone.services.scheduler)
    this.parts = parts
    this.services = parts.zone.services
    this.subject = subjectOf(parts)
    this.outlet = outlet
  }

  /** Where the messages go, for the log. */
  abstract get remoteAddress(): string

  /** The session is attached and has the wanted subscriptions, except the refused ones. */
  protected abstract ready(refused: ReadonlyArray<RefusedFilter>): void

  /** The session is not available, or another connection has taken it. */
  protected abstract lost(reason: string): void

  get clientId(): string {
    return this.parts.clientId
  }

  get sessionId(): string {
    return this.parts.clientId
  }

  get asking(): RuleAsking {
    return this.ruleAsking ??= new RuleAsking(this)
  }

  post(event: ConnectionEvent): void {
    if (this.isGone) return this.decline(event)
    this.events.push(event)
    this.wake()
  }

  /** Asks the registry for the session. `ready` or `lost` follows. */
  protected openSession(): void {
    const { clientId, parts: { expiryMillis = Infinity, sessions } } = this
    const connect = connectOf(clientId)
    if (sessions.request({ _tag: "Open", clientId, connection: this, connect, expiryMillis })) return
    this.lost("the registry of sessions is overloaded")
  }

  /** Each turn of a subclass begins with this. */
  protected takeEvents(): void {
    const { events } = this
    if (events.length > 0) this.events = []
    for (const event of events) this.take(event)
    this.ruleAsking?.resume()
  }

  private take(event: ConnectionEvent): void {
    if (this.isGone) return this.decline(event)
    switch (event._tag) {
      case "Attached":
        this.session = event.session
        return this.subscribe(event.session)
      case "Subscribed":
        this.refused = this.refusedOf(event.reasonCodes)
        if (this.session !== null) this.unsubscribe(this.session)
        return
      case "Unsubscribed":
        return this.ready(this.refused)
      case "Refused":
      case "Close":
        return this.lost(event.reason)
    }
  }

  // --- subscriptions -----------------------------------------------------------------------------------------------

  protected get present(): Session | undefined {
    return this.parts.sessions.get(this.clientId)
  }

  private get missing(): ReadonlyArray<SubscriptionRequest> {
    const subscriptions = this.present?.subscriptions ?? null
    return this.parts.subscriptions.filter((one) => !sameOptions(one, subscriptions?.get(one.topicFilter)))
  }

  private unsubscribe(session: SessionHandle): void {
    const wanted = new Set(this.parts.subscriptions.map(({ topicFilter }) => topicFilter))
    const topicFilters = (this.present?.subscriptions?.topicFilters() ?? []).filter((one) => !wanted.has(one))
    if (topicFilters.length === 0) return this.ready(this.refused)
    session.command({
      _tag: "Unsubscribe",
      connection: this,
      packet: { _tag: "Unsubscribe", packetIdentifier: unsubscribeIdentifier, topicFilters, userProperties: [] }
    })
  }

  /** The unwanted subscriptions end afterwards, so that no message falls between an old filter and a new one. */
  private subscribe(session: SessionHandle): void {
    this.asked = this.missing
    this.refused = []
    if (this.asked.length === 0) return this.unsubscribe(session)
    this.ask(session, {
      _tag: "Subscribe",
      packetIdentifier: subscribeIdentifier,
      subscriptions: this.asked,
      subscriptionIdentifier: 0,
      userProperties: []
    })
  }

  /** The access rules may need time for their response. They recognise the packet by object identity. */
  private ask(session: SessionHandle, packet: Subscribe): void {
    const allowed = permitted(packet, this, null)
    if (allowed === undefined) return this.asking.wait(() => this.ask(session, packet))
    session.command({ _tag: "Subscribe", connection: this, packet: allowed })
  }

  private refusedOf(reasonCodes: ReadonlyArray<number>): ReadonlyArray<RefusedFilter> {
    return this.asked.flatMap(({ topicFilter }, index) => {
      const reasonCode = reasonCodes[index] ?? 0
      return reasonCode < 0x80 ? [] : [{ topicFilter, reasonCode }]
    })
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  /** The session keeps the messages until somebody opens it again. A second call does nothing. */
  protected detach(): void {
    if (this.isGone) return
    this.isGone = true
    this.accepting = false
    this.session?.command({ _tag: "Detach", connection: this, publishWill: false, expiryMillis: undefined })
    this.session = null
    for (const event of this.events) this.decline(event)
    this.events = []
  }

  protected override closed(): void {
    this.detach()
    this.outlet.close()
    this.ruleAsking?.close()
  }

  private decline(event: ConnectionEvent): void {
    if (event._tag !== "Attached") return
    event.session.command({ _tag: "Detach", connection: this, publishWill: false, expiryMillis: undefined })
  }
}

const connectOf = (clientId: string): Connect => ({
  _tag: "Connect",
  protocolVersion: 5,
  cleanStart: false,
  keepAliveSeconds: 0,
  clientId,
  username: undefined,
  password: undefined,
  will: undefined,
  sessionExpiryInterval: 0xffff_ffff,
  receiveMaximum: 65_535,
  maximumPacketSize: noMaximumPacketSize,
  topicAliasMaximum: 0,
  requestResponseInformation: false,
  requestProblemInformation: true,
  userProperties: [],
  authenticationMethod: undefined,
  authenticationData: undefined,
  bridge: false
})

/** `failure` is set if the session could not be opened. */
type OnOpened = (failure?: string) => void

/**
 * Makes sure that a durable session exists and has its subscriptions, although nobody takes its messages yet. So the
 * session keeps messages as soon as the broker starts. The opener ends once the session is ready.
 */
class SessionOpener extends SessionClient {
  readonly remoteAddress = "the broker itself"
  private readonly done: OnOpened

  constructor(parts: ConsumerParts, done: OnOpened) {
    super(`opening ${parts.clientId}`, parts.zone.outlet(nowhere), parts)
    this.done = done
    this.openSession()
  }

  protected receive(): void {
    this.takeEvents()
  }

  protected ready(): void {
    this.finish()
  }

  protected lost(failure: string): void {
    this.finish(failure)
  }

  private finish(failure?: string): void {
    this.detach()
    this.stop()
    this.done(failure)
  }
}

let openers = 0

/** Opens a session and detaches from it at once. */
export const openSession = (parts: ConsumerParts, supervisor: Supervisor, done: OnOpened): void => {
  const id = `opening ${parts.clientId} ${++openers}`
  supervisor.startChild({ id, kind: "worker", restart: "temporary", start: new SessionOpener(parts, done) })
}
