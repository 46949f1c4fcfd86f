/**
 * Reads the preface of a connection, such as a PROXY header, before the real handlers see the connection. They then get
 * the client address from the preface and the bytes after it.
 * A connection with a late or invalid preface is closed, and the real handlers never see it.
 */
import { GrowingBytes } from "../std/GrowingBytes.ts"
import { InputError } from "../std/InputError.ts"
import { isLoopback } from "./addresses.ts"
import { isHttpCheck } from "./httpHead.ts"
import {
  type NamedClient,
  type Preface,
  type PrefaceRead,
  type TcpHandlers,
  type TcpSocket,
  unknownAddress,
  WrappedSocket
} from "./Tcp.ts"

/** No valid preface is longer. This limits the memory that an unknown client can use. */
const maximumBytes = 64 * 1024

/** The socket of the proxy, with the client address from the preface. */
class NamedSocket extends WrappedSocket {
  private readonly client: NamedClient

  constructor(socket: TcpSocket, client: NamedClient) {
    super(socket)
    this.client = client
  }

  override get remoteAddress(): string {
    return this.client.address
  }

  override get remotePort(): number {
    return this.client.port
  }
}

/**
 * Returns the client address to use, or undefined to use the address of the socket. A loopback address must only stand
 * for a client on this machine. So two kinds of clients get no loopback address: unknown clients of a local proxy, and
 * clients on the machine of a remote proxy.
 */
const clientOf = ({ client }: PrefaceRead, proxyAddress: string): NamedClient | undefined => {
  if (client === "unknown") return isLoopback(proxyAddress) ? { address: unknownAddress, port: 0 } : undefined
  return client !== undefined && isLoopback(client.address) && !isLoopback(proxyAddress) ? undefined : client
}

export interface PrefaceEnd {
  readonly client: NamedClient | undefined
  readonly rest: Buffer
}

export class PrefaceReader {
  private readonly preface: Preface
  private readonly proxyAddress: string
  private readonly collected = new GrowingBytes()
  private readonly timer: ReturnType<typeof setTimeout>

  /** Calls `late` once if the preface does not arrive in time. */
  constructor(preface: Preface, proxyAddress: string, late: () => void) {
    this.preface = preface
    this.proxyAddress = proxyAddress
    this.timer = setTimeout(late, preface.timeoutMillis)
  }

  /** True if the bytes so far are those of a health check: none, or an HTTP request. Its end is no failure. */
  get isProbe(): boolean {
    return this.collected.length === 0 || isHttpCheck(this.collected.bytes)
  }

  /** Returns undefined if the preface is incomplete. */
  push(chunk: Buffer): PrefaceEnd | InputError | undefined {
    const seen = this.collected.length
    this.collected.append(chunk)
    const { bytes } = this.collected
    const read = this.preface.read(bytes, seen)
    if (read === undefined && bytes.length <= maximumBytes) return undefined
    this.cancel()
    if (read === undefined) return new InputError("the PROXY header is too long")
    return read instanceof InputError
      ? read
      : { client: clientOf(read, this.proxyAddress), rest: bytes.subarray(read.length) }
  }

  cancel(): void {
    clearTimeout(this.timer)
  }
}

export const latePreface = "the PROXY header did not arrive in time"
export const tooManyWait = "too many connections are waiting for their PROXY header"

interface Waiting<S> {
  readonly socket: TcpSocket
  reader: PrefaceReader | undefined
  opened: { readonly state: S } | undefined
}

export const withPreface = <S>(handlers: TcpHandlers<S>, preface: Preface): TcpHandlers<Waiting<S>> => {
  let waitingNow = 0
  const over = (waiting: Waiting<S>) => {
    if (waiting.reader === undefined) return
    waiting.reader.cancel()
    waiting.reader = undefined
    waitingNow--
  }
  const failed = (waiting: Waiting<S>, reason: string, isProbe = false) => {
    over(waiting)
    if (!isProbe) preface.onFailed(reason, waiting.socket.remoteAddress)
    waiting.socket.destroy()
  }
  return {
    open: (socket) => {
      const waiting: Waiting<S> = { socket, reader: undefined, opened: undefined }
      if (waitingNow >= preface.maxWaiting) {
        failed(waiting, tooManyWait)
        return waiting
      }
      waitingNow++
      waiting.reader = new PrefaceReader(preface, socket.remoteAddress, () => failed(waiting, latePreface))
      return waiting
    },
    data: (waiting, chunk) => {
      if (waiting.opened !== undefined) return handlers.data(waiting.opened.state, chunk)
      const read = waiting.reader?.push(chunk)
      if (read === undefined) return
      if (read instanceof InputError) return failed(waiting, read.reason, waiting.reader?.isProbe)
      over(waiting)
      const { client, rest } = read
      const { socket } = waiting
      waiting.opened = { state: handlers.open(client === undefined ? socket : new NamedSocket(socket, client)) }
      if (rest.length > 0) handlers.data(waiting.opened.state, rest)
    },
    drain: (state) => {
      if (state.opened !== undefined) handlers.drain(state.opened.state)
    },
    close: (state, error) => {
      if (state.opened !== undefined) return handlers.close(state.opened.state, error)
      if (state.reader === undefined) return
      const { isProbe } = state.reader
      over(state)
      if (!isProbe) preface.onFailed("the connection closed before its PROXY header arrived", "")
    }
  }
}
