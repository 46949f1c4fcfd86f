// Decides for each message whether the client of a session may read it. Outgoing asks it in two cases. First, another
// client has resumed the session or the access rules have changed: then this class checks until no older message is
// left. Second, a subscription is wider than a file of Mosquitto lets the client read: then this class checks as long
// as the connection lasts. Other sessions have no authorizer. A message is delivered if the client may
// subscribe to exactly its topic, or if the access rules allow the whole filter of a matching subscription.
import type { Authorization } from "../../../access/rules/Authorization.ts"
import { Permissions } from "../../../access/rules/Permissions.ts"
import type { Subject } from "../../../access/rules/Rule.ts"
import { isOfClient } from "../../../config/sessionIds.ts"
import { operatorForbids } from "../../../metrics/generalAlerts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { matchesName } from "../../../mqtt/topicRelations.ts"
import type { Route } from "../../router/Route.ts"
import { aclFilter } from "../../router/Subscription.ts"
import { sessionLost } from "../alerts.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import { unmountedFilter } from "../mountpoint.ts"
import { countDrop } from "../outgoing/ZoneDrops.ts"
import { reportDrops } from "../reportDrops.ts"
import { isNotice } from "../streams/notices.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"

/** Number of topics whose result is remembered. */
const remembered = 1_024

/**
 * How many subscriptions are searched for one topic while all messages are checked. Without this limit, each new topic
 * would need a search through all subscriptions of the client. The limit counts only subscriptions that a source before
 * Mosquitto's file has allowed.
 */
const lookedThrough = 1_000

interface ReadingSession {
  readonly clientId: string
  /** Without those that were denied and removed. */
  readonly subscriptions: Subscriptions | null
}

export class ReadAuthorizer {
  private readonly connection: ClientConnection
  private readonly permissions: Permissions
  private readonly session: ReadingSession
  private readonly checksAll: boolean
  private readonly cache = new Map<string, boolean>()
  private authorization: Authorization
  private removed = true

  /**
   * `permissions` are those of the connection's client. `checksAll` says that a subscription is wider than the client
   * may read. Then this class checks as long as the connection lasts.
   */
  constructor(
    connection: ClientConnection,
    permissions: Permissions,
    session: ReadingSession,
    checksAll = permissions.checksMessages
  ) {
    this.connection = connection
    this.permissions = permissions
    this.session = session
    this.checksAll = checksAll
    this.authorization = connection.services.rules.authorization
  }

  /** False while there may be messages that have to be checked. */
  get settled(): boolean {
    return this.removed && !this.checksAll
  }

  /**
   * False until the router knows that denied subscriptions were removed. Messages that it still delivers are checked.
   */
  set settled(removed: boolean) {
    this.removed = removed
  }

  allows(message: Message, qos: number): boolean {
    return isNotice(message.topic) || (this.mayRead(message.topic, qos) && this.passesPlugins(message))
  }

  /**
   * Returns true if the client may not read the message. The message is counted, and another member of a shared group
   * gets it.
   */
  refuses(message: Message, qos: number, route: Route, mayPassOn = true): boolean {
    if (this.allows(message, qos)) return false
    const { topic } = message
    const { services, services: { counters, drops, groups, log, observers }, sessionId } = this.connection
    countDrop(drops, "denied")
    const isPassedOn = mayPassOn && groups.passOn(message, route.topicFilter)
    if (!isPassedOn) observers.note?.(this.session, message, route, "denied")
    if (this.checksAll) counters.deliveries_filtered_total++
    else if (!isPassedOn) {
      counters.deliveries_dropped_denied_total++
      if (deniedByFailure.has(this.connection) && !message.topicName.isSystem) {
        const reason = "the access rules had no result when the client resumed its session"
        reportDrops(services, { clientId: sessionId, connected: true }, { kind: sessionLost, qos, reason })
      }
      log.warning(
        "message not delivered: the client may not read it any more",
        { client_id: sessionId, topic },
        operatorForbids
      )
      log.history.record(sessionId, { event: "messages_dropped", reason: "the client may not read them any more" })
    }
    return true
  }

  private mayRead(topic: string, qos: number): boolean {
    const { authorization } = this.connection.services.rules
    if (this.authorization !== authorization) this.cache.clear()
    this.authorization = authorization
    const key = `${qos}${topic}`
    const known = this.cache.get(key)
    if (known !== undefined) return known
    const result = authorization.awaits
      ? this.isBrought(topic, qos) || this.isAllowed(topic, topic, qos)
      // The rules are asked first, because rules in memory are found by topic. A client may have a hundred thousand
      // subscriptions.
      : this.isAllowed(topic, topic, qos) || this.isBrought(topic, qos)
    if (this.cache.size >= remembered) this.cache.clear()
    this.cache.set(key, result)
    return result
  }

  /** Plugins check only filters. So a message from before this connection needs a subscription that has stayed. */
  private passesPlugins({ receivedAt, topic }: Message): boolean {
    const { connectedAt, services, sessionId } = this.connection
    if (services.clientHooks.subscribing === null || !isOfClient(sessionId)) return true
    if (this.removed && receivedAt > connectedAt) return true
    const key = `s${topic}`
    const result = this.cache.get(key) ?? this.isSubscribed(topic)
    this.cache.set(key, result)
    return result
  }

  private isSubscribed(topic: string): boolean {
    for (const { filter } of this.session.subscriptions?.values() ?? []) if (matchesName(filter, topic)) return true
    return false
  }

  private isBrought(topic: string, qos: number): boolean {
    let looked = 0
    for (const one of this.session.subscriptions?.values() ?? []) {
      if (this.checksAll && ++looked > lookedThrough) return false
      if (!matchesName(one.filter, topic)) continue
      if (!this.checksAll || this.isAllowed(aclFilter(one), topic, qos)) return true
    }
    return false
  }

  /** Returns true if the rules let this filter deliver the topic. */
  private isAllowed(filter: string, topic: string, qos: number): boolean {
    const own = unmountedFilter(this.connection.mountpoint, filter)
    if (own === undefined || own === "") return false
    return this.permissions.delivers(own, unmountedFilter(this.connection.mountpoint, topic) ?? "", qos)
  }
}

/** These clients have lost a subscription because a source of access rules has failed, and not by a rule. */
export const deniedByFailure = new WeakSet<ClientConnection>()

const permissionsByConnection = new WeakMap<ClientConnection, Permissions>()

/** Returns the permissions of the connection's client. All checks of its session share one object. */
export const awaitedPermissions = (connection: ClientConnection): Permissions => {
  const { services: { rules }, subject } = connection
  // The first read of `asking` creates the object, which most connections never need.
  if (rules.authorization.awaits) return connection.asking.permissions
  const known = permissionsByConnection.get(connection)
  const permissions = known?.subject === subject ? known : new Permissions(rules, subject, 0)
  permissionsByConnection.set(connection, permissions)
  return permissions
}

/** The client of a session as the access rules know it, with the mount point of its topics. */
export interface ClientIdentity {
  readonly subject: Subject
  readonly mountpoint: string
}

/** Returns true if the access rules cannot distinguish the two clients. */
export const isSameClient = (a: ClientIdentity, b: ClientIdentity): boolean =>
  a.mountpoint === b.mountpoint && a.subject.clientId === b.subject.clientId &&
  a.subject.userName === b.subject.userName && a.subject.address === b.subject.address &&
  a.subject.listener === b.subject.listener && a.subject.certificateName === b.subject.certificateName &&
  a.subject.superuser === b.subject.superuser && a.subject.rules === b.subject.rules &&
  a.subject.claims === b.subject.claims && a.subject.by === b.subject.by && a.subject.source === b.subject.source
