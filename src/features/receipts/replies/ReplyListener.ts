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
  /** True if the request is published to the topic of its reply. */
  readonly hearsItself: boolean
  readonly onReply: (reply: Message) => void
}

/** Sets of waiters, each with the oldest first. */
class Index {
  private readonly byKey = new Map<string, Set<Waiter>>()

  get isEmpty(): boolean {
    return this.byKey.size === 0
  }

  of(key: string | undefined): Iterable<Waiter> {
    return (key === undefined ? undefined : this.byKey.get(key)) ?? []
  }

  add(key: string, waiter: Waiter): void {
    getOrInsert(this.byKey, key, () => new Set()).add(waiter)
  }

  delete(key: string, waiter: Waiter): void {
    const waiters = this.byKey.get(key)
    if (waiters?.delete(waiter) === true && waiters.size === 0) this.byKey.delete(key)
  }
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1")

export class ReplyListener implements Subscriber {
  readonly clientId: string
  readonly connected = true
  /** Gives true when all linked nodes have the subscription, and false if the router has refused it. */
  readonly ready: Promise<boolean>
  /** The number of requests that use it, including those that are not published yet. */
  users = 0
  private readonly node: Parts<"clusteredNode" | "router">
  private readonly topic: string
  private readonly byCorrelation = new Index()
  /** The waiters that take a message without Correlation Data, by the field that has to match. */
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

  add(waiter: Waiter): void {
    const { correlationData, hearsItself, match, needsCorrelation } = waiter
    this.hearsRequests ||= hearsItself
    this.byCorrelation.add(textOf(correlationData), waiter)
    if (!needsCorrelation) getOrInsert(this.byField, match?.field, () => new Index()).add(match?.key ?? "", waiter)
  }

  remove(waiter: Waiter): void {
    const { correlationData, match } = waiter
    this.byCorrelation.delete(textOf(correlationData), waiter)
    const index = this.byField.get(match?.field)
    index?.delete(match?.key ?? "", waiter)
    if (index?.isEmpty === true) this.byField.delete(match?.field)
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

  private waiterFor({ payload, properties }: Message): Waiter | undefined {
    let json: ReturnType<typeof jsonOfPayload> | undefined
    const keyOf = (field: string) => fieldKey(json === undefined ? json = jsonOfPayload(payload) : json, field)
    if (properties?.correlationData !== undefined) {
      for (const waiter of this.byCorrelation.of(textOf(properties.correlationData))) {
        if (waiter.match === undefined || waiter.match.key === keyOf(waiter.match.field)) return waiter
      }
      return undefined
    }
    for (const [field, index] of this.byField) {
      const [waiter] = field === undefined ? [] : index.of(keyOf(field))
      if (waiter !== undefined) return waiter
    }
    // A request without a field takes only what no other one recognizes.
    const [oldest] = this.byField.get(undefined)?.of("") ?? []
    return oldest
  }
}
