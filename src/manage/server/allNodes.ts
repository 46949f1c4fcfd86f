// Lets one node serve the HTTP API for the whole cluster. It passes a request on to the nodes concerned, and combines
// their responses as the endpoint declares. `?node=NAME` asks one node.
// A request never leaves the node if its principal is an MQTT user or has the role publisher. Other nodes only know the
// role and the tenant of a principal, and not its access rules.
import { Effect } from "effect"
import type { ApiRequest, ApiResponse } from "../../cluster/requests/RequestKind.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import type { Among, Missing } from "../combining.ts"
import { isOpenToTenants } from "../endpoint.ts"
import { linesType } from "../pages.ts"
import { type ApiHandler, closedToTenants, type Principal } from "../Principal.ts"
import { mayStillHappen } from "../timeLimits.ts"
import {
  asciiJson,
  type JointRequest,
  jointResponse,
  jsonResponse,
  leftOutHeader,
  readResponse,
  responseOf,
  workersHeader
} from "./jointResponse.ts"
import { nodeName, type Parts, runInSlices } from "./NodeParts.ts"
import { type JointNodeResponse, type OtherNodes, passedPrincipal } from "./OtherNodes.ts"
import { jsonOfBody } from "./readJsonBody.ts"

/** `own` responds for this node alone. */
export const allNodes = (
  own: ApiHandler,
  node: Parts<"api" | "clusteredNode" | "currentSettings" | "scheduler">,
  nodes = node.clusteredNode?.otherNodes ?? { ...nobodyElse, self: nodeName(node) }
): ApiHandler =>
async (request, principal) => {
  const { combiningAt, endpointAt, timeLimitsAt } = await node.api.definition()
  const url = new URL(request.url)
  const name = url.searchParams.get("node")
  if (principal.tenant !== undefined) {
    if (name !== null) return responseOf(jsonResponse(403, { _tag: "Forbidden", message: closedToTenants }))
    const endpoint = endpointAt(request.method, url.pathname)
    // This node refuses the request, so no other one is asked.
    if (endpoint === undefined || !isOpenToTenants(endpoint)) return own(request, principal)
  }
  if (name === null && (node.clusteredNode === undefined || !isPassedOn(principal))) return own(request, principal)
  const combining = combiningAt(request.method, url.pathname)
  if (name === null && combining._tag === "Alone") return own(request, principal)
  if (!isPassedOn(principal)) return responseOf(forbidden)
  const named = name === null ? undefined : namedNodes(nodes, name)
  if (named?.length === 0) return responseOf(unknownNode(nodes, name ?? ""))

  url.searchParams.delete("node")
  const body = new Uint8Array(await request.arrayBuffer())
  const contentType = request.headers.get("content-type") ?? ""
  const accept = combining._tag === "Pages" ? linesType : undefined
  const passed: ApiRequest = {
    method: request.method,
    path: url.pathname + url.search,
    contentType,
    accept: accept ?? "",
    body,
    ...passedPrincipal(principal)
  }
  const { betweenNodesMillis, isChange } = timeLimitsAt(request.method, url.pathname)
  const passOn = (to: string) => nodes.ask(to, passed, betweenNodesMillis)
  const ownRequest = (accept?: string) =>
    new Request(url, {
      method: request.method,
      headers: accept === undefined ? request.headers : { accept },
      signal: request.signal,
      ...(body.length === 0 ? {} : { body })
    })
  const question: Omit<JointRequest, "nodes"> = {
    query: url.searchParams,
    body: () => jsonOfBody(body),
    ask: async (one) => one === nodes.self ? readResponse(await own(ownRequest(accept), principal)) : passOn(one),
    isChange,
    isDead: nodes.isDead,
    inSlices: (work) => Effect.runPromise(runInSlices(node, work))
  }
  if (combining._tag === "Alone" || (combining._tag === "Anyone" && !combining.when(question))) {
    const [first = nodes.self] = "isNeverPassedOn" in combining ? [] : named ?? []
    // The response may be an endless stream, so this node passes its own response on unchanged.
    return first === nodes.self ? own(ownRequest(), principal) : responseOf(relayed(await passOn(first), isChange))
  }
  const among = "among" in combining ? combining.among : "members"
  const { response, missing } = await jointResponse(combining, {
    ...question,
    nodes: named ?? concerned(nodes, among)
  })
  const isPartial = named === undefined && among === "workers" && isChangeOfEachNode(request)
  return responseOf(isPartial ? leavingOut(response, ofOtherNodes(nodes)) : response, missing)
}

/** Passes a request of `emqttd ctl` on to the other nodes. ctl asks the workers of this node on their own sockets. */
export const withOtherNodes = (
  own: ApiHandler,
  node: Parts<"api" | "clusteredNode" | "currentSettings" | "scheduler">,
  nodes: OtherNodes
): ApiHandler =>
async (request, principal) => {
  const others = ofOtherNodes(nodes)
  const asked = request.headers.get(workersHeader)
  if (asked === null || others.length === 0 || isAboutMembership(request)) return own(request, principal)
  if (Number(asked) === nodes.workers.length + 1) {
    return allNodes(own, node, { ...nodes, workers: [], members: () => others })(request, principal)
  }
  const response = await own(request, principal)
  const { combiningAt } = await node.api.definition()
  const isComplete = combiningAt(request.method, new URL(request.url).pathname)._tag === "Holder" &&
    response.status !== 404
  return isComplete ? response : responseOf(leavingOut(await readResponse(response), others))
}

/** A join or a leave concerns only one node, so it leaves nobody out. */
const isAboutMembership = ({ url }: Request): boolean => new URL(url).pathname.startsWith("/api/v1/cluster/")

const isChangeOfEachNode = (request: Request): boolean => request.method !== "GET" && !isAboutMembership(request)

const ofOtherNodes = ({ members, workers }: OtherNodes) => members().filter((name) => !workers.includes(name))

const leavingOut = (response: JointNodeResponse, members: ReadonlyArray<string>): JointNodeResponse =>
  members.length === 0 ? response : { ...response, headers: [...response.headers, [leftOutHeader, asciiJson(members)]] }

const nobodyElse: Omit<OtherNodes, "self"> = {
  members: () => [],
  workers: [],
  isDead: () => false,
  ask: (node) => Promise.resolve({ node, reason: "this node is in no cluster" })
}

const isPassedOn = ({ role }: Principal): boolean => role === "administrator" || role === "viewer"

/** This node comes first. */
const concerned = ({ members, self, workers }: OtherNodes, among: Among): ReadonlyArray<string> => [
  self,
  ...new Set([...workers, ...(among === "workers" ? [] : members())])
]

/** The name of a node with workers stands for all of them. */
const namedNodes = (nodes: OtherNodes, name: string): ReadonlyArray<string> => {
  const all = concerned(nodes, "members")
  return all.includes(name) ? [name] : all.filter((one) => nodeOfWorker(one) === name)
}

const forbidden = jsonResponse(403, {
  _tag: "Forbidden",
  message: "Only administrators and viewers can ask another node. Leave out the parameter node."
})

const unknownNode = ({ members, self }: OtherNodes, name: string): ApiResponse =>
  jsonResponse(404, {
    _tag: "NotFound",
    message: `There is no node ${name}. The cluster has ${[self, ...members()].join(", ")}.`
  })

const relayed = (response: JointNodeResponse | Missing, isChange: boolean): JointNodeResponse =>
  "reason" in response
    ? jsonResponse(503, {
      _tag: "NodesMissing",
      message: `${response.node} has not responded: ${response.reason}${isChange ? `. ${mayStillHappen}` : ""}`,
      missing: [response]
    })
    : response
