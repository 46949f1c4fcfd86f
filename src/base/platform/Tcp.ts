// The TCP interface of the broker on all runtimes. TcpBun, TcpNode and Tls implement it, also for Unix sockets, and all
// pass the same tests (test/base/platform/Tcp.long.test.ts).
// Invariant: each accepted connection gets one `open`, then any number of `data` and `drain`, then one `close`, and
// nothing after it.
import { Data, type Effect, type Scope } from "effect"
import type { X509Certificate } from "node:crypto"
import { errorCode, errorMessage } from "../std/errors.ts"
import type { InputError } from "../std/InputError.ts"
import { hostPort } from "./hostPort.ts"

export { hostPort, unixPath } from "./hostPort.ts"

/** The names in a client's certificate. */
export interface PeerNames {
  readonly commonName: string | undefined
  /** In the form of RFC 4514. Undefined if the runtime does not give an unambiguous name. */
  readonly distinguishedName: string | undefined
  /** One subject alternative name, such as "DNS:pump-7.example.com". Its prefix keeps it apart from common names. */
  readonly alternativeName?: string | undefined
  /** The O and the OU of the subject. Null if it has several. */
  readonly organization?: string | null
  readonly unit?: string | null
  /** The mark of the broker's certificates for the tenant that `organization` names. Any CA can copy it. */
  readonly tenantGeneration?: number
  /** Issuer and serial number, see revocation.ts. */
  readonly id: string
}

/** The CAs of a client's certificate at its handshake. Clients with the same chain share one object. */
export interface PeerChain {
  /** From the issuer up to a CA of the listener. Each has signed the one before it. */
  readonly cas: ReadonlyArray<X509Certificate>
  /** Those of `cas` that only the client had. */
  readonly sent: ReadonlyArray<X509Certificate>
}

/** A client's certificate that was verified. Each connection keeps one, so it is small. */
export interface PeerCertificate extends PeerNames {
  /** SHA-256 in base64url, as in a token that is bound to the certificate. */
  readonly thumbprint: string
  /** In ms since 1970. */
  readonly expiresAt: number
  /** `Date.now() - performance.now()` at the handshake. It shows later steps of the system's clock. */
  readonly clockOffset: number
  readonly chain: PeerChain
}

/**
 * Stands for the unknown address of a client behind a local proxy. It is neither a loopback address nor in any usual
 * network.
 */
export const unknownAddress = "0.0.0.0"

export interface TcpSocket {
  /**
   * The address when the socket was accepted. "" if the connection was already gone; 127.0.0.1 and port 0 on a Unix
   * socket. Behind a proxy it is the client's address or `unknownAddress`.
   */
  readonly remoteAddress: string
  readonly remotePort: number
  /**
   * Accepts all bytes of the range. Bytes that the kernel does not accept yet are copied, so the caller may reuse its
   * buffer at once. Returns false if bytes wait here; `drain` follows when they are sent. Does nothing after the end.
   * With `tailBytes`, the last TLS record holds nothing from before the last `tailBytes` bytes of the range.
   */
  write(buffer: Buffer, start: number, end: number, tailBytes?: number): boolean
  /** Bytes that `write` accepted and the kernel has not accepted yet. */
  readonly bufferedBytes: number
  /** The kernel accepts bytes only while it has fewer unsent ones than this. It works on Bun on Linux. */
  limitUnsent?(bytes: number): void
  /**
   * Half-closes the connection after all waiting bytes are sent, so the remote end can read everything. `close` follows
   * when the remote end has closed too. Call `destroy` if you do not want to wait for that.
   */
  end(): void
  /** Like `end`, if the remote end has said that it sends nothing more. It does not wait until that end closes. */
  hangUp?(): void
  /** Closes at once. Waiting bytes are lost. */
  destroy(): void
  /** Backpressure: stops reading. The kernel's buffer fills up, and then the remote end has to wait. */
  pause(): void
  resume(): void
  /** Undefined if the client sent no certificate or the connection does not use TLS. */
  readonly peerCertificate?: PeerCertificate | undefined
  /** The key of the only tenant whose clients may log in. The test client in a tenant's dashboard has it. */
  readonly onlyTenant?: string | undefined
  /** True if the client has come through the admin socket, which only the owner of the broker can open. */
  readonly isOwner?: boolean
}

/** Passes each call on to another socket. WebSockets and the sockets behind a PROXY header extend it. */
export class WrappedSocket implements TcpSocket {
  protected readonly raw: TcpSocket

  constructor(raw: TcpSocket) {
    this.raw = raw
  }

  get remoteAddress(): string {
    return this.raw.remoteAddress
  }

  get remotePort(): number {
    return this.raw.remotePort
  }

  get bufferedBytes(): number {
    return this.raw.bufferedBytes
  }

  write(buffer: Buffer, start: number, end: number, tailBytes?: number): boolean {
    return this.raw.write(buffer, start, end, tailBytes)
  }

  limitUnsent(bytes: number): void {
    this.raw.limitUnsent?.(bytes)
  }

  end(): void {
    this.raw.end()
  }

  destroy(): void {
    this.raw.destroy()
  }

  pause(): void {
    this.raw.pause()
  }

  resume(): void {
    this.raw.resume()
  }
}

/** A header before the first bytes of a connection: a PROXY header. */
export interface Preface {
  /**
   * Gets all bytes so far; the first `seen` bytes were there in the last call. Returns undefined if the header is
   * incomplete.
   */
  readonly read: (bytes: Buffer, seen: number) => PrefaceRead | InputError | undefined
  readonly timeoutMillis: number
  /** Limit of connections that wait for their header at the same time. A further connection is closed. */
  readonly maxWaiting: number
  /** Called when a connection was closed because of a missing or invalid header. */
  readonly onFailed: (reason: string, remoteAddress: string) => void
}

export interface PrefaceRead {
  /** Length of the header in bytes. */
  readonly length: number
  /**
   * The client in the header. "unknown" if the proxy does not know the address; undefined if the proxy itself is the
   * client.
   */
  readonly client: NamedClient | "unknown" | undefined
}

export interface NamedClient {
  readonly address: string
  readonly port: number
}

/** One object for all connections of a listener. `S` is the state that `open` returns for a connection. */
export interface TcpHandlers<S> {
  open(socket: TcpSocket): S
  /** The handler may keep the chunk, because nobody writes to it again. */
  data(state: S, chunk: Buffer): void
  drain(state: S): void
  /** `error` is undefined after a normal close. After a reset by the remote end it is the error message. */
  close(state: S, error: string | undefined): void
}

export interface TcpListenOptions {
  /** An IP address, a host name, or `unix:` and the path of a Unix socket. The port of a Unix socket is 0. */
  readonly address: string
  /** 0 = any free port, see TcpListener.port. */
  readonly port: number
  /** Limit of connections that wait to be accepted. The kernel does not allow more than net.core.somaxconn. */
  readonly backlog: number
  /** TCP keep alive: the kernel probes a connection after this time without traffic, in ms. 0 or undefined = never. */
  readonly keepAliveMillis?: number | undefined
  /** The first value of `limitUnsent` for each connection. Undefined = no limit. */
  readonly maxUnsentBytes?: number | undefined
  /** Permissions of a Unix socket's file. Undefined = as the umask of the process allows. */
  readonly unixMode?: number | undefined
  readonly preface?: Preface | undefined
  /** True if other processes listen on the same port (SO_REUSEPORT). The system then distributes the connections. */
  readonly reusePort?: boolean | undefined
  /**
   * Calls `run` after the work that waits now. Until then only a few sockets are accepted (AcceptGate.ts). The default
   * is the end of the event loop's turn.
   */
  readonly afterQueuedWork?: ((run: () => void) => void) | undefined
}

export interface TcpListener {
  readonly address: string
  readonly port: number
  /** Accepts no more connections; existing ones stay open. The end of the scope does the same. */
  readonly stop: Effect.Effect<void>
}

export type ListenFailure = "AddressInUse" | "PermissionDenied" | "AddressNotAvailable" | "Other"

export class ListenFailed extends Data.TaggedError("ListenFailed")<{
  readonly reason: ListenFailure
  readonly address: string
  readonly port: number
  readonly detail: string
}> {
  override get message() {
    return `cannot listen on ${hostPort(this.address, this.port)}: ${this.detail}`
  }
}

export interface Tcp {
  readonly listen: <S>(
    options: TcpListenOptions,
    handlers: TcpHandlers<S>
  ) => Effect.Effect<TcpListener, ListenFailed, Scope.Scope>
}

const notAvailable: [ListenFailure, string] = ["AddressNotAvailable", "no interface of this machine has the address"]

const nameUnknown: [ListenFailure, string] = [
  "AddressNotAvailable",
  "this is not an IP address, and no host of this name is known"
]

const listenReasons: Readonly<Record<string, [ListenFailure, string]>> = {
  EADDRINUSE: ["AddressInUse", "the address is in use"],
  EACCES: ["PermissionDenied", "permission denied"],
  EPERM: ["PermissionDenied", "permission denied"],
  ENOENT: ["Other", "there is no such directory"],
  EADDRNOTAVAIL: notAvailable,
  // Deno reports EADDRNOTAVAIL as EINVAL.
  EINVAL: notAvailable,
  ENOTFOUND: nameUnknown,
  EAI_AGAIN: nameUnknown
}

/** Gives a failed listen the same reason and text on all runtimes. */
export const listenFailed = (options: TcpListenOptions, error: unknown): ListenFailed => {
  const code = errorCode(error)
  const message = errorMessage(error)
  // Bun reports an unknown host name with this message and without a code.
  const unknown = code === "" && message === `Failed to listen at ${options.address}`
  const [reason, detail] = (unknown ? nameUnknown : listenReasons[code]) ?? ["Other", message]
  return new ListenFailed({ reason, detail, address: options.address, port: options.port })
}
