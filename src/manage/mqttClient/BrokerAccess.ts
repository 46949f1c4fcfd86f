// Describes the address of a broker and opens a socket to it: TCP, TLS or Unix.
import { connect as connectTcp, isIP, type Socket } from "node:net"
import { connect as connectTls, type SecureVersion } from "node:tls"
import { unixPath } from "../../base/platform/hostPort.ts"
import { systemCas } from "../../base/platform/outbound/systemCas.ts"

/** PEM texts. */
export interface BrokerTls {
  /** Undefined = the CAs that the system knows. */
  readonly ca: string | undefined
  readonly certificate?: string | undefined
  readonly key?: string | undefined
  readonly oldestVersion?: SecureVersion | undefined
  /** The certificate may be for another host name. */
  readonly isAnyHost?: boolean
}

export interface BrokerAccess {
  /** An IP address, a host name, or `unix:` and a path. */
  readonly host: string
  readonly port: number
  readonly tls: BrokerTls | undefined
  readonly username: string | undefined
  readonly password: string | Uint8Array | undefined
  /** For a client without credentials on the broker's machine (OwnerLogin.ts). */
  readonly owner?: {
    /** Returns a connected socket, or undefined if the client has to use the port. Rejects with a BrokerFailed. */
    open(): Promise<Socket | undefined>
    /** True once the client has got in this way. */
    readonly isUsed: boolean
    /** Advice for the user if `open` has not found the broker. */
    readonly advice: string | undefined
  }
}

/** The socket is not connected yet. Wait for `connect`, or for `secureConnect` with TLS. */
export const socketTo = ({ host, port, tls }: Pick<BrokerAccess, "host" | "port" | "tls">): Socket => {
  const path = unixPath(host)
  if (path !== undefined) return connectTcp({ path })
  if (tls === undefined) return connectTcp({ host, port, noDelay: true })
  return connectTls({
    host,
    port,
    ...(isIP(host) === 0 ? { servername: host } : {}),
    ca: tls.ca ?? systemCas(),
    ...(tls.oldestVersion === undefined ? {} : { minVersion: tls.oldestVersion }),
    ...(tls.certificate === undefined ? {} : { cert: tls.certificate, key: tls.key }),
    ...(tls.isAnyHost === true ? { checkServerIdentity: () => undefined } : {})
  })
}
