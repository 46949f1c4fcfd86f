// EMQX's endpoints for clients: the list of clients, one client, and its disconnection.
import { Effect } from "effect"
import { AddressRange } from "../../../access/rules/AddressRange.ts"
import { isBackendType } from "../../../config/sections/authorization.ts"
import type { Settings } from "../../../config/Settings.ts"
import { nodeOfWorker } from "../../../config/workerSettings.ts"
import type { Client, ClientDetails } from "../../../manage/clients/api.ts"
import type { Principal } from "../../../manage/Principal.ts"
import { nodeName, type Parts } from "../../../manage/server/NodeParts.ts"
import type { ListedSession } from "../../../manage/sessions/api.ts"
import type { ApiReply, AskApi } from "./askApi.ts"
import { badRequest, EmqxError, type EmqxRequest, type EmqxRoutes, noContent } from "./EmqxRoute.ts"
import { nodeNames } from "./nodeNames.ts"
import { foundResponse, pageAsked, pageOf, pageOfList } from "./pages.ts"
import {
  booleanParameter,
  choiceParameter,
  invalidParameter,
  quoted,
  refuseParameters,
  textParameter,
  timeParameter
} from "./parameters.ts"

const maximumNames = 100

export const askAboutClient = <A>(
  ask: AskApi,
  principal: Principal,
  method: string,
  clientId: string
): Effect.Effect<ApiReply<A>, EmqxError> => {
  const unknown = (message: string) => new EmqxError({ status: 404, code: "CLIENTID_NOT_FOUND", message })
  // In a URL these names would stand for other paths.
  if (/^\.{0,2}$/.test(clientId)) return unknown(`There is no path for the client id "${clientId}".`)
  return Effect.mapError(
    ask<A>(principal, method, `/clients/${encodeURIComponent(clientId)}`),
    (error) => error.status === 404 ? unknown(error.message) : error
  )
}

export const clientsRoutes = (
  node: Parts<"clusteredNode" | "currentSettings">,
  ask: AskApi,
  settings: () => Settings
): EmqxRoutes => {
  const nameOf = nodeNames(node)
  const shown = (principal: Principal, clientId: string) =>
    Effect.map(
      askAboutClient<ClientDetails>(ask, principal, "GET", clientId),
      (reply) => clientDetails(reply.body, nameOf(reply.node ?? nodeName(node)))
    )
  const listed = Effect.fnUntraced(function* ({ principal, query }: EmqxRequest, filter: ClientFilter) {
    const asked = yield* pageAsked(query)
    const isAway = filter.state === "disconnected"
    const asEmqx = (row: Client | ListedSession) =>
      clientOf(row, "peer" in row ? row : null, nameOf(row.node ?? nodeName(node)))
    const found = yield* pageOfList<Client | ListedSession>(ask, principal, {
      name: isAway ? "sessions" : "clients",
      filters: { ...filter.common, node: filter.node, sort: "client_id", connected: isAway ? "false" : undefined },
      matches: filter.hasOthers ? (row) => filter.matches(asEmqx(row)) : undefined
    }, asked)
    return foundResponse(found, asked, (row) => filter.shown(asEmqx(row)))
  })
  return {
    "/clients": {
      GET: (asked) =>
        Effect.flatMap(
          clientFilter(asked.query),
          (filter) => asked.query.has("clientid") ? named(asked, filter, shown) : listed(asked, filter)
        )
    },
    "/clients/*": {
      GET: ({ principal, names: [name = ""] }) => Effect.map(shown(principal, name), (client) => Response.json(client)),
      DELETE: ({ principal, names: [name = ""] }) =>
        Effect.map(askAboutClient(ask, principal, "DELETE", name), noContent)
    },
    "/clients/*/authorization/cache": {
      // A change of files and built-in rules holds at once. Only responses of services and databases are remembered.
      DELETE: Effect.fnUntraced(function* ({ principal, names: [name = ""] }) {
        if (!settings().authorization.sources.some(({ type }) => isBackendType(type))) return noContent()
        const of = yield* Effect.catch(
          Effect.map(
            askAboutClient<ClientDetails>(ask, principal, "GET", name),
            (reply) => reply.node ?? nodeName(node)
          ),
          // A client that is away may come back to this node.
          (error) => error.status === 404 ? Effect.succeed(nodeName(node)) : error
        )
        const isHere = nameOf(of) === nameOf(nodeName(node))
        yield* ask(principal, "POST", `/rules/reload${isHere ? "" : `?node=${encodeURIComponent(of)}`}`)
        return noContent()
      })
    }
  }
}

/** Responds to `clientid=…`, which may be repeated. Unknown clients are left out. */
const named = Effect.fnUntraced(
  function* (
    { principal, query }: EmqxRequest,
    filter: ClientFilter,
    shown: (principal: Principal, clientId: string) => Effect.Effect<EmqxClient, EmqxError>
  ) {
    const asked = yield* pageAsked(query)
    const names = [...new Set(query.getAll("clientid"))]
    if (names.length > maximumNames) return yield* badRequest(`A request can name at most ${maximumNames} clients.`)
    const isOnNode = ({ node }: EmqxClient) => [undefined, node, nodeOfWorker(node) ?? node].includes(filter.node)
    const found: Array<EmqxClient> = []
    for (const name of names) {
      const client = yield* Effect.catch(
        shown(principal, name),
        (error) => error.status === 404 ? Effect.succeed(undefined) : error
      )
      if (client !== undefined && filter.matches(client) && isOnNode(client)) found.push(client)
    }
    return pageOf(found, asked, filter.shown)
  }
)

type ClientFilter = Effect.Success<ReturnType<typeof clientFilter>>

const ofConnections = ["ip_address", "proto_ver", "clean_start", "gte_connected_at", "lte_connected_at"]

/** Reads the filters of `GET /api/v5/clients`. */
const clientFilter = Effect.fnUntraced(function* (query: URLSearchParams) {
  yield* refuseParameters(query, ["gte_created_at", "lte_created_at"], "the broker does not keep this time")
  const state = yield* choiceParameter(query, "conn_state", ["connected", "disconnected"])
  if (state === "disconnected") yield* refuseParameters(query, ofConnections, "these clients have no connection")
  const users = new Set(query.getAll("username"))
  const likeClient = yield* textParameter(query, "like_clientid")
  const likeUser = (yield* textParameter(query, "like_username")) ?? ""
  const protocol = yield* choiceParameter(query, "proto_ver", ["3", "4", "5"])
  const cleanStart = yield* booleanParameter(query, "clean_start")
  const from = yield* timeParameter(query, "gte_connected_at")
  const to = yield* timeParameter(query, "lte_connected_at")
  const hasTimes = from !== undefined || to !== undefined
  const address = yield* textParameter(query, "ip_address")
  const range = address === undefined ? undefined : AddressRange.parse(address)
  if (address !== undefined && range === undefined) {
    return yield* invalidParameter(`ip_address: expected an IP address, not ${quoted(address)}.`)
  }
  const isInTime = (at: number) => at >= (from ?? 0) && at <= (to ?? Infinity)
  const [user] = users
  return {
    state,
    node: yield* textParameter(query, "node"),
    /** The filters that the lists of /api/v1 have, under their names there. */
    common: { user_name: users.size === 1 ? user : undefined, search: likeClient, address, protocol },
    /** False if `common` does the same as `matches`. */
    hasOthers: users.size > 1 || likeUser !== "" || cleanStart !== undefined || hasTimes,
    matches: (client: EmqxClient) =>
      (state === undefined || client.connected === (state === "connected")) &&
      (users.size === 0 || (client.username !== null && users.has(client.username))) &&
      client.clientid.includes(likeClient ?? "") && (client.username ?? "").includes(likeUser) &&
      (protocol === undefined || String(client.proto_ver) === protocol) &&
      (cleanStart === undefined || client.clean_start === cleanStart) &&
      (!hasTimes || isInTime(Date.parse(client.connected_at ?? ""))) &&
      (range === undefined || range.contains(client.ip_address?.replace(/^\[|\]$/g, "") ?? "")),
    /** Returns the client with the fields that the HTTP client wants. */
    shown: yield* fieldsOf(query)
  }
})

const fieldsOf = (query: URLSearchParams): Effect.Effect<(client: EmqxClient) => object, EmqxError> => {
  const wanted = new Set(query.getAll("fields").flatMap((list) => list.split(",")))
  if (wanted.size === 0 || wanted.has("all")) return Effect.succeed((client) => client)
  const known = query.has("clientid") ? detailFields : listedFields
  const unknown = [...wanted].find((name) => !known.includes(name))
  return unknown === undefined
    ? Effect.succeed((client) => Object.fromEntries(Object.entries(client).filter(([name]) => wanted.has(name))))
    : invalidParameter(`fields: this list has no ${quoted(unknown)}, only ${known.join(", ")}.`)
}

type Connection = Pick<Client, "clean_start" | "connected_at" | "keep_alive_seconds" | "listener" | "peer" | "protocol">

/** All fields are null for a client that is away. */
const connectionOf = (connection: Connection | null) => {
  const { clean_start = null, connected_at, keep_alive_seconds = null, listener = null, peer, protocol = null } =
    connection ?? {}
  const colon = peer?.lastIndexOf(":") ?? 0
  return {
    connected_at: connected_at === undefined ? null : new Date(connected_at).toISOString(),
    ip_address: peer?.slice(0, colon) ?? null,
    port: peer === undefined ? null : Number(peer.slice(colon + 1)),
    proto_name: protocol === null ? null : protocol === 3 ? "MQIsdp" : "MQTT",
    proto_ver: protocol,
    keepalive: keep_alive_seconds,
    clean_start,
    listener
  }
}

type Session = Pick<Client, "client_id" | "expiry_seconds" | "subscriptions" | "user_name">

type EmqxClient = ReturnType<typeof clientOf>

/** A client in the form of EMQX, made from the responses of /api/v1. */
const clientOf = (session: Session, connection: Connection | null, node: string) => ({
  clientid: session.client_id,
  username: session.user_name,
  connected: connection !== null,
  ...connectionOf(connection),
  node,
  // The highest value of MQTT means that the session never expires.
  expiry_interval: session.expiry_seconds === null ? 0xffff_ffff : session.expiry_seconds ?? 0,
  subscriptions_cnt: session.subscriptions
})

const clientDetails = (
  { client_id, connected, connection, in_flight, queue, session, user_name }: ClientDetails,
  node: string
) => ({
  ...clientOf({ ...session, client_id, user_name }, connection, node),
  connected,
  mqueue_len: queue.in_memory + queue.on_disk,
  inflight_cnt: in_flight.total,
  durable: session.stored
})

/** The fields that every list has. */
const listedFields: ReadonlyArray<string> = Object.keys(
  clientOf({ client_id: "", user_name: null, subscriptions: 0 }, null, "")
)
const detailFields: ReadonlyArray<string> = [...listedFields, "mqueue_len", "inflight_cnt", "durable"]
