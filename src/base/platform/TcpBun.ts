// TCP with Bun's own sockets, which need a fifth of the memory of node:net for each connection. Bun's `write` ignores
// bytes that the kernel does not accept, and its `end` drops unsent bytes and resets the connection. So this class
// keeps unsent bytes itself and half-closes.
// Invariant: while unsent bytes wait, no later bytes are sent before them.
import type { Socket, SocketHandler, UnixSocketOptions } from "bun"
import { Effect } from "effect"
import type { Socket as NodeSocket } from "node:net"
import { setImmediate } from "node:timers"
import { errorMessage } from "../std/errors.ts"
import { AcceptGate } from "./AcceptGate.ts"
import { withPreface } from "./Preface.ts"
import { limitUnsent } from "./socketOptions.ts"
import { listenFailed, type Tcp, type TcpHandlers, type TcpListenOptions, type TcpSocket, unixPath } from "./Tcp.ts"
import { tuneListener } from "./tuneListener.ts"
import { keepingOthersOut, onUnixPath } from "./unixSocket.ts"

/** Small unsent writes are joined up to this size. A buffer for each would take many times their memory. */
const joinedBytes = 1024

class BunSocket<S> implements TcpSocket {
  private readonly socket: Socket<BunSocket<S> | undefined>
  readonly remoteAddress: string
  readonly remotePort: number
  private readonly handlers: TcpHandlers<S>
  private readonly state: S
  /** Bytes that the kernel has not accepted, in order. Part of the first chunk may be sent already. */
  private rest: Array<Buffer> | undefined = undefined
  private restBytes = 0
  private ending = false
  private closed = false
  /** Bun calls its close handler inside `end` and `terminate`. Our handler must not run inside the caller's stack. */
  private closingHere = false
  private defect: string | undefined = undefined

  /** The address is read at once, because a socket forgets it after a reset. */
  constructor(
    socket: Socket<BunSocket<S> | undefined>,
    handlers: TcpHandlers<S>,
    remoteAddress = socket.remoteAddress ?? "",
    remotePort = socket.remotePort ?? 0
  ) {
    this.socket = socket
    this.remoteAddress = remoteAddress
    this.remotePort = remotePort
    this.handlers = handlers
    this.state = handlers.open(this)
  }

  get bufferedBytes(): number {
    return this.restBytes
  }

  write(buffer: Buffer, start: number, end: number): boolean {
    if (this.ending || this.closed || end <= start) return this.restBytes === 0
    let from = start
    if (this.restBytes === 0) {
      const taken = this.socket.write(buffer, start, end - start)
      if (taken === end - start) return true
      // A negative result means that the socket is closed. The close handler follows.
      if (taken < 0) return true
      from = start + taken
    }
    this.rest ??= []
    const [last, bytes] = [this.rest.at(-1), buffer.subarray(from, end)]
    if (last === undefined || last.length + bytes.length > joinedBytes) this.rest.push(Buffer.from(bytes))
    else this.rest[this.rest.length - 1] = Buffer.concat([last, bytes])
    this.restBytes += end - from
    return false
  }

  limitUnsent(bytes: number): void {
    if (!this.closed) limitUnsent(this.socket, bytes)
  }

  end(): void {
    if (this.ending) return
    this.ending = true
    if (this.restBytes === 0) this.close("shutdown")
  }

  hangUp(): void {
    if (this.ending || this.restBytes > 0) return this.end()
    this.ending = true
    this.close("close")
  }

  destroy(): void {
    this.ending = true
    this.close("terminate")
  }

  pause(): void {
    if (!this.closed) this.socket.pause()
  }

  resume(): void {
    if (!this.closed) this.socket.resume()
  }

  data(chunk: Buffer): void {
    if (!this.closed) this.handlers.data(this.state, chunk)
  }

  writable(): void {
    const rest = this.rest
    if (rest === undefined) return
    let gone = 0
    for (const chunk of rest) {
      const taken = this.socket.write(chunk)
      if (taken < 0) return
      this.restBytes -= taken
      if (taken < chunk.length) {
        rest[gone] = chunk.subarray(taken)
        break
      }
      gone++
    }
    if (this.restBytes > 0) {
      if (gone > 0) rest.splice(0, gone)
      return
    }
    this.rest = undefined
    if (this.ending) this.close("shutdown")
    else this.handlers.drain(this.state)
  }

  /** One of our handlers threw, or TLS failed. That closes only this connection. */
  failed(reason: string): void {
    this.defect = reason
    this.destroy()
  }

  ended(error: string | undefined): void {
    if (this.closed) return
    this.closed = true
    this.rest = undefined
    this.restBytes = 0
    const reason = this.defect ?? error
    if (this.closingHere) queueMicrotask(() => this.handlers.close(this.state, reason))
    else this.handlers.close(this.state, reason)
  }

  private close(how: "shutdown" | "close" | "terminate"): void {
    if (this.closed) return
    // `open` has not returned yet, and `close` needs the state that it returns.
    if (this.socket.data === undefined) return queueMicrotask(() => this.close(how))
    this.closingHere = true
    this.socket[how]()
    this.closingHere = false
  }
}

/** With TLS, the remote end still sends the end of its encrypted stream. That would reset a closed socket. */
class AdoptedBunSocket<S> extends BunSocket<S> {
  override hangUp(): void {
    this.end()
  }
}

/**
 * The limit of sockets that one turn of the event loop closes after their remote ends have gone. The kernel needs 10 to
 * 20 µs for each. If thousands of clients leave at once, the others would otherwise have to wait for all of them.
 */
export const closesPerTurn = 64

const waitingCloses: Array<() => void> = []
let closesInTurn = 0

/** Calls `close` at once, or in a later turn if this one has reached its limit. */
export const closeInTurn = (close: () => void): void => {
  if (closesInTurn === closesPerTurn) return void waitingCloses.push(close)
  if (closesInTurn++ === 0) setImmediate(nextTurn)
  close()
}

const nextTurn = (): void => {
  closesInTurn = 0
  for (const close of waitingCloses.splice(0, closesPerTurn)) closeInTurn(close)
}

const bunHandlers = <S>(reasonOf: (error: Error) => string): SocketHandler<BunSocket<S> | undefined> => ({
  data(socket, chunk) {
    socket.data?.data(chunk)
  },
  drain(socket) {
    socket.data?.writable()
  },
  close(socket, error) {
    socket.data?.ended(error === undefined ? undefined : reasonOf(error))
  },
  error(socket, error) {
    if (socket.data === undefined) socket.terminate()
    else socket.data.failed(reasonOf(error))
  }
})

const bunSocketBelow = <S>(socket: NodeSocket): Socket<BunSocket<S> | undefined> | undefined => {
  const handle = "_handle" in socket ? socket._handle : undefined
  return typeof handle === "object" && handle !== null && "reload" in handle && "terminate" in handle
    ? handle as Socket<BunSocket<S> | undefined>
    : undefined
}

/**
 * Connects an open socket of node:net or node:tls to the handlers, like `accept` in TcpNode.ts. It bypasses the
 * streams, which halves the cost of a read and a write. Returns false, and changes nothing, if this is not Bun.
 */
export const acceptOnBun = <S>(
  socket: NodeSocket,
  { remoteAddress, remotePort }: Pick<TcpSocket, "remoteAddress" | "remotePort">,
  handlers: TcpHandlers<S>,
  reasonOf: (error: Error) => string = errorMessage
): boolean => {
  const below = bunSocketBelow<S>(socket)
  if (below === undefined) return false
  const early: unknown = socket.read()
  below.data = undefined
  below.reload({
    socket: {
      ...bunHandlers<S>(reasonOf),
      // Sockets of node:net stay open for writing when the remote end has closed.
      end(ended) {
        closeInTurn(() => ended.data?.end())
      }
    }
  })
  try {
    below.data = new AdoptedBunSocket(below, handlers, remoteAddress, remotePort)
  } catch {
    below.terminate()
    return true
  }
  if (Buffer.isBuffer(early)) below.data.data(early)
  return true
}

const listen = <S>(options: TcpListenOptions, handlers: TcpHandlers<S>): { port: number; stop(): void } => {
  const path = unixPath(options.address)
  let gate: AcceptGate | undefined
  const common: Omit<UnixSocketOptions<BunSocket<S> | undefined>, "unix"> = {
    socket: {
      ...bunHandlers<S>(errorMessage),
      open(socket) {
        gate?.count()
        // A Unix socket has no remote address. The client is on this machine.
        socket.data = path === undefined
          ? new BunSocket(socket, handlers)
          : new BunSocket(socket, handlers, "127.0.0.1", 0)
      },
      end(socket) {
        closeInTurn(() => socket.close())
      }
    },
    // Otherwise Bun closes the socket itself, at once.
    allowHalfOpen: true,
    data: undefined
  }
  if (path !== undefined) {
    const listener = keepingOthersOut(options, () => Bun.listen<BunSocket<S> | undefined>({ ...common, unix: path }))
    return { port: 0, stop: () => listener.stop(false) }
  }
  const listener = Bun.listen<BunSocket<S> | undefined>({
    ...common,
    hostname: options.address,
    port: options.port,
    ...(options.reusePort === true ? { reusePort: true } : {})
  })
  tuneListener(listener, options)
  gate = new AcceptGate(listener, options)
  const stop = () => {
    gate.remove()
    listener.stop(false)
  }
  return { port: listener.port, stop }
}

export const tcpBun: Tcp = {
  listen: (options, handlers) => {
    const { address, preface } = options
    const start = () =>
      preface === undefined ? listen(options, handlers) : listen(options, withPreface(handlers, preface))
    const listening = Effect.acquireRelease(
      Effect.try({ try: start, catch: (error) => listenFailed(options, error) }),
      (listener) => Effect.sync(() => listener.stop())
    )
    return onUnixPath(
      options,
      Effect.map(listening, ({ port, stop }) => ({ address, port, stop: Effect.sync(stop) }))
    )
  }
}
