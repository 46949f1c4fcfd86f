// Says why a client's TLS handshake has probably failed, and what to do. Pure. The codes are those that Bun and Deno
// report for real clients (test/broker/listener/tlsErrors.long.test.ts). If a code has several causes, the text names
// them all.
// The texts serve MQTT and HTTPS. Only a remedy names settings, because the cluster's port has other ones.
import type { X509Certificate } from "node:crypto"
import { checkServerIdentity } from "node:tls"
import { errorCode, errorMessage, tryOr } from "../std/errors.ts"

export interface HandshakeFailure {
  /** OpenSSL's name of the error, such as NO_SHARED_CIPHER, or a system's code. */
  readonly code: string
  /** In the words of the runtime. */
  readonly reason: string
}

/** The broker uses these facts to narrow the cause down. */
export interface HandshakeFacts {
  /** The certificate that the client was shown. Undefined if we do not know which one. */
  readonly certificate: X509Certificate | undefined
  /** The name that the client requested. "" if it sent none, or the runtime does not tell. */
  readonly serverName: string
  readonly versions: ReadonlyArray<string>
  /** True if the certificate chain did not fit into one record. */
  readonly isChainCut: boolean
  /** True if the runtime reports an expired client certificate as one of an unknown CA. */
  readonly hidesExpiry: boolean
  /** The system's time, in ms since 1970. */
  readonly now: number
}

interface Explanation {
  readonly cause: string
  readonly remedy: string
}

export const handshakeFailureOf = (error: unknown): HandshakeFailure => {
  const text = errorMessage(error)
  // As in "error:100000c0:SSL routines:OPENSSL_internal:NO_SHARED_CIPHER". Node.js has more fields around these.
  const words = /\berror:[0-9a-f]+:SSL routines:[^:]*:([^:]+)/i.exec(text)?.[1]?.toLowerCase().replaceAll("_", " ")
  // Deno has one code for all of these. Only the message has the constant of its TLS library, rustls.
  const constant = /(?:peer is incompatible:|received corrupt message of type) (\w+)/.exec(text)?.[1]
  const code = constant ?? errorCode(error).replace(/^ERR_SSL_(?:(?:TLSV1|TLSV13|SSLV3|SSL\/TLS)_(?=ALERT_))?/, "")
  return { code, reason: words ?? text }
}

const distrust = "the client does not trust the certificate"

const unknownCa: Explanation = {
  cause: `${distrust}: it does not know the CA`,
  remedy: "Give the client the certificate of the CA, and check that the broker's file has the whole chain"
}

const invalidNow = ({ certificate, now }: HandshakeFacts): Explanation | undefined => {
  if (certificate === undefined) return undefined
  const [from, to] = [new Date(certificate.validFrom), new Date(certificate.validTo)]
  if (now > to.getTime()) {
    return { cause: `${distrust}: it has expired at ${to.toISOString()}`, remedy: "Renew the broker's certificate" }
  }
  return now < from.getTime()
    ? { cause: `${distrust}: it is not valid before ${from.toISOString()}`, remedy: "Check the broker's clock" }
    : undefined
}

/** Undefined if we cannot tell. The client chooses the name, so only a plain one counts and gets into a text. */
const listsName = ({ certificate, serverName }: HandshakeFacts): boolean | undefined => {
  if (certificate === undefined || !/^[\w.:-]{1,253}$/.test(serverName)) return undefined
  // Deno's `certificate.checkHost` knows neither wildcards nor capital letters.
  return tryOr(() => checkServerIdentity(serverName, certificate.toLegacyObject()) === undefined, undefined)
}

/** The client has not said what it dislikes. */
const rejected = (facts: HandshakeFacts): Explanation => {
  const invalid = invalidNow(facts)
  if (invalid !== undefined) return invalid
  const isListed = listsName(facts)
  if (isListed === false) {
    return {
      cause: `${distrust}: it is not for the host name "${facts.serverName}"`,
      remedy: "Connect with a name that the certificate lists, or get a certificate for this name"
    }
  }
  const [name, check] = isListed ? ["", ""] : [", uses a host name that is not in it,", "host name and "]
  return {
    cause: `${distrust}: it does not know the CA${name} or has a wrong clock`,
    remedy: `Give the client the certificate of the CA, and check its ${check}clock`
  }
}

/** The client has left without an alert. */
const left = (facts: HandshakeFacts): Explanation => {
  const { cause, remedy } = rejected(facts)
  const both = `the client only checks the port, or ${cause}`
  return facts.isChainCut
    ? { cause: both, remedy: `${remedy}. For mbedTLS, raise max_record_size above the size of the certificate chain` }
    : { cause: both, remedy }
}

const outOfDate = (facts: HandshakeFacts): Explanation =>
  invalidNow(facts) ?? {
    cause: `${distrust}: by its clock, a certificate of the chain has expired or is not valid yet`,
    remedy: "Set the client's clock, and check the dates of the broker's certificate and of the CA"
  }

const noCipher = ({ certificate }: HandshakeFacts): Explanation => {
  const cause = "the client and the broker share no cipher"
  return tryOr(() => certificate?.publicKey.asymmetricKeyType, undefined) === "ec"
    ? {
      cause: `${cause}: the certificate has an ECDSA key, and the client may need RSA`,
      remedy: "Old devices such as Tasmota need `emqttd ctl certificates create --key-type rsa`. " +
        "Also compare the ciphers of both"
    }
    : { cause, remedy: "Compare the ciphers of both. Old devices may need an update" }
}

const noVersion = ({ versions }: HandshakeFacts): Explanation => ({
  cause: `the client and the broker share no TLS version: the broker accepts ${versions.join(" and ")}`,
  remedy: versions.length > 1 ? "Update the client, or let it use one of these" : "Change the client, or tls_versions"
})

const foreign = ({ hidesExpiry }: HandshakeFacts): Explanation => ({
  cause: `the client's certificate is from an unknown CA${hidesExpiry ? ", or has expired" : ""}`,
  remedy: "Give the client a valid certificate from a CA in the setting ca, or add its CA there"
})

const fixed = (cause: string, remedy: string) => (): Explanation => ({ cause, remedy })

const rows: ReadonlyArray<readonly [codes: string, explain: (facts: HandshakeFacts) => Explanation]> = [
  ["ALERT_UNKNOWN_CA", () => unknownCa],
  ["ALERT_CERTIFICATE_EXPIRED", outOfDate],
  // With TLS 1.3, OpenSSL sends its alert without encryption, which Bun cannot read. Mosquitto's clients send
  // "internal error" for a wrong host name. Browsers and Java send "certificate unknown".
  ["BAD_PACKET_LENGTH ALERT_BAD_CERTIFICATE ALERT_CERTIFICATE_UNKNOWN ALERT_INTERNAL_ERROR", rejected],
  // Node.js sends no alert.
  ["ECONNRESET", left],
  ["NO_SHARED_CIPHER NoCipherSuitesInCommon NoSignatureSchemesInCommon NO_COMMON_SIGNATURE_ALGORITHMS", noCipher],
  ["UNSUPPORTED_PROTOCOL ALERT_PROTOCOL_VERSION Tls12NotOffered Tls12NotOfferedOrEnabled", noVersion],
  // Clients of TLS 1.2 lack the first extension, and those of TLS 1.1 the second.
  ["SupportedVersionsExtensionRequired SignatureAlgorithmsExtensionRequired", noVersion],
  [
    "WRONG_VERSION_NUMBER InvalidContentType",
    fixed(
      "the client does not use TLS",
      "If it sends plain MQTT or HTTP, turn on TLS there or use a port without TLS. A PROXY header needs proxy_protocol"
    )
  ],
  [
    "HTTP_REQUEST",
    fixed("the client does not use TLS: it sends plain HTTP", "Use https:// or wss:// instead of http:// or ws://")
  ],
  [
    "PEER_DID_NOT_RETURN_A_CERTIFICATE",
    fixed("the client has sent no certificate", "Give it a certificate and its key, from a CA in the setting ca")
  ],
  [
    "CERT_HAS_EXPIRED CERT_NOT_YET_VALID",
    fixed("the client's certificate or its CA has expired, or is not valid yet", "Renew it, or set the broker's clock")
  ],
  [
    "UNABLE_TO_GET_ISSUER_CERT",
    fixed("the setting ca has the client's intermediate CA, but not its root", "Append the CAs above it to that file")
  ],
  ["UNABLE_TO_VERIFY_LEAF_SIGNATURE UNABLE_TO_GET_ISSUER_CERT_LOCALLY", foreign],
  ["DEPTH_ZERO_SELF_SIGNED_CERT SELF_SIGNED_CERT_IN_CHAIN CERT_SIGNATURE_FAILURE", foreign],
  ["INVALID_PURPOSE", fixed("the client's certificate is not for clients", "Issue one with the usage clientAuth")],
  ["CERT_REVOKED", fixed("the client's certificate is revoked", "Issue a new one if this client may connect")],
  [
    "CRL_HAS_EXPIRED UNABLE_TO_GET_CRL",
    fixed("the revocation list of the client's CA has expired or is missing", "Renew the file of the setting crl")
  ],
  [
    "ERR_TLS_HANDSHAKE_TIMEOUT",
    fixed("the client is silent or slow, or the network loses packets", "Check both, or raise handshake_timeout")
  ]
]

const explainers = new Map(rows.flatMap(([codes, explain]) => codes.split(" ").map((code) => [code, explain] as const)))

/** The reason of the runtime comes last, in parentheses. For an unknown code it is the whole text. */
export const explainHandshake = (
  { code, reason }: HandshakeFailure,
  facts: HandshakeFacts,
  hasRemedy: boolean
): string => {
  const found = explainers.get(code)?.(facts)
  if (found === undefined) return reason
  return `${found.cause}${hasRemedy ? `. ${found.remedy}` : ""} (${reason})`
}
