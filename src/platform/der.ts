// Reads DER, the binary form of certificates and revocation lists, without copying it. Used by revocation.ts and
// Tls.ts.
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
