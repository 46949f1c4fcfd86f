// Builds the chain of a certificate from a pool of others (path building, RFC 4158). Pure.
// Invariant: each certificate of a chain has signed the one before it. The runtime verifies the signatures.
import { X509Certificate } from "node:crypto"
import { tryOr } from "../std/errors.ts"
import { isSignedBy } from "./isSignedBy.ts"
import { pemBlocks } from "./pem.ts"
import { runtime } from "./runtimeName.ts"

/** The certificates of a PEM text, in its order. Throws if one is damaged. */
export const certificatesIn = (pem: string | undefined): ReadonlyArray<X509Certificate> =>
  pemBlocks(pem ?? "", "CERTIFICATE").map((block) => new X509Certificate(block))

/** The id of a certificate: its SHA-256 fingerprint, as `openssl x509 -fingerprint -sha256` prints it. */
export const fingerprintOf = (certificate: X509Certificate): string => certificate.fingerprint256

/** The common name of a subject or an issuer, or else all of it. The runtime gives `undefined` for an empty one. */
export const shortName = (name: string | undefined): string => {
  const parts = (name ?? "").split("\n").reverse()
  return parts.find((part) => part.startsWith("CN="))?.slice(3).replace(/\\(?=[,+"\\<>;# ])/g, "") ?? parts.join(",")
}

/** The name of a certificate in messages. */
export const printedName = ({ serialNumber, subject, subjectAltName }: X509Certificate): string =>
  shortName(subject) || subjectAltName || `serial number ${serialNumber}`

/** In ms since 1970. */
export const validityOf = (
  { validFrom, validTo }: X509Certificate
): { readonly from: number; readonly to: number } => ({
  from: Date.parse(validFrom),
  to: Date.parse(validTo)
})

export const isValidAt = (certificate: X509Certificate, now: number): boolean => {
  const { from, to } = validityOf(certificate)
  return from <= now && now <= to
}

/** TLS libraries compare names without regard to case and repeated spaces (RFC 5280 section 7.1). */
const comparable = (name: string | undefined): string => (name ?? "").toLowerCase().replace(/ +/g, " ")

export const hasSigned = (issuer: X509Certificate, certificate: X509Certificate): boolean => {
  if (comparable(issuer.subject) !== comparable(certificate.issuer)) return false
  try {
    // Deno's `verify` rejects each signature with RSA-PSS.
    return certificate.verify(issuer.publicKey) || (runtime === "deno" && isSignedBy(certificate.raw, issuer))
  } catch {
    // The runtime does not know the algorithm. Deno cannot verify P-521 and RSA-PSS here.
    return false
  }
}

export const isSelfSigned = (certificate: X509Certificate): boolean => hasSigned(certificate, certificate)

/** A renewed or cross-signed CA has several certificates. Each of them verifies all that the CA has signed. */
export const isSameCa = (one: X509Certificate, other: X509Certificate): boolean =>
  one.subject === other.subject && tryOr(() => one.publicKey.equals(other.publicKey), false)

export interface Chain {
  /** The certificate itself, then its issuer, and so on. */
  readonly certificates: ReadonlyArray<X509Certificate>
  /** True if the last one is self-signed. */
  readonly hasRoot: boolean
}

/** Breadth-first, and each certificate only once, so cross-signs cannot cause a loop. */
const search = (certificate: X509Certificate, pool: ReadonlyArray<X509Certificate>): Chain => {
  const unused = new Set(pool.filter((one) => !one.raw.equals(certificate.raw)))
  const paths = [{ last: certificate, certificates: [certificate] }]
  for (const { certificates, last } of paths) {
    if (isSelfSigned(last)) return { certificates, hasRoot: true }
    for (const issuer of unused) {
      if (!hasSigned(issuer, last)) continue
      unused.delete(issuer)
      paths.push({ last: issuer, certificates: [...certificates, issuer] })
    }
  }
  return { certificates: paths.at(-1)?.certificates ?? [certificate], hasRoot: false }
}

/**
 * The shortest chain to a root in `pool`, or else the longest that there is. With `now` (ms since 1970), it prefers
 * CAs that are valid, and of these the ones that last longest. It does not check dates or key usage otherwise.
 */
export const chainOf = (certificate: X509Certificate, pool: ReadonlyArray<X509Certificate>, now?: number): Chain => {
  if (now === undefined) return search(certificate, pool)
  const valid = pool.filter((one) => isValidAt(one, now)).sort((a, b) => validityOf(b).to - validityOf(a).to)
  const best = search(certificate, valid)
  if (best.hasRoot || valid.length === pool.length) return best
  return search(certificate, [...valid, ...pool.filter((one) => !valid.includes(one))])
}
