// Verifies the signature of a certificate or a CRL (RFC 5280 sections 4.1 and 5.1). It only finds the signed bytes and
// the algorithm. node:crypto does the cryptography.
import { constants, verify, type X509Certificate } from "node:crypto"
import { type Element, elementAt, partsOf } from "./der.ts"

/** By the object identifier, in hexadecimal digits. The CA's key selects RSA or ECDSA. Ed25519 has its own digest. */
const digests: ReadonlyMap<string, string | null> = new Map([
  ["2a864886f70d010105", "sha1"],
  ["2a864886f70d01010e", "sha224"],
  ["2a864886f70d01010b", "sha256"],
  ["2a864886f70d01010c", "sha384"],
  ["2a864886f70d01010d", "sha512"],
  ["2a8648ce3d0401", "sha1"],
  ["2a8648ce3d040301", "sha224"],
  ["2a8648ce3d040302", "sha256"],
  ["2a8648ce3d040303", "sha384"],
  ["2a8648ce3d040304", "sha512"],
  ["2b6570", null]
])

const rsaPss = "2a864886f70d01010a"

/** RSA-PSS names its digest in its parameters. TLS libraries accept only a salt of the digest's length. */
const pssDigests = [
  { id: "608648016503040201", digest: "sha256", saltLength: 32 },
  { id: "608648016503040202", digest: "sha384", saltLength: 48 },
  { id: "608648016503040203", digest: "sha512", saltLength: 64 }
]

/** False also if the bytes are damaged, or if the algorithm is unknown or does not fit the key. */
export const isSignedBy = (der: Buffer, ca: X509Certificate): boolean => {
  const hex = (element: Element | undefined) => der.toString("hex", element?.content ?? 0, element?.end ?? 0)
  const [signed, algorithm, bits] = partsOf(der, elementAt(der, 0, der.length))
  if (signed === undefined || bits === undefined) return false
  const [id, parameters] = partsOf(der, algorithm).map(hex)
  const pss = id === rsaPss ? pssDigests.find((one) => parameters?.includes(one.id)) : undefined
  const digest = pss?.digest ?? digests.get(id ?? "")
  if (digest === undefined) return false
  try {
    const key = ca.publicKey
    return verify(
      digest,
      der.subarray(signed.start, signed.end),
      pss === undefined ? key : { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: pss.saltLength },
      der.subarray(bits.content + 1, bits.end)
    )
  } catch {
    return false
  }
}
