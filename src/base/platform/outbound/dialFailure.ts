// Says in words why the connection to a remote broker failed or ended. Errors are recognised by their codes, which Bun
// and Deno write differently for some alerts of TLS. Pure.
import { errorCode } from "../../std/errors.ts"

export interface DialFailure {
  readonly step: "name" | "tcp" | "tls" | "websocket"
  /** The code of the system or of TLS, such as ECONNREFUSED. */
  readonly code: string
  /** In words, for the log and the operator. */
  readonly reason: string
}

const systemReasons: ReadonlyMap<string, string> = new Map([
  ["ECONNREFUSED", "nothing listens there, or a firewall refuses the connection"],
  ["ECONNRESET", "the remote broker closed the connection without a reason"],
  ["EPIPE", "the remote broker closed the connection without a reason"],
  ["ETIMEDOUT", "the remote broker does not respond"],
  ["EHOSTUNREACH", "there is no route to the remote broker"],
  ["ENETUNREACH", "there is no route to the network of the remote broker"],
  ["EADDRNOTAVAIL", "there is no free local port, or the address cannot be reached from here"],
  ["EMFILE", "too many open files"],
  ["ENFILE", "too many open files"]
])

const nameReasons: ReadonlyMap<string, string> = new Map([
  ["ENOTFOUND", "there is no host of this name"],
  ["EAI_AGAIN", "the name server does not respond"]
])

/** With TLS 1.3 a client learns this only after the connection is open. */
export const certificateRequired = "the remote broker requires a client certificate"

const rejectsCertificate = "the remote broker rejects the client certificate"

/** The key is OpenSSL's name of the alert or error, without the version prefix. */
const tlsReasons: ReadonlyMap<string, string> = new Map([
  ["CERTIFICATE_REQUIRED", certificateRequired],
  ["HANDSHAKE_FAILURE", "the remote broker refuses the TLS handshake. Perhaps it requires a client certificate"],
  ["BAD_CERTIFICATE", rejectsCertificate],
  ["UNSUPPORTED_CERTIFICATE", rejectsCertificate],
  ["CERTIFICATE_UNKNOWN", rejectsCertificate],
  ["CERTIFICATE_REVOKED", `${rejectsCertificate}: it is revoked`],
  ["CERTIFICATE_EXPIRED", `${rejectsCertificate}: it has expired`],
  ["UNKNOWN_CA", `${rejectsCertificate}: it does not know its CA`],
  ["ACCESS_DENIED", `${rejectsCertificate}: access denied`],
  ["DECRYPT_ERROR", `${rejectsCertificate}: its signature is wrong`],
  ["NO_APPLICATION_PROTOCOL", "the remote broker accepts none of the ALPN protocols"],
  ["UNRECOGNIZED_NAME", "the remote broker does not know the server name"],
  ["PROTOCOL_VERSION", "the remote broker supports neither TLS 1.2 nor TLS 1.3"],
  ["UNSUPPORTED_PROTOCOL", "the remote broker supports neither TLS 1.2 nor TLS 1.3"],
  ["WRONG_VERSION_NUMBER", "the remote broker does not speak TLS on this port"]
])

/**
 * Returns the name of a TLS error, such as CERTIFICATE_REQUIRED. It is usually part of the code
 * (ERR_SSL_TLSV13_ALERT_…). For an open connection, Bun has it in an error line of OpenSSL.
 */
const tlsNameOf = (error: Error): string | undefined => {
  const name = /^ERR_SSL_(\w+)$/.exec(errorCode(error))?.[1] ??
    /^error:[0-9a-f]+:SSL routines:[^:]*:(\w+)$/i.exec(error.message)?.[1]
  return name?.replace(/^(?:TLSV1|TLSV13|SSLV3)_ALERT_/, "")
}

export const connectionReason = (error: Error): string => {
  const name = tlsNameOf(error)
  if (name !== undefined) return tlsReasons.get(name) ?? `TLS: ${name.toLowerCase().replaceAll("_", " ")}`
  return systemReasons.get(errorCode(error)) ?? error.message
}

/** `isConnected` is true if TCP was ready, so TLS has failed. */
export const dialFailure = (error: Error, isConnected: boolean): DialFailure => {
  const code = errorCode(error)
  const isName = "syscall" in error && error.syscall === "getaddrinfo"
  if (isName) return { step: "name", code, reason: nameReasons.get(code) ?? error.message }
  if (!isConnected) return { step: "tcp", code, reason: connectionReason(error) }
  const reason = code === "ECONNRESET" ? "the remote broker closed the connection during the TLS handshake" : undefined
  return { step: "tls", code, reason: reason ?? connectionReason(error) }
}
