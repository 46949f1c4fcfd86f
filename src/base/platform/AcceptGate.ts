// Back-pressure for new connections: a listener accepts a few sockets, and more only when the work that was waiting has
// run. The others wait in the kernel's backlog. Without that, a burst of new clients makes connected ones wait for
// seconds. On a slow machine the new ones then time out and arrive again, and the overload never ends.
// Bun accepts until the backlog is empty, and cannot pause a listener. So while the gate is closed, the listener's
// descriptor names another socket, on which accept(2) fails. A duplicate keeps the listening socket open and in Bun's
// epoll set. This needs Bun on Linux. Elsewhere the gate stays open.
// Invariant: the descriptor names the listening socket again before Bun closes it.
import { setImmediate } from "node:timers"
import { invariant } from "../std/invariant.ts"
import { openLibc } from "./openLibc.ts"
import type { TcpListenOptions } from "./Tcp.ts"

/** A new client costs 0.1 ms, or 1 ms with TLS. */
export const acceptsAtATime = 32

/**
 * Clients must not time out in the backlog. So if it has not been empty for this long, the listener takes all of it, and
 * the overload limits refuse what is too much.
 */
export const longestWaitMillis = 2_000

/** SOCK_CLOEXEC has the value of O_CLOEXEC. */
const [AF_UNIX, SOCK_STREAM, O_CLOEXEC] = [1, 1, 0x80000]

const open = () =>
  process.platform !== "linux" ? undefined : openLibc({
    socket: { args: ["i32", "i32", "i32"], returns: "i32" },
    dup3: { args: ["i32", "i32", "i32"], returns: "i32" },
    close: { args: ["i32"], returns: "i32" }
  })?.symbols

/** Most brokers never reach the limit, so the library is opened when it is needed. */
let libc: { readonly calls: ReturnType<typeof open> } | undefined

export class AcceptGate {
  /** Undefined if the runtime does not show it, and after the listener has stopped. */
  private descriptor: number | undefined
  /** The duplicate of the listening socket, while the gate is closed. */
  private duplicate: number | undefined = undefined
  private accepts = 0
  private limit = acceptsAtATime
  /** The sockets in the backlog have arrived after this time. Undefined if the last accepts have emptied it. */
  private waitingSince: number | undefined = undefined
  private readonly backlog: number
  private readonly afterQueuedWork: (run: () => void) => void

  /** `listener` is Bun's listener with its descriptor. */
  constructor(listener: object | undefined, { afterQueuedWork, backlog }: TcpListenOptions) {
    this.backlog = backlog
    this.afterQueuedWork = afterQueuedWork ?? ((run) => void setImmediate(run))
    this.descriptor = listener !== undefined && "fd" in listener && typeof listener.fd === "number"
      ? listener.fd
      : undefined
  }

  /** Call this for each accepted socket. */
  count(): void {
    if (this.descriptor === undefined) return
    if (this.accepts++ === 0) this.afterQueuedWork(this.reopen)
    if (this.accepts === this.limit) this.close(this.descriptor)
  }

  /** Call this before the listener stops. */
  remove(): void {
    this.reopen()
    this.descriptor = undefined
  }

  /** Without two free descriptors the gate stays open. Then Bun cannot accept more sockets either. */
  private close(descriptor: number): void {
    const { calls } = libc ??= { calls: open() }
    if (calls === undefined) return
    this.waitingSince ??= performance.now()
    const newSocket = () => calls.socket(AF_UNIX, SOCK_STREAM | O_CLOEXEC, 0)
    // dup(2) would let child processes inherit the duplicate, and dup3 needs a descriptor to replace.
    const [duplicate, other] = [newSocket(), newSocket()]
    const isClosed = duplicate >= 0 && other >= 0 && calls.dup3(descriptor, duplicate, O_CLOEXEC) >= 0 &&
      calls.dup3(other, descriptor, O_CLOEXEC) >= 0
    if (other >= 0) calls.close(other)
    if (isClosed) this.duplicate = duplicate
    else if (duplicate >= 0) calls.close(duplicate)
  }

  private readonly reopen = (): void => {
    const { descriptor, duplicate } = this
    this.accepts = 0
    this.limit = acceptsAtATime
    if (descriptor === undefined || duplicate === undefined) {
      this.waitingSince = undefined
      return
    }
    const now = performance.now()
    if (now - (this.waitingSince ?? now) >= longestWaitMillis) {
      this.limit = Math.max(acceptsAtATime, this.backlog)
      this.waitingSince = now
    }
    this.duplicate = undefined
    const restored = libc?.calls?.dup3(duplicate, descriptor, O_CLOEXEC)
    invariant(restored === descriptor, "an open descriptor can take the listening socket back")
    libc?.calls?.close(duplicate)
  }
}
