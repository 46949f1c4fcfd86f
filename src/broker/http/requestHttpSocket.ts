// Sends an HTTP request over a socket file, as `emqttd ctl` does. serveOnSocket.ts is the other side.
import { Effect } from "effect"
import { type IncomingMessage, request as requestHttp } from "node:http"
import { connectToSocket, type SocketFileFailed, socketFileFailed } from "../../base/platform/unixSocket.ts"

/**
 * Sends one request over the socket file. Only path and query of the URL matter. The response has its whole body. Event
 * streams and downloads are the exception: their parts can be read as they come.
 */
export const requestHttpSocket = (
  path: string,
  url: URL,
  request: { readonly method: string; readonly headers: Readonly<Record<string, string>>; readonly body?: Uint8Array }
): Effect.Effect<Response, SocketFileFailed> =>
  Effect.flatMap(connectToSocket(path), (socket) =>
    Effect.callback<Response, SocketFileFailed>((resume) => {
      const failed = (error: unknown) => resume(Effect.fail(socketFileFailed(path, error)))
      const outgoing = requestHttp({
        createConnection: () => socket,
        path: url.pathname + url.search,
        method: request.method,
        headers: {
          ...request.headers,
          host: "localhost",
          connection: "close",
          "content-length": request.body?.length ?? 0
        }
      }, (incoming) => {
        const status = incoming.statusCode ?? 500
        const respond = (body: ConstructorParameters<typeof Response>[0]) =>
          resume(Effect.succeed(new Response(body, { status, headers: headersOf(incoming) })))
        if (incoming.headers["content-type"] === "text/event-stream" || "content-disposition" in incoming.headers) {
          return respond(partsOf(incoming))
        }
        const chunks: Array<Buffer> = []
        incoming.on("data", (chunk: Buffer) => chunks.push(chunk))
        incoming.on("error", failed)
        incoming.on("end", () => respond(status === 204 || status === 304 ? null : Buffer.concat(chunks)))
      })
      outgoing.on("error", failed)
      outgoing.end(request.body)
      return Effect.sync(() => outgoing.destroy())
    }))

/** The body of a streamed response. If its reader cancels it, the connection closes. */
const partsOf = (incoming: IncomingMessage): ReadableStream<Uint8Array> => {
  const parts = incoming[Symbol.asyncIterator]()
  return new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      const part = await parts.next()
      if (part.done === true) controller.close()
      else controller.enqueue(new Uint8Array(part.value))
    },
    cancel: () => void incoming.destroy()
  })
}

const headersOf = (incoming: IncomingMessage): Headers => {
  const headers = new Headers()
  for (const [name, value] of Object.entries(incoming.headers)) {
    if (value !== undefined) headers.set(name, Array.isArray(value) ? value.join(", ") : value)
  }
  return headers
}
