// Sends requests of the management API to other nodes, and responds to theirs. The other node trusts the role that this
// node sends. A reader ignores what follows the fields that it knows, so later versions can add fields.
import { sum } from "../../base/std/collections.ts"
import { SetOnce } from "../../base/std/hooks.ts"
import { FrameKind } from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import type { PeerRequests } from "./PeerRequests.ts"
import { ApiRequest, type ApiResponse, longFrames, maxRequestBytes, requestKind } from "./RequestKind.ts"

/** The reason for a missing response, in a few words for people. */
export interface NoResponse {
  readonly reason: string
}

/** The longest response. The longest page of clients has about 3 MB. */
export const maxResponseBytes = 32 * 1024 * 1024
/** Requests of one other node that this node serves at the same time. Further ones get the status 503. */
export const maxForPeer = 64
const maxTextBytes = 0xffff

export class ApiRequests {
  /** Serves a request of another node, which waits for `limitMillis` at most. It is set once this node can respond. */
  readonly respond = new SetOnce<
    (request: ApiRequest, limitMillis: number, signal: AbortSignal) => Promise<ApiResponse>
  >()
  private readonly requests: PeerRequests

  constructor(requests: PeerRequests) {
    this.requests = requests
    requests.serve(
      apiRequest,
      (request, { limitMillis, signal }) =>
        this.respond.value?.(request, limitMillis, signal) ?? Promise.resolve(refusal("busy", "the node is starting"))
    )
  }

  async ask(peer: string, request: ApiRequest, limitMillis: number): Promise<ApiResponse | NoResponse> {
    const result = await this.requests.ask(apiRequest, peer, request, { limitMillis })
    return "response" in result ? result.response : { reason: result.reason }
  }
}

/** Returns undefined if the request is too long for a frame. */
const writeRequest = (request: ApiRequest): Uint8Array | undefined => {
  const { accept, body, principal, contentType, method, path, role } = request
  const texts = [method, path, role, principal, contentType, accept]
  const sizes = texts.map((text) => Buffer.byteLength(text))
  if (sum(sizes) + body.length > maxRequestBytes || sizes.some((size) => size > maxTextBytes)) return undefined
  return ApiRequest.write(request)
}

const writeResponse = ({ body, headers, status }: ApiResponse): Uint8Array => {
  const fitting = headers.filter(([name, value]) => Buffer.byteLength(name + value) <= maxTextBytes)
  return new BodyWriter(body.length + 1024).uint16(status).uint16(fitting.length).texts(fitting.flat()).raw(body)
    .written()
}

/** `bytes` are all pieces of the response. */
const readResponse = (bytes: Buffer): ApiResponse => {
  const reader = new BodyReader(bytes)
  const status = reader.uint16()
  const headers = Array.from({ length: reader.uint16() }, () => [reader.text(), reader.text()] as const)
  return { status, headers, body: reader.take(reader.left) }
}

const refusal = (error: "busy" | "failed", message: string): ApiResponse => ({
  status: error === "busy" ? 503 : 500,
  headers: [["content-type", "application/json"]],
  body: Buffer.from(JSON.stringify({ _tag: "Unavailable", message }))
})

const apiRequest = requestKind<ApiRequest, ApiResponse>("api", {
  frames: longFrames(FrameKind.ApiRequest, FrameKind.ApiResponse, FrameKind.ApiCancel),
  request: { write: writeRequest, read: ApiRequest.read },
  response: { write: writeResponse, read: readResponse },
  // `emqttd ctl` should get the responses of the other nodes before it gives up.
  maxDelayMillis: 6_000,
  // A node loads its API at the first request, which takes seconds on a small or busy machine.
  waitsWhileAlive: true,
  maxForPeer,
  maxBytes: maxResponseBytes,
  refusal
})
