// Asks the access rules for one connection. Some results have to be fetched, for example from an HTTP service. This
// class has the Permissions and the packet that waits for them. A Connection or a SessionClient owns it.
// Invariants: only one packet waits, and the connection reads nothing while it waits, so packets stay in order. The
// packet is handled in a turn of the connection, and never after the connection has ended.
import { accessDenied } from "../../access/alerts.ts"
import { awaited } from "../../access/rules/AskedRules.ts"
import { LongCheck } from "../../access/rules/LongCheck.ts"
import { Permissions } from "../../access/rules/Permissions.ts"
import { afterRewrite, type Decision } from "../../access/rules/Rule.ts"
import type { Subscribe, SubscriptionRequest } from "../../mqtt/Packet.ts"
import type { ClientConnection } from "../session/ClientConnection.ts"
import { mountSubscribe } from "../session/mountpoint.ts"

type Asker = Pick<ClientConnection, "asking" | "mountpoint" | "services" | "sessionId" | "subject" | "wake">

/**
 * Waits for a result that does not come from the access rules, and calls `done` later. Returns a function that cancels
 * the wait, or undefined if no such result is missing.
 */
export type OtherResult = (done: () => void) => (() => void) | undefined

export class RuleAsking {
  readonly permissions: Permissions
  private readonly asker: Asker
  private next: (() => void) | null = null
  private stop: (() => void) | null = null
  private responded = false

  constructor(asker: Asker) {
    this.asker = asker
    this.permissions = permissionsOf(asker)
  }

  /**
   * Calls `next` in a later turn of the connection, when the results are there. `next` asks the rules again, and may
   * wait again. If there is nothing to fetch, the next turn calls it.
   */
  wait(next: () => void, other?: OtherResult): void {
    this.next = next
    this.responded = false
    const done = (): void => {
      this.responded = true
      this.asker.wake()
    }
    this.stop = other?.(done) ?? this.fetch(done)
  }

  private fetch(done: () => void): () => void {
    if (this.permissions.wanting) this.asker.services.counters.rule_answers_awaited_total++
    return this.permissions.fetch(done)
  }

  /** The connection calls it in each of its turns. */
  resume(): void {
    const { responded, next } = this
    if (next === null || !responded) return
    this.next = null
    this.stop = null
    next()
    if (this.next === null) this.permissions.settle()
  }

  close(): void {
    this.next = null
    this.stop?.()
    this.stop = null
  }
}

// --- SUBSCRIBE -------------------------------------------------------------------------------------------------------
// Makes the permissions of a connection, and asks them about the filters of a SUBSCRIBE. The access rules see topics as
// the client writes them, without the mount point, as in the original.
// A denied filter is marked and gets 0x87 (3.1.1: 0x80). The other filters are not changed.

const permissionsOf = ({ services: { rules, settings }, subject }: Asker): Permissions =>
  new Permissions(rules, subject, settings.authorization.cacheSize)

/** A SUBSCRIBE may have a hundred thousand filters. */
const checks = new LongCheck<Subscribe, SubscriptionRequest, Decision>()

/**
 * Returns the packet with complete topics, and marks the filters that the rules deny. Undefined: call it again with the
 * same packet, after `RuleAsking.wait`. `known` has the permissions if the rules were asked before.
 */
export const permitted = (
  packet: Subscribe,
  asker: Asker,
  known: { readonly permissions: Permissions } | null
): Subscribe | undefined => {
  const { mountpoint, services: { rules: { authorization }, settings }, subject } = asker
  const permissions = authorization.awaits ? asker.asking.permissions : known?.permissions ?? permissionsOf(asker)
  const decisions = checks.resume(
    packet,
    authorization,
    () => packet.subscriptions,
    (one) => decisionOn(one, permissions)
  )
  // All filters are checked first, so that their results are fetched together.
  if (decisions === undefined || decisions.includes(awaited)) return undefined
  const asked = subject.isBridge === true ? { ...packet, subscriptions: packet.subscriptions.map(ofBridge) } : packet
  const isPlain = decisions.every(isPlainlyAllowed)
  return mountSubscribe(settings, mountpoint, isPlain ? asked : marked(asked, decisions, asker))
}

const isPlainlyAllowed = ({ allowed, filtered }: Decision): boolean => allowed && filtered !== true

/** Marks the filters that are denied, and the packet if the messages of a filter have to be checked. */
const marked = (packet: Subscribe, decisions: ReadonlyArray<Decision>, asker: Asker): Subscribe => {
  const { services: { counters, log }, subject } = asker
  const subscriptions = packet.subscriptions.map((request, index) => {
    const decision = decisions[index]
    if (decision?.allowed === true) return request
    const topic = request.replaced ?? request.topicFilter
    counters.subscriptions_denied_total++
    log.warning("subscription denied", {
      client_id: asker.sessionId,
      user_name: subject.userName,
      topic_filter: topic,
      by: decision?.by
    }, accessDenied)
    log.history.record(asker.sessionId, { event: "subscription_denied", topic, by: decision?.by })
    return { ...request, denied: true } as const
  })
  const isFiltered = decisions.some(({ filtered }) => filtered)
  return isFiltered ? { ...packet, subscriptions, filtered: true } : { ...packet, subscriptions }
}

/**
 * A message does not go back to the bridge that brought it, and RETAIN stays as it was published. MQTT 5 has options
 * for that. Bridges with MQTT 3 ask for it with bit 7 of the protocol level, as Mosquitto does.
 */
const ofBridge = (request: SubscriptionRequest): SubscriptionRequest => ({
  ...request,
  noLocal: true,
  retainAsPublished: true
})

/** The filter is refused for another reason, which has its own line in the log. */
const notAsked: Decision = { allowed: true, file: undefined, line: 0, by: "no access rule" }

export const decisionOn = (request: SubscriptionRequest, permissions: Permissions): Decision => {
  const { denied, qos, replaced, streamError, topicFilter } = request
  if (denied === true || streamError !== undefined) return notAsked
  if (replaced === undefined) return permissions.subscribe(topicFilter, qos)
  // A rewrite gives no right, so both filters have to be allowed.
  const before = permissions.subscribe(replaced, qos)
  if (!before.allowed) return before
  const after = permissions.subscribe(topicFilter, qos)
  return after.allowed || after === awaited ? after : afterRewrite(after, topicFilter)
}
