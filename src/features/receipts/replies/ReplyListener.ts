// One subscription for all requests of one caller that wait on one topic. It finds the request of a reply by a lookup,
// so a message costs the same however many requests wait. Plain code, called in the publisher's turn.
// Invariant: a message is the reply to at most one request of a caller, the oldest that fits.
import { Buffer } from "node:buffer"
import { getOrInsert } from "../../../base/std/collections.ts"
import type { Subscriber } from "../../../broker/router/Route.ts"
import { ownSubscription } from "../../../broker/router/Subscription.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { fieldKey, jsonOfPayload } from "../../../mqtt/replies.ts"

export interface Waiter {
  readonly correlationData: Uint8Array
  /** True if a message without Correlation Data is no reply. */
  readonly needsCorrelation: boolean
  readonly match: { readonly field: string; readonly key: string } | undefined
  /** True if the filter of its reply matches the request itself. */
  readonly hearsItself: boolean
  readonly onReply: (reply: Message) => void
}

/** Sets of waiters, each with the oldest first. */
class Index {
  private readonly byKey = new Map<string, Set<Waiter>>()

  get isEmpty(): boolean {
    return this.byKey.size === 0
  }

  oldest(key: string): Waiter | undefined {
    return this.byKey.get(key)?.values().next().value
  }

  add(key: string, waiter: Waiter): void {
    getOrInsert(this.byKey, key, () => new Set()).add(waiter)
  }

  delete(key: string, waiter: Waiter): void {
    const waiters = this.byKey.get(key)
    if (waiters?.delete(waiter) === true && waiters.size === 0) this.byKey.delete(key)
  }
}

/** A message costs one look-up for each field. */
export const maxFields = 16

const keyOf = (correlationData: Uint8Array | undefined, value = ""): string =>
  `${correlationData === undefined ? "-" : Buffer.from(correlationData).toString("hex")} ${value}`

/** A waiter is found with its Correlation Data, and also without it unless it needs that. */
const keysOf = ({ correlationData, match, needsCorrelation }: Waiter): ReadonlyArray<string> =>
  [correlationData, ...needsCorrelation ? [] : [undefined]].map((data) => keyOf(data, match?.key))

/** The listeners of overlapping filters parse a message once. */
const parsed = new WeakMap<Message, ReturnType<typeof jsonOfPayload>>()

const jsonOf = (message: Message) => {
  if (!parsed.has(message)) parsed.set(message, jsonOfPayload(message.payload))
  return parsed.get(message) ?? null
}

export class ReplyListener implements Subscriber {
  readonly clientId: string
  readonly connected = true
  /** Gives true when all linked nodes have the subscription, and false if the router has refused it. */
  readonly ready: Promise<boolean>
  /** The number of requests that use it, including those that are not published yet. */
  users = 0
  private readonly node: Parts<"clusteredNode" | "router">
  private readonly topic: string
  /** The waiters by the field that has to match. */
  private readonly byField = new Map<string | undefined, Index>()
  private hearsRequests = false

  /** `clientId` is the publisher in the caller's messages. `topic` has the mount point. */
  constructor(node: Parts<"clusteredNode" | "router">, clientId: string, topic: string) {
    this.node = node
    this.clientId = clientId
    this.topic = topic
    const { router } = node
    // With QoS 0, a congested link would drop the reply.
    const subscriptions = [ownSubscription(topic, { qos: 1 })]
    router.others.set(this, subscriptions)
    this.ready = new Promise<boolean>((resolve) => {
      if (!router.subscribe(this, subscriptions, (existed) => resolve(existed !== undefined))) resolve(false)
    }).then(async (isSubscribed) => {
      await node.clusteredNode?.routeBarrier.pass()
      return isSubscribed
    })
  }

  /** Returns false if the listener has too many different fields. */
  add(waiter: Waiter): boolean {
    const [{ byField }, field] = [this, waiter.match?.field]
    if (field !== undefined && !byField.has(field) && byField.size - Number(byField.has(undefined)) >= maxFields) {
      return false
    }
    this.hearsRequests ||= waiter.hearsItself
    for (const key of keysOf(waiter)) getOrInsert(byField, field, () => new Index()).add(key, waiter)
    return true
  }

  remove(waiter: Waiter): void {
    const index = this.byField.get(waiter.match?.field)
    for (const key of keysOf(waiter)) index?.delete(key, waiter)
    if (index?.isEmpty === true) this.byField.delete(waiter.match?.field)
  }

  close(): void {
    const { router } = this.node
    router.others.delete(this)
    router.removeSubscriber(this, [this.topic])
  }

  deliver(message: Message): void {
    // Each request has a receipt. The caller's other messages may be replies, as when a program serves itself.
    if (this.hearsRequests && message.publisher === this.clientId && message.receiptId !== undefined) return
    const waiter = this.waiterFor(message)
    if (waiter === undefined) return
    this.remove(waiter)
    message.detach()
    waiter.onReply(message)
  }

  private waiterFor(message: Message): Waiter | undefined {
    const correlationData = message.properties?.correlationData
    for (const [field, index] of this.byField) {
      const value = field === undefined ? undefined : fieldKey(jsonOf(message), field)
      const waiter = value === undefined ? undefined : index.oldest(keyOf(correlationData, value))
      if (waiter !== undefined) return waiter
    }
    // A request without a field takes only what no other one recognizes.
    return this.byField.get(undefined)?.oldest(keyOf(correlationData))
  }
}
