// EMQX's endpoints for clients: the list of clients, one client, and its disconnection.
import { Effect } from "effect"
import type { CallerFacts } from "../../manage/Caller.ts"
import type { Client, ClientDetails } from "../../manage/clients/api.ts"
import type { ListedSession } from "../../manage/sessions/api.ts"
import { databaseTypes } from "../../config/sections/databases.ts"
import type { Settings } from "../../config/Settings.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import type { ApiReply, AskApi } from "./askApi.ts"
import { type ClientFilter, clientFilter } from "./clientFilter.ts"
import { absentClient, clientDetails, connectedClient, type EmqxClient } from "./EmqxClient.ts"
import { badRequest, EmqxFault } from "./EmqxFault.ts"
import { type EmqxRequest, type EmqxRoute, noContent } from "./EmqxRoute.ts"
import { nodeNames } from "./nodeNames.ts"
import { foundAnswer, pageOfList } from "./pageOfList.ts"
import { pageAsked, pageOf } from "./pages.ts"
import { type ManagedNode, nodeName } from "../../manage/server/ManagedNode.ts"

const maximumNames = 100

export const askAboutClient = <A>(
  ask: AskApi,
  caller: CallerFacts,
  method: string,
  clientId: string
): Effect.Effect<ApiReply<A>, EmqxFault> => {
  const unknown = (message: string) => new EmqxFault({ status: 404, code: "CLIENTID_NOT_FOUND", message })
  // In a URL these names would stand for other paths.
  if (/^\.{0,2}$/.test(clientId)) return unknown(`There is no path for the client id "${clientId}".`)
  return Effect.mapError(
    ask<A>(caller, method, `/clients/${encodeURIComponent(clientId)}`),
    (fault) => fault.status === 404 ? unknown(fault.message) : fault
  )
}

export const clientsRoutes = (node: ManagedNode, ask: AskApi, settings: () => Settings): ReadonlyArray<EmqxRoute> => {
  const nameOf = nodeNames(node)
  const askAbout = <A>(caller: CallerFacts, method: string, clientId: string) =>
    askAboutClient<A>(ask, caller, method, clientId)
  const shown = (caller: CallerFacts, clientId: string) =>
    Effect.map(
      askAbout<ClientDetails>(caller, "GET", clientId),
      (reply) => clientDetails(reply.body, nameOf(reply.node ?? nodeName(node)))
    )
  const listed = ({ caller, query }: EmqxRequest, filter: ClientFilter) =>
    Effect.gen(function* () {
      const asked = yield* pageAsked(query)
      const isAway = filter.state === "disconnected"
      const asEmqx = (row: Client | ListedSession) =>
        "peer" in row
          ? connectedClient(row, nameOf(row.node ?? nodeName(node)))
          : absentClient(row, nameOf(row.node ?? nodeName(node)))
      const found = yield* pageOfList<Client | ListedSession>(ask, caller, {
        name: isAway ? "sessions" : "clients",
        filters: { ...filter.common, node: filter.node, sort: "client_id", connected: isAway ? "false" : undefined },
        matches: filter.hasOthers ? (row) => filter.matches(asEmqx(row)) : undefined
      }, asked)
      return foundAnswer(found, asked, (row) => filter.shown(asEmqx(row)))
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
              Effect.map(askAbout<ClientDetails>(caller, "GET", name), (reply) => reply.node ?? nodeName(node)),
              // A client that is away may come back to this node.
              (fault) => fault.status === 404 ? Effect.succeed(nodeName(node)) : fault
            )
            const isHere = nameOf(of) === nameOf(nodeName(node))
            yield* ask(caller, "POST", `/rules/reload${isHere ? "" : `?node=${encodeURIComponent(of)}`}`)
            return noContent()
          })
      }
    }
  ]
}

const remembered: ReadonlySet<string> = new Set(["http", ...databaseTypes])

/** Answers `clientid=…`, which may be repeated. Unknown clients are left out. */
const named = (
  { caller, query }: EmqxRequest,
  filter: ClientFilter,
  shown: (caller: CallerFacts, clientId: string) => Effect.Effect<EmqxClient, EmqxFault>
): Effect.Effect<Response, EmqxFault> =>
  Effect.gen(function* () {
    const asked = yield* pageAsked(query)
    const names = [...new Set(query.getAll("clientid"))]
    if (names.length > maximumNames) return yield* badRequest(`A request can name at most ${maximumNames} clients.`)
    const isOnNode = ({ node }: EmqxClient) => [undefined, node, nodeOfWorker(node) ?? node].includes(filter.node)
    const found: Array<EmqxClient> = []
    for (const name of names) {
      const client = yield* Effect.catch(
        shown(caller, name),
        (fault) => fault.status === 404 ? Effect.succeed(undefined) : fault
      )
      if (client !== undefined && filter.matches(client) && isOnNode(client)) found.push(client)
    }
    return pageOf(found, asked, filter.shown)
  })
