/**
 * Checks in one pass that bytes are well-formed UTF-8, and finds the characters that MQTT restricts.
 * Every received string passes this check before it becomes a JavaScript string.
 */

/** The bytes are not well-formed UTF-8: an overlong or truncated form, a surrogate, or a code point above U+10FFFF. */
export const illFormed = -1
/** The text has U+0000. */
export const sawNull = 1
/** The text has a byte above 0x7F. */
export const sawNonAscii = 2
/** The text has '+' or '#'. */
export const sawWildcard = 4

/** Returns `illFormed` or the sum of the flags above. U+FEFF is an ordinary character [MQTT-1.5.3-3] [MQTT-1.5.4-3]. */
export const scanUtf8 = (buffer: Uint8Array, start: number, end: number): number => {
  let seen = 0
  let i = start
  while (i < end) {
    const lead = buffer[i] as number
    if (lead < 0x80) {
      if (lead === 0) seen |= sawNull
      else if (lead === 0x23 || lead === 0x2b) seen |= sawWildcard
      i++
      continue
    }
    seen |= sawNonAscii
    if (lead < 0xc2 || lead > 0xf4) return illFormed
    const following = lead < 0xe0 ? 1 : lead < 0xf0 ? 2 : 3
    if (i + following >= end) return illFormed
    const second = buffer[i + 1] as number
    // The second byte shows overlong forms, surrogates (U+D800..U+DFFF) and code points that are too large.
    const lowest = lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80
    const highest = lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf
    if (second < lowest || second > highest) return illFormed
    for (let k = 2; k <= following; k++) {
      if (((buffer[i + k] as number) & 0xc0) !== 0x80) return illFormed
    }
    i += following + 1
  }
  return seen
}

/** For payloads with Payload Format Indicator 1, which may have U+0000. */
export const isValidUtf8 = (buffer: Uint8Array, start: number, end: number): boolean =>
  scanUtf8(buffer, start, end) !== illFormed
