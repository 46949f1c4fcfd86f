// Reads from the extensions of a certificate what it may be used for (RFC 5280 section 4.2.1). Pure. The runtimes
// show only a part of them, and each a different one.
import type { X509Certificate } from "node:crypto"
import { elementAt, extensionOf } from "../../../base/platform/der.ts"
import { booleanTrue, objectIdentifier } from "./writeDer.ts"

/** The value of an extension, in DER. */
const valueOf = ({ raw }: X509Certificate, name: Parameters<typeof extensionOf>[1]): Buffer | undefined => {
  const value = extensionOf(raw, name)
  return value && raw.subarray(value.start, value.end)
}

const usageBits = { digitalSignature: 0x80, keyEncipherment: 0x20, keyCertSign: 0x04 }
const purposes = { serverAuth: "1.3.6.1.5.5.7.3.1", clientAuth: "1.3.6.1.5.5.7.3.2" }

export type Purpose = keyof typeof purposes

/** A certificate without the extension has all usages. */
export const hasKeyUsage = (certificate: X509Certificate, usage: keyof typeof usageBits): boolean => {
  const bits = valueOf(certificate, "keyUsage")
  return bits === undefined || ((bits[3] ?? 0) & usageBits[usage]) !== 0
}

/** The same for the extended key usage. OpenSSL and BoringSSL do not take anyExtendedKeyUsage for a purpose. */
export const hasPurpose = (certificate: X509Certificate, purpose: Purpose): boolean =>
  valueOf(certificate, "extendedKeyUsage")?.includes(objectIdentifier(purposes[purpose])) ?? true

/** True if its basic constraints and its key usage let it be an intermediate CA. */
export const maySign = (certificate: X509Certificate): boolean => {
  const constraints = valueOf(certificate, "basicConstraints") ?? Buffer.alloc(0)
  const flag = elementAt(constraints, 2, constraints.length)
  return flag?.tag === booleanTrue[0] && constraints[flag?.content ?? 0] !== 0 &&
    hasKeyUsage(certificate, "keyCertSign")
}

/** The arc of the CA/Browser Forum's policies, without the tag and the length. */
const forumPolicies = objectIdentifier("2.23.140.1.2").subarray(2)

/** True for a certificate under the Baseline Requirements. They forbid that a root signs it directly. */
export const isFromPublicCa = (certificate: X509Certificate): boolean =>
  valueOf(certificate, "certificatePolicies")?.includes(forumPolicies) ?? false
