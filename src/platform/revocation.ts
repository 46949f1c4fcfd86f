// Finds revoked client certificates in the lists (CRLs, RFC 5280 section 5) of a PEM file. The runtime checks
// certificates only during a handshake; this file finds clients that are already connected.
// Issuer and serial number together identify a certificate, both as the bytes in the certificate.
import { Effect } from "effect"
import { createHash } from "node:crypto"
import { type Element, elementAt, elementsIn, signedFields } from "./der.ts"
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

interface RevocationList {
  readonly der: Buffer
  readonly issuer: Element
  readonly entries: Element | undefined
  /** The date of the next list. Undefined if the list does not say it. */
  readonly nextUpdate: Element | undefined
}

const isTime = ({ tag }: Element): boolean => tag === utcTime || tag === generalizedTime

const listsIn = (pem: string | undefined): ReadonlyArray<RevocationList> =>
  pemBlocks(pem ?? "", "X509 CRL").flatMap((block) => {
    const der = derOf(block)
    const fields = signedFields(der)
    // Lists of version 1 have no version field.
    const [, issuer, ...rest] = fields[0]?.tag === integer ? fields.slice(1) : fields
    if (issuer === undefined) return []
    return [{ der, issuer, entries: rest.find(({ tag }) => tag === sequence), nextUpdate: rest.filter(isTime)[1] }]
  })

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
  listsIn(pem).flatMap(({ der, issuer, nextUpdate }) => {
    const at = nextUpdate === undefined ? NaN : timeOf(der, nextUpdate)
    return Number.isNaN(at) ? [] : [{ ca: nameOf(der, issuer), at }]
  })

/**
 * Reading this many entries takes some milliseconds. Then other work runs, because a list may have a million entries.
 */
const entriesAtATime = 5_000

/** The ids of all certificates in the lists of `pem`. */
export const revokedIn = Effect.fnUntraced(function* (pem: string | undefined) {
  const revoked = new Set<string>()
  for (const { der, entries, issuer } of listsIn(pem)) {
    if (entries === undefined) continue
    const issuerPart = issuerId(der, issuer)
    for (const entry of elementsIn(der, entries)) {
      const serial = elementAt(der, entry.content, entry.end)
      if (serial?.tag === integer) revoked.add(`${issuerPart} ${serialId(der, serial)}`)
      if (revoked.size % entriesAtATime === 0) yield* Effect.yieldNow
    }
  }
  return revoked as ReadonlySet<string>
})
