// The latest events of each client, for the question "why is this client gone?". The code that writes a reason into the
// log also records it here, so log and events never differ. An event keeps plain values; describeEvent.ts makes the
// sentences when somebody reads the events. Events of sockets that have sent no client id are kept by address.
// Events of bridges and message rules only go to a live trace. So the methods that record take the id of a session.
// Invariant: the number of clients, the events of each client and the memory are limited. At a limit, the largest
// tenant loses its oldest events first.
import { getOrInsert } from "../base/std/collections.ts"
import { type ShareOwner, Shares } from "../base/std/Shares.ts"
import { clientKeyOf, isOfClient, sessionIdOf, tenantOfSession } from "../config/sessionIds.ts"
import type { Blame, RefusalCause } from "../mqtt/ReasonCode.ts"
import { Observers } from "./Observers.ts"

export const eventNames = [
  "connected",
  "refused",
  "disconnected",
  "subscribed",
  "unsubscribed",
  "subscription_denied",
  "publish_denied",
  "messages_dropped",
  "session_ended",
  "session_left",
  "session_arrived",
  "will_published",
  "will_denied"
] as const
export type EventName = typeof eventNames[number]

export interface EventInfo {
  readonly event: EventName
  /** "address:port" of the client. */
  readonly peer?: string
  /** The same without the port, if an accepted client connects or disconnects. */
  readonly address?: string | undefined
  /** The user name that a refused client has given. */
  readonly userName?: string | undefined
  /** The reason as in the log. */
  readonly reason?: string | undefined
  /** The reason code of a refusal as one word (`Ending`). */
  readonly because?: string
  readonly cause?: RefusalCause | undefined
  readonly reasonCode?: number | undefined
  /** The topic or topic filters as the client writes them. */
  readonly topic?: string
  /** How many topic filters of the same packet are not in `topic`. */
  readonly more?: number
  /** The access rule or the setting that decided. */
  readonly by?: string | undefined
  readonly listener?: string | undefined
  readonly protocol?: number
  readonly sessionPresent?: boolean
  /** True if the dropped messages came from the client. Otherwise they were for the client. */
  readonly isPublisher?: boolean
  /** True if a health check or a browser's spare connection looks the same. Such a refusal raises no alert. */
  readonly mayBeProbe?: boolean
  /** Of a refusal. The default is "client". */
  readonly blame?: Blame | undefined
  /** True if a limit has refused a client whose login was verified. */
  readonly isLoggedIn?: boolean
  /** Equal for refused CONNECTs with the same address, user name and password. It reveals none of them. */
  readonly login?: string | undefined
  /** True if the connection has ended before its CONNACK. */
  readonly isEarly?: boolean
  /** True if another client has taken over a connection that had only just begun. */
  readonly isConflict?: boolean
  /** The likely cause and the remedy, if the client behaves like a library with a known trap. A constant text. */
  readonly advice?: string | undefined
}

export interface RecordedEvent {
  readonly info: EventInfo
  /** Times of the broker's clock. Equal events that follow each other are merged; `at` is the time of the first. */
  readonly at: number
  until: number
  times: number
  /** False once the event was removed because of a limit. */
  isKept: boolean
}

export interface HistoryLimits {
  /** The limit of client ids. The same limit applies to addresses. */
  readonly clients: number
  /** Events of one client. */
  readonly events: number
  /** Bytes of all events together. */
  readonly maxMemoryBytes: number
}

/** The bytes of one event, and of a client without events, rounded up. Their texts are counted separately. */
const eventBytes = 200
const subjectBytes = 200
/** The share of the memory that the events of addresses may take. */
const addressShare = 0.25
/** A new event is compared with this many earlier events, because two reasons may alternate. */
const comparedEvents = 3

const textBytes = ({ by, peer, reason, topic, userName }: EventInfo): number =>
  2 * ((by?.length ?? 0) + (peer?.length ?? 0) + (reason?.length ?? 0) + (topic?.length ?? 0) + (userName?.length ?? 0))

/** These events belong to one connection, so each of them keeps its own entry. */
const unmerged: ReadonlySet<EventName> = new Set([
  "connected",
  "disconnected",
  "session_ended",
  "session_left",
  "session_arrived",
  "will_published",
  "will_denied"
])

/** Only events that can occur in floods are merged. */
const isSame = (one: EventInfo, other: EventInfo): boolean =>
  one.event === other.event && one.reason === other.reason && one.by === other.by && one.topic === other.topic &&
  one.userName === other.userName && one.cause === other.cause && one.advice === other.advice &&
  !unmerged.has(one.event)

/** The subjects of one tenant, or all without a tenant. */
interface Chain {
  readonly count: Shares
  readonly bytes: Shares
  oldest: Events | undefined
  newest: Events | undefined
}

/** The events of one subject, linked to the subjects of its tenant whose last event is older or newer. */
interface Events {
  readonly subject: string
  readonly chain: Chain
  readonly list: Array<RecordedEvent>
  bytes: number
  older: Events | undefined
  newer: Events | undefined
}

/**
 * The events of clients or of addresses. It is an LRU cache with a linked list. In a Map, each removed key would slow
 * down the search for the oldest key.
 */
class Subjects {
  private readonly subjects = new Map<string, Events>()
  private readonly chains = new Map<ShareOwner, Chain>()
  private readonly limits: HistoryLimits
  private readonly counts = new Shares()
  private readonly bytes = new Shares()

  constructor(limits: HistoryLimits) {
    this.limits = limits
  }

  get(subject: string): ReadonlyArray<RecordedEvent> {
    return this.subjects.get(subject)?.list ?? []
  }

  add(subject: string, info: EventInfo, now: number, times: number): RecordedEvent | undefined {
    if (this.limits.clients === 0) return undefined
    const events = this.subjects.get(subject) ?? this.begin(subject)
    if (events !== events.chain.newest) {
      this.unlink(events)
      this.append(events)
    }
    const { list } = events
    for (let at = list.length - 1; at >= 0 && at >= list.length - comparedEvents; at--) {
      const earlier = list[at]
      if (earlier === undefined || !isSame(earlier.info, info)) continue
      earlier.times += times
      earlier.until = now
      return earlier
    }
    const recorded = { info, at: now, until: now, times, isKept: true }
    list.push(recorded)
    this.grow(events, eventBytes + textBytes(info))
    if (list.length > this.limits.events) {
      const oldest = list.shift()
      if (oldest !== undefined) {
        oldest.isKept = false
        this.grow(events, -eventBytes - textBytes(oldest.info))
      }
    }
    if (this.subjects.size > this.limits.clients || this.bytes.amount > this.limits.maxMemoryBytes) this.makeRoom()
    return recorded
  }

  private grow(events: Events, bytes: number): void {
    events.bytes += bytes
    events.chain.bytes.add(bytes)
  }

  private readonly newChain = (tenant: ShareOwner): Chain => ({
    count: this.counts.child(tenant),
    bytes: this.bytes.child(tenant),
    oldest: undefined,
    newest: undefined
  })

  private begin(subject: string): Events {
    const chain = getOrInsert(this.chains, tenantOfSession(subject), this.newChain)
    chain.count.add(1)
    const events = { subject, chain, list: [], bytes: 0, older: undefined, newer: undefined }
    this.subjects.set(subject, events)
    this.grow(events, subjectBytes + 2 * subject.length)
    this.append(events)
    return events
  }

  private append(events: Events): void {
    events.older = events.chain.newest
    if (events.chain.newest === undefined) events.chain.oldest = events
    else events.chain.newest.newer = events
    events.chain.newest = events
  }

  private unlink(events: Events): void {
    const { newer, older } = events
    if (older === undefined) events.chain.oldest = newer
    else older.newer = newer
    if (newer === undefined) events.chain.newest = older
    else newer.older = older
    events.older = events.newer = undefined
  }

  private makeRoom(): void {
    while (this.subjects.size > this.limits.clients || this.bytes.amount > this.limits.maxMemoryBytes) {
      const { owner } = (this.subjects.size > this.limits.clients ? this.counts : this.bytes).largest
      const oldest = this.chains.get(owner)?.oldest
      if (oldest === undefined) return
      this.unlink(oldest)
      this.subjects.delete(oldest.subject)
      this.grow(oldest, -oldest.bytes)
      oldest.chain.count.add(-1)
      if (oldest.chain.oldest === undefined) this.chains.delete(owner)
      for (const event of oldest.list) event.isKept = false
    }
  }
}

declare module "./Observers.ts" {
  interface ObservedEntry extends EventInfo {}
}

export class ClientEvents {
  private readonly observers: Observers
  private readonly clients: Subjects
  private readonly addresses: Subjects
  private readonly clock: () => number

  constructor(limits: HistoryLimits, clock: () => number, observers = new Observers()) {
    const { maxMemoryBytes } = limits
    this.observers = observers
    this.clients = new Subjects({ ...limits, maxMemoryBytes: maxMemoryBytes * (1 - addressShare) })
    this.addresses = new Subjects({ ...limits, maxMemoryBytes: maxMemoryBytes * addressShare })
    this.clock = clock
  }

  /** `times` is how often the event happened. Returns undefined if the settings keep no events. */
  record(sessionId: string, info: EventInfo, times = 1): RecordedEvent | undefined {
    const clientId = clientKeyOf(sessionId)
    this.observers.clientEvent?.(clientId, "", info)
    return isOfClient(sessionId) ? this.clients.add(clientId, info, this.clock(), times) : undefined
  }

  /** Records an event of a socket that may have sent no client id. Then `clientId` is "". */
  recordByAddress(clientId: string, address: string, info: EventInfo): void {
    if (clientId !== "") return void this.record(sessionIdOf(clientId), info)
    this.observers.clientEvent?.("", address, info)
    this.addresses.add(address, info, this.clock(), 1)
  }

  /** Records that the broker closed a socket before the client could send a CONNECT. */
  turnedAway(address: string, reason: string, by?: string, blame?: Blame): void {
    this.recordByAddress("", address, { event: "refused", reason, by, blame })
  }

  /**
   * Adds to the last event about dropped messages, or records a new one. The caller keeps this event between calls, so
   * a flood of dropped messages costs very little.
   */
  dropped(
    last: RecordedEvent | undefined,
    sessionId: string,
    topic: string,
    reason: string,
    by?: string
  ): RecordedEvent | undefined {
    const clientId = clientKeyOf(sessionId)
    this.observers.clientEvent?.(clientId, "", { event: "messages_dropped", topic, reason, by })
    if (!isOfClient(sessionId)) return undefined
    if (last?.isKept !== true || last.info.reason !== reason || last.info.by !== by) {
      return this.clients.add(clientId, { event: "messages_dropped", reason, by }, this.clock(), 1)
    }
    last.times++
    last.until = this.clock()
    return last
  }

  /** Records that the broker has acknowledged and dropped a message. A trace also gets those that a bridge brought. */
  droppedFrom(publisher: string, topic: string, reason: string): void {
    const info = { event: "messages_dropped", reason, isPublisher: true } as const
    this.observers.clientEvent?.(clientKeyOf(publisher), "", { ...info, topic })
    if (isOfClient(publisher)) this.clients.add(clientKeyOf(publisher), info, this.clock(), 1)
  }

  /** Takes a `clientKeyOf`. Returns the events in the order in which they first happened. */
  ofClient(clientId: string): ReadonlyArray<RecordedEvent> {
    return this.clients.get(clientId)
  }

  ofAddress(address: string): ReadonlyArray<RecordedEvent> {
    return this.addresses.get(address)
  }
}
