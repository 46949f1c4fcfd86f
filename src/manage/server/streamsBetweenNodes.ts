// Passes the event streams of the management API between nodes, such as that of `emqttd ctl trace`. The node that wants
// a stream asks for one part after the other, so a slow reader never fills the link.
// A stream ends if the other node does not ask for a part within `idleMillis`.
import { randomUUID } from "node:crypto"
import { type JointNodeResponse, type OtherNodes, requestOf } from "./OtherNodes.ts"
import type { ApiRequest, ApiResponse } from "../../cluster/requests/RequestKind.ts"

/** The header with the number of a stream. Only other nodes see it. */
const streamHeader = "emqttd-stream"
/** The request methods that fetch the next part of a stream and that end a stream. No endpoint uses them. */
const next = "NEXT"
const end = "END"
const idleMillis = 10_000

export const isEventStream = ({ headers }: Response): boolean =>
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

/** The streams of this node that other nodes read. */
export class SentStreams {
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
export const withStream = (ask: OtherNodes["ask"], node: string, response: ApiResponse): JointNodeResponse => {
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
