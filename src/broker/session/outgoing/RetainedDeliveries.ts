// The retained messages for new subscriptions of one session. They are read from the tree as the client takes them.
// Plain state of one Outgoing.
// Invariant: there is at most one replay for each topic filter.
import type { Message } from "../../../mqtt/Message.ts"
import type { RetainedReading } from "../../retain/RetainedTree.ts"
import type { Retainer } from "../../retain/Retainer.ts"
import type { Route } from "../../router/Route.ts"

/** Limit of messages that one session sends in one turn, so that a large replay does not delay other clients. */
const replayPerTurn = 512
/** Limit of tree nodes that one turn searches, so that a filter with few matches does not block the event loop. */
const stepsPerTurn = 2_000

interface Replay {
  readonly cursor: RetainedReading
  readonly route: Route
  /** This message had to wait for memory. If a newer one replaces it meanwhile, the subscription delivers that. */
  postponed?: Pick<Message, "sequence" | "topic"> | undefined
}

export class RetainedDeliveries {
  private readonly clientId: string
  private readonly retainer: Retainer
  private readonly byFilter = new Map<string, Replay>()

  constructor(clientId: string, retainer: Retainer) {
    this.clientId = clientId
    this.retainer = retainer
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
  pump(
    mayDraw: (route: Route) => boolean,
    postpones: (message: Message) => boolean,
    send: (message: Message, route: Route) => void
  ): boolean {
    let budget = replayPerTurn
    for (const [topicFilter, replay] of this.byFilter) {
      const { cursor, route } = replay
      while (true) {
        if (!mayDraw(route)) return false
        if (budget-- <= 0) return true
        const message = this.takePostponed(replay) ?? cursor.next(stepsPerTurn)
        if (message === undefined && !cursor.done) return true
        if (message === undefined) break
        if (route.noLocal && message.publisher === this.clientId) continue // [MQTT5-3.8.3-3]
        if (postpones(message)) {
          replay.postponed = { sequence: message.sequence, topic: message.topic }
          return false
        }
        send(message, route)
      }
      this.byFilter.delete(topicFilter)
    }
    return false
  }

  private takePostponed(replay: Replay): Message | undefined {
    const { postponed } = replay
    if (postponed === undefined) return undefined
    replay.postponed = undefined
    const message = this.retainer.cursor(postponed.topic).next()
    return message?.sequence === postponed.sequence ? message : undefined
  }
}
