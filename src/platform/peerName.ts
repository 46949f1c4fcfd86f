// Reads the names in a client's certificate.
// Invariant: if a name cannot be read with certainty, there is no name.
import { X509Certificate } from "node:crypto"
import { type Element, elementsIn, signedFields } from "./der.ts"
import { certificateId } from "./revocation.ts"
import { runtime } from "./runtimeName.ts"
import type { PeerCertificate } from "./Tcp.ts"

interface Attribute {
  readonly isCommonName: boolean
  readonly value: string
}

const commonNameType = Buffer.from("550403", "hex")
const bmpString = 0x1e
const t61String = 0x14

const textOf = (der: Uint8Array, { content, end, tag }: Element): string => {
  const bytes = Buffer.from(der.subarray(content, end))
  if (tag === bmpString) return bytes.swap16().toString("utf16le")
  return bytes.toString(tag === t61String ? "latin1" : "utf8")
}

/** The attributes of the subject, most specific first. */
const attributesOf = (der: Uint8Array): ReadonlyArray<Attribute> => {
  const subject = signedFields(der)[4]
  if (subject === undefined) return []
  return [...elementsIn(der, subject)].reverse().flatMap((set) =>
    [...elementsIn(der, set)].flatMap((pair) => {
      const [type, value] = elementsIn(der, pair)
      if (type === undefined || value === undefined) return []
      const isCommonName = commonNameType.equals(der.subarray(type.content, type.end))
      return [{ isCommonName, value: textOf(der, value) }]
    })
  )
}

/** RFC 4514 escapes these characters. Without escapes two different subjects can look the same. */
// oxlint-disable-next-line no-control-regex
const needsEscape = /[,+"\\<>;\0-\x1f]|^[ #]| $/

/**
 * The whole subject as in RFC 4514, most specific part first: `CN=pump-7,O=Example`. The runtime returns one line for
 * each part, least specific first. Bun and Node.js escape the parts as the RFC requires. Deno does not, so on Deno a
 * subject that needs escapes has no name.
 */
const distinguishedNameOf = (subject: string, attributes: ReadonlyArray<Attribute>): string | undefined =>
  runtime === "deno" && attributes.some(({ value }) => needsEscape.test(value))
    ? undefined
    : subject.split("\n").reverse().join(",")

/** `raw` is DER. Deno gives it as plain bytes, not as a Buffer. */
export const peerNameOf = (raw: Uint8Array): PeerCertificate | undefined => {
  try {
    const attributes = attributesOf(raw)
    return {
      commonName: attributes.find(({ isCommonName }) => isCommonName)?.value,
      distinguishedName: distinguishedNameOf(new X509Certificate(raw).subject, attributes),
      id: certificateId(raw)
    }
  } catch {
    return undefined
  }
}
