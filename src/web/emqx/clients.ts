// EMQX's endpoints for clients: the list of connected clients, one client, and its disconnection.
import { Effect } from "effect"
import type { AdminNode } from "../../admin/AdminNode.ts"
import type { CallerFacts } from "../../admin/Caller.ts"
import type { Client, ClientDetails, ClientsPage } from "../../admin/clientsApi.ts"
import { databaseTypes } from "../../config/sections/databases.ts"
import type { Settings } from "../../config/Settings.ts"
import type { AskApi } from "./askApi.ts"
import { badRequest, EmqxFault } from "./EmqxFault.ts"
import { type EmqxRequest, type EmqxRoute, noContent } from "./EmqxRoute.ts"
import { nodeNames } from "./nodeNames.ts"
import { pageAnswer, pageAsked, pageOf } from "./pages.ts"

/**
 * The most clients that a request may skip. The broker has to visit each of them. `/api/v1/clients` has no such limit.
 */
const maximumBefore = 100_000
const rowsAtOnce = 10_000

/** The parameters of EMQX and their names in /api/v1. */
const filters = [["username", "user_name"], ["like_clientid", "search"], ["ip_address", "address"], [
  "proto_ver",
  "protocol"
], ["node", "node"]] as const
/** The broker lacks these filters. Ignoring them would give a script more clients than it asked for. */
const missingFilters = [
  "like_username",
  "clean_start",
  "gte_created_at",
  "lte_created_at",
  "gte_connected_at",
  "lte_connected_at"
]
const maximumNames = 100

export const clientsRoutes = (node: AdminNode, ask: AskApi, settings: () => Settings): ReadonlyArray<EmqxRoute> => {
  const nameOf = nodeNames(node)
  const askAbout = <A>(caller: CallerFacts, method: string, clientId: string) =>
    Effect.mapError(
      ask<A>(caller, method, `/clients/${encodeURIComponent(clientId)}`),
      (fault) =>
        fault.status === 404
          ? new EmqxFault({ status: 404, code: "CLIENTID_NOT_FOUND", message: fault.message })
          : fault
    )
  const shown = (caller: CallerFacts, clientId: string) =>
    Effect.map(
      askAbout<ClientDetails>(caller, "GET", clientId),
      (reply) => asEmqxDetails(reply.body, nameOf(reply.node ?? node.name))
    )
  return [
    {
      path: "/clients",
      methods: {
        GET: (asked) =>
          asked.query.has("clientid")
            ? named(asked, shown)
            : Effect.flatMap(searchOf(asked.query), (search) =>
              listed(asked, search, ask, (client) => nameOf(client.node ?? node.name)))
      }
    },
    {
      path: "/clients/*",
      methods: {
        GET: ({ caller, names: [name = ""] }) => Effect.map(shown(caller, name), (client) => Response.json(client)),
        DELETE: ({ caller, names: [name = ""] }) => Effect.map(askAbout(caller, "DELETE", name), noContent)
      }
    },
    {
      path: "/clients/*/authorization/cache",
      methods: {
        // A change of files and built-in rules holds at once. Only answers of services and databases are remembered.
        DELETE: ({ caller, names: [name = ""] }) =>
          Effect.gen(function* () {
            if (!settings().authorization.sources.some(({ type }) => remembered.has(type))) return noContent()
            const of = yield* Effect.catch(
              Effect.map(askAbout<ClientDetails>(caller, "GET", name), (reply) => reply.node ?? node.name),
              // A client that is away may come back to this node.
              (fault) => fault.status === 404 ? Effect.succeed(node.name) : fault
            )
            const isHere = nameOf(of) === nameOf(node.name)
            yield* ask(caller, "POST", `/rules/reload${isHere ? "" : `?node=${encodeURIComponent(of)}`}`)
            return noContent()
          })
      }
    }
  ]
}

const remembered: ReadonlySet<string> = new Set(["http", ...databaseTypes])

/** Returns the query for /api/v1. */
const searchOf = (query: URLSearchParams): Effect.Effect<URLSearchParams, EmqxFault> => {
  const missing = missingFilters.find((name) => query.has(name))
  if (missing !== undefined) return badRequest(`The filter ${missing} is not supported.`)
  const state = query.get("conn_state")
  if (state !== null && state !== "connected") {
    return badRequest(`conn_state: the list has only connected clients. /api/v1/sessions/ also has the others.`)
  }
  const search = new URLSearchParams({ sort: "client_id" })
  for (const [theirs, ours] of filters) {
    const [value, ...more] = query.getAll(theirs)
    if (more.length > 0) return badRequest(`The filter ${theirs} can have only one value.`)
    if (value !== undefined) search.set(ours, value)
  }
  return Effect.succeed(search)
}

const listed = (
  { caller, query }: EmqxRequest,
  search: URLSearchParams,
  ask: AskApi,
  nodeOf: (client: Client) => string
): Effect.Effect<Response, EmqxFault> =>
  Effect.gen(function* () {
    const asked = yield* pageAsked(query)
    let before = (asked.page - 1) * asked.limit
    if (before > maximumBefore) {
      return yield* badRequest(`A page can begin after at most ${maximumBefore} clients. /api/v1/clients has no limit.`)
    }
    for (;;) {
      search.set("limit", String(before > 0 ? Math.min(before, rowsAtOnce) : asked.limit))
      const { body, missing } = yield* ask<ClientsPage>(caller, "GET", `/clients?${search}`)
      if (before <= 0) {
        return pageAnswer(body.clients.map((one) => asEmqx(one, nodeOf(one))), asked, body.total, missing)
      }
      if (typeof body.next !== "string") return pageAnswer([], asked, body.total, missing)
      before -= body.clients.length
      search.set("after", body.next)
    }
  })

/** Answers `clientid=…`, which may be repeated. Unknown clients are left out. */
const named = (
  { caller, query }: EmqxRequest,
  shown: (caller: CallerFacts, clientId: string) => Effect.Effect<{ readonly connected: boolean }, EmqxFault>
): Effect.Effect<Response, EmqxFault> =>
  Effect.gen(function* () {
    const asked = yield* pageAsked(query)
    const names = [...new Set(query.getAll("clientid"))]
    if (names.length > maximumNames) return yield* badRequest(`A request can name at most ${maximumNames} clients.`)
    const state = query.get("conn_state")
    const found: Array<object> = []
    for (const name of names) {
      const client = yield* Effect.catch(
        shown(caller, name),
        (fault) => fault.status === 404 ? Effect.succeed(undefined) : fault
      )
      if (client !== undefined && (state === null || client.connected === (state === "connected"))) found.push(client)
    }
    return pageOf(found, asked)
  })

const timeText = (at: number | undefined): string | null => at === undefined ? null : new Date(at).toISOString()
/** The highest value of MQTT means that the session never expires. */
const expiryOf = (seconds: number | null | undefined): number => seconds === null ? 0xffff_ffff : seconds ?? 0

const connectionOf = (peer: string, protocol: number) => {
  const colon = peer.lastIndexOf(":")
  return {
    ip_address: peer.slice(0, colon),
    port: Number(peer.slice(colon + 1)),
    proto_name: protocol === 3 ? "MQIsdp" : "MQTT",
    proto_ver: protocol
  }
}

const asEmqx = (client: Client, node: string) => ({
  clientid: client.client_id,
  username: client.user_name,
  connected: true,
  connected_at: timeText(client.connected_at),
  ...connectionOf(client.peer, client.protocol),
  node,
  keepalive: client.keep_alive_seconds,
  clean_start: client.clean_start,
  expiry_interval: expiryOf(client.expiry_seconds),
  listener: client.listener,
  subscriptions_cnt: client.subscriptions
})

const asEmqxDetails = (
  { client_id, connected, connection, in_flight, queue, session, user_name }: ClientDetails,
  node: string
) => ({
  clientid: client_id,
  username: user_name,
  connected,
  connected_at: timeText(connection?.connected_at),
  ...(connection === null
    ? { ip_address: null, port: null, proto_name: null, proto_ver: null }
    : connectionOf(connection.peer, connection.protocol)),
  node,
  keepalive: connection?.keep_alive_seconds ?? null,
  clean_start: connection?.clean_start ?? null,
  expiry_interval: expiryOf(session.expiry_seconds),
  listener: connection?.listener ?? null,
  subscriptions_cnt: session.subscriptions,
  mqueue_len: queue.in_memory + queue.on_disk,
  inflight_cnt: in_flight.total,
  durable: session.stored
})
