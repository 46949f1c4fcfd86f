// Lists, shows and disconnects clients. It reads plain values of the sessions and their connections.
// Reading changes nothing. It does not even create the parts of a session that are made on first use.
import { Effect } from "effect"
import { AddressRange } from "../../access/rules/AddressRange.ts"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import type { Connection } from "../../broker/connection/Connection.ts"
import type { Subscription } from "../../broker/router/Subscription.ts"
import { countWithheld } from "../../broker/session/access/countWithheld.ts"
import type { ClientConnection } from "../../broker/session/ClientConnection.ts"
import type { LastWill } from "../../broker/session/LastWill.ts"
import { ExchangeState } from "../../broker/session/outgoing/InflightWindow.ts"
import type { Outgoing } from "../../broker/session/outgoing/Outgoing.ts"
import type { Session } from "../../broker/session/Session.ts"
import { sessionIdOf, shownId } from "../../config/sessionIds.ts"
import type { Message } from "../../mqtt/Message.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { Invalid, NotFound } from "../errors.ts"
import { clientEvents } from "../events/handlers.ts"
import { type Scope, scopeOf } from "../Scope.ts"
import { type Handlers, logChange } from "../server/Handlers.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { atMost, FirstRows, makePage, pageResponse } from "../server/pageResponse.ts"
import type {
  Client,
  ClientConnected,
  ClientDetails,
  ClientsApi,
  ClientsQuery,
  ClientSubscription,
  ClientWill,
  WaitingMessage
} from "./api.ts"
import { noTraffic, trafficKey } from "./trafficSorts.ts"

type Needs = Parts<"auditLog" | "builtIn" | "listeners" | "log" | "scheduler" | "sessions" | "trafficWatch">

const subscriptionsShown = 1_000
const messagesShown = 100

export const handlers: Handlers<typeof ClientsApi, Needs> = (node) => ({
  list: Effect.fnUntraced(function* ({ query }) {
    const { clock } = node.scheduler
    const scope = yield* scopeOf(node, query)
    const matches = yield* clientFilter(query)
    const { find, sort } = query
    const watch = node.trafficWatch
    const traffic = sort === "rate" || query.rates === "true" ? watch.look() : undefined
    const rateOf = ({ session }: Connected) => watch.rateOf(traffic?.publishers.get(session.clientId))
    return yield* pageResponse(node, "clients", query, () => ({
      entries: connectedOf(scope.sessions(node)),
      nameOf: ({ session }) => scope.position(session.clientId),
      searchedOf: ({ session }) => shownId(session.clientId),
      keyOf: sort === "owed"
        ? ({ session }) => session.pending
        : sort === "connected_at"
        ? ({ client }) => clock.toSystemTime(client.connectedAt)
        : sort === "rate"
        ? rateOf
        : sort === undefined || sort === "client_id"
        ? undefined
        : ({ client }) => trafficKey(trafficOf(client), sort),
      matches: (connected) => matches(connected.client) && (find === undefined || beginsWith(connected, find)),
      rowOf: (connected) => ({
        ...clientRow(scope, connected, clock),
        ...(traffic && { messages_per_second: rateOf(connected) })
      })
    }))
  }),
  show: ({ params: { clientId }, query }) =>
    Effect.flatMap(
      scopeOf(node, query),
      (scope) => showClient(node, scope, clientId, `no client ${clientId} is connected or has a session`)
    ),
  kick: Effect.fnUntraced(function* ({ params: { clientId }, query }) {
    const id = (yield* scopeOf(node, query)).idOf(clientId)
    const sessionId = sessionIdOf(id)
    if (disconnectClients(node, (connection) => connection.sessionId === sessionId) === 0) {
      return yield* new NotFound({ message: `no client ${clientId} is connected` })
    }
    yield* logChange(node, "client disconnected by the administrator", { client_id: id })
  })
})

/** Fails with the message `notFound` if the client is not connected and has no session. */
export const showClient = Effect.fnUntraced(
  function* (node: Needs, scope: Scope, clientId: string, notFound: string) {
    const id = scope.idOf(clientId)
    const subscriptions = yield* runInSlices(node, () => {
      const holder = node.sessions.ofClient(id)
      const all = holder?.subscriptions
      return makePage({ limit: subscriptionsShown }, {
        entries: all ? atMost(all.size, all.values()) : [],
        nameOf: ({ topicFilter }) => topicFilter,
        rowOf: (subscription) => subscriptionRow(scope, holder, subscription)
      })
    })
    const session = node.sessions.ofClient(id)
    if (session === undefined || session.isFinished) return yield* new NotFound({ message: notFound })
    const topics = node.trafficWatch.current?.publishers.get(session.clientId)?.topics.map(({ topic }) =>
      scope.shownTopic(topic)
    )
    return {
      ...detailsOf(scope, session, subscriptions.rows, node.scheduler.clock),
      ...(topics && { published_to: [...new Set(topics)].sort() }),
      events: clientEvents(node, scope, id)
    }
  }
)

/** Returns how many clients were disconnected. This includes clients whose CONNACK still waits for the store. */
export const disconnectClients = (
  { listeners }: Parts<"listeners">,
  concerns: (connection: Connection) => boolean
): number => {
  let count = 0
  for (const { connections } of listeners.open) {
    for (const connection of connections) {
      const isAdmitted = connection.connected || connection.subject.by !== undefined
      if (!isAdmitted || !concerns(connection)) continue
      count++
      const reason = "disconnected by the administrator"
      connection.post({ _tag: "Close", reasonCode: ReasonCode.AdministrativeAction, reason })
    }
  }
  return count
}

interface Connected {
  readonly session: Session
  readonly client: ClientConnection
}

function* connectedOf(sessions: Iterable<Session | undefined>): Iterable<Connected | undefined> {
  for (const session of sessions) {
    yield session?.client?.accepting === true ? { session, client: session.client } : undefined
  }
}

const beginsWith = ({ client: { subject } }: Connected, start: string): boolean =>
  [subject.clientId, subject.userName, subject.address].some((text) => text?.startsWith(start))

const clientFilter = (query: ClientsQuery): Effect.Effect<(client: ClientConnection) => boolean, Invalid> => {
  const { address, listener, protocol, user_name } = query
  const range = address === undefined ? undefined : AddressRange.parse(address)
  if (address !== undefined && range === undefined) {
    return Effect.fail(
      new Invalid({
        message: `address: expected an IP address or a network, as in 10.0.0.0/8, not ${JSON.stringify(address)}`
      })
    )
  }
  return Effect.succeed(({ subject, version }) =>
    (user_name === undefined || subject.userName === user_name) &&
    (listener === undefined || subject.listener === listener) &&
    (protocol === undefined || version === protocol) &&
    (range === undefined || (subject.address !== undefined && range.contains(subject.address)))
  )
}

/** Null stands for "never" and "for ever". */
export const secondsOf = (millis: number): number | null => millis === Infinity ? null : millis / 1000

const trafficOf = ({ outlet, traffic }: ClientConnection) =>
  traffic ?? { ...noTraffic, messages_out: outlet.messagesSent }

const clientRow = (scope: Scope, { client, session }: Connected, clock: SteadyClock): Client => ({
  ...scope.client(session.clientId),
  user_name: client.subject.userName ?? null,
  peer: client.remoteAddress,
  listener: client.subject.listener ?? "",
  protocol: client.version,
  subscriptions: session.subscriptions?.size ?? 0,
  owed: session.pending,
  ...trafficOf(client),
  connected_at: clock.toSystemTime(client.connectedAt),
  keep_alive_seconds: client.keepAliveSeconds,
  clean_start: client.cleanStart,
  expiry_seconds: secondsOf(session.expiryMillis)
})

const denialOf = (session: Session | undefined, topicFilter: string): Pick<ClientSubscription, "withheld"> => {
  const denial = session?.lazyOutgoing?.acl?.rights.denials.get(topicFilter)
  if (session === undefined || denial === undefined) return {}
  const { clock } = session.services.scheduler
  const { dropped: missed, since, verdict: { _tag, by } } = denial
  return { withheld: { by, partial: _tag === "Overlaps", since: clock.toSystemTime(since), missed } }
}

export const subscriptionRow = (
  scope: Scope,
  session: Session | undefined,
  subscription: Subscription
): ClientSubscription => ({
  topic_filter: scope.shownFilter(subscription.topicFilter),
  qos: subscription.qos,
  no_local: subscription.noLocal,
  retain_as_published: subscription.retainAsPublished,
  retain_handling: subscription.retainHandling,
  identifier: subscription.subscriptionIdentifier,
  ...denialOf(session, subscription.topicFilter)
})

const connectionOf = (scope: Scope, client: ClientConnection, clock: SteadyClock): ClientConnected => ({
  peer: client.remoteAddress,
  listener: client.subject.listener ?? "",
  protocol: client.version,
  connected_at: clock.toSystemTime(client.connectedAt),
  keep_alive_seconds: client.keepAliveSeconds,
  clean_start: client.cleanStart,
  mountpoint: scope.shownTopic(client.mountpoint),
  certificate_name: client.subject.certificateName ?? null,
  superuser: client.subject.superuser,
  receive_maximum: client.receiveMaximum,
  maximum_packet_size: client.maximumPacketSize,
  ...(client.lastMessage?.lastMessageAt
    ? { last_message_at: clock.toSystemTime(client.lastMessage.lastMessageAt) }
    : {}),
  ...trafficOf(client)
})

const detailsOf = (
  scope: Scope,
  session: Session,
  subscriptions: ReadonlyArray<ClientSubscription>,
  clock: SteadyClock
): Omit<ClientDetails, "events"> => {
  const { client, clientId, details, durable, expiryMillis, pending, userName } = session
  const { expiresAt, outgoing, stored, will } = details
  const withheld = countWithheld(session)
  return {
    ...scope.client(clientId),
    connected: client !== null && client.accepting,
    user_name: userName ?? null,
    connection: client === null || !client.accepting ? null : connectionOf(scope, client, clock),
    session: {
      expiry_seconds: secondsOf(expiryMillis),
      expires_at: expiresAt === Infinity ? null : clock.toSystemTime(expiresAt),
      stored: durable !== null,
      subscriptions: session.subscriptions?.size ?? 0,
      owed: pending
    },
    subscriptions,
    queue: {
      in_memory: (outgoing?.queue.size ?? 0) + (outgoing?.withheld?.inMemory.size ?? 0),
      bytes: (outgoing?.queue.bytes ?? 0) + (outgoing?.withheld?.inMemory.bytes ?? 0),
      on_disk: outgoing?.onDisk.messages ?? stored,
      ...withheld > 0 && { withheld },
      messages: [outgoing?.withheld?.inMemory, outgoing?.queue].flatMap((list) => list?.first(messagesShown) ?? [])
        .filter(({ message }) => !message.isExpired(clock.now()))
        .slice(0, messagesShown).map(({ message }) => waiting(scope, message, clock))
    },
    in_flight: {
      total: outgoing?.inflight.size ?? 0,
      messages: outgoing === null ? [] : inFlight(scope, outgoing, clock)
    },
    will: willOf(scope, will, clock)
  }
}

const waiting = (
  scope: Scope,
  { payloadLength, qos, receivedAt, topic }: Message,
  clock: SteadyClock
): WaitingMessage => ({
  topic: scope.shownTopic(topic),
  qos,
  payload_bytes: payloadLength,
  received_at: clock.toSystemTime(receivedAt)
})

type InFlight = ClientDetails["in_flight"]["messages"][number]

const awaits = {
  [ExchangeState.Free]: "PUBACK",
  [ExchangeState.AwaitingPuback]: "PUBACK",
  [ExchangeState.AwaitingPubrec]: "PUBREC",
  [ExchangeState.AwaitingPubcomp]: "PUBCOMP"
} as const

const inFlight = (scope: Scope, { inflight }: Outgoing, clock: SteadyClock): ReadonlyArray<InFlight> => {
  const oldest = new FirstRows<InFlight>(messagesShown)
  for (const { message, order, packetIdentifier, state } of inflight.unordered()) {
    const position = { key: order, name: "" }
    if (!oldest.accepts(position)) continue
    oldest.add(position, {
      packet_identifier: packetIdentifier,
      awaits: awaits[state],
      message: message === null ? null : waiting(scope, message, clock)
    })
  }
  return oldest.takeAll()
}

const willOf = (scope: Scope, will: LastWill | null, clock: SteadyClock): ClientWill | null => {
  const content = will?.content
  if (will === null || content === undefined) return null
  return {
    topic: scope.shownTopic(content.topic),
    qos: content.qos,
    retain: content.retain,
    payload_bytes: content.payload.length,
    delay_seconds: content.delayIntervalSeconds,
    due_at: will.dueAt === Infinity ? null : clock.toSystemTime(will.dueAt)
  }
}
