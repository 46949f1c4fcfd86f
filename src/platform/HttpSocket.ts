/**
 * HTTP over a Unix socket file, with web standard requests and responses, by node:http on both runtimes.
 * Invariants: only the owner of the file can open it; a request body never exceeds its limit; the end of the scope
 * removes the file.
 */
import { Data, Effect, type Scope } from "effect"
import { chmodSync, lstatSync, rmSync } from "node:fs"
import { createServer, type IncomingMessage, request as requestHttp, type Server, type ServerResponse } from "node:http"
import { connect } from "node:net"
import { isMainThread } from "node:worker_threads"

/** Windows has named pipes instead, which neither runtime can open by a file path. */
export const hasSocketFiles = process.platform !== "win32"

export type WebHandler = (request: Request) => Promise<Response>

/** `code` is the system's error code, such as ECONNREFUSED. */
export class HttpSocketFailed extends Data.TaggedError("HttpSocketFailed")<{
  readonly path: string
  readonly code: string
}> {
  override get message(): string {
    return `${this.path}: ${reasons.get(this.code) ?? this.code}`
  }
}

const reasons: ReadonlyMap<string, string> = new Map([
  ["ENOENT", "there is no such socket"],
  ["ECONNREFUSED", "no process listens on it"],
  ["EACCES", "permission denied"],
  ["EPERM", "permission denied"],
  ["EADDRINUSE", "another process already listens on it"],
  ["ENAMETOOLONG", "the path is too long for a socket"],
  ["ENOTDIR", "there is no such directory"],
  ["ENOTSOCK", "it is not a socket"]
])

const maximumBodyBytes = 1024 * 1024
const maximumConnections = 64
const requestMillis = 10_000
/** The length limit of a path. `sun_path` has 108 bytes on Linux and 104 elsewhere, including its final zero byte. */
const maximumPathBytes = process.platform === "linux" ? 107 : 103

const codeOf = (error: unknown): string =>
  error instanceof Error && "code" in error
    ? String(error.code)
    : error instanceof Error
    ? error.message
    : String(error)

/**
 * Checks what is at the path: nothing, a stale socket on which no process listens, or a live one. Fails if it is
 * another kind of file, which the broker must not touch.
 */
export const probeSocket = (path: string): Effect.Effect<"nothing" | "stale" | "alive", HttpSocketFailed> =>
  Effect.callback((resume) => {
    if (Buffer.byteLength(path) > maximumPathBytes) {
      return resume(Effect.fail(new HttpSocketFailed({ path, code: "ENAMETOOLONG" })))
    }
    const socket = connect(path)
    socket.once("connect", () => {
      socket.destroy()
      resume(Effect.succeed("alive"))
    })
    socket.once("error", (error) => {
      const code = codeOf(error)
      if (code === "ENOENT") return resume(Effect.succeed("nothing"))
      // A file that is not a socket also refuses the connection. It does not belong to the broker.
      const isLeft = code === "ECONNREFUSED" && isSocket(path)
      if (isLeft) return resume(Effect.succeed("stale"))
      resume(Effect.fail(new HttpSocketFailed({ path, code: code === "ECONNREFUSED" ? "ENOTSOCK" : code })))
    })
    return Effect.sync(() => socket.destroy())
  })

const isSocket = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true

export const removeSocket = (path: string): Effect.Effect<void, HttpSocketFailed> =>
  Effect.try({
    try: () => rmSync(path, { force: true }),
    catch: (error) => new HttpSocketFailed({ path, code: codeOf(error) })
  })

/** Listens until the scope ends. */
export const serveHttpSocket = (
  path: string,
  handler: WebHandler
): Effect.Effect<void, HttpSocketFailed, Scope.Scope> =>
  Effect.asVoid(Effect.acquireRelease(listen(path, handler), (server) =>
    Effect.sync(() => {
      server.close()
      server.closeAllConnections()
    })))

const listen = (path: string, handler: WebHandler): Effect.Effect<Server, HttpSocketFailed> =>
  Effect.callback((resume) => {
    const server = createServer((incoming, outgoing) => void answer(incoming, outgoing, handler))
    server.maxConnections = maximumConnections
    server.requestTimeout = requestMillis
    const failed = (error: unknown) => {
      const code = codeOf(error)
      resume(Effect.fail(new HttpSocketFailed({ path, code: code === "ENOENT" ? "ENOTDIR" : code })))
    }
    server.once("error", failed)
    // The umask keeps other users out from the first moment. Worker threads cannot change it.
    const mask = isMainThread ? process.umask(0o177) : undefined
    server.listen(path, () => {
      server.off("error", failed)
      server.on("error", () => {})
      if (isSocket(path)) chmodSync(path, 0o600)
      resume(Effect.succeed(server))
    })
    if (mask !== undefined) process.umask(mask)
  })

const answer = async (incoming: IncomingMessage, outgoing: ServerResponse, handler: WebHandler): Promise<void> => {
  try {
    const body = await bodyOf(incoming)
    if (body === undefined) {
      outgoing.writeHead(413, { connection: "close" })
      return void outgoing.end()
    }
    const method = incoming.method ?? "GET"
    const response = await handler(
      new Request(`http://localhost${incoming.url ?? "/"}`, {
        method,
        headers: headersOf(incoming),
        ...(method === "GET" || method === "HEAD" || body.length === 0 ? {} : { body })
      })
    )
    const isStream = response.headers.get("transfer-encoding") === "chunked" && response.body !== null
    outgoing.writeHead(response.status, Object.fromEntries(response.headers))
    if (isStream) await stream(response.body, outgoing)
    else outgoing.end(Buffer.from(await response.arrayBuffer()))
  } catch {
    // The peer has disconnected, or its request is not valid HTTP.
    outgoing.destroy()
  }
}

/** Passes on each part when it comes. The body is cancelled when the peer goes. */
const stream = async (body: ReadableStream<Uint8Array>, outgoing: ServerResponse): Promise<void> => {
  const reader = body.getReader()
  const cancel = () => void reader.cancel().catch(() => {})
  outgoing.once("close", cancel)
  outgoing.flushHeaders()
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    if (outgoing.write(part.value) || outgoing.destroyed) continue
    await new Promise<void>((resolve) => {
      const done = () => {
        outgoing.off("drain", done).off("close", done)
        resolve()
      }
      outgoing.on("drain", done).on("close", done)
    })
  }
  outgoing.off("close", cancel)
  outgoing.end()
}

/** Returns undefined if the body exceeds its limit. */
const bodyOf = async (incoming: IncomingMessage): Promise<Buffer<ArrayBuffer> | undefined> => {
  const chunks: Array<Buffer> = []
  let bytes = 0
  for await (const chunk of incoming) {
    const part = Buffer.from(chunk)
    bytes += part.length
    if (bytes > maximumBodyBytes) return undefined
    chunks.push(part)
  }
  return Buffer.concat(chunks)
}

const headersOf = (incoming: IncomingMessage): Headers => {
  const headers = new Headers()
  for (const [name, value] of Object.entries(incoming.headers)) {
    if (value !== undefined) headers.set(name, Array.isArray(value) ? value.join(", ") : value)
  }
  return headers
}

/**
 * Sends one request over the socket file. Only path and query of the URL matter. The answer has its whole body. An
 * event stream is the exception: its parts can be read as they come.
 */
export const requestHttpSocket = (
  path: string,
  url: URL,
  request: { readonly method: string; readonly headers: Readonly<Record<string, string>>; readonly body?: Uint8Array }
): Effect.Effect<Response, HttpSocketFailed> =>
  Effect.callback((resume) => {
    const failed = (error: unknown) => resume(Effect.fail(new HttpSocketFailed({ path, code: codeOf(error) })))
    const outgoing = requestHttp({
      socketPath: path,
      path: url.pathname + url.search,
      method: request.method,
      headers: { ...request.headers, host: "localhost", "content-length": request.body?.length ?? 0 },
      agent: false
    }, (incoming) => {
      if (incoming.headers["content-type"] === "text/event-stream") {
        return resume(Effect.succeed(
          new Response(partsOf(incoming), { status: incoming.statusCode ?? 500, headers: headersOf(incoming) })
        ))
      }
      const chunks: Array<Buffer> = []
      incoming.on("data", (chunk: Buffer) => chunks.push(chunk))
      incoming.on("error", failed)
      incoming.on("end", () => {
        const status = incoming.statusCode ?? 500
        const empty = status === 204 || status === 304
        resume(Effect.succeed(
          new Response(empty ? null : Buffer.concat(chunks), { status, headers: headersOf(incoming) })
        ))
      })
    })
    outgoing.on("error", failed)
    outgoing.end(request.body)
    return Effect.sync(() => outgoing.destroy())
  })

/** The body of a streamed answer. If its reader cancels it, the connection closes. */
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
