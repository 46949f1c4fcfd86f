/**
 * TCP with node:net, for Deno; the contract tests also run it on Bun. The stream keeps bytes that the kernel does not
 * accept yet.
 * Whatever the remote end does, the connection ends with `close` and never with an exception.
 */
import { Effect } from "effect"
import { createServer, type Server, type Socket } from "node:net"
import type { Duplex } from "node:stream"
import { AcceptGate } from "./AcceptGate.ts"
import { withPreface } from "./Preface.ts"
import { runtime } from "./runtimeName.ts"
import { limitUnsent } from "./socketOptions.ts"
import {
  type ListenFailed,
  listenFailed,
  type Tcp,
  type TcpHandlers,
  type TcpListener,
  type TcpListenOptions,
  type TcpSocket,
  unixPath
} from "./Tcp.ts"
import { tuneListener } from "./tuneListener.ts"
import { keepingOthersOut, onUnixPath } from "./unixSocket.ts"

type Stream = Duplex & Partial<Pick<Socket, "remoteAddress" | "remotePort">>

export class NodeSocket<S extends Stream = Socket> implements TcpSocket {
  readonly remoteAddress: string
  readonly remotePort: number
  protected readonly socket: S

  /** The address is read at once, because a socket forgets it after a reset. */
  constructor(socket: S, remoteAddress = socket.remoteAddress ?? "", remotePort = socket.remotePort ?? 0) {
    this.socket = socket
    this.remoteAddress = remoteAddress
    this.remotePort = remotePort
  }

  get bufferedBytes(): number {
    return this.socket.writableLength
  }

  write(buffer: Buffer, start: number, end: number): boolean {
    if (!this.socket.writable || end <= start) return !this.socket.writableNeedDrain
    // The stream may keep the range, and the caller will overwrite it. So it gets a copy.
    return this.socket.write(Buffer.from(buffer.subarray(start, end)))
  }

  limitUnsent(bytes: number): void {
    limitUnsent(this.socket, bytes)
  }

  end(): void {
    this.socket.end()
  }

  destroy(): void {
    this.socket.destroy()
  }

  pause(): void {
    this.socket.pause()
  }

  resume(): void {
    this.socket.resume()
  }
}

/** A Unix socket has no remote address. The client is on this machine. */
export class UnixNodeSocket extends NodeSocket {
  constructor(socket: Socket) {
    super(socket, "127.0.0.1", 0)
  }
}

/**
 * Copies a small chunk, which is a view of a slab of 64 KB. Otherwise a stored message would keep the whole slab in
 * memory.
 */
const owned = (chunk: Buffer): Buffer =>
  chunk.length * 2 < chunk.buffer.byteLength ? Buffer.from(new Uint8Array(chunk).buffer) : chunk

/** If one of our handlers throws, only its connection is closed. */
const guarded = (socket: Duplex, handle: () => void): void => {
  try {
    handle()
  } catch (defect) {
    socket.destroy(defect instanceof Error ? defect : new Error(String(defect)))
  }
}

/**
 * Connects a socket to the handlers. `seen` is the socket that the handlers get, and `reasonOf` makes the text
 * for `close`.
 */
export const accept = <S>(
  socket: Duplex,
  seen: TcpSocket,
  handlers: TcpHandlers<S>,
  reasonOf: (error: Error) => string = ({ message }) => message
): void => {
  let failure: string | undefined
  socket.on("error", (error) => {
    failure ??= reasonOf(error)
  })
  guarded(socket, () => {
    const state = handlers.open(seen)
    socket.on("data", (chunk: Buffer) => {
      if (!socket.destroyed) guarded(socket, () => handlers.data(state, owned(chunk)))
    })
    socket.on("drain", () => {
      if (socket.writable) guarded(socket, () => handlers.drain(state))
    })
    socket.on("close", () => handlers.close(state, failure))
  })
}

const handleOf = (server: Server): object | undefined =>
  "_handle" in server && typeof server._handle === "object" ? server._handle ?? undefined : undefined

const tune = (server: Server, options: TcpListenOptions): void => {
  const { address, keepAliveMillis = 0 } = options
  if (unixPath(address) !== undefined) return
  if (tuneListener(handleOf(server), options) || keepAliveMillis === 0) return
  // Deno needs this for each connection. The system sets the time between probes.
  server.on("connection", (socket: Socket) => socket.setKeepAlive(true, keepAliveMillis))
}

/** Starts a TCP or TLS server that is not listening yet. */
export const listenServer = (server: Server, options: TcpListenOptions): Effect.Effect<Server, ListenFailed> =>
  Effect.callback((resume) => {
    const failed = (error: Error) => resume(Effect.fail(listenFailed(options, error)))
    server.once("error", failed)
    server.once("listening", () => {
      server.off("error", failed)
      tune(server, options)
      // A failed accept (too many open files, an early reset) costs only that connection, not the listener.
      server.on("error", () => {})
      resume(Effect.succeed(server))
    })
    try {
      const { address, backlog, port, reusePort = false } = options
      const path = unixPath(address)
      const endpoint = path === undefined ? { host: address, port, backlog, reusePort } : { path, backlog }
      keepingOthersOut(options, () => server.listen(endpoint))
    } catch (error) {
      // node:net throws for an invalid port instead of emitting an error.
      resume(Effect.fail(listenFailed(options, error)))
    }
    return Effect.sync(() => server.close())
  })

const portOf = (server: Server): number => {
  const address = server.address()
  return typeof address === "object" && address !== null ? address.port : 0
}

/** Only Bun shows the descriptor that the gate needs. */
const withGate = (server: Server, options: TcpListenOptions) => {
  const gate = new AcceptGate(runtime === "bun" ? handleOf(server) : undefined, options)
  server.prependListener("connection", () => gate.count())
  return { gate, server }
}

/** Does not wait: the callback of `close` comes only after the last connection has ended, and connections stay open. */
const stop = ({ gate, server }: ReturnType<typeof withGate>) =>
  Effect.sync(() => {
    gate.remove()
    if (server.listening) server.close()
  })

/** Listens until the scope ends. */
export const serve = (options: TcpListenOptions, make: () => Server) =>
  onUnixPath(
    options,
    Effect.map(
      Effect.acquireRelease(
        Effect.suspend(() => Effect.map(listenServer(make(), options), (server) => withGate(server, options))),
        stop,
        {
          interruptible: true
        }
      ),
      (gated): TcpListener => ({ address: options.address, port: portOf(gated.server), stop: stop(gated) })
    )
  )

export const createPlainServer = (accepted: (socket: Socket) => void): Server =>
  createServer({ noDelay: true }, accepted)

const server = <S>(options: TcpListenOptions, handlers: TcpHandlers<S>): Server => {
  const Seen = unixPath(options.address) === undefined ? NodeSocket : UnixNodeSocket
  return createPlainServer((socket) => accept(socket, new Seen(socket), handlers))
}

export const tcpNode: Tcp = {
  listen: (options, handlers) =>
    serve(
      options,
      () =>
        options.preface === undefined
          ? server(options, handlers)
          : server(options, withPreface(handlers, options.preface))
    )
}
