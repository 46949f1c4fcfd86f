/**
 * Opens the connection from this broker to the remote broker of a bridge. The handlers get MQTT bytes, like the
 * handlers of a listener. `emqttd bridge test` uses it too, and watches the steps.
 * Invariant: either `failed` is called once, or `open` once and `close` once. After cancellation no such call begins.
 */
import type { Socket } from "node:net"
import { TLSSocket } from "node:tls"
import { InputError } from "../../std/InputError.ts"
import type { TcpHandlers } from "../Tcp.ts"
import { NodeSocket } from "../TcpNode.ts"
import { TlsNodeSocket } from "../Tls.ts"
import { type Dialling, DialRefused } from "./addressGuard.ts"
import { acceptOpened, whenOpen } from "./connect.ts"
import { type DialAddress, dialAddress, hostHeader } from "./dialAddress.ts"
import { dialerTo } from "./Dialer.ts"
import { connectionReason, type DialFailure, dialFailure } from "./dialFailure.ts"
import { connectTls, type DialTls, type SeenCertificate, seenCertificate, untrusted } from "./dialTls.ts"
import { openWebSocket } from "./openWebSocket.ts"

export interface DialTarget extends Dialling {
  /** mqtt://, mqtts://, ws:// or wss:// with host, optional port and, for WebSocket, path. */
  readonly address: string
  readonly timeoutMillis: number
  /**
   * PEM texts. `ca` undefined = the CAs of the system. Passing the same object again makes connecting faster.
   */
  readonly tls: DialTls
}

/** Called for each step that worked, before the handlers get the connection. */
export interface DialWatch {
  readonly onTcp?: (address: string, port: number) => void
  /** Also called before a certificate is rejected. `alpn` is the protocol that the remote broker chose. */
  readonly onCertificate?: (certificate: SeenCertificate, version: string, alpn: string | undefined) => void
}

/**
 * Returns a function that cancels the attempt. It does nothing once the connection is open. `failed` is never called
 * before `dial` has returned.
 */
export const dial = <S>(
  target: DialTarget,
  handlers: TcpHandlers<S>,
  failed: (failure: DialFailure) => void,
  watch: DialWatch = {}
): () => void => {
  const address = dialAddress(target.address)
  if (address instanceof InputError) {
    return failSoon({ step: "name", code: "ERR_INVALID_URL", reason: address.reason }, failed)
  }
  if (address.path === undefined) return dialSocket(target, address, handlers, failed, watch)
  const wish = { host: hostHeader(address), path: address.path, timeoutMillis: target.timeoutMillis }
  const webSocket = openWebSocket(wish, handlers, failed)
  const cancel = dialSocket(target, address, webSocket.handlers, failed, watch)
  return () => {
    cancel()
    webSocket.cancel()
  }
}

const dialSocket = <S>(
  { dialLimits, timeoutMillis, tls }: DialTarget,
  { host, isSecure, port }: DialAddress,
  handlers: TcpHandlers<S>,
  failed: (failure: DialFailure) => void,
  watch: DialWatch
): () => void => {
  const dialer = dialerTo(dialLimits, { host, port })
  if (dialer instanceof DialRefused) return failSoon(dialFailure(dialer, false), failed)
  const name = tls.serverName ?? host
  const socket = isSecure ? connectTls(dialer, name, tls) : dialer.plain({ noDelay: true })
  if (socket instanceof InputError) {
    return failSoon({ step: "tls", code: "ERR_INVALID_CERTIFICATE", reason: socket.reason }, failed)
  }
  let isConnected = false
  socket.once("connect", () => {
    isConnected = true
    // Deno ignores the option for TLS.
    socket.setNoDelay(true)
    watch.onTcp?.(socket.remoteAddress ?? host, port)
  })
  const opened = () => {
    const refused = socket instanceof TLSSocket ? verify(socket, name, watch) : undefined
    if (refused === undefined) return give(socket, handlers)
    socket.destroy()
    failed(refused)
  }
  const openEvent = isSecure ? "secureConnect" : "connect"
  return whenOpen({ socket, openEvent, timeoutMillis }, opened, (error) => failed(dialFailure(error, isConnected)))
}

const verify = (socket: TLSSocket, name: string, { onCertificate }: DialWatch): DialFailure | undefined => {
  const seen = onCertificate === undefined ? undefined : seenCertificate(socket)
  if (seen !== undefined) onCertificate?.(seen, socket.getProtocol() ?? "TLS", socket.alpnProtocol || undefined)
  return untrusted(socket, name)
}

const give = <S>(socket: Socket, handlers: TcpHandlers<S>): void => {
  const seen = socket instanceof TLSSocket ? new TlsNodeSocket(socket) : new NodeSocket(socket)
  acceptOpened(socket, seen, handlers, connectionReason)
}

const failSoon = (failure: DialFailure, failed: (failure: DialFailure) => void): () => void => {
  const timer = setTimeout(failed, 0, failure)
  return () => clearTimeout(timer)
}
