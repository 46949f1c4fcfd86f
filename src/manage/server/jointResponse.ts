// Scatter-gather: asks several nodes and makes one response of theirs, in the form that the endpoint declares
// (../combining.ts). The time limit of OtherNodes applies to every request. The response names each missing node.
import { Buffer } from "node:buffer"
import { setTimeout as delay } from "node:timers/promises"
import type { Work } from "../../base/otp/inSlices.ts"
import { sumOf } from "../../base/std/collections.ts"
import { errorMessage } from "../../base/std/errors.ts"
import { unicodeEscape } from "../../base/std/text.ts"
import type { ApiResponse } from "../../cluster/requests/RequestKind.ts"
import type { All, Combining, Merged, Missing, NodeResponse, RequestParts } from "../combining.ts"
import { comparePositions, type PageHead, type Position, readCursor, withinLimit } from "../pages.ts"
import { mayStillHappen, nodeMarginMillis } from "../timeLimits.ts"
import { bytesResponse } from "./bytesResponse.ts"
import { type JointNodeResponse, jsonOf, whyRefused } from "./OtherNodes.ts"

export interface JointRequest extends RequestParts {
  /** The nodes to ask. The node that got the request comes first, if it is one of them. */
  readonly nodes: ReadonlyArray<string>
  readonly ask: (node: string) => Promise<JointNodeResponse | Missing>
  readonly isChange: boolean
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

export const jointResponse = (combining: Joint, question: JointRequest): Promise<JointResponse> => {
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
const unavailable = (missing: ReadonlyArray<Missing>, message: string, advice = ""): JointResponse => ({
  response: jsonResponse(503, { _tag: "NodesMissing", message: `${message} ${namesOf(missing)}${advice}`, missing }),
  missing
})

/** Asks all nodes at the same time. */
const askAll = async ({ ask, nodes }: Pick<JointRequest, "ask" | "nodes">) => {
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
  question: JointRequest
): Promise<
  JointResponse | { readonly there: All<NodeResponse<ApiResponse>>; readonly missing: ReadonlyArray<Missing> }
> => {
  const { responses: [first, ...rest], missing } = await askAll(question)
  if (first === undefined) return unavailable(missing, "No node has responded:")
  // The request is invalid, or the principal has no right to make it.
  if (!isOk(first.response)) return { response: first.response, missing }
  for (const { response, node } of rest) if (!isOk(response)) missing.push({ node, reason: whyRefused(response) })
  return { there: [first, ...rest.filter(({ response }) => isOk(response))], missing }
}

const ofMerged = async (question: JointRequest, { addsMissing, merge }: Merged<unknown>): Promise<JointResponse> => {
  const read = await readAll(question)
  if ("response" in read) return read
  const { missing, there: [first, ...rest] } = read
  const parsed = ({ response, node }: NodeResponse<ApiResponse>) => ({ node, response: jsonOf(response) })
  const value = merge([parsed(first), ...rest.map(parsed)])
  return { response: jsonResponse(200, addsMissing ? Object.assign({}, value, { missing }) : value), missing }
}

const ofPages = async (question: JointRequest): Promise<JointResponse> => {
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

/** The holder may need long for a change. Once it has responded, a frozen node gets only a short time more. */
const untilHolder = (ask: JointRequest["ask"]): JointRequest["ask"] => {
  const found = Promise.withResolvers<void>()
  const isOver = found.promise.then(() => delay(nodeMarginMillis, undefined, { ref: false }))
  return async (node) => {
    const response = await Promise.race([ask(node), isOver.then(() => ({ node, reason: "another node has it" }))])
    if (!("reason" in response) && isOk(response)) found.resolve()
    return response
  }
}

/** If no node has the client and a living node is missing, the response is 503. */
const ofHolder = async (
  { ask, isChange, isDead, nodes: [first = "", ...others] }: JointRequest
): Promise<JointResponse> => {
  const own = await ask(first)
  if (!("reason" in own) && own.status !== 404) return { response: withNode(own, first), missing: [] }
  const { responses, missing } = await askAll({ ask: untilHolder(ask), nodes: others })
  const found = responses.find(({ response }) => isOk(response)) ??
    responses.find(({ response }) => response.status !== 404)
  if (found !== undefined) return { response: withNode(found.response, found.node), missing: [] }
  const unknown = "reason" in own ? [own, ...missing] : missing
  const isSure = unknown.every(({ node }) => isDead(node))
  const notFound = "reason" in own ? responses[0]?.response : own
  if (isSure && notFound !== undefined) return { response: notFound, missing: unknown }
  const advice = isChange ? `. ${mayStillHappen}` : ""
  return unavailable(unknown, "The nodes that have responded do not have it. These have not responded:", advice)
}

const ofEveryone = async (question: JointRequest): Promise<JointResponse> => {
  const { responses, missing } = await askAll(question)
  const decisive = responses.find(({ response }) => !isOk(response)) ?? responses[0]
  if (decisive !== undefined && (missing.length === 0 || !isOk(decisive.response))) {
    return { response: decisive.response, missing }
  }
  return unavailable(missing, "The others have done it, but these nodes have not responded:")
}

const ofAnyone = async (question: JointRequest): Promise<JointResponse> => {
  const { responses, missing } = await askAll(question)
  const decisive = responses.find(({ response }) => isOk(response)) ?? responses[0]
  return decisive === undefined
    ? unavailable(missing, "No node has responded:")
    : { response: decisive.response, missing }
}

const ofStreams = async (question: JointRequest, lost: (missing: Missing) => object): Promise<JointResponse> => {
  const { responses, missing } = await askAll(question)
  const streams = responses.flatMap(({ response: { stream }, node }) => stream === undefined ? [] : [{ node, stream }])
  const first = responses[0]?.response ?? { status: 503, headers: [], body: new Uint8Array(0) }
  if (first.stream !== undefined) return { response: { ...first, stream: mergeStreams(streams, lost) }, missing }
  // The request is invalid, or the principal has no right to make it.
  await Promise.all(streams.map(({ stream }) => stream.cancel()))
  return { response: first, missing }
}

const withoutWorkers = async (
  { ask, nodes: [first = "", ...others] }: JointRequest,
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

/** The headers of a file that is streamed to the client. */
export const downloadHeaders = (file: string, missing: ReadonlyArray<Missing>): Readonly<Record<string, string>> => ({
  "content-disposition": `attachment; filename="${file}"`,
  "transfer-encoding": "chunked",
  "cache-control": "no-store",
  ...missing.length > 0 && { [missingHeader]: asciiJson(missing) }
})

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
export const asciiJson = (value: unknown): string => JSON.stringify(value).replace(/[^ -~]/g, unicodeEscape)

interface WantedPage {
  readonly limit: number
  readonly order: "asc" | "desc"
  /** Further fields of the response. */
  readonly more: object
}

/** Reads the page of one node row by row. */
class NodePage {
  readonly head: PageHead
  /** The position of the current row. Undefined after the last row. */
  position: Position | undefined
  cursor = ""
  private readonly bytes: Buffer
  private readonly prefix: Buffer
  private rowStart = 0
  private rowEnd: number

  constructor({ response: { body }, node }: NodeResponse<ApiResponse>) {
    this.bytes = Buffer.from(body.buffer, body.byteOffset, body.length)
    this.rowEnd = this.bytes.indexOf("\n")
    this.head = JSON.parse(this.bytes.toString("utf8", 0, this.rowEnd))
    this.prefix = Buffer.from(`{"node":${JSON.stringify(node)},`)
    this.next()
  }

  /** The length of all lines, including the node name that each row gets. */
  get lengths(): { readonly lines: number; readonly name: number } {
    return { lines: this.bytes.length, name: this.prefix.length }
  }

  /** Writes the JSON of the current row and returns the offset after it. */
  copyRow(target: Buffer, at: number): number {
    const behind = at + this.prefix.copy(target, at)
    return behind + this.bytes.copy(target, behind, this.rowStart + 1, this.rowEnd)
  }

  next(): void {
    const start = this.rowEnd + 1
    const space = this.bytes.indexOf(" ", start)
    if (start >= this.bytes.length || space < 0) {
      this.position = undefined
      return
    }
    this.cursor = this.bytes.toString("latin1", start, space)
    this.position = readCursor(this.cursor)
    this.rowStart = space + 1
    this.rowEnd = this.bytes.indexOf("\n", space)
  }
}

const comma = 0x2c
/** The costs of one step (otp/inSlices.ts). */
const mergeCost = { row: 10, look: 1 }

/**
 * Makes one page of a long list from the pages of several nodes. Each node sends a page of its own entries as lines
 * (pageResponse.ts). The first line describes the page. Each further line has a cursor and its row.
 * Invariant: if a node has further rows, the merged page ends at the last row that this node has sent, or earlier. So
 * the cursor of the page is right for all nodes.
 */
export function* mergePages(
  responses: All<NodeResponse<ApiResponse>>,
  { limit, more: further, order }: WantedPage
): Work<Uint8Array> {
  const direction = order === "asc" ? 1 : -1
  const all = responses.map((response) => new NodePage(response))
  const total = sumOf(all, ({ head }) => head.total)
  const more = JSON.stringify({ total, ...all[0]?.head.more, ...further }).slice(1)
  // The page uses one buffer, because joining thousands of rows at the end would block the event loop. The lines also
  // contain the cursors of all rows, so the buffer has room for the cursor of the page.
  const longestName = Math.max(...all.map(({ lengths }) => lengths.name))
  const lines = sumOf(all, ({ lengths }) => lengths.lines)
  const merged = Buffer.allocUnsafe(lines + limit * (longestName + 1) + Buffer.byteLength(more) + 100)
  let length = merged.write(`{${JSON.stringify(all[0]?.head.field)}:[`)
  let cursor: string | null = null
  let count = 0
  while (count < limit) {
    let first: NodePage | undefined
    for (const page of all) {
      const { position } = page
      if (position === undefined) continue
      if (first?.position === undefined || comparePositions(position, first.position) * direction < 0) first = page
    }
    yield mergeCost.row + mergeCost.look * all.length
    if (first === undefined) break
    if (count++ > 0) merged[length++] = comma
    length = first.copyRow(merged, length)
    cursor = first.cursor
    first.next()
    // This node has more rows, which are not here.
    if (first.position === undefined && first.head.next !== null) break
  }
  const hasMore = all.some(({ head, position }) => position !== undefined || head.next !== null)
  length += merged.write(`],"next":${hasMore ? JSON.stringify(cursor) : null},${more}`, length)
  return merged.subarray(0, length)
}

interface NodeStream {
  readonly node: string
  readonly stream: ReadableStream<Uint8Array>
}

const eventEnd = "\n\n"

/** Makes one event stream from those of several nodes. An event is never cut, even if it arrives in several parts. */
const mergeStreams = (
  streams: ReadonlyArray<NodeStream>,
  lost: (missing: Missing) => object
): ReadableStream<Uint8Array> => {
  const readers = streams.map(({ node, stream }) => ({ node, reader: stream.getReader() }))
  /** Continues when the reader of the joint stream wants more. */
  const wanted: Array<() => void> = []
  return new ReadableStream<Uint8Array>({
    start: (controller) => {
      const follow = async ({ reader }: (typeof readers)[number]) => {
        let rest: Buffer = Buffer.alloc(0)
        for (;;) {
          const { done, value } = await reader.read()
          if (done) return
          rest = Buffer.concat([rest, value])
          const end = rest.lastIndexOf(eventEnd) + eventEnd.length
          if (end < eventEnd.length) continue
          controller.enqueue(new Uint8Array(rest.subarray(0, end)))
          rest = rest.subarray(end)
          if ((controller.desiredSize ?? 0) <= 0) await new Promise<void>((resolve) => wanted.push(resolve))
        }
      }
      const all = readers.map((one) =>
        follow(one).catch((error: unknown) => {
          const reason = errorMessage(error)
          controller.enqueue(Buffer.from(`data: ${JSON.stringify(lost({ node: one.node, reason }))}${eventEnd}`))
        })
      )
      // The reader of the joint stream may have gone.
      void Promise.all(all).then(() => controller.close()).catch(() => {})
    },
    pull: () => {
      for (const go of wanted.splice(0)) go()
    },
    cancel: async () => {
      for (const go of wanted) go()
      await Promise.all(readers.map(({ reader }) => reader.cancel()))
    }
  })
}
