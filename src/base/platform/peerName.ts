// Reads the names in a client's certificate. Pure. If a name cannot be read with certainty, there is no name.
import type { X509Certificate } from "node:crypto"
import { type Element, elementsIn, extensionOf, partsOf, signedFields } from "./der.ts"
import { certificateId } from "./revocation.ts"
import { runtime } from "./runtimeName.ts"
import type { PeerNames } from "./Tcp.ts"

interface Attribute {
  /** The object identifier, in hexadecimal digits. */
  readonly type: string
  readonly value: string
}

const types = { commonName: "550403", organization: "55040a", unit: "55040b", qualifier: "55042e" }

/** The dnQualifier in the certificate of a tenant's client. The generation of the tenant follows. */
export const tenantQualifier = "emqttd tenant "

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
      return [{ type: Buffer.from(der.subarray(type.content, type.end)).toString("hex"), value: textOf(der, value) }]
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

/** The tags of GeneralName (RFC 5280 section 4.2.1.6), best first. SPIFFE's identity is the URI, not a host name. */
const nameKinds = [[0x86, "URI"], [0x82, "DNS"], [0x81, "email"]] as const

/** Reads the bytes, because the runtime's text of all names is ambiguous if a name has a comma. */
const alternativeNameOf = (der: Uint8Array): string | undefined => {
  const names = partsOf(der, extensionOf(der, "subjectAltName"))
  for (const [wanted, prefix] of nameKinds) {
    const name = names.find(({ tag }) => tag === wanted)
    if (name === undefined) continue
    const text = textOf(der, name)
    // A wildcard stands for many devices.
    return /^[!-~]+$/.test(text) && !text.startsWith("*") ? `${prefix}:${text}` : undefined
  }
  return undefined
}

/** Only the fields that the subject has, because each connection keeps them. */
const tenantNamesOf = (attributes: ReadonlyArray<Attribute>): Partial<PeerNames> => {
  const valuesOf = (wanted: string) => attributes.flatMap(({ type, value }) => type === wanted ? [value] : [])
  const [organization, ...organizations] = valuesOf(types.organization)
  const [unit, ...units] = valuesOf(types.unit)
  const qualifier = valuesOf(types.qualifier).find((value) => value.startsWith(tenantQualifier))
  return {
    ...organization !== undefined && { organization: organizations.length === 0 ? organization : null },
    ...unit !== undefined && { unit: units.length === 0 ? unit : null },
    ...qualifier !== undefined && { tenantGeneration: Number(qualifier.slice(tenantQualifier.length)) }
  }
}

export const peerNameOf = ({ raw, subject }: X509Certificate): PeerNames | undefined => {
  try {
    const attributes = attributesOf(raw)
    return {
      commonName: attributes.find(({ type }) => type === types.commonName)?.value,
      // The runtime gives `undefined` for an empty subject.
      distinguishedName: distinguishedNameOf(subject ?? "", attributes),
      alternativeName: alternativeNameOf(raw),
      id: certificateId(raw),
      ...tenantNamesOf(attributes)
    }
  } catch {
    return undefined
  }
}
