// Serves HTTP/1 on the sockets of platform/Tcp.ts, with web standard requests and responses. So TLS, the PROXY protocol
// and Unix sockets work as for MQTT clients, and the limits are the same on both runtimes.
// There are limits for connections, for concurrent requests and for the size of a request. Slots.ts divides them among
// the principals.
import { isLoopback } from "../../base/platform/addresses.ts"
import { type TcpHandlers, type TcpSocket, unknownAddress } from "../../base/platform/Tcp.ts"
import { comesFromElsewhere, forwardedFor } from "./forwardedClient.ts"
import { type ConnectionHost, HttpConnection, type HttpError, type HttpLimits } from "./HttpConnection.ts"
import { allowParking } from "./parking.ts"
import type { HttpRequest } from "./parseRequest.ts"
import type { LimitedPrincipal } from "./principalLimits.ts"
import { type ProxyLogin, proxyPrincipalName, type ReadProxyLogin } from "./proxyLogin.ts"
import { Slots, tooManyConnections } from "./Slots.ts"

export interface HttpRemote {
  /**
   * If the request comes through a proxy on this machine, this is the address that the proxy names, or
   * `unknownAddress`. So a loopback address always stands for a program on this machine.
   */
  readonly address: string
  readonly port: number
  readonly isEncrypted: boolean
  /** The prefix that the server has removed from the URL. It may be empty. */
  readonly prefix: string
  /** Returns the person whom a trusted proxy names in this request, by the settings in force at the call. */
  readonly proxyLogin: (hasTenants: boolean) => ProxyLogin | undefined
}

/**
 * Responds to a request. The path in its URL has no prefix; its host is always "localhost". A response with the header
 * `transfer-encoding: chunked` is streamed. The server reads any other response completely before it sends it. The
 * signal of the request is aborted, and the stream is cancelled, when the client has gone.
 */
export type HttpHandler = (request: Request, remote: HttpRemote) => Promise<Response>

/** The settings that a reload can change while the server runs. */
export interface HttpServerRules {
  readonly limits: HttpLimits
  /** The prefix of all paths, such as "/emqttd". It may be empty. */
  readonly prefix: string
  /** True if only a proxy reaches this server and writes the address of its client into X-Forwarded-For. */
  readonly trustForwardedFor: boolean
  readonly proxyLogin?: ReadProxyLogin | undefined
  /** False closes the socket without a response. */
  readonly admits: (address: string) => boolean
}

export interface HttpServerOptions {
  readonly isEncrypted: boolean
  readonly handler: HttpHandler
  /** Returns the principal of a request if its head shows it, or undefined for a stranger. */
  readonly recognize: (head: HttpRequest, address: string) => LimitedPrincipal | undefined
  /** Replaces the timers of the runtime. The returned function cancels the call of `onTimer`. */
  readonly after?: (millis: number, timed: { onTimer(): void }) => () => void
  /** Called when a request got an error before it reached the handler. */
  readonly onRefused?: (error: HttpError, remoteAddress: string) => void
  /** Called when a waiting connection was closed because there were too many. */
  readonly onCrowded?: (remoteAddress: string) => void
  /** The rules do not admit this address. */
  readonly onDenied?: (address: string) => void
  /** Called when the handler failed. The client gets status 500. */
  readonly onDefect?: (defect: unknown, path: string) => void
}

/**
 * If all connections are busy, this many more are accepted, because one of them may be an administrator. Each has a short
 * time for the head of its request, in ms.
 */
const maximumExtras = 100
const extraMillis = 1_000

/** Streams end after this time when the server has been replaced, in ms. */
const retireMillis = 10_000

export class HttpServer implements TcpHandlers<HttpConnection | null>, ConnectionHost {
  rules: HttpServerRules
  private readonly options: HttpServerOptions
  private readonly connections = new Set<HttpConnection>()
  /** Connections above the limit, each with the function that cancels its time limit. */
  private readonly extras = new Map<HttpConnection, () => void>()
  /** Connections whose requests only wait (parking.ts), each with the function that tells of its end. */
  private readonly parked = new Map<HttpConnection, () => void>()
  private readonly slots = new Slots<HttpConnection>(() => this.limits)
  private isClosing = false

  constructor(options: HttpServerOptions, rules: HttpServerRules) {
    this.options = options
    this.rules = rules
  }

  get limits(): HttpLimits {
    return this.rules.limits
  }

  get size(): number {
    return this.connections.size
  }

  /** The bytes of all bodies in memory. */
  get heldBytes(): number {
    return this.slots.bodyBytes
  }

  /** True while a handler works. */
  get isBusy(): boolean {
    return this.slots.isBusy
  }

  open(socket: TcpSocket): HttpConnection | null {
    const isDenied = !this.rules.admits(socket.remoteAddress)
    if (isDenied) this.options.onDenied?.(socket.remoteAddress)
    if (this.isClosing || isDenied) {
      socket.destroy()
      return null
    }
    if (this.connections.size < this.limits.maxConnections || this.makeRoom(socket.remoteAddress)) {
      const connection = new HttpConnection(socket, this)
      this.connections.add(connection)
      this.slots.open(connection, socket.remoteAddress)
      return connection
    }
    if (this.extras.size >= maximumExtras && !this.makeExtraRoom()) {
      socket.destroy()
      return null
    }
    const connection = new HttpConnection(socket, this)
    const onTimer = () => connection.isEnding ? undefined : connection.refuse(tooManyConnections)
    this.extras.set(connection, this.after(extraMillis, { onTimer }))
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
    this.forgetExtra(connection)
    this.unpark(connection)
    this.slots.close(connection)
    connection.onSocketClosed()
  }

  /** Closes idle connections now. The others close after their responses, within a few seconds. */
  retire(): void {
    this.isClosing = true
    for (const connection of this.connections) if (!connection.isResponding) connection.socket.destroy()
    this.after(retireMillis, { onTimer: () => this.closeAll() })
  }

  closeAll(): void {
    this.isClosing = true
    for (const { socket } of [...this.connections, ...this.extras.keys(), ...this.parked.keys()]) socket.destroy()
  }

  after(millis: number, timed: { onTimer(): void }): () => void {
    if (this.options.after !== undefined) return this.options.after(millis, timed)
    const timer = setTimeout(() => timed.onTimer(), millis)
    return () => clearTimeout(timer)
  }

  onRefused(error: HttpError, { remoteAddress }: TcpSocket): void {
    this.options.onRefused?.(error, remoteAddress)
  }

  maxBodyBytesOf({ method, target }: HttpRequest): number {
    const { largeBodies, maxBodyBytes } = this.limits
    const path = method === "POST" ? pathOf(target, this.rules.prefix) : undefined
    const isLarge = path !== undefined && largeBodies?.targets.some((one) => `${path}?`.startsWith(`${one}?`))
    return isLarge === true ? Math.max(maxBodyBytes, largeBodies?.maxBytes ?? 0) : maxBodyBytes
  }

  begin(head: HttpRequest, connection: HttpConnection): HttpError | undefined {
    const { address, proxyLogin } = this.remoteOf(head, connection.socket)
    // The name only chooses a share of the limits here, and gives no right.
    const login = head.headers.has("authorization") ? undefined : proxyLogin(false)
    const principal = login?._tag === "Person"
      ? { name: proxyPrincipalName(login.name), role: login.role }
      : this.options.recognize(head, address)
    const stopTimer = this.extras.get(connection)
    stopTimer?.()
    if (stopTimer !== undefined && principal === undefined) return tooManyConnections
    return this.slots.begin(connection, principal, address)
  }

  hold(connection: HttpConnection, bytes: number): HttpError | undefined {
    return this.slots.hold(connection, bytes)
  }

  end(connection: HttpConnection): void {
    // A connection above the limit has no second request, so it cannot make room for others.
    if (this.extras.has(connection) || this.parked.has(connection)) this.slots.close(connection)
    else this.slots.end(connection)
  }

  /** A parked connection counts again from here on, or is closed if there is no room. */
  keeps({ header, version }: HttpRequest, connection: HttpConnection): boolean {
    if (this.isClosing || this.extras.has(connection)) return false
    if (this.parked.has(connection)) {
      if (this.connections.size >= this.limits.maxConnections) return false
      this.unpark(connection)
      this.connections.add(connection)
    }
    const wish = (header("connection") ?? "").toLowerCase()
    return version === "1.1" ? !wish.includes("close") : wish.includes("keep-alive")
  }

  async respond(head: HttpRequest, body: Buffer, connection: HttpConnection, signal: AbortSignal): Promise<Response> {
    const { socket } = connection
    const hasCredentials = head.headers.has("authorization")
    const slot = this.slots.work(connection, hasCredentials || body.length > 0)
    if (typeof slot !== "function") {
      this.onRefused(slot, socket)
      return refusal(503, `${slot.reason} (${slot.limit})`, { "retry-after": "1" })
    }
    let release: (() => void) | undefined = slot
    const done = () => {
      release?.()
      release = undefined
    }
    const { prefix } = this.rules
    const path = pathOf(head.target, prefix)
    try {
      if (path === undefined) return refusal(404, `this port responds below ${prefix}/ (http.path)`)
      // The relative addresses of a page need the slash at the end.
      if (head.target === prefix && head.header("accept")?.includes("text/html") === true) {
        return new Response(null, { status: 307, headers: { location: `.${prefix.slice(prefix.lastIndexOf("/"))}/` } })
      }
      const request = requestOf(head, path, body, signal)
      if (request === undefined) return refusal(501, "this method or path is not supported")
      const remote = this.remoteOf(head, socket)
      allowParking(request, (onEnd) => {
        done()
        this.park(connection, onEnd)
      })
      const response = await this.options.handler(request, remote)
      if (hasCredentials && !signal.aborted && !this.slots.isKnown(connection) && !this.parked.has(connection)) {
        // The handler may have found the password right. Then strangers cannot end a streamed response.
        const principal = this.options.recognize(head, remote.address)
        if (principal !== undefined) this.slots.begin(connection, principal, remote.address)
      }
      return response
    } catch (defect) {
      // A request that ends because its client has gone is not a defect.
      if (!signal.aborted) this.options.onDefect?.(defect, path ?? "")
      return refusal(500, "the broker failed to respond; its log says why")
    } finally {
      done()
    }
  }

  private park(connection: HttpConnection, onEnd: () => void): void {
    if (connection.isEnding) return onEnd()
    this.connections.delete(connection)
    this.forgetExtra(connection)
    this.slots.park(connection)
    this.parked.set(connection, onEnd)
  }

  private unpark(connection: HttpConnection): boolean {
    this.parked.get(connection)?.()
    return this.parked.delete(connection)
  }

  private remoteOf(head: HttpRequest, { remoteAddress, remotePort }: TcpSocket): HttpRemote {
    const { isEncrypted } = this.options
    const { prefix } = this.rules
    const proxyLogin = (hasTenants: boolean) => this.rules.proxyLogin?.(head.headers, remoteAddress, hasTenants)
    const own = { address: remoteAddress, port: remotePort, isEncrypted, prefix, proxyLogin }
    if (this.rules.trustForwardedFor) {
      const client = forwardedFor(head) ?? unknownAddress
      // If a remote proxy names a loopback address, that is an address of the proxy's machine.
      return isLoopback(client) ? own : { ...own, address: client, port: 0 }
    }
    return isLoopback(remoteAddress) && comesFromElsewhere(head) ? { ...own, address: unknownAddress, port: 0 } : own
  }

  /**
   * Closes a connection that waits for its client. So clients that only hold connections cannot keep others out. Returns
   * false if all connections are busy.
   */
  private makeRoom(address: string): boolean {
    const connection = this.slots.firstToGo(address)
    if (connection === undefined) return false
    this.connections.delete(connection)
    this.slots.close(connection)
    this.crowdOut(connection)
    return true
  }

  private makeExtraRoom(): boolean {
    const connection = [...this.extras.keys()].find((one) => !this.slots.isKnown(one))
    if (connection === undefined) return false
    this.forgetExtra(connection)
    this.crowdOut(connection)
    return true
  }

  private forgetExtra(connection: HttpConnection): void {
    this.extras.get(connection)?.()
    this.extras.delete(connection)
  }

  private crowdOut({ socket }: HttpConnection): void {
    this.options.onCrowded?.(socket.remoteAddress)
    socket.destroy()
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
  try {
    const hasBody = body.length > 0 && method !== "GET" && method !== "HEAD"
    const request = new Request(`http://localhost${path}`, {
      method,
      signal,
      body: hasBody ? new Uint8Array(body) : null
    })
    for (const [name, values] of headers) for (const value of values) request.headers.append(name, value)
    return request
  } catch {
    // The runtime does not accept the method or the URL.
    return undefined
  }
}
