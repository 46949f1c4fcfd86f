// Opens the event streams of the HTTP API. A stream has a subscription with QoS 0 in the router, with the rights of its
// principal and the limits of the principal's zone. Access rules and plugins check its filters like those of a
// SUBSCRIBE.
// After each change of the access rules, the stream checks them again before it sends another message.
import { setImmediate } from "node:timers"
import { awaited } from "../../access/rules/AskedRules.ts"
import { Permissions } from "../../access/rules/Permissions.ts"
import { type Decision, unmountedTopic } from "../../access/rules/Rule.ts"
import { sumOf } from "../../base/std/collections.ts"
import { admitsPrincipal, shareOf } from "../../broker/http/principalLimits.ts"
import { withoutHidden } from "../../broker/router/hiddenTopics.ts"
import type { Subscription } from "../../broker/router/Subscription.ts"
import { type Mount, mountedFilter, unmountedResponseTopic, unmountedSize } from "../../broker/session/mountpoint.ts"
import type { SessionUsage } from "../../broker/session/SessionTallies.ts"
import { validateSubscription } from "../../broker/session/subscriptions/subscriptionRequests.ts"
import { subscriptionCost } from "../../broker/session/subscriptions/Subscriptions.ts"
import { callerIsTold, harmlessLimit } from "../../metrics/generalAlerts.ts"
import { quotaAlertOr } from "../../metrics/ledger/limitAlertOf.ts"
import { ownerOf, shownOwner } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { PublishProperties } from "../../mqtt/Packet.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import { matches, parseSharedFilter } from "../../mqtt/Topic.ts"
import type { Principal } from "../Principal.ts"
import type { Parts } from "../server/NodeParts.ts"
import { MessageStream } from "./MessageStream.ts"
import { sessionIdOfPrincipal } from "./PrincipalPermissions.ts"
import { type MessageError, mountOf, settingsFor } from "./publishMessages.ts"

export type EventStreamParts = Parts<
  | "builtIn"
  | "clientHooks"
  | "counters"
  | "currentSettings"
  | "eventStreams"
  | "groups"
  | "ledger"
  | "listeners"
  | "log"
  | "memory"
  | "retainer"
  | "router"
  | "rules"
  | "scheduler"
  | "tallies"
  | "wheel"
>

interface MessageEntry {
  readonly _tag: "Message"
  readonly topic: string
  readonly payload: Uint8Array
  readonly qos: 0 | 1 | 2
  /** True for a retained message, which is older than the stream. */
  readonly retain: boolean
  /** The time at which the broker received the message, in ms since 1970. */
  readonly time: number
  readonly properties: PublishProperties | null
}

export type StreamEntry =
  | MessageEntry
  /** The reader was too slow, and this many messages are missing here. */
  | { readonly _tag: "Dropped"; readonly count: number }
  | { readonly _tag: "End"; readonly reason: string }

/** A part of a stream has at most this many entries, and about this many bytes. */
const entriesAtOnce = 256
const bytesAtOnce = 65_536

const refused = (reasonCode: number, message: string): { readonly error: MessageError } => ({
  error: { reasonCode, message }
})

interface Granted {
  readonly subscriptions: ReadonlyArray<Subscription>
  readonly decisions: ReadonlyArray<Decision>
}

/** A subscription stays if a service does not respond. */
const isDenial = ({ allowed, sourceFailed }: Decision): boolean => !allowed && sourceFailed !== true

/** With `retained`, the retained messages come first. */
export const openStream = async (
  node: EventStreamParts & Parts<"counters" | "log" | "requestLimits">,
  request: { readonly filters: ReadonlyArray<string>; readonly retained: boolean },
  principal: Principal
): Promise<StreamReader | { readonly error: MessageError }> => {
  const { counters, log } = node
  const open = node.requestLimits.openStreams
  const { maxStreams } = node.builtIn.settings().http
  const share = shareOf(principal)
  if (!admitsPrincipal(open, share, maxStreams)) {
    counters.event_streams_refused_total++
    const fields = { caller: principal.name, limit: "http.max_streams", maxStreams }
    log.about(principal.name, "warning", "event stream refused: too many", fields, harmlessLimit)
    const count = principal.tenant === undefined ? open.total : "many"
    const message = `there are ${count} streams already, and ${principal.name} has no further share (http.max_streams)`
    return refused(ReasonCode.ServerBusy, message)
  }
  open.add(share.name, 1)
  const reader = new StreamReader(node, principal, request.filters, () => open.add(share.name, -1))
  const error = await reader.subscribe(request.retained).catch((defect: unknown) => {
    reader.close()
    throw defect
  })
  if (error === undefined) counters.event_streams_opened_total++
  else reader.close()
  return error ?? reader
}

/** A subscription whose messages wait until the reader takes them. */
export class StreamReader {
  private readonly node: EventStreamParts
  private readonly principal: Principal
  private readonly mount: Mount
  private readonly filters: ReadonlyArray<string>
  private readonly permissions: Permissions
  private readonly usage: SessionUsage
  private stream: MessageStream | undefined
  private checkedRules: object | undefined
  private onClosed: (() => void) | undefined

  constructor(node: EventStreamParts, principal: Principal, filters: ReadonlyArray<string>, onClosed: () => void) {
    this.onClosed = onClosed
    this.node = node
    this.principal = principal
    this.filters = filters
    this.mount = mountOf(node, principal)
    const subscriptions = sumOf(filters, (filter) => subscriptionCost(this.mount.mountpoint + filter))
    this.usage = { owner: ownerOf(principal.subject), connections: 0, sessions: 0, subscriptions }
    const { currentSettings: settings, rules } = node
    this.permissions = new Permissions(rules, principal.subject, settings.authorization.cacheSize)
  }

  /** Checks the filters, and charges them to the owner until `close`. */
  async authorize(): Promise<{ readonly error: MessageError } | Granted> {
    const { node, mount: { mountpoint }, principal: { subject }, filters } = this
    const sessionId = sessionIdOfPrincipal(this.principal)
    const { counters, log } = node
    const settings = settingsFor(node, this.principal)
    const { maxSubscriptions } = settings.session
    if (filters.length > maxSubscriptions) {
      return refused(ReasonCode.TopicFilterInvalid, `more than ${maxSubscriptions} filters (session.max_subscriptions)`)
    }
    const { owner, subscriptions: cost } = this.usage
    const limit = node.tallies.subscriptionLimit(owner, cost)
    if (limit !== undefined) {
      counters.quota_exceeded_total++
      log.about(
        "event streams",
        "warning",
        "event stream refused: too many subscriptions",
        { limit, owner: shownOwner(owner) },
        quotaAlertOr(harmlessLimit, owner, limit)
      )
      return refused(ReasonCode.QuotaExceeded, `the broker has too many subscriptions (${limit})`)
    }
    node.tallies.reserve(this.usage)
    const decisions = await this.decisions()
    const subscriptions: Array<Subscription> = []
    for (const [index, filter] of filters.entries()) {
      const decision = decisions[index]
      const denied = decision?.allowed === true ? {} : { denied: true } as const
      const topicFilter = mountedFilter(settings, mountpoint, filter)
      const granted = validateSubscription(
        settings,
        { topicFilter, qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 0, ...denied },
        0
      )
      if (typeof granted !== "number") {
        subscriptions.push(granted)
        continue
      }
      if (granted === ReasonCode.NotAuthorized) {
        counters.subscriptions_denied_total++
        log.warning(
          "subscription denied",
          { client_id: sessionId, user_name: subject.userName, topic_filter: filter, by: decision?.by },
          callerIsTold
        )
      }
      return refused(granted, `${reasonName(granted)}: ${filter.slice(0, 200)}`)
    }
    const [[unwanted], isUndecided] = await this.refusedByPlugins(subscriptions)
    if (isUndecided) return refused(ReasonCode.ServerBusy, "a plugin that checks subscriptions has no result")
    if (unwanted !== undefined) {
      const filter = filters[unwanted] ?? ""
      return refused(ReasonCode.NotAuthorized, `${reasonName(ReasonCode.NotAuthorized)}: ${filter.slice(0, 200)}`)
    }
    return { subscriptions, decisions }
  }

  /** For a message that another subscriber has taken for the principal. Returns undefined if it may not read it now. */
  async admit(message: Message): Promise<MessageEntry | undefined> {
    const decisions = await this.decisions()
    const isAllowed = !decisions.some(isDenial) && this.authorizerOf(decisions)?.(message.topic) !== false
    return isAllowed ? this.handOut(message, false) : undefined
  }

  /** Returns the error if the principal may not subscribe. */
  async subscribe(withRetained: boolean): Promise<{ readonly error: MessageError } | undefined> {
    const granted = await this.authorize()
    if ("error" in granted) return granted
    const { decisions, subscriptions } = granted
    const { node, principal: { subject }, usage: { owner } } = this
    const { counters, log, retainer, router, scheduler } = node
    const sessionId = sessionIdOfPrincipal(this.principal)
    const stream = new MessageStream({
      clientId: sessionId,
      subscriptions,
      groups: node.groups,
      window: entriesAtOnce,
      maxBytes: () => node.builtIn.settings().http.streamBuffer,
      now: () => scheduler.now,
      account: { ledger: node.ledger, memory: node.memory, owner: ownerOf(subject) },
      onDropped: (limit) => {
        counters.event_streams_messages_dropped_total++
        if (limit === "http.stream_buffer") return
        if (limit !== "queue.max_memory") counters.quota_exceeded_total++
        const fields = { limit, owner: shownOwner(owner) }
        log.about(
          this.principal.name,
          "warning",
          "event stream is too slow: message dropped",
          fields,
          quotaAlertOr(harmlessLimit, owner, limit)
        )
      }
    })
    stream.mayRead = this.authorizerOf(decisions)
    router.others.set(stream, subscriptions)
    this.stream = stream
    const isSubscribed = await new Promise<boolean>((resolve) => {
      const isTaken = router.subscribe(stream, subscriptions, (existed) => {
        for (const { filter, group } of withRetained ? subscriptions : []) {
          if (group === undefined) stream.addRetained(withoutHidden(sessionId, filter, retainer.cursor(filter)))
        }
        resolve(existed !== undefined)
      })
      if (!isTaken) resolve(false)
    })
    if (!isSubscribed) {
      this.close()
      return refused(ReasonCode.ServerBusy, "the router is too busy (router.mailbox_capacity)")
    }
    node.eventStreams.add(stream)
    return undefined
  }

  /** Waits at most this long for the next entries. Returns an empty list after a time-out. */
  async read(millis: number): Promise<ReadonlyArray<StreamEntry>> {
    const { stream } = this
    if (stream === undefined) return []
    await this.check(stream)
    const entries: Array<StreamEntry> = []
    let bytes = 0
    let hasWaited = false
    while (entries.length < entriesAtOnce && bytes < bytesAtOnce) {
      const next = stream.take()
      if (next?._tag === "Message") {
        bytes += next.message.end - next.message.start
        entries.push(this.handOut(next.message, next.isRetained))
        continue
      }
      if (next?._tag === "Dropped" || next?._tag === "End") {
        entries.push(next)
        if (next._tag === "End") break
        continue
      }
      if (entries.length > 0) break
      if (next?._tag === "Pause") {
        await new Promise((resolve) => setImmediate(resolve))
        continue
      }
      if (hasWaited) break
      hasWaited = true
      await this.arrival(stream, millis)
      await this.check(stream)
    }
    return entries
  }

  close(): void {
    this.onClosed?.()
    this.onClosed = undefined
    this.node.tallies.release(this.usage)
    const { stream } = this
    if (stream === undefined) return
    this.stream = undefined
    stream.endNow("closed")
    this.node.eventStreams.delete(stream)
    const { router } = this.node
    router.others.delete(stream)
    router.removeSubscriber(stream, stream.subscriptions.map(({ topicFilter }) => topicFilter))
  }

  private arrival(stream: MessageStream, millis: number): Promise<void> {
    const { scheduler, wheel } = this.node
    return new Promise((resolve) => {
      const timer = wheel.schedule(scheduler.refresh() + millis, { onTimer: resolve })
      stream.whenArrived(() => {
        wheel.cancel(timer)
        resolve()
      })
    })
  }

  /** Returns the positions of the subscriptions that `onSubscribe` of a plugin refuses. */
  private refusedByPlugins(
    subscriptions: ReadonlyArray<Subscription>
  ): Promise<readonly [ReadonlySet<number>, isUndecided: boolean]> {
    const { subscribing } = this.node.clientHooks
    return new Promise((resolve) =>
      subscribing === null
        ? resolve([new Set(), false])
        : subscribing(this.principal.subject, subscriptions, (...result) => resolve(result))
    )
  }

  /** Ends the stream if the principal may no longer read it. */
  private async check(stream: MessageStream): Promise<void> {
    if (this.checkedRules === this.node.rules.authorization) return
    const decisions = await this.decisions()
    const denied = decisions.findIndex(isDenial)
    if (denied >= 0) return stream.endNow(`not allowed any more to read ${this.filters[denied]}`)
    stream.mayRead = this.authorizerOf(decisions)
  }

  /** Asks the rules about all filters. If a response has to come from a service, it waits and asks again. */
  private async decisions(): Promise<ReadonlyArray<Decision>> {
    const { counters, rules } = this.node
    for (;;) {
      this.checkedRules = rules.authorization
      const decisions = this.filters.map((filter) => this.permissions.subscribe(filter, 0))
      if (!decisions.includes(awaited)) {
        this.permissions.settle()
        return decisions
      }
      counters.rule_answers_awaited_total++
      await new Promise<void>((resolve) => this.permissions.fetch(resolve))
    }
  }

  /** Mosquitto's acl_file allows filters that are wider than what the client may read. Then each message is checked. */
  private authorizerOf(decisions: ReadonlyArray<Decision>): ((topic: string) => boolean) | null {
    if (!decisions.some(({ filtered }) => filtered)) return null
    return (topic) => {
      const own = unmountedTopic(this.mount.mountpoint, topic)
      const { filters, permissions } = this
      return permissions.delivers(own, own, 0) ||
        filters.some((one) => matches(parseSharedFilter(one)?.filter ?? one, own) && permissions.delivers(one, own, 0))
    }
  }

  /** Counts the message as traffic of the tenant, and removes the mount point. */
  private handOut(message: Message, isRetained: boolean): MessageEntry {
    const { tenant } = this.principal.subject
    if (tenant !== undefined) {
      const size = unmountedSize(this.mount.mountpoint, message)
      this.node.ledger.traffic.sent(tenant, message.payloadLength, size)
    }
    const { clock, now } = this.node.scheduler
    const { expiresAt, payload, properties: inBroker, qos, receivedAt, topic } = message
    const properties = inBroker?.responseTopic === undefined
      ? inBroker
      : { ...inBroker, responseTopic: unmountedResponseTopic(this.mount, inBroker.responseTopic) }
    return {
      _tag: "Message",
      topic: unmountedTopic(this.mount.mountpoint, topic),
      payload,
      qos,
      retain: isRetained,
      time: Math.round(clock.toSystemTime(receivedAt)),
      properties: properties === null || expiresAt === 0
        ? properties
        : { ...properties, messageExpiryInterval: Math.max(0, Math.ceil((expiresAt - now) / 1000)) }
    }
  }
}
