// Lets the management API ask the other nodes of the cluster. It also responds to their requests, in the same way as
// requests over HTTP.
// A response to another node concerns this node alone, so requests cannot loop.
import { randomUUID } from "node:crypto"
import { nobodyKnown } from "../../access/rules/Rule.ts"
import { admitsWithin, shareOf } from "../../broker/http/principalLimits.ts"
import { type ApiRequests, maxForPeer, maxResponseBytes } from "../../cluster/requests/ApiRequests.ts"
import type { ApiRequest, ApiResponse } from "../../cluster/requests/RequestKind.ts"
import type { Settings } from "../../config/Settings.ts"
import { otherWorkers } from "../../config/workerSettings.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import type { ClusteredNode } from "../cluster/ClusteredNode.ts"
import { type ApiHandler, inTenant, type Principal, roles } from "../Principal.ts"
import { nodeMarginMillis } from "../timeLimits.ts"
import { askerOf, type JointNodeResponse, type OtherNodes, requestOf } from "./OtherNodes.ts"

/** This many of the requests to a node are not for viewers. */
const forAdministrators = 8

export const otherNodes = (
  clusteredNode: Pick<ClusteredNode, "apiRequests" | "lifecycle" | "membership">,
  settings: Pick<Settings, "node">
): OtherNodes => {
  const { apiRequests, membership } = clusteredNode
  const { self } = membership
  // A node serves only some requests of this one at a time. Viewers and tenants must leave room for others.
  const ofViewers = new Map<string, Tally<string>>()
  const ask: OtherNodes["ask"] = async (node, request, limitMillis = nodeMarginMillis) => {
    const principal = shareOf(askerOf(request))
    const waiting = principal.role === "viewer" ? ofViewers.get(node) ?? new Tally<string>() : undefined
    if (waiting !== undefined) {
      if (!admitsWithin(waiting, principal, { limit: maxForPeer - forAdministrators })) {
        return { node, reason: `too many requests of ${principal.name} wait for it` }
      }
      waiting.add(principal.name, 1)
      ofViewers.set(node, waiting)
    }
    const response = await apiRequests.ask(node, request, limitMillis)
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
        : membership.all.flatMap(({ name }) => name === self ? [] : [name]).sort(),
    isDead: (node) => membership.member(node)?.status === "dead"
  }
}

/** Responds to the requests of other nodes from now on. */
export const serveOtherNodes = (apiRequests: ApiRequests, api: ApiHandler): void => {
  const streams = new SentStreams()
  apiRequests.respond.set(async (request, limitMillis) => {
    const ofStream = streams.respond(request, limitMillis)
    if (ofStream !== undefined) return ofStream
    const response = await api(webRequest(request), principalOf(request))
    return isEventStream(response) ? streams.open(response) : readResponse(response, limitMillis)
  })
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
const principalOf = (request: ApiRequest): Principal => {
  const { name, role, tenant } = askerOf(request)
  const subject = { ...nobodyKnown(name), owner: name, superuser: role === "administrator" }
  return inTenant({ name, role: roles.find((one) => one === role) ?? "user", subject, mountpoint: "" }, tenant)
}

/** Reads the whole response. Fails if it is too long or too slow. */
const readResponse = async ({ body, headers, status }: Response, limitMillis: number): Promise<ApiResponse> => {
  const chunks: Array<Uint8Array> = []
  let bytes = 0
  const reader = body?.getReader()
  let isCut = false
  const timer = setTimeout(() => {
    isCut = true
    void reader?.cancel()
  }, limitMillis)
  try {
    for (let read = await reader?.read(); read !== undefined && !read.done; read = await reader?.read()) {
      bytes += read.value.length
      if (bytes > maxResponseBytes) {
        await reader?.cancel()
        throw new RangeError("the response is too long")
      }
      chunks.push(read.value)
    }
  } finally {
    clearTimeout(timer)
  }
  if (isCut) throw new Error("the response took too long")
  return { status, headers: [...headers], body: Buffer.concat(chunks) }
}

/** The header with the number of a stream. Only other nodes see it. */
const streamHeader = "emqttd-stream"
/** The request methods that fetch the next part of a stream and that end a stream. No endpoint uses them. */
const next = "NEXT"
const end = "END"
const idleMillis = 10_000

const isEventStream = ({ headers }: Response): boolean =>
  headers.get("content-type")?.startsWith("text/event-stream") === true

interface Sent {
  readonly reader: ReadableStreamDefaultReader<Uint8Array>
  /** A part that the last request did not wait for. */
  reading: ReturnType<ReadableStreamDefaultReader<Uint8Array>["read"]> | undefined
  idle: ReturnType<typeof setTimeout>
}

const empty = (status: number, headers: ApiResponse["headers"] = []): ApiResponse => ({
  status,
  headers,
  body: new Uint8Array(0)
})

/**
 * The event streams of this node that other nodes read, such as that of `emqttd ctl trace`. They fetch one part after
 * the other by long polling, so a slow reader never fills the link. A stream ends after `idleMillis` without a request.
 */
class SentStreams {
  private readonly all = new Map<string, Sent>()

  /** Returns the response to the request that has opened the stream. */
  open({ body, headers, status }: Response): ApiResponse {
    if (body === null) return empty(status, [...headers])
    const name = randomUUID()
    this.all.set(name, { reader: body.getReader(), reading: undefined, idle: this.endLater(name) })
    return empty(status, [...headers, [streamHeader, name]])
  }

  /** Returns undefined if the request is not about a stream. */
  respond({ method, path }: ApiRequest, limitMillis: number): Promise<ApiResponse> | undefined {
    if (method === next) return this.next(path, limitMillis)
    if (method !== end) return undefined
    this.end(path)
    return Promise.resolve(empty(204))
  }

  /** Status 200 with the next part, 204 if there is none yet, or 410 after the end. */
  private async next(name: string, limitMillis: number): Promise<ApiResponse> {
    const sent = this.all.get(name)
    if (sent === undefined) return empty(410)
    clearTimeout(sent.idle)
    sent.idle = this.endLater(name)
    const reading = sent.reading ??= sent.reader.read()
    let timer: ReturnType<typeof setTimeout> | undefined
    const nothingYet = new Promise<undefined>((resolve) => {
      timer = setTimeout(() => resolve(undefined), limitMillis / 2)
    })
    const read = await Promise.race([reading, nothingYet]).finally(() => clearTimeout(timer))
    if (read === undefined) return empty(204)
    sent.reading = undefined
    if (!read.done) return { ...empty(200), body: read.value }
    this.end(name)
    return empty(410)
  }

  private endLater(name: string): ReturnType<typeof setTimeout> {
    return setTimeout(() => this.end(name), idleMillis)
  }

  private end(name: string): void {
    const sent = this.all.get(name)
    if (sent === undefined) return
    this.all.delete(name)
    clearTimeout(sent.idle)
    void sent.reader.cancel().catch(() => {})
  }
}

/**
 * If another node has opened a stream with this response, adds that stream to it. Others stay unchanged.
 */
const withStream = (ask: OtherNodes["ask"], node: string, response: ApiResponse): JointNodeResponse => {
  const name = response.headers.find(([header]) => header === streamHeader)?.[1]
  if (name === undefined) return response
  const headers = response.headers.filter(([header]) => header !== streamHeader)
  const request = (method: string) => requestOf({ name: "", role: "" }, method, name)
  const stream = new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      for (;;) {
        const part = await ask(node, request(next))
        if ("reason" in part) return controller.error(new Error(part.reason))
        if (part.status === 200) return controller.enqueue(new Uint8Array(part.body))
        if (part.status !== 204) return controller.close()
      }
    },
    cancel: async () => {
      await ask(node, request(end))
    }
  })
  return { ...response, headers, stream }
}
