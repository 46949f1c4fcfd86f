// EMQX's endpoints for clients: the list of clients, one client, and its disconnection.
import { Effect } from "effect"
import { databaseTypes } from "../../config/sections/databases.ts"
import type { Settings } from "../../config/Settings.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import type { Client, ClientDetails } from "../../manage/clients/api.ts"
import type { Principal } from "../../manage/Principal.ts"
import { type ManagedNode, nodeName } from "../../manage/server/ManagedNode.ts"
import type { ListedSession } from "../../manage/sessions/api.ts"
import type { ApiReply, AskApi } from "./askApi.ts"
import { type ClientFilter, clientFilter } from "./clientFilter.ts"
import { absentClient, clientDetails, connectedClient, type EmqxClient } from "./EmqxClient.ts"
import { badRequest, EmqxError } from "./EmqxError.ts"
import { type EmqxRequest, type EmqxRoute, noContent } from "./EmqxRoute.ts"
import { nodeNames } from "./nodeNames.ts"
import { foundResponse, pageOfList } from "./pageOfList.ts"
import { pageAsked, pageOf } from "./pages.ts"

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

export const clientsRoutes = (node: ManagedNode, ask: AskApi, settings: () => Settings): ReadonlyArray<EmqxRoute> => {
  const nameOf = nodeNames(node)
  const askAbout = <A>(principal: Principal, method: string, clientId: string) =>
    askAboutClient<A>(ask, principal, method, clientId)
  const shown = (principal: Principal, clientId: string) =>
    Effect.map(
      askAbout<ClientDetails>(principal, "GET", clientId),
      (reply) => clientDetails(reply.body, nameOf(reply.node ?? nodeName(node)))
    )
  const listed = ({ principal, query }: EmqxRequest, filter: ClientFilter) =>
    Effect.gen(function* () {
      const asked = yield* pageAsked(query)
      const isAway = filter.state === "disconnected"
      const asEmqx = (row: Client | ListedSession) =>
        "peer" in row
          ? connectedClient(row, nameOf(row.node ?? nodeName(node)))
          : absentClient(row, nameOf(row.node ?? nodeName(node)))
      const found = yield* pageOfList<Client | ListedSession>(ask, principal, {
        name: isAway ? "sessions" : "clients",
        filters: { ...filter.common, node: filter.node, sort: "client_id", connected: isAway ? "false" : undefined },
        matches: filter.hasOthers ? (row) => filter.matches(asEmqx(row)) : undefined
      }, asked)
      return foundResponse(found, asked, (row) => filter.shown(asEmqx(row)))
    })
  return [
    {
      path: "/clients",
      methods: {
        GET: (asked) =>
          Effect.flatMap(
            clientFilter(asked.query),
            (filter) => asked.query.has("clientid") ? named(asked, filter, shown) : listed(asked, filter)
          )
      }
    },
    {
      path: "/clients/*",
      methods: {
        GET: ({ principal, names: [name = ""] }) =>
          Effect.map(shown(principal, name), (client) => Response.json(client)),
        DELETE: ({ principal, names: [name = ""] }) => Effect.map(askAbout(principal, "DELETE", name), noContent)
      }
    },
    {
      path: "/clients/*/authorization/cache",
      methods: {
        // A change of files and built-in rules holds at once. Only responses of services and databases are remembered.
        DELETE: Effect.fnUntraced(function* ({ principal, names: [name = ""] }) {
          if (!settings().authorization.sources.some(({ type }) => remembered.has(type))) return noContent()
          const of = yield* Effect.catch(
            Effect.map(askAbout<ClientDetails>(principal, "GET", name), (reply) => reply.node ?? nodeName(node)),
            // A client that is away may come back to this node.
            (error) => error.status === 404 ? Effect.succeed(nodeName(node)) : error
          )
          const isHere = nameOf(of) === nameOf(nodeName(node))
          yield* ask(principal, "POST", `/rules/reload${isHere ? "" : `?node=${encodeURIComponent(of)}`}`)
          return noContent()
        })
      }
    }
  ]
}

const remembered: ReadonlySet<string> = new Set(["http", ...databaseTypes])

/** Responds to `clientid=…`, which may be repeated. Unknown clients are left out. */
const named = (
  { principal, query }: EmqxRequest,
  filter: ClientFilter,
  shown: (principal: Principal, clientId: string) => Effect.Effect<EmqxClient, EmqxError>
): Effect.Effect<Response, EmqxError> =>
  Effect.gen(function* () {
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
  })
