// Asks several nodes and makes one response of theirs, in the form that the endpoint declares (../combining.ts).
// The time limit of OtherNodes applies to every request. The response names each missing node.
import { Buffer } from "node:buffer"
import type { ApiResponse } from "../../cluster/requests/RequestKind.ts"
import type { Work } from "../../otp/inSlices.ts"
import type { All, Combining, Merged, Missing, NodeResponse, RequestParts } from "../combining.ts"
import { withinLimit } from "../pages.ts"
import { bytesResponse } from "./bytesResponse.ts"
import { mergePages } from "./mergePages.ts"
import { mergeStreams } from "./mergeStreams.ts"
import { type JointNodeResponse, jsonOf, whyRefused } from "./OtherNodes.ts"

export interface Question extends RequestParts {
  /** The nodes to ask. The node that got the request comes first, if it is one of them. */
  readonly nodes: ReadonlyArray<string>
  readonly ask: (node: string) => Promise<JointNodeResponse | Missing>
  /** True for a member that the cluster counts as dead. */
  readonly isDead: (node: string) => boolean
  /** Runs long work without holding the event loop. */
  readonly inSlices: <A>(work: () => Work<A>) => Promise<A>
}

export interface JointResponse {
  readonly response: JointNodeResponse
  readonly missing: ReadonlyArray<Missing>
}

type Joint = Exclude<Combining<unknown>, { readonly _tag: "Alone" }>

export const jointResponse = (combining: Joint, question: Question): Promise<JointResponse> => {
  switch (combining._tag) {
    case "Merged":
      return ofMerged(question, combining)
    case "Pages":
      return ofPages(question)
    case "Holder":
      return ofHolder(question)
    case "Everyone":
      return ofEveryone(question)
    case "Anyone":
      return ofAnyone(question)
    case "Streams":
      return ofStreams(question, combining.lost)
    case "NotWithWorkers":
      return withoutWorkers(question, combining.command)
  }
}

const isOk = ({ status }: ApiResponse): boolean => status >= 200 && status < 300

export const jsonResponse = (status: number, value: unknown): ApiResponse => ({
  status,
  headers: [["content-type", "application/json"]],
  body: Buffer.from(JSON.stringify(value))
})

const namesOf = (missing: ReadonlyArray<Missing>): string =>
  missing.map(({ node, reason }) => `${node} (${reason})`).join(", ")

/** Returns the error for a request that cannot be served without the missing nodes. */
const unavailable = (missing: ReadonlyArray<Missing>, message: string): JointResponse => ({
  response: jsonResponse(503, { _tag: "NodesMissing", message: `${message} ${namesOf(missing)}`, missing }),
  missing
})

/** Asks all nodes at the same time. */
const askAll = async ({ ask, nodes }: Pick<Question, "ask" | "nodes">) => {
  const responses: Array<NodeResponse<JointNodeResponse>> = []
  const missing: Array<Missing> = []
  const all = await Promise.all(nodes.map(async (node) => ({ node, response: await ask(node) })))
  for (const { response, node } of all) {
    if ("reason" in response) missing.push(response)
    else responses.push({ node, response })
  }
  return { responses, missing }
}

/** Asks all nodes for a request that only reads. If there is nothing to combine, it returns the final response. */
const readAll = async (
  question: Question
): Promise<
  JointResponse | { readonly there: All<NodeResponse<ApiResponse>>; readonly missing: ReadonlyArray<Missing> }
> => {
  const { responses, missing } = await askAll(question)
  const [first] = responses
  if (first === undefined) return unavailable(missing, "No node has responded:")
  // The request is invalid, or the principal has no right to make it.
  if (!isOk(first.response)) return { response: first.response, missing }
  const refused = responses.filter(({ response }) => !isOk(response))
  const there = responses.filter(({ response }) => isOk(response))
  return {
    there: [first, ...there.slice(1)],
    missing: [...missing, ...refused.map(({ response, node }) => ({ node, reason: whyRefused(response) }))]
  }
}

const ofMerged = async (question: Question, { addsMissing, merge }: Merged<unknown>): Promise<JointResponse> => {
  const read = await readAll(question)
  if ("response" in read) return read
  const { missing, there: [first, ...rest] } = read
  const parsed = ({ response, node }: NodeResponse<ApiResponse>) => ({ node, response: jsonOf(response) })
  const value = merge([parsed(first), ...rest.map(parsed)])
  return { response: jsonResponse(200, addsMissing ? Object.assign({}, value, { missing }) : value), missing }
}

const ofPages = async (question: Question): Promise<JointResponse> => {
  const read = await readAll(question)
  if ("response" in read) return read
  const { missing, there } = read
  const asked = question.query.get("limit")
  const limit = withinLimit(asked === null ? undefined : Number(asked))
  const order = question.query.get("order") === "desc" ? "desc" : "asc"
  const body = await question.inSlices(() => mergePages(there, { limit, order, more: { missing } }))
  return { response: { status: 200, headers: [["content-type", "application/json"]], body }, missing }
}

/** The header that names the node which has the client. */
export const nodeHeader = "emqttd-node"

const withNode = (response: ApiResponse, node: string): ApiResponse => ({
  ...response,
  headers: [...response.headers, [nodeHeader, node]]
})

/** If no node has the client and a living node is missing, the response is 503. */
const ofHolder = async ({ ask, isDead, nodes: [first = "", ...others] }: Question): Promise<JointResponse> => {
  const own = await ask(first)
  if (!("reason" in own) && own.status !== 404) return { response: withNode(own, first), missing: [] }
  const { responses, missing } = await askAll({ ask, nodes: others })
  const found = responses.find(({ response }) => isOk(response)) ??
    responses.find(({ response }) => response.status !== 404)
  if (found !== undefined) return { response: withNode(found.response, found.node), missing: [] }
  const unknown = "reason" in own ? [own, ...missing] : missing
  const isSure = unknown.every(({ node }) => isDead(node))
  const notFound = "reason" in own ? responses[0]?.response : own
  if (isSure && notFound !== undefined) return { response: notFound, missing: unknown }
  return unavailable(unknown, "The nodes that have responded do not have it. These have not responded:")
}

const ofEveryone = async (question: Question): Promise<JointResponse> => {
  const { responses, missing } = await askAll(question)
  const decisive = responses.find(({ response }) => !isOk(response)) ?? responses[0]
  if (decisive !== undefined && (missing.length === 0 || !isOk(decisive.response))) {
    return { response: decisive.response, missing }
  }
  return unavailable(missing, "The others have done it, but these nodes have not responded:")
}

const ofAnyone = async (question: Question): Promise<JointResponse> => {
  const { responses, missing } = await askAll(question)
  const decisive = responses.find(({ response }) => isOk(response)) ?? responses[0]
  return decisive === undefined
    ? unavailable(missing, "No node has responded:")
    : { response: decisive.response, missing }
}

const ofStreams = async (question: Question, lost: (missing: Missing) => object): Promise<JointResponse> => {
  const { responses, missing } = await askAll(question)
  const streams = responses.flatMap(({ response: { stream }, node }) => stream === undefined ? [] : [{ node, stream }])
  const first = responses[0]?.response ?? { status: 503, headers: [], body: new Uint8Array(0) }
  if (first.stream !== undefined) return { response: { ...first, stream: mergeStreams(streams, lost) }, missing }
  // The request is invalid, or the principal has no right to make it.
  await Promise.all(streams.map(({ stream }) => stream.cancel()))
  return { response: first, missing }
}

const withoutWorkers = async (
  { ask, nodes: [first = "", ...others] }: Question,
  command: string
): Promise<JointResponse> => {
  if (others.length > 0) {
    const message = `The workers of this node have to do this together. Run "${command}" on its machine.`
    return { response: jsonResponse(409, { _tag: "Refused", message }), missing: [] }
  }
  const response = await ask(first)
  return "reason" in response ? unavailable([response], "The node has not responded:") : { response, missing: [] }
}

/** This header names the nodes without a response, as JSON. A JSON object also lists them in its field `missing`. */
export const missingHeader = "emqttd-missing"

/** The header that names the other nodes, as JSON, after a change that has covered only one node. */
export const leftOutHeader = "emqttd-left-out"

/**
 * With this header, `emqttd ctl` lets a socket pass a change on to the other nodes. Its value is the number of workers
 * that ctl asks itself. One of them gets that number, and the others get 0.
 */
export const workersHeader = "emqttd-workers"

export const missingHeaders = (missing: ReadonlyArray<Missing>): Readonly<Record<string, string>> =>
  missing.length === 0 ? {} : { [missingHeader]: asciiJson(missing) }

export const readResponse = async (response: Response): Promise<JointNodeResponse> => {
  const { body: stream, status } = response
  const headers = [...response.headers]
  return stream !== null && response.headers.get("content-type")?.startsWith("text/event-stream") === true
    ? { status, headers, body: new Uint8Array(0), stream }
    : { status, headers, body: new Uint8Array(await response.arrayBuffer()) }
}

export const responseOf = (
  { body, headers, status, stream }: JointNodeResponse,
  missing: ReadonlyArray<Missing> = []
): Response => {
  const all = new Headers(headers.filter(([name]) => name !== "content-length").map(([name, value]) => [name, value]))
  if (missing.length > 0) all.set(missingHeader, asciiJson(missing))
  const init = { status, headers: all }
  if (status === 204 || status === 304) return new Response(null, init)
  return stream === undefined ? bytesResponse(body, init) : new Response(stream, init)
}

/** Escapes all characters outside ASCII, because headers cannot contain them. */
export const asciiJson = (value: unknown): string =>
  JSON.stringify(value).replace(
    /[^ -~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`
  )
