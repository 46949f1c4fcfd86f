/**
 * Opens a connection from this node to another one, by TCP, TLS or a Unix socket, on every runtime. Handlers have
 * the interface of Tcp.ts. `open` is called after the connection is established, including TLS and its certificates.
 * Invariant: either `failed` is called once, or `open` once and `close` once. After cancellation no such call begins.
 */
import { isIP, type Socket } from "node:net"
import type { ConnectionOptions } from "node:tls"
import { type TcpHandlers, type TcpSocket, unixPath } from "../Tcp.ts"
import { acceptOnBun } from "../TcpBun.ts"
import { accept, NodeSocket, UnixNodeSocket } from "../TcpNode.ts"
import { type Dialling, DialRefused } from "./addressGuard.ts"
import { dialerTo } from "./Dialer.ts"

/** PEM texts. Both sides send a certificate. */
export interface ClientTls {
  readonly certificate: string
  readonly key: string
  readonly ca: string
}

export interface ConnectOptions extends Dialling {
  /** An IP address, a host name, or `unix:` and a path. */
  readonly host: string
  readonly port: number
  readonly timeoutMillis: number
  readonly tls?: ClientTls | undefined
}

export interface Attempt {
  /** A socket that has begun to connect. */
  readonly socket: Socket
  /** "secureConnect" with TLS. */
  readonly openEvent: "connect" | "secureConnect"
  readonly timeoutMillis: number
}

/**
 * Calls `opened` when the socket is open, or destroys it and calls `failed`. Returns a function that cancels the
 * attempt. It does nothing once the connection is open.
 */
export const whenOpen = (
  { openEvent, socket, timeoutMillis }: Attempt,
  opened: () => void,
  failed: (error: Error) => void
): () => void => {
  let over = false
  const end = (error: Error | undefined) => {
    if (over) return
    over = true
    clearTimeout(timer)
    socket.destroy()
    if (error !== undefined) failed(error)
  }
  const timer = setTimeout(
    () => end(Object.assign(new Error("no response in time"), { code: "ETIMEDOUT" })),
    timeoutMillis
  )
  socket.on("error", end)
  socket.on("close", () => end(Object.assign(new Error("closed"), { code: "ECONNRESET" })))
  socket.once(openEvent, () => {
    if (over) return
    over = true
    clearTimeout(timer)
    opened()
  })
  return () => end(undefined)
}

/** Connects a socket that this node has opened to the handlers, in the cheapest way that the runtime has. */
export const acceptOpened = <S>(
  socket: Socket,
  seen: TcpSocket,
  handlers: TcpHandlers<S>,
  reasonOf?: (error: Error) => string
): void => {
  if (!acceptOnBun(socket, seen, handlers, reasonOf)) accept(socket, seen, handlers, reasonOf)
}

/** Returns a function that cancels the attempt. It does nothing once the connection is open. */
export const connect = <S>(
  options: ConnectOptions,
  handlers: TcpHandlers<S>,
  failed: (reason: string, code: string | undefined) => void
): () => void => {
  const { timeoutMillis, tls } = options
  const isUnix = unixPath(options.host) !== undefined
  const socket = socketTo(options)
  if (socket instanceof DialRefused) {
    const timer = setTimeout(failed, 0, socket.message, socket.code)
    return () => clearTimeout(timer)
  }
  const openEvent = tls === undefined || isUnix ? "connect" : "secureConnect"
  return whenOpen(
    { socket, openEvent, timeoutMillis },
    () => acceptOpened(socket, isUnix ? new UnixNodeSocket(socket) : new NodeSocket(socket), handlers),
    ({ code, message }: NodeJS.ErrnoException) => failed(message, code)
  )
}

/** Begins to connect. */
export const socketTo = ({ dialLimits, host, port, tls }: ConnectOptions): Socket | DialRefused => {
  const path = unixPath(host)
  const dialer = dialerTo(dialLimits, path === undefined ? { host, port } : { path })
  if (dialer instanceof DialRefused) return dialer
  if (path !== undefined) return dialer.plain()
  return tls === undefined ? dialer.plain({ noDelay: true }) : dialer.secure(secured(host, tls))
}

const secured = (host: string, tls: ClientTls): ConnectionOptions => ({
  ...(isIP(host) === 0 ? { servername: host } : {}),
  cert: tls.certificate,
  key: tls.key,
  ca: tls.ca,
  minVersion: "TLSv1.2",
  rejectUnauthorized: true,
  // Nodes have changing addresses, so the host name is not checked. A certificate of this CA proves that the
  // remote end is a node; it then proves which node it is.
  checkServerIdentity: () => undefined
})
