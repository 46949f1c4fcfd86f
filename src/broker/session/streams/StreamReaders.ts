// The subscriptions of one session that read streams, while its client is connected. Their messages are read as the
// client takes them, so the limits of the queue never drop them. Plain state of one Outgoing.
// Invariant: a durable session records its position in the batch of the deliveries that have moved it.
import { Effect } from "effect"
import { isOfTenant } from "../../../config/sessionIds.ts"
import { Message } from "../../../mqtt/Message.ts"
import type { Waiter } from "../../../store/Journal.ts"
import { refundExpiry } from "../../refundExpiry.ts"
import { isHiddenFrom } from "../../router/hiddenTopics.ts"
import { Route, type Subscriber } from "../../router/Route.ts"
import type { StreamBookmark, Subscription } from "../../router/Subscription.ts"
import { readerBehind, readerIsTold } from "../../stream/alerts.ts"
import type { ReadingSession } from "../../stream/ReaderCounts.ts"
import { findSuccessor } from "../../stream/reading/findLast.ts"
import { lossText } from "../../stream/reading/LogSource.ts"
import { Position } from "../../stream/reading/Position.ts"
import type { StreamCursor, StreamLoss } from "../../stream/reading/StreamCursor.ts"
import type { StreamMessage } from "../../stream/reading/StreamMessage.ts"
import { shownStream } from "../../stream/tenantStreamNames.ts"
import type { ReadAuthorizer } from "../access/ReadAuthorizer.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { DurableState } from "../DurableState.ts"
import { unmountedFilter } from "../mountpoint.ts"
import type { SessionServices } from "../SessionServices.ts"
import { noticeTopic } from "./notices.ts"

/** Limit of messages that one session sends in one turn, so that a long replay does not delay other clients. */
const messagesPerTurn = 512

/** Returns false if the message has to wait for memory. It stays in the stream then. */
type Accepts = (message: StreamMessage) => boolean

interface Reader {
  readonly subscription: Subscription
  readonly bookmark: StreamBookmark
  readonly route: Route
  readonly cursor: StreamCursor
  /** `changes` of the position when it was last noted. */
  noted: number
  /** True once the client has been told that its range is over. */
  hasEnded: boolean
  /** The number of nodes that still had the stream when the client was told of its removal. */
  toldKeepers?: number | undefined
  /** Set from the search for the position in another stream until the reader goes on there. */
  move?: { readonly to: string; readonly cancel: () => void; position?: Position }
}

export class StreamReaders {
  private readonly services: SessionServices
  private readonly session: ReadingSession & Subscriber & Waiter
  private readonly connection: ClientConnection
  private readonly durable: DurableState | null
  private readonly byFilter = new Map<string, Reader>()

  constructor(
    services: SessionServices,
    session: ReadingSession & Subscriber & Waiter,
    connection: ClientConnection,
    durable: DurableState | null
  ) {
    this.services = services
    this.session = session
    this.connection = connection
    this.durable = durable
  }

  start(subscription: Subscription, bookmark: StreamBookmark, access?: () => ReadAuthorizer | null): void {
    const { services: { streams }, session } = this
    const { filter, topicFilter } = subscription
    this.stop(topicFilter)
    const position = Position.parse(bookmark.position) ?? new Position(0)
    const route = Route.of(session, subscription, undefined)
    const cursor = streams.open({
      subject: { stream: bookmark.name, filter },
      position,
      until: bookmark.until,
      owner: session.owner,
      delivers: (message) =>
        !isHiddenFrom(session.clientId, filter, message.topic) && this.delivers(message, route, access?.()),
      wake: () => session.wake()
    })
    this.byFilter.set(topicFilter, { subscription, bookmark, route, cursor, noted: position.changes, hasEnded: false })
  }

  private delivers(kept: StreamMessage, route: Route, access: ReadAuthorizer | null | undefined): boolean {
    const { connection: { maximumPacketSize, version }, services: { scheduler } } = this
    const message = this.messageOf(kept)
    const { end, start } = message.frame(version)
    return !this.isOwn(message, route) &&
      !refundExpiry(scheduler.clock.downtimes, message).isExpired(scheduler.refresh()) &&
      end - start <= maximumPacketSize &&
      (access?.pauses(route) === true || access?.allows(message, route) !== false)
  }

  private messageOf(kept: StreamMessage): Message {
    return kept.toMessage(this.connection.version === 5, isOfTenant(this.session.clientId))
  }

  /** [MQTT5-3.8.3-3] */
  private isOwn({ publisher }: Message, { noLocal }: Route): boolean {
    return noLocal && publisher === this.session.clientId
  }

  stop(topicFilter: string): void {
    this.byFilter.get(topicFilter)?.move?.cancel()
    this.byFilter.get(topicFilter)?.cursor.close()
    this.byFilter.delete(topicFilter)
  }

  close(): void {
    for (const topicFilter of this.byFilter.keys()) this.stop(topicFilter)
  }

  /** Sends messages as long as the client can take them at once. Returns true if there is more for the next turn. */
  pump(mayDraw: (route: Route) => boolean, accepts: Accepts, send: (message: Message, route: Route) => void): boolean {
    let left = messagesPerTurn
    for (const [topicFilter, reader] of [...this.byFilter]) {
      const before = left
      for (; left > 0 && mayDraw(reader.route); left--) {
        const message = this.nextOf(reader, accepts)
        if (message === undefined) break
        if (isHiddenFrom(this.session.clientId, reader.subscription.filter, message.topic)) continue
        if (!this.isOwn(message, reader.route)) send(message, reader.route)
      }
      this.notePosition(reader)
      // The others come first the next time.
      if (left < before && this.byFilter.delete(topicFilter)) this.byFilter.set(topicFilter, reader)
      if (reader.move?.position !== undefined && mayDraw(reader.route)) {
        send(this.moveOn(reader, reader.move.to, reader.move.position), reader.route)
      }
    }
    return left === 0
  }

  private nextOf(reader: Reader, accepts: Accepts): Message | undefined {
    const { cursor } = reader
    if (reader.move !== undefined) return undefined
    const loss = cursor.takeLoss()
    if (loss !== undefined) return this.lossNotice(reader, loss)
    const message = cursor.take(accepts)
    if (message !== undefined) return this.messageOf(message)
    if (reader.hasEnded) return undefined
    if (!cursor.isRemovedHere) reader.toldKeepers = undefined
    const keepers = cursor.checkRemoval()
    if (keepers?.length === 0 && this.beginMove(reader)) return undefined
    if (!cursor.isFinished) return keepers && this.removalNotice(reader, keepers)
    reader.hasEnded = true
    return this.notice(reader, "end", { missing: cursor.missing.map(({ node }) => node) })
  }

  /** Returns false if the subscription names its stream, or if no other one keeps its topics. */
  private beginMove(reader: Reader): boolean {
    const { connection, services: { streams }, session } = this
    const { cursor: { position, sources, subject, until }, bookmark, subscription } = reader
    const [successor, other] = streams.candidatesFor(subject.filter, connection.subject.tenant)
    if (successor === undefined || other !== undefined || successor.name === bookmark.name) return false
    if (unmountedFilter(connection.mountpoint, subscription.topicFilter)?.startsWith("$s/") !== true) return false
    const search = { ...streams.parts, owner: session.owner, position, sources, subject, until }
    const cancel = sources.fork(Effect.map(findSuccessor(search, successor.name), (found) => {
      if (reader.move !== undefined) reader.move.position = found
      session.wake()
    }))
    reader.move = { to: successor.name, cancel }
    return true
  }

  /** Returns the notice. */
  private moveOn(reader: Reader, to: string, position: Position): Message {
    const { cursor, bookmark, subscription } = reader
    const notice = this.notice(reader, "moved", {
      to: shownStream(to),
      missing: cursor.missing.map(({ node }) => node)
    })
    this.services.log.info("stream: a reader goes on in another stream", {
      client_id: this.session.clientId,
      stream: shownStream(bookmark.name),
      to: shownStream(to)
    })
    bookmark.name = to
    this.services.streams.readers.settle(this.session)
    bookmark.position = position.toString()
    this.durable?.advanced(subscription)
    this.start(subscription, bookmark)
    return notice
  }

  private removalNotice(reader: Reader, keepers: ReadonlyArray<string>): Message | undefined {
    if (reader.toldKeepers === keepers.length) return undefined
    reader.toldKeepers = keepers.length
    const { services: { log }, session: { clientId } } = this
    log.about(clientId, "warning", "stream: a session reads a stream that does not keep its topics any more", {
      client_id: clientId,
      stream: shownStream(reader.bookmark.name)
    }, readerIsTold)
    return this.notice(reader, "removed", { kept_by: keepers })
  }

  private lossNotice(reader: Reader, { cause, isCleared, node, reason }: StreamLoss): Message {
    const { services: { log }, session: { clientId } } = this
    const stream = shownStream(reader.bookmark.name)
    // Damage has an alert of its own.
    if (reason === "expired" && isCleared !== true && this.durable !== null && reader.route.qos > 0) {
      log.alerts.reportOfClient(readerBehind, clientId, stream)
    }
    log.about(clientId, "warning", "stream: a reader has missed messages", {
      client_id: clientId,
      stream,
      node,
      reason: cause ?? reason
    }, readerIsTold)
    log.history.record(clientId, {
      event: "messages_dropped",
      reason: `they ${lossText({ cause, reason })}`,
      by: `streams.${stream}`
    })
    return this.notice(reader, reason, { node, cause })
  }

  private notice({ bookmark, subscription }: Reader, event: string, fields: object): Message {
    const filter = unmountedFilter(this.connection.mountpoint, subscription.topicFilter)
    const stream = shownStream(bookmark.name)
    return Message.make({
      topic: noticeTopic(stream, event),
      payload: JSON.stringify({ event, stream, subscription: filter, ...fields }),
      qos: 1,
      retain: false,
      publisher: "",
      properties: { payloadFormatIndicator: 1, contentType: "application/json" },
      now: this.services.scheduler.now
    })
  }

  private notePosition(reader: Reader): void {
    // If the client leaves before it gets the notice, it has to meet the gap again.
    if (reader.cursor.hasLoss) return
    reader.cursor.notePosition()
    const { position } = reader.cursor
    if (reader.noted === position.changes) return
    reader.noted = position.changes
    reader.bookmark.position = position.toString()
    this.durable?.advanced(reader.subscription)
  }
}
