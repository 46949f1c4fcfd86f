// Serves HTTP/1 on the sockets of platform/Tcp.ts, with web standard requests and responses. So TLS, the PROXY protocol
// and Unix sockets work as for MQTT clients, and the limits are the same on both runtimes.
// Invariant: there are limits for connections, for concurrent requests and for the size of a request.
import { isLoopback } from "../access/addresses.ts"
import { type TcpHandlers, type TcpSocket, unknownAddress } from "../platform/Tcp.ts"
import { comesFromElsewhere, forwardedFor } from "./forwardedClient.ts"
import { type ConnectionHost, HttpConnection } from "./HttpConnection.ts"
import type { HttpLimits } from "./HttpLimits.ts"
import type { HttpRequest } from "./parseRequest.ts"
import type { RequestFault } from "./RequestFault.ts"

/** The client of a request. */
export interface HttpPeer {
  /**
   * If the request comes through a proxy on this machine, this is the address that the proxy names, or
   * `unknownAddress`. So a loopback address always stands for a program on this machine.
   */
  readonly address: string
  readonly port: number
  readonly isEncrypted: boolean
  /** The prefix that the server has removed from the URL. It may be empty. */
  readonly prefix: string
}

/**
 * Answers a request. The path in its URL has no prefix; its host is always "localhost". A response with the header
 * `transfer-encoding: chunked` is streamed. The server reads any other response completely before it sends it. The
 * signal of the request is aborted, and the stream is cancelled, when the client has gone.
 */
export type HttpHandler = (request: Request, peer: HttpPeer) => Promise<Response>

/** The settings that a reload can change while the server runs. */
export interface HttpServerRules {
  readonly limits: HttpLimits
  /** The prefix of all paths, such as "/emqttd". It may be empty. */
  readonly prefix: string
  /** True if only a proxy reaches this server and writes the address of its client into X-Forwarded-For. */
  readonly trustForwardedFor: boolean
  /** False closes the socket without an answer. */
  readonly admits: (address: string) => boolean
}

export interface HttpServerOptions {
  readonly isEncrypted: boolean
  readonly handler: HttpHandler
  /** Calls `onTimer` after this time in ms. The returned function cancels the call. */
  readonly after: (millis: number, timed: { onTimer(): void }) => () => void
  /** Called when a request got an error before it reached the handler. */
  readonly onRefused: (fault: RequestFault, peer: string) => void
  /** Called when a waiting connection was closed because there were too many. */
  readonly onCrowded: (peer: string) => void
  /** Called when the handler failed. The client gets status 500. */
  readonly onDefect: (defect: unknown, path: string) => void
}

/** This many connections above the limit can get a refusal at the same time. Others are closed without an answer. */
const maximumRefusals = 100

/** Streams end after this time when the server has been replaced, in ms. */
const retireMillis = 10_000

export class HttpServer implements TcpHandlers<HttpConnection | null>, ConnectionHost {
  rules: HttpServerRules
  private readonly options: HttpServerOptions
  /** The connection that has waited longest for its client comes first. */
  private readonly connections = new Set<HttpConnection>()
  /** Connections that were refused because there were too many. */
  private readonly refusals = new Set<HttpConnection>()
  private requests = 0
  private bodyBytes = 0
  private isClosing = false

  constructor(options: HttpServerOptions, rules: HttpServerRules) {
    this.options = options
    this.rules = rules
  }

  get limits(): HttpLimits {
    return this.rules.limits
  }

  /** The number of open connections. */
  get size(): number {
    return this.connections.size
  }

  /** The bytes of all bodies in memory. */
  get heldBytes(): number {
    return this.bodyBytes
  }

  /** True while a handler works. */
  get isBusy(): boolean {
    return this.requests > 0
  }

  open(socket: TcpSocket): HttpConnection | null {
    if (this.isClosing || !this.rules.admits(socket.remoteAddress)) {
      socket.destroy()
      return null
    }
    if (this.connections.size < this.limits.maxConnections || this.makeRoom()) {
      const connection = new HttpConnection(socket, this)
      this.connections.add(connection)
      return connection
    }
    if (this.refusals.size >= maximumRefusals) {
      socket.destroy()
      return null
    }
    const connection = new HttpConnection(socket, this)
    this.refusals.add(connection)
    connection.refuse({
      status: 503,
      reason: "too many connections at the same time",
      limit: "http.max_connections"
    })
    return connection
  }

  data(connection: HttpConnection | null, chunk: Buffer): void {
    connection?.onChunk(chunk)
  }

  drain(connection: HttpConnection | null): void {
    connection?.onDrain()
  }

  close(connection: HttpConnection | null): void {
    if (connection === null) return
    this.connections.delete(connection)
    this.refusals.delete(connection)
    connection.onSocketClosed()
  }

  /** Closes idle connections now. The others close after their answers, within a few seconds. */
  retire(): void {
    this.isClosing = true
    for (const connection of this.connections) if (!connection.isAnswering) connection.socket.destroy()
    this.options.after(retireMillis, { onTimer: () => this.closeAll() })
  }

  /** Closes all connections. */
  closeAll(): void {
    this.isClosing = true
    for (const { socket } of [...this.connections, ...this.refusals]) socket.destroy()
  }

  after(millis: number, connection: HttpConnection): () => void {
    return this.options.after(millis, connection)
  }

  onRefused(fault: RequestFault, { remoteAddress }: TcpSocket): void {
    this.options.onRefused(fault, remoteAddress)
  }

  hold(bytes: number): boolean {
    this.bodyBytes += bytes
    return this.bodyBytes <= this.limits.maxBodyMemoryBytes
  }

  release(bytes: number): void {
    this.bodyBytes -= bytes
  }

  waits(connection: HttpConnection): void {
    if (this.connections.delete(connection)) this.connections.add(connection)
  }

  keeps({ header, version }: HttpRequest): boolean {
    const wish = (header("connection") ?? "").toLowerCase()
    return !this.isClosing && (version === "1.1" ? !wish.includes("close") : wish.includes("keep-alive"))
  }

  async answer(head: HttpRequest, body: Buffer, socket: TcpSocket, signal: AbortSignal): Promise<Response> {
    if (this.requests >= this.limits.maxRequests) {
      const fault = { status: 503, reason: "too many requests at the same time", limit: "http.max_requests" }
      this.onRefused(fault, socket)
      return refusal(503, `${fault.reason} (${fault.limit})`, { "retry-after": "1" })
    }
    this.requests++
    const { prefix } = this.rules
    const path = pathOf(head.target, prefix)
    try {
      if (path === undefined) return refusal(404, `this port answers below ${prefix}/ (http.path)`)
      // The relative addresses of a page need the slash at the end.
      if (head.target === prefix && head.header("accept")?.includes("text/html") === true) {
        return new Response(null, { status: 307, headers: { location: `.${prefix.slice(prefix.lastIndexOf("/"))}/` } })
      }
      const request = requestOf(head, path, body, signal)
      if (request === undefined) return refusal(501, "this method or path is not supported")
      return await this.options.handler(request, this.peerOf(head, socket))
    } catch (defect) {
      // A request that ends because its client has gone is not a defect.
      if (!signal.aborted) this.options.onDefect(defect, path ?? "")
      return refusal(500, "the broker failed to answer; its log says why")
    } finally {
      this.requests--
    }
  }

  private peerOf(head: HttpRequest, { remoteAddress, remotePort }: TcpSocket): HttpPeer {
    const { isEncrypted } = this.options
    const { prefix } = this.rules
    const own = { address: remoteAddress, port: remotePort, isEncrypted, prefix }
    if (this.rules.trustForwardedFor) {
      const client = forwardedFor(head) ?? unknownAddress
      // If a remote proxy names a loopback address, that is an address of the proxy's machine.
      return isLoopback(client) ? own : { ...own, address: client, port: 0 }
    }
    return isLoopback(remoteAddress) && comesFromElsewhere(head) ? { ...own, address: unknownAddress, port: 0 } : own
  }

  /**
   * Closes the connection that has waited longest for its client. So clients that only hold connections cannot keep
   * others out. Returns false if all connections are busy.
   */
  private makeRoom(): boolean {
    for (const connection of this.connections) {
      if (connection.isAnswering) continue
      this.connections.delete(connection)
      this.options.onCrowded(connection.socket.remoteAddress)
      connection.socket.destroy()
      return true
    }
    return false
  }
}

const refusal = (status: number, message: string, headers: Readonly<Record<string, string>> = {}): Response =>
  Response.json({ _tag: "HttpFault", message }, { status, headers })

/** Returns the path with its query but without the prefix. Undefined if it is not below the prefix. */
const pathOf = (target: string, prefix: string): string | undefined => {
  // Proxies may send a whole URL. [RFC9112-3.2.2]
  const path = target.startsWith("/") ? target : /^https?:\/\/[^/?#]*(\/.*)?$/i.exec(target)?.[1] ?? "/"
  if (prefix === "") return path
  if (path === prefix || path.startsWith(`${prefix}?`)) return `/${path.slice(prefix.length)}`
  return path.startsWith(`${prefix}/`) ? path.slice(prefix.length) : undefined
}

const requestOf = (
  { headers, method }: HttpRequest,
  path: string,
  body: Buffer,
  signal: AbortSignal
): Request | undefined => {
  // CONNECT is for proxies, and TRACE would show credentials to scripts.
  if (method === "CONNECT" || method === "TRACE") return undefined
  const all = new Headers()
  try {
    for (const [name, values] of headers) for (const value of values) all.append(name, value)
    const hasBody = body.length > 0 && method !== "GET" && method !== "HEAD"
    return new Request(`http://localhost${path}`, {
      method,
      headers: all,
      signal,
      ...(hasBody ? { body: new Uint8Array(body) } : {})
    })
  } catch {
    // The runtime does not accept the method or the URL.
    return undefined
  }
}
