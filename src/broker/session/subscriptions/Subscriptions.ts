// The subscriptions of one session by topic filter, as the client wrote it. Most sessions have a handful. They are kept
// in a short array, which takes a fifth of a Map's memory. Invariant: a topic filter is in here at most once.
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import { parseSharedFilter } from "../../../mqtt/Topic.ts"
import type { SubscriptionRow } from "../../../store/Engine.ts"
import type { Subscription } from "../../router/Subscription.ts"
import type { OwedStates } from "../outgoing/OwedStates.ts"
import { readBookmark, writeBookmark } from "../streams/streamRequests.ts"

/** Up to this number, subscriptions are searched one by one. */
const few = 8

const none: ReadonlyArray<Subscription> = []
const noStreams: ReadonlyMap<string, Subscription> = new Map()

/** The session. */
export interface SubscriptionHolder {
  readonly owner: Owner
  /** A negative cost releases. */
  chargeSubscriptions(cost: number): void
  /** The subscriptions that read streams have changed. */
  chargeReaders(): void
}

export class Subscriptions {
  readonly holder: SubscriptionHolder
  /** The sum of `subscriptionCost`. */
  cost = 0
  /** The retained values that the client may lack. A number stands for `since` alone. Only life/lastValues.ts sets it. */
  owed: OwedStates | number = Infinity
  private list = none
  private map: Map<string, Subscription> | null = null
  private streams: Map<string, Subscription> | null = null

  constructor(holder: SubscriptionHolder) {
    this.holder = holder
  }

  get size(): number {
    return this.map === null ? this.list.length : this.map.size
  }

  get(topicFilter: string): Subscription | undefined {
    if (this.map !== null) return this.map.get(topicFilter)
    for (const subscription of this.list) if (subscription.topicFilter === topicFilter) return subscription
    return undefined
  }

  /** The client may lack the retained messages of a subscription up to this QoS. */
  owedQosOf(topicFilter: string): number | undefined {
    return typeof this.owed === "number" ? undefined : this.owed.replays?.get(topicFilter)
  }

  /** Replaces the subscription with the same topic filter. */
  set(subscription: Subscription): void {
    this.replace(this.get(subscription.topicFilter), subscription)
  }

  /** Like `set`, for a caller that has just got `before` for the same topic filter. */
  replace(before: Subscription | undefined, subscription: Subscription): void {
    const { topicFilter } = subscription
    if (before === undefined) this.charge(subscriptionCost(topicFilter))
    if (subscription.stream === undefined) this.streams?.delete(topicFilter)
    else (this.streams ??= new Map()).set(topicFilter, subscription)
    if (subscription.stream !== undefined || before?.stream !== undefined) this.holder.chargeReaders()
    if (this.map !== null) {
      this.map.set(topicFilter, subscription)
      return
    }
    const { list } = this
    if (before !== undefined) this.list = list.with(list.indexOf(before), subscription)
    else if (list.length < few) this.list = list.length === 0 ? [subscription] : [...list, subscription]
    else {
      this.map = new Map(this.list.map((one) => [one.topicFilter, one]))
      this.map.set(topicFilter, subscription)
      this.list = none
    }
  }

  /** Returns false if there was none. */
  delete(topicFilter: string): boolean {
    if (this.get(topicFilter) === undefined) return false
    this.charge(-subscriptionCost(topicFilter))
    if (typeof this.owed !== "number") this.owed.replays?.delete(topicFilter)
    if (this.streams?.delete(topicFilter) === true) this.holder.chargeReaders()
    if (this.map !== null) return this.map.delete(topicFilter)
    this.list = this.list.filter((one) => one.topicFilter !== topicFilter)
    return true
  }

  private charge(cost: number): void {
    this.cost += cost
    this.holder.chargeSubscriptions(cost)
  }

  values(): Iterable<Subscription> {
    return this.map === null ? this.list : this.map.values()
  }

  /** Returns the filters without a copy. They must not change while they are read. */
  keys(): Iterable<string> {
    return this.map === null ? this.list.map((one) => one.topicFilter) : this.map.keys()
  }

  get ofStreams(): ReadonlyMap<string, Subscription> {
    return this.streams ?? noStreams
  }

  topicFilters(): Array<string> {
    return this.map === null ? this.list.map((one) => one.topicFilter) : [...this.map.keys()]
  }
}

/** Reads a subscription from the store or another node. Returns an empty array if its filter is invalid. */
export const storedSubscription = (row: Omit<SubscriptionRow, "session">): ReadonlyArray<Subscription> => {
  const parsed = parseSharedFilter(row.topicFilter)
  if (parsed === undefined) return []
  const { noLocal, qos, retainAsPublished, retainHandling, subscriptionIdentifier, topicFilter } = row
  const { filter, group, local } = parsed
  const plain = {
    topicFilter,
    filter,
    group,
    local,
    qos,
    noLocal,
    retainAsPublished,
    retainHandling,
    subscriptionIdentifier
  }
  return [automaticAs(row, row.bookmark === undefined ? plain : { ...plain, ...readBookmark(row.bookmark) })]
}

export const subscriptionRow = (subscription: Subscription, owedQos?: number): Omit<SubscriptionRow, "session"> => {
  const { filter, noLocal, qos, retainAsPublished, retainHandling, stream, subscriptionIdentifier, topicFilter } =
    subscription
  const row = { topicFilter, qos, noLocal, retainAsPublished, retainHandling, subscriptionIdentifier }
  if (owedQos !== undefined) return automaticAs(subscription, { ...row, owedQos })
  return automaticAs(subscription, stream === undefined ? row : { ...row, bookmark: writeBookmark(stream, filter) })
}

/** Other subscriptions go without the field, which saves memory. */
export const automaticAs = <A>({ isAutomatic }: Pick<Subscription, "isAutomatic">, made: A): A =>
  isAutomatic ? { ...made, isAutomatic } : made

/** A character takes up to two bytes, and a short filter about 700. */
const charactersPerUnit = 256
/** The router notes the position of each "+". Other levels cost only their characters. */
const charactersPerPlus = 4

/**
 * Weighs a subscription for `router.max_subscriptions` and `quotas.subscriptions`. The unit is about 1 KiB of memory.
 */
export const subscriptionCost = (topicFilter: string): number => {
  let characters = topicFilter.length
  for (let at = topicFilter.indexOf("+"); at >= 0; at = topicFilter.indexOf("+", at + 1)) {
    characters += charactersPerPlus
  }
  return Math.ceil(characters / charactersPerUnit)
}
