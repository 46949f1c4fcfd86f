// Carries out the commands of `emqttd ctl` about one client, session, subscription or retained message.
import { Effect } from "effect"
import { NotFound } from "../../manage/faults.ts"
import type { ClientDetails } from "../../manage/clients/api.ts"
import type { RetainedFilter, RetainedMessage } from "../../manage/retained/api.ts"
import type { NewSubscription } from "../../manage/subscriptions/api.ts"
import { ExitCode, type ExitWith, exitWith } from "../Exit.ts"
import { ask, askThere, type NodeClient, type Target } from "./askNode.ts"
import { eventLines, knownEvents } from "./events.ts"
import { print, tellMissing, type Told, toldToAll } from "./questions.ts"
import { aligned, bytesText, plain, protocolName, timeText } from "./render.ts"

/** Asks all workers, and returns the answer of the one that has the client. */
const search = <A, E>(
  target: Target,
  question: (node: NodeClient) => Effect.Effect<A, E | NotFound>
): Effect.Effect<A | NotFound, ExitWith> =>
  askThere(target, (node) =>
    Effect.catch(
      question(node),
      (error): Effect.Effect<NotFound, E | NotFound> =>
        error instanceof NotFound ? Effect.succeed(error) : Effect.fail(error)
    )).pipe(Effect.flatMap(({ missing, there }) => {
      const holder = there.find(({ answer }) => !(answer instanceof NotFound))
      return holder === undefined ? Effect.as(tellMissing(missing), there[0].answer) : Effect.succeed(holder.answer)
    }))

const refuse = ({ message }: NotFound) => exitWith(ExitCode.Refused, [`emqttd: ${plain(message)}`], "NotFound")

const expiryText = (seconds: number | null): string =>
  seconds === null ? "never expires" : seconds === 0 ? "ends with the connection" : `expires after ${seconds} s`

const clientDetailLines = (client: ClientDetails): ReadonlyArray<string> => {
  const { connection, events, in_flight, queue, session, subscriptions, will } = client
  return [
    ...aligned([
      ["client", plain(client.client_id)],
      ["user", client.user_name === null ? "-" : plain(client.user_name)],
      ...(connection === null ? [["connected", "no"]] : [
        ["connected", `since ${timeText(connection.connected_at)} from ${connection.peer} on ${connection.listener}`],
        ["protocol", `MQTT ${protocolName(connection.protocol)}, keep alive ${connection.keep_alive_seconds} s`]
      ]),
      [
        "session",
        `${expiryText(session.expiry_seconds)}${session.stored ? ", on disk" : ""}${
          session.expires_at === null ? "" : `, ends ${timeText(session.expires_at)}`
        }`
      ],
      ["queue", `${queue.in_memory + queue.on_disk} messages, ${bytesText(queue.bytes)} in memory`],
      ["in flight", `${in_flight.total} messages`],
      ["will", will === null ? "none" : `${plain(will.topic)}, ${bytesText(will.payload_bytes)}, QoS ${will.qos}`],
      ["subscriptions", String(session.subscriptions)]
    ]),
    ...subscriptions.map(({ qos, topic_filter }) => `  ${plain(topic_filter)} (QoS ${qos})`),
    ...(session.subscriptions > subscriptions.length ? ["  …"] : []),
    ...(events.length === 0 ? [] : ["", ...eventLines(events)])
  ]
}

export const clientShow = (target: Target, clientId: string): Told =>
  Effect.gen(function* () {
    const client = yield* search(target, (node) => node.clients.show({ params: { clientId } }))
    if (!(client instanceof NotFound)) return yield* print(target, client, clientDetailLines)
    // The events say why the client is gone, or was never let in.
    const events = yield* knownEvents(target, clientId)
    if (events.length === 0) return yield* refuse(client)
    yield* print(target, { client_id: clientId, connection: null, session: null, events }, () => [
      ...aligned([["client", plain(clientId)], ["connected", "no"], ["session", "none"]]),
      "",
      ...eventLines(events)
    ])
  })

export const sessionDelete = (target: Target, clientId: string): Told =>
  Effect.gen(function* () {
    yield* toldToAll(target, (node) => node.sessions.end({ params: { clientId } }))
    yield* print(target, { deleted: clientId }, () => [`deleted: ${plain(clientId)}`])
  })

export const subscriptionAdd = (target: Target, payload: NewSubscription): Told =>
  Effect.gen(function* () {
    const added = yield* search(target, (node) => node.subscriptions.add({ payload }))
    if (added instanceof NotFound) return yield* refuse(added)
    yield* print(target, added, ({ client_id, qos, topic_filter }) => [
      `subscribed: ${plain(client_id)} to ${plain(topic_filter)} with QoS ${qos}`
    ])
  })

export const subscriptionDelete = (target: Target, client_id: string, topic_filter: string): Told =>
  Effect.gen(function* () {
    yield* toldToAll(target, (node) => node.subscriptions.remove({ query: { client_id, topic_filter } }))
    yield* print(target, { deleted: { client_id, topic_filter } }, () => [
      `unsubscribed: ${plain(client_id)} from ${plain(topic_filter)}`
    ])
  })

const retainedLines = (message: RetainedMessage): ReadonlyArray<string> => [
  ...aligned([
    ["topic", plain(message.topic)],
    ["since", `${timeText(message.received_at)} by ${message.publisher === "" ? "-" : plain(message.publisher)}`],
    ["size", `${bytesText(message.payload_bytes)}, QoS ${message.qos}`],
    ...(message.payload_encoding === "base64" ? [["encoding", "base64, because the payload is not valid text"]] : [])
  ]),
  "",
  message.payload.split("\n").map(plain).join("\n"),
  ...(message.truncated ? ["… The rest is not shown. Use emqttd sub to get the whole message."] : [])
]

export const retainedShow = (target: Target, topic: string): Told =>
  Effect.gen(function* () {
    const message = yield* ask(target, (node) => node.retained.show({ params: { topic } }))
    yield* print(target, message, retainedLines)
  })

export const retainedDelete = (target: Target, topic: string): Told =>
  Effect.gen(function* () {
    yield* ask(target, (node) => node.retained.remove({ params: { topic } }))
    yield* print(target, { deleted: topic }, () => [`deleted: ${plain(topic)}`])
  })

export const retainedDeleteAll = (target: Target, query: RetainedFilter, confirm: number | undefined): Told =>
  Effect.gen(function* () {
    const answer = yield* ask(target, (node) => node.retained.removeAll({ query: { ...query, confirm } }))
    yield* print(
      target,
      answer,
      ({ deleted, matching }) =>
        confirm !== undefined
          ? [`deleted messages: ${deleted}`]
          : matching === 0
          ? ["no matching messages"]
          : [`matching messages: ${matching}. Nothing was deleted. Add --confirm ${matching} to delete them.`]
    )
  })
