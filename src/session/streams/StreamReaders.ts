// The subscriptions of one session that read streams, while its client is connected. Their messages are read as the
// client takes them, so the limits of the queue never drop them. Plain state of one Outgoing.
// Invariant: a durable session records its position in the batch of the deliveries that have moved it.
import { Message } from "../../mqtt/Message.ts"
import { Route, type Subscriber } from "../../router/Route.ts"
import type { StreamPlace, Subscription } from "../../router/Subscription.ts"
import type { Waiter } from "../../store/Journal.ts"
import { Position } from "../../stream/reading/Position.ts"
import type { Loss, StreamCursor } from "../../stream/reading/StreamCursor.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { DurableState } from "../DurableState.ts"
import { unmountedFilter } from "../mountpoint.ts"
import type { SessionServices } from "../SessionServices.ts"
import { noticeTopic } from "./notices.ts"
import { callerOf } from "./streamRequests.ts"

/** Limit of messages that one session sends in one turn, so that a long replay does not delay other clients. */
const messagesPerTurn = 512

interface Reader {
  readonly subscription: Subscription
  readonly place: StreamPlace
  readonly route: Route
  readonly cursor: StreamCursor
  /** `changes` of the position when it was last noted. */
  noted: number
  /** True once the client has been told that its range is over. */
  hasEnded: boolean
}

export class StreamReaders {
  private readonly services: SessionServices
  private readonly session: Subscriber & Waiter
  private readonly connection: ClientConnection
  private readonly durable: DurableState | null
  private readonly byFilter = new Map<string, Reader>()

  constructor(
    services: SessionServices,
    session: Subscriber & Waiter,
    connection: ClientConnection,
    durable: DurableState | null
  ) {
    this.services = services
    this.session = session
    this.connection = connection
    this.durable = durable
  }

  start(subscription: Subscription, place: StreamPlace, _access?: () => unknown): void {
    const { connection: { subject }, services: { log, streams }, session } = this
    const { filter, topicFilter } = subscription
    this.stop(topicFilter)
    const position = Position.parse(place.position) ?? new Position(0)
    const cursor = streams.open({
      subject: { stream: place.name, filter },
      position,
      until: place.until,
      caller: callerOf(subject),
      wake: () => session.wake()
    })
    const route = Route.of(session, subscription, undefined)
    this.byFilter.set(topicFilter, { subscription, place, route, cursor, noted: position.changes, hasEnded: false })
    if (streams.find(place.name)?.settings !== undefined) return
    log.about(session.clientId, "warning", "stream: a session reads a stream that the settings do not have", {
      client_id: session.clientId,
      stream: place.name
    })
  }

  stop(topicFilter: string): void {
    this.byFilter.get(topicFilter)?.cursor.close()
    this.byFilter.delete(topicFilter)
  }

  close(): void {
    for (const topicFilter of this.byFilter.keys()) this.stop(topicFilter)
  }

  /** Sends messages as long as the client can take them at once. Returns true if there is more for the next turn. */
  pump(mayDraw: (route: Route) => boolean, send: (message: Message, route: Route) => void): boolean {
    const clockOffset = this.services.scheduler.clock.fromSystemTime(0)
    let left = messagesPerTurn
    for (const [topicFilter, reader] of [...this.byFilter]) {
      const before = left
      for (; left > 0 && mayDraw(reader.route); left--) {
        const message = this.nextOf(reader, clockOffset)
        if (message === undefined) break
        // [MQTT5-3.8.3-3]
        if (!reader.route.noLocal || message.publisher !== this.session.clientId) send(message, reader.route)
      }
      this.notePosition(reader)
      // The others come first the next time.
      if (left < before && this.byFilter.delete(topicFilter)) this.byFilter.set(topicFilter, reader)
    }
    return left === 0
  }

  private nextOf(reader: Reader, clockOffset: number): Message | undefined {
    const { cursor } = reader
    const loss = cursor.takeLoss()
    if (loss !== undefined) return this.lossNotice(reader, loss)
    const message = cursor.take()
    if (message !== undefined) {
      return message.toMessage(clockOffset, this.connection.version === 5)
    }
    if (reader.hasEnded || !cursor.isFinished) return undefined
    reader.hasEnded = true
    return this.notice(reader, "end", { missing: cursor.missing.map(({ node }) => node) })
  }

  private lossNotice(reader: Reader, { node, reason }: Loss): Message {
    const { services: { log }, session: { clientId } } = this
    const { name: stream } = reader.place
    log.about(clientId, "warning", "stream: a reader has missed messages", {
      client_id: clientId,
      stream,
      node,
      reason
    })
    log.history.record(clientId, { event: "messages_dropped", reason: `they are ${reason}`, by: `streams.${stream}` })
    return this.notice(reader, reason, { node })
  }

  private notice({ place, subscription }: Reader, event: string, facts: object): Message {
    const filter = unmountedFilter(this.connection.mountpoint, subscription.topicFilter)
    return Message.make({
      topic: noticeTopic(place.name, event),
      payload: JSON.stringify({ event, stream: place.name, subscription: filter, ...facts }),
      qos: 1,
      retain: false,
      publisher: "",
      properties: { payloadFormatIndicator: 1, contentType: "application/json" },
      now: this.services.scheduler.now
    })
  }

  private notePosition(reader: Reader): void {
    reader.cursor.notePosition()
    const { position } = reader.cursor
    if (reader.noted === position.changes) return
    reader.noted = position.changes
    reader.place.position = position.toString()
    this.durable?.advanced(reader.subscription)
  }
}
