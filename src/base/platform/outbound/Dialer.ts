// Opens the sockets of bridges, cluster links and database clients. A dialer exists only for a destination that the
// address guard allows, and its sockets use only the allowed addresses of a host name.
import * as net from "node:net"
import * as tls from "node:tls"
import { type Destination, type DialLimits, DialRefused, type Limited, limitedTo } from "./addressGuard.ts"

type TcpOptions = Pick<net.TcpNetConnectOpts, "keepAlive" | "keepAliveInitialDelay" | "noDelay">

/** Its sockets have begun to connect. */
export interface Dialer {
  readonly plain: (options?: TcpOptions) => net.Socket
  readonly secure: (options?: tls.ConnectionOptions) => tls.TLSSocket
  /** The options for a driver that takes no socket, and opens its own. */
  readonly target: Destination & Limited
}

export const dialerTo = (limits: DialLimits | undefined, destination: Destination): Dialer | DialRefused => {
  const limited = limitedTo(limits, destination)
  if (limited instanceof DialRefused) return limited
  const target = { ...destination, ...limited }
  return {
    plain: (options) => net.connect({ ...options, ...target }),
    secure: (options) => tls.connect({ ...options, ...target }),
    target
  }
}

export const startTls = (
  socket: NonNullable<tls.ConnectionOptions["socket"]>,
  options: tls.ConnectionOptions
): tls.TLSSocket => tls.connect({ ...options, socket })
