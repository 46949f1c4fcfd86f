// Lets the management API ask the other nodes of the cluster. It also responds to their requests, in the same way as
// requests over HTTP.
// A response to another node concerns this node alone, so requests cannot loop.
import { nobodyKnown } from "../../access/rules/Rule.ts"
import { type ApiRequests, mostForPeer, mostResponseBytes } from "../../cluster/requests/ApiRequests.ts"
import type { ApiRequest, ApiResponse } from "../../cluster/requests/RequestKind.ts"
import type { Settings } from "../../config/Settings.ts"
import { otherWorkers } from "../../config/workerSettings.ts"
import { admitsWithin } from "../../http/principalLimits.ts"
import { Tally } from "../../ledger/Tally.ts"
import type { ClusteredNode } from "../cluster/ClusteredNode.ts"
import { type ApiHandler, type Principal, roles } from "../Principal.ts"
import type { OtherNodes } from "./OtherNodes.ts"
import { isEventStream, SentStreams, withStream } from "./streamsBetweenNodes.ts"

/** The time limit for a response of another node. */
const patienceMillis = 2_000
/** This many of the requests to a node are not for viewers. */
const forAdministrators = 8

export const otherNodes = (
  clusteredNode: Pick<ClusteredNode, "apiRequests" | "lifecycle" | "membership">,
  settings: Pick<Settings, "node">
): OtherNodes => {
  const { apiRequests, membership } = clusteredNode
  const { self, table } = membership
  // A node serves only some requests of this one at a time. Viewers must leave room for others.
  const ofViewers = new Map<string, Tally<string>>()
  const ask: OtherNodes["ask"] = async (node, request) => {
    const principal = { name: request.principal, role: request.role }
    const waiting = principal.role === "viewer" ? ofViewers.get(node) ?? new Tally<string>() : undefined
    if (waiting !== undefined) {
      if (!admitsWithin(waiting, principal, { limit: mostForPeer - forAdministrators })) {
        return { node, reason: `too many requests of ${principal.name} wait for it` }
      }
      waiting.add(principal.name, 1)
      ofViewers.set(node, waiting)
    }
    const response = await apiRequests.ask(node, request, patienceMillis)
    waiting?.add(principal.name, -1)
    if (waiting?.total === 0) ofViewers.delete(node)
    return "reason" in response ? { node, ...response } : withStream(ask, node, response)
  }
  return {
    self,
    ask,
    workers: otherWorkers(settings),
    members: () =>
      clusteredNode.lifecycle.state === "left"
        ? []
        : [...table.members.values()].flatMap(({ name, status }) => name === self || status === "left" ? [] : [name])
          .sort(),
    isDead: (node) => membership.status(node) === "dead"
  }
}

/** Responds to the requests of other nodes from now on. */
export const serveOtherNodes = (apiRequests: ApiRequests, api: ApiHandler): void => {
  const streams = new SentStreams()
  apiRequests.respond = async (request, limitMillis) => {
    const ofStream = streams.respond(request, limitMillis)
    if (ofStream !== undefined) return ofStream
    const response = await api(webRequest(request), principalOf(request))
    return isEventStream(response) ? streams.open(response) : readResponse(response, limitMillis)
  }
}

const webRequest = ({ accept, body, contentType, method, path }: ApiRequest): Request =>
  new Request(new URL(path, "http://localhost"), {
    method,
    headers: {
      ...(contentType === "" ? {} : { "content-type": contentType }),
      ...(accept === "" ? {} : { accept })
    },
    ...(body.length === 0 ? {} : { body: new Uint8Array(body) })
  })

/** The other node has checked the principal's credentials. It passes on only requests of administrators and viewers. */
const principalOf = ({ principal, role }: ApiRequest): Principal => ({
  name: principal,
  role: roles.find((one) => one === role) ?? "user",
  subject: { ...nobodyKnown(principal), owner: principal, superuser: role === "administrator" },
  mountpoint: ""
})

/** Reads the whole response, but stops if the other node no longer waits. Fails if the response is too long. */
const readResponse = async ({ body, headers, status }: Response, limitMillis: number): Promise<ApiResponse> => {
  const chunks: Array<Uint8Array> = []
  let bytes = 0
  const reader = body?.getReader()
  const timer = setTimeout(() => void reader?.cancel(), limitMillis)
  try {
    for (let read = await reader?.read(); read !== undefined && !read.done; read = await reader?.read()) {
      bytes += read.value.length
      if (bytes > mostResponseBytes) {
        await reader?.cancel()
        throw new RangeError("the response is too long")
      }
      chunks.push(read.value)
    }
  } finally {
    clearTimeout(timer)
  }
  return { status, headers: [...headers], body: Buffer.concat(chunks) }
}
