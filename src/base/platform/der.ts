// Reads DER, the binary form of certificates and revocation lists, without copying it (ADR 0011).
// No element ends after the bytes that contain it.

export interface Element {
  readonly tag: number
  readonly start: number
  readonly content: number
  readonly end: number
}

/** The DER element at `start`, or undefined if no complete element ends within `end`. */
export const elementAt = (bytes: Uint8Array, start: number, end: number): Element | undefined => {
  const tag = bytes[start]
  const first = bytes[start + 1]
  if (tag === undefined || first === undefined) return undefined
  const extra = first < 0x80 ? 0 : first & 0x7f
  if (extra > 4) return undefined
  let length = extra === 0 ? first : 0
  for (let i = 0; i < extra; i++) length = length * 256 + (bytes[start + 2 + i] ?? 0)
  const content = start + 2 + extra
  return content + length > end ? undefined : { tag, start, content, end: content + length }
}

export function* elementsIn(bytes: Uint8Array, { content, end }: Pick<Element, "content" | "end">): Iterable<Element> {
  for (let at = content; at < end;) {
    const element = elementAt(bytes, at, end)
    if (element === undefined) return
    yield element
    at = element.end
  }
}

const explicitVersion = 0xa0

/** The signed fields of a certificate or revocation list, without the leading version. */
export const signedFields = (der: Uint8Array): ReadonlyArray<Element> => {
  const whole = elementAt(der, 0, der.length)
  const signed = whole === undefined ? undefined : elementAt(der, whole.content, whole.end)
  return signed === undefined ? [] : [...elementsIn(der, signed)].filter(({ tag }) => tag !== explicitVersion)
}

/** The elements within another. A missing element has none. */
export const partsOf = (der: Uint8Array, element: Element | undefined): ReadonlyArray<Element> =>
  element === undefined ? [] : [...elementsIn(der, element)]

/** The object identifiers below 2.5.29, by their last number (RFC 5280 sections 4.2.1 and 5.2). */
const extensionNumbers = {
  keyUsage: 15,
  subjectAltName: 17,
  basicConstraints: 19,
  deltaCrlIndicator: 27,
  issuingDistributionPoint: 28,
  certificatePolicies: 32,
  authorityKeyIdentifier: 35,
  extendedKeyUsage: 37
}

const [certificateExtensions, listExtensions] = [0xa3, 0xa0]

/** The value of an extension of a certificate or revocation list. */
export const extensionOf = (der: Uint8Array, name: keyof typeof extensionNumbers): Element | undefined => {
  const last = partsOf(der, partsOf(der, elementAt(der, 0, der.length))[0]).at(-1)
  if (last?.tag !== certificateExtensions && last?.tag !== listExtensions) return undefined
  const wanted = Buffer.of(0x55, 0x1d, extensionNumbers[name])
  const extension = partsOf(der, partsOf(der, last)[0]).map((one) => partsOf(der, one))
    .find(([id]) => id !== undefined && wanted.equals(der.subarray(id.content, id.end)))
  return partsOf(der, extension?.at(-1))[0]
}
