// The retained messages for new subscriptions of one session. They are read from the tree as the client takes them.
// Plain state of one Outgoing.
// Invariant: there is at most one replay for each topic filter.
import type { Message } from "../../mqtt/Message.ts"
import type { RetainedReading } from "../../retain/RetainedCursor.ts"
import type { Route } from "../../router/Route.ts"

/** Limit of messages that one session sends in one turn, so that a large replay does not delay other clients. */
const replayPerTurn = 512
/** Limit of tree nodes that one turn searches, so that a filter with few matches does not block the event loop. */
const stepsPerTurn = 2_000

export class RetainedDeliveries {
  private readonly clientId: string
  private readonly byFilter = new Map<string, { readonly cursor: RetainedReading; readonly route: Route }>()

  constructor(clientId: string) {
    this.clientId = clientId
  }

  add(cursor: RetainedReading, route: Route): void {
    this.byFilter.set(route.topicFilter, { cursor, route })
  }

  stop(topicFilter: string): void {
    this.byFilter.delete(topicFilter)
  }

  /**
   * Sends messages as long as `mayDraw` says that the next one could go at once. Returns true if there is more for the
   * next turn.
   */
  pump(mayDraw: (route: Route) => boolean, send: (message: Message, route: Route) => void): boolean {
    let budget = replayPerTurn
    for (const [topicFilter, { cursor, route }] of this.byFilter) {
      while (true) {
        if (!mayDraw(route)) return false
        if (budget-- <= 0) return true
        const message = cursor.next(stepsPerTurn)
        if (message === undefined && !cursor.done) return true
        if (message === undefined) break
        if (route.noLocal && message.publisher === this.clientId) continue // [MQTT5-3.8.3-3]
        send(message, route)
      }
      this.byFilter.delete(topicFilter)
    }
    return false
  }
}
