// Writes the few kinds of DER elements that a certificate needs (ITU-T X.690). Pure. platform/der.ts reads them.

const bigEndian = (value: number, base: number): Array<number> =>
  value < base ? [value] : [...bigEndian(Math.floor(value / base), base), value % base]

export const element = (tag: number, ...parts: ReadonlyArray<Uint8Array>): Buffer => {
  const content = Buffer.concat(parts)
  const digits = bigEndian(content.length, 256)
  const length = content.length < 0x80 ? digits : [0x80 + digits.length, ...digits]
  return Buffer.concat([Uint8Array.of(tag, ...length), content])
}

export const sequence = (...parts: ReadonlyArray<Uint8Array>): Buffer => element(0x30, ...parts)

export const setOf = (part: Uint8Array): Buffer => element(0x31, part)

export const nullValue = element(0x05)

export const booleanTrue = element(0x01, Uint8Array.of(0xff))

/** `bytes` is the shortest form of a positive number, so its first byte is below 0x80. */
export const integer = (bytes: Uint8Array): Buffer => element(0x02, bytes)

export const bitString = (bytes: Uint8Array, unusedBits = 0): Buffer => element(0x03, Uint8Array.of(unusedBits), bytes)

export const octetString = (bytes: Uint8Array): Buffer => element(0x04, bytes)

export const utf8String = (text: string): Buffer => element(0x0c, Buffer.from(text))

/** `dotted` is a text such as "2.5.4.3". */
export const objectIdentifier = (dotted: string): Buffer => {
  const [first = 0, second = 0, ...rest] = dotted.split(".").map(Number)
  const bytes = [first * 40 + second, ...rest].flatMap((arc) =>
    bigEndian(arc, 128).map((digit, index, all) => index < all.length - 1 ? 0x80 + digit : digit)
  )
  return element(0x06, Uint8Array.from(bytes))
}

/** Years before 2050 have two digits (RFC 5280, section 4.1.2.5). */
export const time = (millis: number): Buffer => {
  const text = new Date(millis).toISOString().replace(/[-:T]|\.\d+/g, "")
  return text < "2050" ? element(0x17, Buffer.from(text.slice(2))) : element(0x18, Buffer.from(text))
}
