// Calls libc to set options of a listening socket that Bun does not offer: a backlog above 512, TCP keep alive, and a
// limit for unsent bytes. Accepted sockets inherit the last two.
// If this fails, the listener still works without these options.
import { bunFfi } from "./bunFfi.ts"
import { openLibc } from "./openLibc.ts"
import { limitUnsent } from "./socketOptions.ts"
import type { TcpListenOptions } from "./Tcp.ts"

/** SOL_SOCKET and SO_KEEPALIVE, then TCP's idle time, interval and number of probes, for macOS and Linux. */
const names = process.platform === "darwin"
  ? { level: 0xffff, keepAlive: 0x8, idle: 0x10, interval: 0x101, count: 0x102 }
  : { level: 1, keepAlive: 9, idle: 4, interval: 5, count: 6 }
const IPPROTO_TCP = 6

/** Number of probes after the idle time. Together they take as long as the idle time. */
const probes = 5

/** `listener` is Bun's listener with its descriptor. Returns false if the options could not be set. */
export const tuneListener = (
  listener: object | undefined,
  { backlog, keepAliveMillis = 0, maxUnsentBytes }: Pick<
    TcpListenOptions,
    "backlog" | "keepAliveMillis" | "maxUnsentBytes"
  >
): boolean => {
  const ffi = bunFfi()
  if (listener === undefined || !("fd" in listener) || typeof listener.fd !== "number" || ffi === undefined) {
    return false
  }
  const libc = openLibc({
    listen: { args: ["i32", "i32"], returns: "i32" },
    setsockopt: { args: ["i32", "i32", "i32", "ptr", "u32"], returns: "i32" }
  })
  if (libc === undefined) return false
  const { fd } = listener
  const set = (level: number, name: number, value: number) => {
    const bytes = new Int32Array([value])
    libc.symbols.setsockopt(fd, level, name, ffi.ptr(bytes), bytes.byteLength)
  }
  // A second listen(2) on the same socket raises the backlog. Without it, a connection above the backlog costs its
  // client a second.
  libc.symbols.listen(fd, backlog)
  if (keepAliveMillis > 0) {
    const idle = Math.ceil(keepAliveMillis / 1000)
    set(IPPROTO_TCP, names.idle, idle)
    set(IPPROTO_TCP, names.interval, Math.max(1, Math.ceil(idle / probes)))
    set(IPPROTO_TCP, names.count, probes)
    set(names.level, names.keepAlive, 1)
  }
  if (maxUnsentBytes !== undefined) limitUnsent(listener, maxUnsentBytes)
  libc.close()
  return true
}
