// Decides for each message whether the client of a session may read it. A session has an authorizer while one of its
// subscriptions is denied, or is wider than a file of Mosquitto lets the client read, and while messages from before a
// change of its client or its rights are left. Each check of the session makes a new one (applyRules.ts).
//
//   a message that the client may not read
//   was published before the denial           waits (outgoing/WithheldMessages.ts)
//   is published during the denial            is counted, and not queued
//   comes while its rights are not known      waits for the next check, which decides between the two
//
// Invariant: an authorizer asks no service, and gives the same result for a topic as long as its rules are in force.
// So no message overtakes a withheld one of its topic.
import type { InForce } from "../../../access/rules/Authorization.ts"
import { KnownPermissions } from "../../../access/rules/Permissions.ts"
import type { Decision } from "../../../access/rules/Rule.ts"
import { isOfClient } from "../../../config/sessionIds.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { QoS } from "../../../mqtt/Packet.ts"
import { parseSharedFilter } from "../../../mqtt/Topic.ts"
import { matchesName } from "../../../mqtt/topicRelations.ts"
import type { Route } from "../../router/Route.ts"
import { aclFilter } from "../../router/Subscription.ts"
import { unmountedFilter } from "../mountpoint.ts"
import type { DropLog } from "../outgoing/DropLog.ts"
import type { Addressed, WithheldMessages } from "../outgoing/WithheldMessages.ts"
import type { SessionServices } from "../SessionServices.ts"
import { isNotice } from "../streams/notices.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"
import type { ClientIdentity, Denial } from "./denials.ts"

/** Number of topics whose result is remembered. */
const remembered = 1_024

/**
 * How many subscriptions are searched for one topic while all messages are checked. Without this limit, each new topic
 * would need a search through all subscriptions of the client. The limit counts only subscriptions that a source before
 * Mosquitto's file has allowed.
 */
const lookedThrough = 1_000

/** The messages of further ended subscriptions wait for a later check. */
const endedAtMost = 10_000

/** Operators deny a few topics to all who subscribe to "#". So such a denial raises an alert only while it is new. */
const partialAlertMillis = 86_400_000

const withholdingMillis = 7 * 86_400_000

interface ReadingSession {
  readonly clientId: string
  readonly services: SessionServices
  readonly subscriptions: Subscriptions | null
  readonly lazyOutgoing: { readonly drops: Pick<DropLog, "alertOfDenial" | "denied"> } | null
}

/** A subscription that has ended while its messages wait. A service or a plugin decides only about whole filters. */
export interface EndedSubscription {
  readonly topicFilter: string
  readonly filter: string
  readonly qos: QoS
}

/** The result of a check of the session. */
export interface Rights {
  readonly client: ClientIdentity
  /** By topic filter. */
  readonly denials: Map<string, Denial>
  /** True if a subscription is wider than the client may read, so that all its messages are checked. */
  readonly checksAll: boolean
  /** True if a source has given no result. */
  readonly isUndecided?: boolean
  /** The filters of the ended subscriptions that the client may read. */
  readonly allowedEnded?: ReadonlySet<string>
  /** Called when `ended` has a new entry. */
  readonly onEnded?: () => void
}

/** The first topic that a wide subscription has delivered until the file of Mosquitto changed, and when it was missed. */
interface LostTopic extends Addressed, Pick<Denial, "since"> {}

export class ReadAuthorizer {
  readonly rights: Rights
  /** When it was made, by the broker's clock. */
  readonly madeAt: number
  /** Outgoing owns this field. */
  withheld: WithheldMessages | null = null
  /** By the topic filter of their routes. */
  readonly ended: Map<string, EndedSubscription>
  private lost: LostTopic | null = null
  private readonly session: ReadingSession
  private readonly inForce: InForce
  private readonly serial: number
  private readonly permissions: KnownPermissions
  /** The rules under which the client has got its wide subscriptions, and since when they are checked. */
  private readonly first: { readonly permissions: KnownPermissions; readonly at: number }
  private readonly cache = new Map<string, boolean>()
  /** The messages that have come while the rights of the client were not known. */
  private early: WeakSet<Message> | null = null

  /** `former` is the last authorizer of the same user. With `isOutdated`, the rights are from former access rules. */
  constructor(
    session: ReadingSession,
    rights: Rights,
    former: ReadAuthorizer | null,
    { at = session.services.scheduler.now, isOutdated = false } = {}
  ) {
    const { hasOnlyNames, subject } = rights.client
    const inForce = session.services.rules
    this.session = session
    this.rights = rights
    this.madeAt = at
    this.inForce = inForce
    this.serial = isOutdated ? 0 : inForce.authorization.serial
    const { authorization, fence } = inForce
    const permissions = this.permissions = new KnownPermissions(
      { authorization, ...fence && { fence } },
      subject,
      hasOnlyNames
    )
    this.first = former?.rights.checksAll === true ? former.first : { permissions, at }
    this.ended = former?.ended ?? new Map()
    const lost = former?.lost ?? null
    if (lost !== null && rights.checksAll && !this.allows(lost.message, lost.route)) this.lost = lost
  }

  /** False if only older messages have to be checked. */
  get isNeeded(): boolean {
    return this.rights.checksAll || this.rights.denials.size > 0
  }

  /** True from a change of the access rules until the session is checked. */
  get isOutdated(): boolean {
    return this.serial !== this.inForce.authorization.serial
  }

  get hasEarly(): boolean {
    return this.early !== null
  }

  allows({ qos: published, topic }: Addressed["message"], route: Addressed["route"]): boolean {
    const { allowedEnded, checksAll, denials } = this.rights
    const { topicFilter } = route
    const verdict = denials.get(topicFilter)?.verdict
    const isSubscribed = this.session.subscriptions?.get(topicFilter) !== undefined
    const isGranted = isSubscribed ? verdict === undefined : allowedEnded?.has(topicFilter) === true
    if ((isGranted && !checksAll) || isNotice(topic)) return true
    if (this.isOutdated) return false
    const qos = Math.min(published, route.qos)
    const key = `${qos}${topicFilter}\0${topic}`
    let result = this.cache.get(key)
    if (result !== undefined) return result
    const goesByTopic = verdict === undefined
      // Plugins check only filters.
      ? isGranted || !this.hasPlugins
      : verdict._tag === "Overlaps" || verdict._tag === "Uncovered"
    const grant = verdict?._tag === "Overlaps" ? verdict.grant : undefined
    // The rules are asked first, because they are found by topic. A client may have a hundred thousand subscriptions.
    result = (goesByTopic && this.delivers(topic, topic, qos, grant)) || this.isBrought(topic, qos)
    if (this.cache.size >= remembered) this.cache.clear()
    this.cache.set(key, result)
    return result
  }

  /** The subscriptions of the session have changed. */
  forget(): void {
    this.cache.clear()
  }

  /** True if a replay of retained messages or a stream waits as a whole. Otherwise it skips the denied topics. */
  pauses({ topicFilter }: Addressed["route"]): boolean {
    const { checksAll, denials } = this.rights
    const verdict = denials.get(topicFilter)?.verdict
    if (verdict === undefined) return checksAll && this.isUnsure(undefined)
    return verdict._tag !== "Overlaps" || this.isOutdated
  }

  // --- messages that it does not allow -----------------------------------------------------------------------------

  /** For a message that arrives. Returns false if the session has to queue it. */
  turnsAway(message: Message, route: Route): boolean {
    if (this.session.services.groups.passOn(message, route.topicFilter)) return true
    const denial = this.rights.denials.get(route.topicFilter)
    if (this.isUnsure(denial)) {
      if (message.receivedAt > (denial?.since ?? this.first.at)) (this.early ??= new WeakSet()).add(message)
      return false
    }
    if (message.receivedAt <= (denial?.since ?? this.first.at) && !this.isFenced(message, denial)) return false
    this.countDenied(message, route)
    return true
  }

  /** Decides about a queued message that `former` could not decide about. Returns true if it leaves the queue. */
  turnsAwayEarly(former: ReadAuthorizer, message: Message, route: Route): boolean {
    return former.early?.has(message) === true && !this.allows(message, route) && this.turnsAway(message, route)
  }

  /** True if a message in the queue of a shared group waits for this member. */
  awaits(message: Message, { topicFilter }: Route): boolean {
    const denial = this.rights.denials.get(topicFilter)
    return this.isUnsure(denial) || (message.receivedAt <= this.madeAt && !this.isFenced(message, denial))
  }

  /** True if the waiting messages of this route are given up, because its denial has lasted too long. */
  isOverdue({ topicFilter }: Addressed["route"]): boolean {
    const denial = this.rights.denials.get(topicFilter)
    const since = denial?.since ?? this.first.at
    return !this.isUnsure(denial) && this.session.services.scheduler.now - since >= withholdingMillis
  }

  /** The client does not get this message. */
  countDenied(message: Message, route: Route): void {
    const { session } = this
    if (this.noteMissed(message, route)) return session.lazyOutgoing?.drops.denied(message, route)
    session.services.counters.deliveries_filtered_total++
    session.services.observers.note?.(session, message, route, "denied")
  }

  /** Returns false if the client has subscribed knowing that it gets only some topics, and never had this one. */
  noteMissed(message: Message, route: Route): boolean {
    const { topic, topicName } = message
    const qos = Math.min(message.qos, route.qos)
    const { client: { mountpoint }, denials } = this.rights
    const { first, session: { lazyOutgoing, services: { scheduler: { now } } } } = this
    const own = unmountedFilter(mountpoint, topic) ?? ""
    const denial = denials.get(route.topicFilter)
    if (
      denial === undefined && (first.permissions === this.permissions || !first.permissions.delivers(own, own, qos))
    ) {
      return false
    }
    if (denial !== undefined && !topicName.isSystem) denial.dropped++
    const { since } = denial ?? (this.lost ??= { message: { qos, topic }, route, since: now })
    const isPartial = denial === undefined || denial.verdict._tag === "Overlaps"
    if (!isPartial || now - since < partialAlertMillis) {
      lazyOutgoing?.drops.alertOfDenial(message, qos, denial?.verdict.by ?? "a change of the access rules")
    }
    return true
  }

  /** The message waits. If its subscription has ended, the next check asks about that filter. */
  noteWaiting({ topic }: Message, { qos, topicFilter }: Route): void {
    const { ended, session: { subscriptions } } = this
    if (!this.inForce.authorization.awaits && !this.hasPlugins) return
    if (ended.size >= endedAtMost || ended.has(topicFilter) || subscriptions?.get(topicFilter) !== undefined) return
    // The filter of a stream has a prefix that the access rules do not know.
    const filter = parseSharedFilter(topicFilter)?.filter ?? topicFilter
    const asked = matchesName(filter, topic) ? filter : topic
    ended.set(topicFilter, { topicFilter: asked, filter: asked, qos })
    this.rights.onEnded?.()
  }

  /** A denial stays in force while its source does not respond. */
  private isUnsure(denial: Denial | undefined): boolean {
    if (this.isOutdated) return true
    return denial === undefined ? this.rights.isUndecided === true : denial.verdict._tag === "Unchecked"
  }

  /** A wide subscription never keeps the messages of tenants for a client outside of the fence. */
  private isFenced({ topic }: Message, denial: Denial | undefined): boolean {
    return denial === undefined && this.permissions.isFenced(topic)
  }

  // --- the rules ---------------------------------------------------------------------------------------------------

  private get hasPlugins(): boolean {
    const { clientId, services } = this.session
    return services.clientHooks.subscribing !== null && isOfClient(clientId)
  }

  /** True if a subscription that is not denied delivers the topic. */
  private isBrought(topic: string, qos: number): boolean {
    const { checksAll, denials } = this.rights
    let looked = 0
    for (const one of this.session.subscriptions?.values() ?? []) {
      if (checksAll && ++looked > lookedThrough) return false
      if (denials.has(one.topicFilter) || !matchesName(one.filter, topic)) continue
      if (!checksAll || this.delivers(aclFilter(one), topic, qos)) return true
    }
    return false
  }

  /** Returns true if the rules let this filter deliver the topic. */
  private delivers(filter: string, topic: string, qos: number, grant?: Decision): boolean {
    const { mountpoint } = this.rights.client
    const own = unmountedFilter(mountpoint, filter)
    if (own === undefined || own === "") return false
    return this.permissions.delivers(own, unmountedFilter(mountpoint, topic) ?? "", qos, grant)
  }
}
