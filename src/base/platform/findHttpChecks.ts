// Tells the HTTP check of a load balancer from a client that has forgotten TLS. The TLS libraries have one error for both,
// and do not show the bytes. So this looks at the first bytes of each connection before they do.
import type { Socket } from "node:net"
import { type Server, TLSSocket } from "node:tls"
import { isHttpCheck } from "./httpHead.ts"
import { openLibc } from "./openLibc.ts"

/** MSG_PEEK. The sockets of the runtime never block. */
const peekFlag = 2
/** The pauses between two looks double from 1 ms to this. A check sends its request right after it has connected. */
const longestPauseMillis = 16

const openRecv = () => openLibc({ recv: { args: ["i32", "ptr", "usize", "i32"], returns: "i32" } }) ?? null
let libc: ReturnType<typeof openRecv> | undefined
const peeked = Buffer.alloc(8)

interface BunHandle {
  readonly fd: number
  pause(): void
  resume(): void
}

const isBunHandle = (handle: unknown): handle is BunHandle =>
  typeof handle === "object" && handle !== null && "fd" in handle && "pause" in handle && "resume" in handle

/** Bun accepts a connection with TLS already. Its bytes are still in the kernel, unless it has not sent any yet. */
const peek = (socket: TLSSocket, take: (bytes: Buffer) => void): void => {
  const handle = "_handle" in socket ? socket._handle : undefined
  const recv = (libc === undefined ? libc = openRecv() : libc)?.symbols.recv
  if (recv === undefined || !isBunHandle(handle)) return
  const hasSeen = (): boolean => {
    const length = recv(handle.fd, peeked, peeked.length, peekFlag)
    if (length > 0) take(peeked.subarray(0, length))
    return length >= 0
  }
  const lookAgain = (millis: number): void => {
    if (socket.destroyed) return
    if (hasSeen() || millis > longestPauseMillis) handle.resume()
    else setTimeout(lookAgain, millis, 2 * millis)
  }
  if (hasSeen()) return
  handle.pause()
  setTimeout(lookAgain, 1, 2)
}

/** Returns the connections that began with an HTTP check. Call it before `server` gets other listeners. */
export const findHttpChecks = (server: Server): Pick<WeakSet<object>, "has"> => {
  const checks = new WeakSet<object>()
  // The runtime's own listener begins TLS on a plain socket.
  const listeners = server.listeners("connection")
  server.removeAllListeners("connection").on("connection", (socket: Socket) => {
    const note = (bytes: Buffer) => void (isHttpCheck(bytes) && checks.add(socket))
    const beginTls = () => listeners.forEach((listener) => listener.call(server, socket))
    if (socket instanceof TLSSocket) {
      peek(socket, note)
      return beginTls()
    }
    socket.on("error", () => {}).once("data", (bytes: Buffer) => {
      note(bytes)
      socket.pause().unshift(bytes)
      beginTls()
    }).resume()
  })
  return checks
}
