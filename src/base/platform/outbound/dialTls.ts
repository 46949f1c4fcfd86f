/**
 * The TLS client of a bridge. It sends its certificate, checks that of the remote broker, and explains a rejection.
 * No byte of MQTT is sent before `untrusted` has accepted the remote broker.
 */
import { Effect, Result } from "effect"
import type { X509Certificate } from "node:crypto"
import { isIP } from "node:net"
import * as tls from "node:tls"
import { errorCode, errorMessage } from "../../std/errors.ts"
import { InputError } from "../../std/InputError.ts"
import { pemBlocks } from "../pem.ts"
import { checkedPair } from "../TlsContext.ts"
import type { Dialer } from "./Dialer.ts"
import { type DialFailure } from "./dialFailure.ts"
import { systemCas } from "./systemCas.ts"

/** PEM texts. */
export interface DialTls {
  /** Undefined = the CAs of the system. */
  readonly ca: string | undefined
  readonly certificate: string | undefined
  readonly key: string | undefined
  /** Undefined = the host of the address. */
  readonly serverName: string | undefined
  readonly alpn: ReadonlyArray<string>
  readonly verifyName: boolean
}

export interface SeenCertificate {
  /** The DNS names and IP addresses that it is for. */
  readonly names: ReadonlyArray<string>
  readonly validFrom: Date
  readonly validTo: Date
  /** The CA that signed it, as in `O=Example, CN=Example CA`. */
  readonly issuer: string
}

/** Reading a few hundred CAs takes several milliseconds, so each set of settings has one context. */
const contexts = new WeakMap<DialTls, tls.SecureContext>()

const contextOf = (options: DialTls): tls.SecureContext | InputError => {
  const known = contexts.get(options)
  if (known !== undefined) return known
  const { ca, certificate, key } = options
  // The runtimes read only the first block of a PEM text.
  const cas = ca === undefined ? systemCas() : [...pemBlocks(ca, "CERTIFICATE")]
  if (cas.length === 0) return new InputError("ca: there is no PEM certificate in it")
  if ((certificate === undefined) !== (key === undefined)) {
    return new InputError("a client certificate needs its key, and a key its certificate")
  }
  const own = certificate === undefined || key === undefined ? undefined : { certificate, key }
  const checked = own === undefined ? undefined : Effect.runSync(Effect.result(checkedPair("certificate", own)))
  if (checked !== undefined && Result.isFailure(checked)) return new InputError(checked.failure.message)
  try {
    const made = tls.createSecureContext({
      ca: cas,
      minVersion: "TLSv1.2",
      ...(own === undefined ? {} : { cert: own.certificate, key: own.key })
    })
    contexts.set(options, made)
    return made
  } catch (error) {
    return new InputError(errorMessage(error))
  }
}

/** Returns an error message if the certificates of the settings cannot be used. */
export const tlsError = (options: DialTls): string | undefined => {
  const context = contextOf(options)
  return context instanceof InputError ? context.reason : undefined
}

/** Returns a socket that connects, or an error about the settings. Await `secureConnect`, then `untrusted`. */
export const connectTls = (dialer: Dialer, name: string, options: DialTls): tls.TLSSocket | InputError => {
  const secureContext = contextOf(options)
  if (secureContext instanceof InputError) return secureContext
  return dialer.secure({
    secureContext,
    // An IP address is not a server name (RFC 6066).
    ...(isIP(name) === 0 ? { servername: name } : {}),
    ...(options.alpn.length === 0 ? {} : { ALPNProtocols: [...options.alpn] }),
    // `untrusted` rejects a bad certificate later. If the runtime did it, we could not read the certificate to say why.
    rejectUnauthorized: false,
    checkServerIdentity: (_, certificate) => options.verifyName ? tls.checkServerIdentity(name, certificate) : undefined
  })
}

export const seenCertificate = (socket: tls.TLSSocket): SeenCertificate | undefined => {
  const certificate = socket.getPeerX509Certificate()
  return certificate === undefined ? undefined : describeCertificate(certificate)
}

export const describeCertificate = (certificate: X509Certificate): SeenCertificate => {
  const { issuer, subject, subjectAltName = "", validFrom, validTo } = certificate
  const names = subjectAltName.split(", ").flatMap((one) => /^(?:DNS|IP Address):(.+)$/.exec(one)?.[1] ?? [])
  const commonName = /^CN=(.+)$/m.exec(subject)?.[1]
  return {
    names: names.length > 0 || commonName === undefined ? [...new Set(names)] : [commonName],
    validFrom: new Date(validFrom),
    validTo: new Date(validTo),
    issuer: issuer.split("\n").join(", ")
  }
}

const shownNames = 5
export const listedNames = (names: ReadonlyArray<string>): string => {
  const more = names.length - shownNames
  return names.length === 0 ? "no host" : names.slice(0, shownNames).join(", ") + (more > 0 ? ` and ${more} more` : "")
}

export const dayOf = (date: Date): string =>
  Number.isNaN(date.getTime()) ? "an unknown day" : date.toISOString().slice(0, 10)

export const unknownCaCodes: ReadonlyArray<string> = [
  "CERT_UNTRUSTED",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE"
]

const certificateReason = (
  code: string,
  { issuer, names, validFrom, validTo }: SeenCertificate,
  name: string
): string => {
  if (unknownCaCodes.includes(code)) return `the certificate is from an unknown CA: ${issuer}`
  switch (code) {
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return `the certificate is for ${listedNames(names)}, and not for ${name}`
    case "DEPTH_ZERO_SELF_SIGNED_CERT":
      return "the certificate is self-signed, so no CA vouches for it"
    case "CERT_HAS_EXPIRED":
      return validTo.getTime() < Date.now()
        ? `the certificate expired on ${dayOf(validTo)}`
        : "the certificate of a CA in the chain has expired"
    case "CERT_NOT_YET_VALID":
      return `the certificate is valid from ${dayOf(validFrom)}. Perhaps the clock of this machine is wrong`
    case "CERT_REVOKED":
      return "the certificate is revoked"
    default:
      return `the certificate is not valid: ${code.toLowerCase().replaceAll("_", " ")}`
  }
}

/** Deno reports an expired certificate with the same code as an unknown CA. So the dates are checked first. */
const verifyCode = (error: unknown, { validFrom, validTo }: SeenCertificate): string => {
  const now = Date.now()
  if (validTo.getTime() < now) return "CERT_HAS_EXPIRED"
  if (validFrom.getTime() > now) return "CERT_NOT_YET_VALID"
  return typeof error === "string" ? error : errorCode(error)
}

/** Returns the reason to reject the remote broker after the handshake, or undefined to accept it. */
export const untrusted = (socket: tls.TLSSocket, name: string): DialFailure | undefined => {
  if (socket.authorized) return undefined
  const seen = seenCertificate(socket)
  if (seen === undefined) return { step: "tls", code: "", reason: "the remote broker has no certificate" }
  // The types declare an Error, but the value is the error code.
  const code = verifyCode(socket.authorizationError, seen)
  return { step: "tls", code, reason: certificateReason(code, seen, name) }
}
