// The transport of the listener `handle`. It opens no port: the host program's own server hands its connections over.
// So these clients have the limits, the mount point and the authentication of a listener, like all others.
// A client counts as local only if that is certain. An unknown address is not a local one.
import { Effect, Predicate } from "effect"
import { isIP } from "node:net"
import type { Duplex } from "node:stream"
import { TLSSocket } from "node:tls"
import { isLoopback } from "../base/platform/addresses.ts"
import { withPreface } from "../base/platform/Preface.ts"
import { RecordSocket } from "../base/platform/RecordSocket.ts"
import { type Tcp, type TcpHandlers, type TcpListenOptions, unknownAddress } from "../base/platform/Tcp.ts"
import { accept, NodeSocket } from "../base/platform/TcpNode.ts"
import { comesFromElsewhere } from "../broker/http/forwardedClient.ts"
import { PacketSocket } from "../broker/listener/lastPacketApart.ts"
import { ofThisMachine } from "../broker/listener/websocket/upgrade.ts"
import { shown } from "../features/plugins/readOutcome.ts"
import type { ByteStream, UpgradeRequest } from "./LibraryApi.ts"

export const handleListener = "handle"

/** A socket has these members besides those of a stream. */
interface Handed extends Duplex {
  readonly remoteAddress?: string
  readonly remotePort?: number
  readonly setNoDelay?: () => unknown
}

export class HandedStreams implements Tcp {
  /** Undefined while the listener is closed. */
  private take: ((stream: Handed, address: string) => void) | undefined

  readonly listen = <S>({ address, preface }: TcpListenOptions, handlers: TcpHandlers<S>) => {
    const takeFor = <T>(inner: TcpHandlers<T>) => (stream: Handed, from: string) =>
      stream instanceof TLSSocket
        ? accept(stream, new PacketSocket(new RecordSocket(stream, from)), inner)
        : accept(stream, new NodeSocket(stream, from), inner)
    const stop = Effect.sync(() => void (this.take = undefined))
    const open = Effect.sync(() => {
      this.take = preface === undefined ? takeFor(handlers) : takeFor(withPreface(handlers, preface))
      return { address, port: 0, stop }
    })
    return Effect.acquireRelease(open, () => stop)
  }

  /** Closes the stream if the broker or the listener is closed. */
  handle(stream: ByteStream, from: UpgradeRequest | string | undefined): void {
    if (!isDuplex(stream)) {
      throw new TypeError("handle: expected a Duplex of bytes. For a WebSocket of ws, call createWebSocketStream first")
    }
    if (from !== undefined && (typeof from === "string" ? isIP(from) === 0 : !isRequest(from))) {
      throw new TypeError(`handle: ${shown(from)} is not an IP address and not a request of node:http`)
    }
    if (this.take === undefined || stream.destroyed) return void stream.destroy()
    stream.setNoDelay?.()
    // A stream may stay open after its remote end has left. A socket of the broker does not.
    stream.once("end", () => stream.end())
    this.take(stream, typeof from === "object" ? addressOf(from) : from ?? stream.remoteAddress ?? unknownAddress)
    stream.resume()
  }
}

/** Streams of the package readable-stream are no instances of `Duplex`. */
const isDuplex = (stream: unknown): stream is Handed =>
  Predicate.isObject(stream) && !stream["readableEncoding"] &&
  ["on", "write", "end", "destroy", "pause", "resume"].every((method) => typeof stream[method] === "function")

const isRequest = (from: unknown): boolean =>
  Predicate.isObject(from) && Predicate.isObject(from["socket"]) && Predicate.isObject(from["headers"])

/** A proxy on this machine connects for others, and so does a browser that shows the page of another site. */
const addressOf = ({ headers, socket: { remoteAddress = unknownAddress } }: UpgradeRequest): string => {
  const header = (name: string) => headers[name]?.toString()
  const origin = header("origin")
  const isForOthers = comesFromElsewhere({ header }) || (origin !== undefined && !ofThisMachine.test(origin))
  return isLoopback(remoteAddress) && isForOthers ? unknownAddress : remoteAddress
}
