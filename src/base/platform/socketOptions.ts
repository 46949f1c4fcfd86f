// Calls libc for two things of a TCP socket that no runtime offers: a limit for the unsent bytes in the kernel, and
// the kernel's count of the bytes that have crossed the network. Both need Bun on Linux. Elsewhere they do nothing.
import { openLibc } from "./openLibc.ts"

const IPPROTO_TCP = 6
const TCP_INFO = 11
const TCP_NOTSENT_LOWAT = 25
/** The positions of tcpi_bytes_acked and tcpi_bytes_received in struct tcp_info. */
const [ackedAt, receivedAt] = [120, 128]

const open = () =>
  process.platform !== "linux" ? undefined : openLibc({
    getsockopt: { args: ["i32", "i32", "i32", "ptr", "ptr"], returns: "i32" },
    setsockopt: { args: ["i32", "i32", "i32", "ptr", "u32"], returns: "i32" }
  })

let opened: { readonly libc: ReturnType<typeof open> } | undefined

const libc = () => (opened ??= { libc: open() }).libc?.symbols

/** `socket` is a socket or listener of Bun or of node:net. Undefined if it is closed or shows no descriptor. */
const descriptorOf = (socket: unknown): number | undefined => {
  if (typeof socket !== "object" || socket === null) return undefined
  if ("_handle" in socket) return descriptorOf(socket._handle)
  return "fd" in socket && typeof socket.fd === "number" && socket.fd >= 0 ? socket.fd : undefined
}

/** Accepted sockets inherit the limit of their listener. Bytes that are on their way do not count. */
export const limitUnsent = (socket: object | undefined, bytes: number): void => {
  const descriptor = descriptorOf(socket)
  if (descriptor !== undefined) libc()?.setsockopt(descriptor, IPPROTO_TCP, TCP_NOTSENT_LOWAT, Int32Array.of(bytes), 4)
}

/** The bytes that the remote end has sent or acknowledged, also those of a TLS handshake. */
export const crossedBytes = (socket: object): number | undefined => {
  const [descriptor, info] = [descriptorOf(socket), new BigUint64Array(receivedAt / 8 + 1)]
  if (descriptor === undefined) return undefined
  const result = libc()?.getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, info, Int32Array.of(info.byteLength))
  return result === 0 ? Number(info[ackedAt / 8]) + Number(info[receivedAt / 8]) : undefined
}
