// An HttpServer on a loopback port that the system chooses, and a client that sends exactly the bytes of a test.
import { Effect, Exit, Scope } from "effect"
import { connect, type Socket } from "node:net"
import type { HttpError, HttpLimits } from "../../../src/broker/http/HttpConnection.ts"
import { type HttpHandler, HttpServer, type HttpServerRules } from "../../../src/broker/http/HttpServer.ts"
import { tcp } from "../../../src/base/platform/runtimeTcp.ts"

const limits: HttpLimits = {
  maxConnections: 100,
  maxRequests: 100,
  maxHeaderBytes: 4096,
  maxBodyBytes: 100_000,
  maxBodyMemoryBytes: 1_000_000,
  requestMillis: 60_000,
  idleMillis: 60_000,
  sendMillis: 60_000,
  closeMillis: 60_000
}

export class TestServer {
  port = 0
  readonly refused: Array<HttpError> = []
  readonly defects: Array<unknown> = []
  readonly timers = new Set()
  crowded = 0
  readonly server: HttpServer
  private readonly scope = Scope.makeUnsafe()
  private readonly clients: Array<Client> = []

  constructor(handler: HttpHandler, changed: Partial<HttpLimits> = {}, rules: Partial<HttpServerRules> = {}) {
    this.server = new HttpServer({
      isEncrypted: false,
      handler,
      // The tests name the principal of a request in a header, as NAME or NAME/ROLE.
      recognize: ({ header }) => {
        const [name, role = "viewer"] = header("x-principal")?.split("/") ?? []
        return name === undefined ? undefined : { name, role }
      },
      after: (millis, timed) => {
        const timer = setTimeout(() => timed.onTimer(), millis)
        const entry = { millis, timed }
        this.timers.add(entry)
        return () => {
          clearTimeout(timer)
          this.timers.delete(entry)
        }
      },
      onRefused: (error) => this.refused.push(error),
      onCrowded: () => this.crowded++,
      onDefect: (defect) => this.defects.push(defect)
    }, { limits: { ...limits, ...changed }, prefix: "", trustForwardedFor: false, admits: () => true, ...rules })
  }

  async start(): Promise<this> {
    const listening = tcp.listen({ address: "127.0.0.1", port: 0, backlog: 100 }, this.server)
    this.port = (await Effect.runPromise(Scope.provide(listening, this.scope))).port
    return this
  }

  client(): Promise<Client> {
    return new Promise((resolve, reject) => {
      const socket = connect(this.port, "127.0.0.1")
      socket.once("error", reject)
      socket.once("connect", () => {
        const client = new Client(socket)
        this.clients.push(client)
        resolve(client)
      })
    })
  }

  /** Sends the bytes on a connection of their own, and returns everything that came until its end. */
  async ask(bytes: string): Promise<string> {
    const client = await this.client()
    client.write(bytes)
    return client.closed
  }

  async stop(): Promise<void> {
    for (const { socket } of this.clients) socket.destroy()
    await Effect.runPromise(Scope.close(this.scope, Exit.void))
    this.server.closeAll()
  }
}

export class Client {
  readonly socket: Socket
  received = ""
  /** Everything that was received, once the server has closed the connection. */
  readonly closed: Promise<string>
  private look = () => {}

  constructor(socket: Socket) {
    this.socket = socket
    socket.on("data", (chunk: Buffer) => {
      this.received += chunk.toString("latin1")
      this.look()
    })
    socket.on("error", () => {})
    this.closed = new Promise((resolve) => socket.on("close", () => resolve(this.received)))
  }

  write(bytes: string): void {
    this.socket.write(Buffer.from(bytes, "latin1"))
  }

  /** Resolves once the pattern is in what was received, and removes everything up to its end. */
  until(pattern: RegExp): Promise<string> {
    return new Promise((resolve) => {
      this.look = () => {
        const found = pattern.exec(this.received)
        if (found === null) return
        this.look = () => {}
        const end = found.index + found[0].length
        const text = this.received.slice(0, end)
        this.received = this.received.slice(end)
        resolve(text)
      }
      this.look()
    })
  }
}

/** Runs a test with a server and stops it. */
export const withServer = async (
  handler: HttpHandler,
  use: (server: TestServer) => Promise<void>,
  limits: Partial<HttpLimits> = {},
  rules: Partial<HttpServerRules> = {}
): Promise<void> => {
  const server = await new TestServer(handler, limits, rules).start()
  try {
    await use(server)
  } finally {
    await server.stop()
  }
}

export const statusOf = (response: string): number => Number(/^HTTP\/1\.1 (\d+)/.exec(response)?.[1])
