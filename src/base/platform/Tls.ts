// TLS by node:tls on all runtimes, with the interface of Tcp.ts. Handlers see a connection only after its handshake,
// with a valid client certificate if one is required. Certificates can be replaced while it listens; later handshakes
// use the new ones.
// Invariant: the number and the duration of unfinished handshakes are limited.
import { Effect } from "effect"
import { X509Certificate } from "node:crypto"
import type { Socket } from "node:net"
import { createServer, type Server as TlsServer, TLSSocket } from "node:tls"
import { BoundedMap } from "../std/BoundedMap.ts"
import { tryOr } from "../std/errors.ts"
import { InputError } from "../std/InputError.ts"
import { type ClientTrust, unknownCa } from "./ClientTrust.ts"
import { explainHandshake, type HandshakeFailure, handshakeFailureOf } from "./explainHandshake.ts"
import { findHttpChecks } from "./findHttpChecks.ts"
import { latePreface, PrefaceReader, tooManyWait } from "./Preface.ts"
import { RecordSocket } from "./RecordSocket.ts"
import { runtime } from "./runtimeName.ts"
import { crossedBytes } from "./socketOptions.ts"
import {
  type NamedClient,
  type PeerCertificate,
  type Preface,
  type Tcp,
  type TcpHandlers,
  type TcpListenOptions,
  unixPath
} from "./Tcp.ts"
import { accept, createPlainServer, serve } from "./TcpNode.ts"
import {
  fullRecordSize,
  type TlsCertificates,
  type TlsContexts,
  tlsContexts,
  type TlsInvalid,
  type TlsPolicy
} from "./TlsContext.ts"

export interface TlsOptions extends TlsPolicy {
  readonly handshakeTimeoutMillis: number
  readonly maxHandshakes: number
  /** True closes the oldest unfinished handshake at the limit, and not the new connection. */
  readonly endsOldest?: boolean
  /** True on the cluster's port. Its failures get no remedy, because the remedies name the settings of a listener. */
  readonly isForNodes?: boolean
  /**
   * A handshake failed: the client made an error, or it rejected our certificate. `reason` has the likely cause.
   * `mayBeProbe` is true if the health check of a load balancer looks the same.
   */
  readonly onFailed: (reason: string, remoteAddress: string, mayBeProbe: boolean) => void
  /** A client has left right after a successful handshake. It may have rejected our certificate, or be a probe. */
  readonly onUnused?: (reason: string, remoteAddress: string) => void
  /** A connection was closed before a byte was read, because too many handshakes were under way. */
  readonly onRefused: (remoteAddress: string) => void
  /**
   * Decides on each new connection before its handshake. If `begins` returns false, the connection is closed before a
   * byte is read. `ended` is called when an accepted handshake has ended.
   */
  readonly handshakeLimit?: {
    readonly begins: (connection: object, remoteAddress: string) => boolean
    readonly ended: (connection: object) => void
  }
}

export interface Tls extends Tcp {
  /** Replaces the certificates for all later handshakes. If this fails, the old ones stay in force. */
  readonly exchange: (certificates: TlsCertificates) => Effect.Effect<void, TlsInvalid>
  /** Undefined if clients are not asked for certificates. */
  readonly trust: () => ClientTrust | undefined
}

interface Reading {
  readStop(): unknown
  readStart(): unknown
}

/** On Deno a paused TLS socket still reads from the socket below it and buffers everything. Bun has no socket below. */
const readingBelow = (socket: TLSSocket): Reading | undefined => {
  const raw = under(socket)
  if (raw === socket || !("_handle" in raw)) return undefined
  const handle = raw._handle
  return typeof handle === "object" && handle !== null && "readStop" in handle && "readStart" in handle
    ? handle as Reading
    : undefined
}

export class TlsNodeSocket extends RecordSocket {
  /** Only set if the certificate was verified. */
  readonly peerCertificate: PeerCertificate | undefined

  /** Created after the handshake. `client` is set on a Unix socket or behind a proxy. */
  constructor(socket: TLSSocket, client?: NamedClient, peerCertificate?: PeerCertificate) {
    super(socket, client?.address, client?.port)
    this.peerCertificate = peerCertificate
  }

  override pause(): void {
    super.pause()
    readingBelow(this.socket)?.readStop()
  }

  override resume(): void {
    readingBelow(this.socket)?.readStart()
    super.resume()
  }
}

const tooLong: HandshakeFailure = { code: "ERR_TLS_HANDSHAKE_TIMEOUT", reason: "the handshake took too long" }
const closedEarly: HandshakeFailure = { code: "ECONNRESET", reason: "the connection was closed during the handshake" }
const closedUnused: HandshakeFailure = { code: "ECONNRESET", reason: "closed after the handshake, without any data" }

/** A closed socket waits this long for the runtime's report, which normally comes in the same turn. */
const reportMillis = 100

/** A handshake gets its time limit again if this many bytes have crossed within it, but only so many times in all. */
const leastProgressBytes = 100
const maxPeriods = 6

interface Handshake {
  /** A socket forgets its address when it is closed. */
  readonly address: string
  timer: ReturnType<typeof setTimeout>
  readonly fail: (failure: HandshakeFailure) => void
}

class Handshakes {
  private readonly under = new Map<object, Handshake>()
  private readonly onEnd: (socket: object) => void

  constructor(onEnd: (socket: object) => void) {
    this.onEnd = onEnd
  }

  get size(): number {
    return this.under.size
  }

  /** Both runtimes have their own time limit, but it does not cover every kind of silent client. */
  begin(socket: Socket, address: string, timeoutMillis: number, failed: (failure: HandshakeFailure) => void): void {
    const fail = (failure: HandshakeFailure) => {
      if (this.end(socket) !== undefined) failed(failure)
    }
    const check = (period: number, bytesBefore: number) => {
      const bytes = crossedBytes(socket) ?? socket.bytesRead
      if (period === maxPeriods || bytes - bytesBefore < leastProgressBytes) return fail(tooLong)
      handshake.timer = setTimeout(check, timeoutMillis, period + 1, bytes)
    }
    const handshake: Handshake = { address, timer: setTimeout(check, timeoutMillis, 1, 0), fail }
    this.under.set(socket, handshake)
    socket.once("close", () => {
      // Deno closes the socket first, and then reports the certificate that it has rejected.
      if (this.under.has(socket)) setTimeout(() => fail(closedEarly), reportMillis)
    })
  }

  endOldest(): void {
    const [oldest] = this.under.values()
    oldest?.fail({ code: "", reason: "too many handshakes are under way, and this one was the oldest" })
  }

  /** Returns the client's address, or undefined if no handshake of this socket was under way. */
  end(socket: object): string | undefined {
    const handshake = this.under.get(socket)
    if (handshake === undefined) return undefined
    clearTimeout(handshake.timer)
    this.under.delete(socket)
    this.onEnd(socket)
    return handshake.address
  }
}

/** The socket below a TLS socket. On Bun it is the TLS socket itself, unless that was created from a plain socket. */
const under = (socket: object): object =>
  "_parent" in socket && typeof socket._parent === "object" && socket._parent !== null ? socket._parent : socket

const badCertificate = ({ authorizationError }: TLSSocket): HandshakeFailure => ({
  code: String(authorizationError),
  reason: `client certificate: ${authorizationError}`
})

interface Shown {
  readonly raw?: Uint8Array
  readonly fingerprint256: string
  readonly issuerCertificate?: Shown | undefined
}

/** No real client sends more. The limit bounds the work that one client can cause. */
const maxShownCas = 6

const parsedCas = new BoundedMap<string, X509Certificate>(256, { unshared: "a missing CA is parsed again" })

/** The CAs that the client has sent, in any order. Bun and Deno add those of the listener. */
const casShownWith = (certificate: Shown): ReadonlyArray<X509Certificate> => {
  const cas = new Map<string, X509Certificate>()
  for (let one = certificate.issuerCertificate; one?.raw !== undefined; one = one.issuerCertificate) {
    const { fingerprint256, raw } = one
    if (cas.has(fingerprint256) || cas.size === maxShownCas) break
    const ca = parsedCas.get(fingerprint256) ?? tryOr(() => new X509Certificate(raw), undefined)
    if (ca === undefined) break
    parsedCas.set(fingerprint256, ca)
    cas.set(fingerprint256, ca)
  }
  return [...cas.values()]
}

/**
 * Returns the client's certificate, or the reason to reject the client. An optional certificate may be missing, but an
 * invalid one is always rejected. Call it at once: after a reset, a client with a certificate looks like one without.
 */
const checkClient = (socket: TLSSocket, trust: ClientTrust): PeerCertificate | HandshakeFailure | undefined => {
  // Each of the two calls leaves out a part of the chain on some runtime.
  const shown: Shown | undefined = runtime === "node"
    ? socket.getPeerX509Certificate()
    : socket.getPeerCertificate(true)
  const raw = shown?.raw
  if (shown === undefined || raw === undefined) return trust.distrustOf(undefined)
  if (!socket.authorized) return badCertificate(socket)
  const certificate = tryOr(() => new X509Certificate(raw), undefined)
  const peer = certificate && trust.identify(certificate, casShownWith(shown), socket.isSessionReused())
  return peer === undefined ? unknownCa : trust.distrustOf(peer) ?? peer
}

/** Deno and Node.js report a client certificate that they have rejected as a reset. */
const failureOf = (error: Error, socket: TLSSocket): HandshakeFailure => {
  const failure = handshakeFailureOf(error)
  return failure.code === "ECONNRESET" && socket.authorizationError ? badCertificate(socket) : failure
}

/** A client that has sent a server name has begun a handshake, so it has not just opened the port. */
const mayBeProbe = ({ code }: HandshakeFailure, socket: Socket): boolean =>
  code === "HTTP_REQUEST" || (code === "ECONNRESET" && !("servername" in socket && socket.servername))

/** A client that leaves later has had another reason. Browsers, for example, open connections in advance. */
const rejectionMillis = 3_000

/** Some clients, such as Node.js, check our certificate only after the handshake. Then they close without a word. */
const onRejection = (socket: TLSSocket, rejected: () => void): void => {
  const since = performance.now()
  const stop = () => void socket.off("data", stop).off("end", left).off("error", left)
  const left = () => {
    stop()
    if (!socket.writableEnded && performance.now() - since < rejectionMillis) rejected()
  }
  socket.on("data", stop).on("end", left).on("error", left)
}

/** The bytes that a Certificate message adds for itself, and for each certificate. */
const [chainOverhead, certificateOverhead] = [8, 5]

const explained = (failure: HandshakeFailure, socket: Socket, options: TlsOptions, contexts: TlsContexts): string => {
  const { isForNodes = false, maxRecordSize = fullRecordSize, versions } = options
  const serverName = "servername" in socket && typeof socket.servername === "string" ? socket.servername : undefined
  // Deno tells the name only after the handshake.
  const chain = contexts.chainOf(runtime === "deno" ? serverName : serverName ?? "")
  const chainBytes = () => chain.reduce((sum, { raw }) => sum + raw.length + certificateOverhead, chainOverhead)
  return explainHandshake(failure, {
    certificate: chain[0],
    // A node need not be listed in its certificate under the name that others dial.
    serverName: isForNodes ? "" : serverName ?? "",
    versions,
    isChainCut: maxRecordSize < fullRecordSize && chainBytes() > maxRecordSize,
    hidesExpiry: runtime === "deno",
    // oxlint-disable-next-line no-restricted-properties -- Certificates follow the system's clock.
    now: Date.now()
  }, !isForNodes)
}

/**
 * Bun and Deno ignore a client's request for small records (max_fragment_length, record_size_limit), and do not show
 * it to us. So the size is a setting.
 */
const limitRecords = (socket: Socket, { maxRecordSize = fullRecordSize }: TlsPolicy): void => {
  if (maxRecordSize < fullRecordSize && socket instanceof TLSSocket) socket.setMaxSendFragment(maxRecordSize)
}

const drop = (socket: Socket): void => void socket.on("error", () => {}).destroy()

/** Number of rejected clients that may still read the reason. Others are closed at once. */
const farewellsAtATime = 64
const farewellMillis = 1_000
let farewells = 0

/**
 * Closes with a TLS alert if the runtime can. Without an alert, the rejection would look like a network failure to the
 * client. For a missing certificate the runtime has already sent a fatal alert, which must not be lost. For a rejected
 * certificate there is only close_notify.
 */
const closeWithAlert = (socket: Socket): void => {
  if (socket.destroyed || farewells >= farewellsAtATime) return drop(socket)
  socket.on("error", () => {})
  farewells++
  const timer = setTimeout(() => socket.destroy(), farewellMillis)
  socket.once("close", () => {
    clearTimeout(timer)
    farewells--
  })
  const handle = runtime === "bun" && "_handle" in socket ? socket._handle : undefined
  // Otherwise Bun closes a rejected socket without an alert as soon as this function returns.
  if (typeof handle === "object" && handle !== null && "shutdown" in handle && typeof handle.shutdown === "function") {
    handle.shutdown()
  }
  socket.end()
  socket.resume()
}

const tlsServer = <S>(
  listenOptions: TcpListenOptions,
  options: TlsOptions,
  contexts: () => TlsContexts,
  handlers: TcpHandlers<S>,
  named: WeakMap<object, NamedClient>
): TlsServer => {
  const handshakes = new Handshakes((socket) => options.handshakeLimit?.ended(socket))
  const server = createServer({
    ...contexts().usual,
    requestCert: options.clientCertificate !== "off",
    rejectUnauthorized: options.clientCertificate === "required",
    handshakeTimeout: maxPeriods * options.handshakeTimeoutMillis,
    noDelay: true,
    // Deno also calls this for clients that send no server name. Bun does not, see `exchange`.
    SNICallback: (serverName, respond) => respond(null, contexts().of(serverName))
  })
  const isUnix = unixPath(listenOptions.address) !== undefined
  const httpChecks = findHttpChecks(server)
  const failed = (given: HandshakeFailure, socket: Socket, address: string) => {
    const failure = httpChecks.has(under(socket)) ? { ...given, code: "HTTP_REQUEST" } : given
    options.onFailed(explained(failure, socket, options, contexts()), address, mayBeProbe(failure, socket))
  }
  server.on("connection", (socket: Socket) => {
    const address = named.get(socket)?.address ?? socket.remoteAddress ?? ""
    if (options.endsOldest === true && handshakes.size >= options.maxHandshakes) handshakes.endOldest()
    const isFull = handshakes.size >= options.maxHandshakes
    if (isFull) options.onRefused(address)
    if (isFull || options.handshakeLimit?.begins(socket, address) === false) return drop(socket)
    // This also cuts the records of the handshake. It works only on Bun, and not after a PROXY header.
    limitRecords(socket, options)
    handshakes.begin(socket, address, options.handshakeTimeoutMillis, (failure) => {
      failed(failure, socket, address)
      socket.destroy()
    })
  })
  server.on("tlsClientError", (error, socket) => {
    const raw = under(socket)
    // The runtime may report one failure several times. Only the first report counts.
    const address = handshakes.end(raw)
    if (address === undefined) return
    failed(failureOf(error, socket), socket, address)
    closeWithAlert(socket)
  })
  server.on("secureConnection", (socket) => {
    const raw = under(socket)
    handshakes.end(raw)
    const client = isUnix ? { address: "127.0.0.1", port: 0 } : named.get(raw)
    // Trust may have changed since the handshake began, or since the session that it has resumed.
    const { trust } = contexts()
    const checked = trust && checkClient(socket, trust)
    if (checked !== undefined && "code" in checked) {
      failed(checked, socket, client?.address ?? socket.remoteAddress ?? "")
      return closeWithAlert(socket)
    }
    const accepted = new TlsNodeSocket(socket, client, checked)
    limitRecords(socket, options)
    accepted.maxRecordSize = options.maxRecordSize ?? fullRecordSize
    accept(socket, accepted, handlers)
    const { onUnused } = options
    if (onUnused === undefined) return
    onRejection(socket, () => onUnused(explained(closedUnused, socket, options, contexts()), accepted.remoteAddress))
  })
  return server
}

/** Reads the preface of a plain socket. Then passes the socket to `on`, with the bytes after the preface. */
const readPreface = (
  socket: Socket,
  preface: Preface,
  waiters: { count: number },
  on: (socket: Socket, client: NamedClient | undefined) => void
): void => {
  const address = socket.remoteAddress ?? ""
  socket.on("error", () => {})
  if (waiters.count >= preface.maxWaiting) {
    preface.onFailed(tooManyWait, address)
    socket.destroy()
    return
  }
  waiters.count++
  let over = false
  const failed = (reason: string, isProbe = false) => {
    if (over) return
    over = true
    waiters.count--
    reader.cancel()
    if (!isProbe) preface.onFailed(reason, address)
    socket.destroy()
  }
  const reader = new PrefaceReader(preface, address, () => failed(latePreface))
  socket.once("close", () => failed("the connection closed before its PROXY header arrived", reader.isProbe))
  const onData = (chunk: Buffer) => {
    if (over) return
    const read = reader.push(chunk)
    if (read === undefined) return
    if (read instanceof InputError) return failed(read.reason, reader.isProbe)
    over = true
    waiters.count--
    socket.off("data", onData)
    socket.pause()
    if (read.rest.length > 0) socket.unshift(read.rest)
    on(socket, read.client)
  }
  socket.on("data", onData)
}

export const makeTls = Effect.fnUntraced(function* (
  options: TlsOptions,
  initial: TlsCertificates
): Effect.fn.Return<Tls, TlsInvalid> {
  let contexts = yield* tlsContexts(initial, options)
  const servers = new Set<TlsServer>()
  return {
    trust: () => contexts.trust,
    listen: Effect.fnUntraced(function* <S>(listenOptions: TcpListenOptions, handlers: TcpHandlers<S>) {
      const named = new WeakMap<object, NamedClient>()
      const server = tlsServer(listenOptions, options, () => contexts, handlers, named)
      yield* Effect.acquireRelease(
        Effect.sync(() => servers.add(server)),
        () => Effect.sync(() => servers.delete(server))
      )
      const { preface } = listenOptions
      if (preface === undefined) return yield* serve(listenOptions, () => server)
      const waiters = { count: 0 }
      const plain = createPlainServer((socket) =>
        readPreface(socket, preface, waiters, (ready, client) => {
          if (client !== undefined) named.set(ready, client)
          server.emit("connection", ready)
        })
      )
      return yield* serve(listenOptions, () => plain)
    }),
    exchange: (next) =>
      Effect.map(tlsContexts(next, options), (made) => {
        contexts = made
        // Needed on Bun for clients that send no server name.
        for (const server of servers) server.setSecureContext(made.usual)
      })
  }
})
