// Reads certificate revocation lists (CRLs, RFC 5280 section 5). ClientTrust.ts applies them.
// Issuer and serial number together identify a certificate, both as the bytes in the certificate.
import { Effect } from "effect"
import { createHash, type X509Certificate } from "node:crypto"
import { type Element, elementAt, elementsIn, extensionOf, partsOf, signedFields } from "./der.ts"
import { isSignedBy } from "./isSignedBy.ts"
import { derOf, pemBlocks } from "./pem.ts"

const integer = 0x02
const sequence = 0x30
const utcTime = 0x17
const generalizedTime = 0x18

const issuerId = (der: Uint8Array, { end, start }: Element): string =>
  createHash("sha256").update(der.subarray(start, end)).digest("base64").slice(0, 22)

const serialId = (der: Uint8Array, { content, end }: Element): string =>
  Buffer.from(der.buffer, der.byteOffset + content, end - content).toString("base64")

/** Issuer and serial number of a certificate as a short text, or "" if the bytes are not a certificate. */
export const certificateId = (der: Uint8Array): string => {
  const [serial, , issuer] = signedFields(der)
  return serial?.tag !== integer || issuer === undefined ? "" : `${issuerId(der, issuer)} ${serialId(der, serial)}`
}

/** The broker holds the revocations of its own CAs for clients, so they need no CRL. */
export const needsList = ({ issuer, subject }: X509Certificate): boolean =>
  subject !== issuer || !/^CN=emqttd client authority [0-9a-f]{8}$/.test(subject)

export interface RevocationList {
  /** The name of its CA in messages. */
  readonly ca: string
  /** The ids of its certificates begin with this. */
  readonly issuerId: string
  /** The date of the next list in ms since 1970, or Infinity. -Infinity for a delta CRL, which is not complete. */
  readonly validUntil: number
  /** True if the issuer of the list has the name of this CA. */
  readonly names: (ca: X509Certificate) => boolean
  readonly isSignedBy: (ca: X509Certificate) => boolean
  readonly serials: () => Iterable<string>
}

const isTime = ({ tag }: Element): boolean => tag === utcTime || tag === generalizedTime

const listOf = (block: string): RevocationList | undefined => {
  const der = derOf(block)
  const [signed, , signature] = partsOf(der, elementAt(der, 0, der.length))
  const fields = partsOf(der, signed)
  // Lists of version 1 have no version field.
  const [, issuer, ...rest] = fields[0]?.tag === integer ? fields.slice(1) : fields
  const [thisUpdate, nextUpdate] = rest.filter(isTime)
  const validUntil = nextUpdate === undefined ? Infinity : timeOf(der, nextUpdate)
  if (signature === undefined || issuer === undefined || thisUpdate === undefined || Number.isNaN(validUntil)) return
  const entries = rest.find(({ tag }) => tag === sequence)
  const isDelta = extensionOf(der, "deltaCrlIndicator") !== undefined
  const issuerName = comparableName(der, issuer)
  // A signature covers the whole list, which may have megabytes.
  const signers = new WeakMap<X509Certificate, boolean>()
  return {
    ca: nameOf(der, issuer),
    issuerId: issuerId(der, issuer),
    validUntil: isDelta ? -Infinity : validUntil,
    names: ({ raw }) => comparableName(raw, signedFields(raw)[4]) === issuerName,
    isSignedBy: (ca) => {
      if (!signers.has(ca)) signers.set(ca, isSignedBy(der, ca))
      return signers.get(ca) === true
    },
    *serials() {
      for (const entry of entries === undefined ? [] : elementsIn(der, entries)) {
        const serial = elementAt(der, entry.content, entry.end)
        if (serial?.tag === integer) yield serialId(der, serial)
      }
    }
  }
}

export const isDamaged = (block: string): boolean => listOf(block) === undefined

/** The lists of a PEM text. It does not read their entries. */
export const listsIn = (pem: string | undefined): ReadonlyArray<RevocationList> =>
  pemBlocks(pem ?? "", "X509 CRL").flatMap((block) => listOf(block) ?? [])

/** Names are equal without regard to their string types, case and repeated spaces (RFC 5280 section 7.1). */
const comparableName = (der: Buffer, name: Element | undefined): string =>
  partsOf(der, name)
    .flatMap((set) => [...elementsIn(der, set)].flatMap((pair) => [...elementsIn(der, pair)]))
    .map(({ content, end }) => der.toString("latin1", content, end).toLowerCase().replace(/ +/g, " ").trim())
    .join("\n")

const commonName = Buffer.from("0603550403", "hex")

/** The common name of an issuer, or the last part of its name if it has no common name. */
const nameOf = (der: Buffer, issuer: Element): string => {
  let name = ""
  for (const set of elementsIn(der, issuer)) {
    for (const pair of elementsIn(der, set)) {
      const [type, value] = elementsIn(der, pair)
      if (type === undefined || value === undefined) continue
      name = der.toString("utf8", value.content, value.end)
      if (der.subarray(type.start, type.end).equals(commonName)) return name
    }
  }
  return name
}

/** Converts `YYMMDDhhmmssZ`, also with a four-digit year, to ms since 1970. Returns NaN if it is not a time. */
const timeOf = (der: Buffer, { content, end, tag }: Element): number => {
  const text = der.toString("latin1", content, end)
  // RFC 5280 section 4.1.2.5.1: a year of two digits is between 1950 and 2049.
  const whole = tag === generalizedTime ? text : `${text < "50" ? 20 : 19}${text}`
  return Date.parse(whole.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/, "$1-$2-$3T$4:$5:$6Z"))
}

/** The CA of each list, and the date of its next list in ms since 1970. */
export const listExpiries = (
  pem: string | undefined
): ReadonlyArray<{ readonly ca: string; readonly at: number }> =>
  listsIn(pem).flatMap(({ ca, validUntil: at }) => Number.isFinite(at) ? [{ ca, at }] : [])

/**
 * Reading this many entries takes some milliseconds. Then other work runs, because a list may have a million entries.
 */
const entriesAtATime = 5_000

export interface IndexedList extends RevocationList {
  /** `id` is the `certificateId` of a certificate that the list's CA has issued. */
  readonly revokes: (id: string) => boolean
}

export const indexLists = Effect.fnUntraced(function* (pem: string): Effect.fn.Return<ReadonlyArray<IndexedList>> {
  const indexed: Array<IndexedList> = []
  for (const list of listsIn(pem)) {
    const serials = new Set<string>()
    for (const serial of list.serials()) {
      if (serials.add(serial).size % entriesAtATime === 0) yield* Effect.yieldNow
    }
    indexed.push({ ...list, revokes: (id) => serials.has(id.slice(id.indexOf(" ") + 1)) })
  }
  return indexed
})
