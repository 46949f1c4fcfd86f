// Finds the retained values that the client of a session has missed, after its queue has left. It walks the retained
// messages of each subscription, and picks those that OwedStates.ts describes. A value that the client has got on this
// connection is left out. Plain state of one RetainedDeliveries, from a drop or a CONNACK until a walk finds no new drop.
import type { Message } from "../../../mqtt/Message.ts"
import { matchesName } from "../../../mqtt/topicRelations.ts"
import type { RetainedReading } from "../../retain/RetainedTree.ts"
import type { Retainer } from "../../retain/Retainer.ts"
import { isHiddenFrom } from "../../router/hiddenTopics.ts"
import { Route, type Subscriber } from "../../router/Route.ts"
import type { Subscription } from "../../router/Subscription.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"
import type { OwedStates } from "./OwedStates.ts"
import { deletionOf, type MissedValues, rememberedTopics, type Replay } from "./RetainedDeliveries.ts"

export interface ValueSession extends Subscriber {
  readonly services: { readonly retainer: Retainer; readonly scheduler: { readonly now: number } }
  readonly client: ClientConnection | null
  readonly subscriptions: Subscriptions | null
  /** True while messages are on their way to the session's queue. */
  readonly expectsMessages: boolean
  retained(topicFilter: string): RetainedReading
}

/** A reading skips at most this many messages at a time. */
const skippedAtOnce = 256

/** The messages of a cursor that pass the test. */
export const only = (cursor: RetainedReading, isWanted: (message: Message) => boolean): RetainedReading => ({
  get done() {
    return cursor.done
  },
  next: (maximumSteps) => {
    for (let skipped = 0; skipped < skippedAtOnce; skipped++) {
      const message = cursor.next(maximumSteps)
      if (message === undefined || isWanted(message)) return message
    }
    return undefined
  }
})

/** The QoS with which the client gets the message. */
export const qosFor = ({ client }: ValueSession, message: Message, { qos }: Pick<Subscription, "qos">): number =>
  Math.min(message.qos, qos, client?.translation?.maximumQoS ?? 2)

/** Shared subscriptions and streams have no retained messages. */
export const hasRetained = ({ group, stream }: Subscription): boolean => group === undefined && stream === undefined

/** True if the retainer has this value, perhaps as a copy from the store or from another node. */
export const isCurrent = (retainer: Retainer, message: Message): boolean => {
  const current = retainer.get(message.topic)
  if (current === undefined) return message.payloadLength === 0
  return current === message || (current.payloadLength === message.payloadLength &&
    current.payload.equals(message.payload))
}

/** Says which retained messages a walk picks. Times are those of OwedStates. */
export interface Missed {
  since: number
  droppedSince: number
  /** A range of `Message.sequence`, which is more exact, because many messages may share one millisecond. */
  fromSequence: number
  toSequence: number
}

export const isMissed = (session: ValueSession, missed: Missed, message: Message, subscription: Subscription) =>
  message.sequence >= missed.fromSequence && message.sequence <= missed.toSequence && !message.topicName.isSystem &&
  message.receivedAt >= (qosFor(session, message, subscription) === 0 ? missed.since : missed.droppedSince)

export class LastValues implements MissedValues {
  isDone = false
  /** True if the client has got any retained value since the search began. */
  hasSent = false
  private readonly session: ValueSession
  private readonly owed: OwedStates
  private readonly done: (values: LastValues) => void
  /** What the next walk looks for. */
  private due: Missed | null = null
  private walk: Iterator<Replay, undefined> | null = null
  /** The topics whose last value the client has got. */
  private readonly delivered = new Set<string>()

  constructor(session: ValueSession, owed: OwedStates, done: (values: LastValues) => void) {
    this.session = session
    this.owed = owed
    this.done = done
  }

  /** `topic` is that of a message that the client has not got. */
  add({ droppedSince, fromSequence, since, toSequence }: Missed, topic?: string): void {
    const due = this.due ??= { since, droppedSince, fromSequence, toSequence }
    due.since = Math.min(due.since, since)
    due.droppedSince = Math.min(due.droppedSince, droppedSince)
    due.fromSequence = Math.min(due.fromSequence, fromSequence)
    due.toSequence = Math.max(due.toSequence, toSequence)
    if (topic !== undefined) this.delivered.delete(topic)
  }

  sent(message: Message): void {
    const { delivered } = this
    this.hasSent = true
    if (!isCurrent(this.session.services.retainer, message)) delivered.delete(message.topic)
    else if (delivered.size < rememberedTopics) delivered.add(message.topic)
  }

  next(): Replay | undefined {
    if (this.isDone || this.session.expectsMessages) return undefined
    for (;;) {
      const replay = this.walk?.next().value
      if (replay !== undefined) return replay
      if (this.due === null) break
      this.walk = this.replaysOf(this.due)
      this.due = null
    }
    this.isDone = true
    this.done(this)
    return undefined
  }

  private *replaysOf(missed: Missed): Iterator<Replay, undefined> {
    const { delivered, owed, session, session: { subscriptions } } = this
    const deleted = [...owed.deletions ?? []]
    // Subscriptions with identifiers may each have their own handler in the client, so each of them gets the value.
    const before = new Set(delivered)
    for (const topicFilter of subscriptions?.topicFilters() ?? []) {
      const subscription = subscriptions?.get(topicFilter)
      if (subscription === undefined || !hasRetained(subscription)) continue
      const isLacking = (topic: string) =>
        !delivered.has(topic) || (subscription.subscriptionIdentifier !== 0 && !before.has(topic))
      const route = Route.of(session, subscription, undefined)
      if (deleted.length > 0) yield { route, cursor: this.deletionsFor(subscription, deleted, isLacking) }
      const isWanted = (message: Message) =>
        isMissed(session, missed, message, subscription) && isLacking(message.topic)
      yield { route, cursor: only(session.retained(subscription.filter), isWanted) }
    }
    return undefined
  }

  private deletionsFor(
    { filter }: Subscription,
    topics: ReadonlyArray<string>,
    isLacking: (topic: string) => boolean
  ): RetainedReading {
    const { clientId, services: { retainer, scheduler } } = this.session
    let at = 0
    return {
      get done() {
        return at === topics.length
      },
      next: () => {
        for (let topic = topics[at]; topic !== undefined; topic = topics[at]) {
          at++
          if (!matchesName(filter, topic) || isHiddenFrom(clientId, filter, topic)) continue
          if (isLacking(topic) && retainer.get(topic) === undefined) return deletionOf(topic, scheduler.now)
        }
        return undefined
      }
    }
  }
}
