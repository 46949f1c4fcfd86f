// An IP address, or a range of them in CIDR notation. `effect/net` takes ten times as long for a comparison, and
// refuses forms that users have written, such as `fe80::1%eth0`. An IPv4 address equals its IPv6-mapped form
// (`::ffff:10.0.0.1`). A socket for both families reports that form.
import { isIPv6 } from "node:net"

export class AddressRange {
  /** 4 or 16 bytes. The bytes after the prefix stay as they were written. */
  readonly bytes: ReadonlyArray<number>
  /** The length of the prefix. */
  readonly bits: number

  private constructor(bytes: ReadonlyArray<number>, bits: number) {
    this.bytes = bytes
    this.bits = bits
  }

  /**
   * Parses "127.0.0.1", "10.0.0.0/8" or "fd00::/8". Bits behind the prefix are ignored. Returns undefined for anything
   * else.
   */
  static parse(text: string): AddressRange | undefined {
    const slash = text.indexOf("/")
    const address = slash === -1 ? text : text.slice(0, slash)
    const raw = rawBytes(address)
    if (raw === undefined) return undefined
    const length = slash === -1 ? raw.length * 8 : prefixLength(text.slice(slash + 1))
    if (length === undefined || length > raw.length * 8) return undefined
    return isMapped(raw) && length >= 96 ? new AddressRange(raw.slice(12), length - 96) : new AddressRange(raw, length)
  }

  contains(address: string): boolean {
    const bytes = addressBytes(address)
    if (bytes === undefined) return false
    if (bytes.length !== this.bytes.length) return false
    for (let bit = 0, i = 0; bit < this.bits; bit += 8, i++) {
      const mask = this.bits - bit >= 8 ? 0xff : 0xff << (8 - (this.bits - bit)) & 0xff
      if (((bytes[i] ?? 0) & mask) !== ((this.bytes[i] ?? 0) & mask)) return false
    }
    return true
  }
}

/** Returns 4 or 16 bytes, 4 for IPv4 that is mapped into IPv6. Returns undefined if the text is not an IP address. */
export const addressBytes = (address: string): ReadonlyArray<number> | undefined => {
  if (address === lastAddress) return lastBytes
  const raw = rawBytes(address)
  lastAddress = address
  return lastBytes = raw !== undefined && isMapped(raw) ? raw.slice(12) : raw
}

/** The last address is remembered, because thousands of ranges are compared with the address of one client. */
let lastAddress = ""
let lastBytes: ReadonlyArray<number> | undefined

const prefixLength = (text: string): number | undefined => /^\d{1,3}$/.test(text) ? Number(text) : undefined

const isMapped = (bytes: ReadonlyArray<number>): boolean =>
  bytes.length === 16 && bytes[10] === 0xff && bytes[11] === 0xff && bytes.slice(0, 10).every((byte) => byte === 0)

/** Returns 4 or 16 bytes, or undefined if the text is not an IP address. */
const rawBytes = (text: string): ReadonlyArray<number> | undefined => {
  if (!text.includes(":")) return dottedBytes(text)
  const address = text.split("%")[0] ?? "" // without the interface of a link-local address
  if (!isIPv6(address)) return undefined
  const dotted = /^(.*:)(\d+)\.(\d+)\.(\d+)\.(\d+)$/.exec(address)
  const plain = dotted === null
    ? address
    : `${dotted[1]}${hexPair(dotted[2], dotted[3])}:${hexPair(dotted[4], dotted[5])}`
  const [head = "", tail] = plain.split("::")
  const front = groups(head)
  const back = tail === undefined ? [] : groups(tail)
  const middle = tail === undefined ? [] : new Array<number>(8 - front.length - back.length).fill(0)
  return [...front, ...middle, ...back].flatMap((group) => [group >> 8, group & 0xff])
}

/** Each new client passes here, so this makes no texts. A number with a leading 0 is refused, as in `node:net`. */
const dottedBytes = (text: string): ReadonlyArray<number> | undefined => {
  const bytes = [-1, -1, -1, -1]
  let part = 0
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - 0x30
    const before = bytes[part] ?? 0
    if (text[at] === "." && before >= 0 && part < 3) part++
    else if (digit < 0 || digit > 9 || before === 0 || before * 10 + digit > 255) return undefined
    else bytes[part] = Math.max(0, before) * 10 + digit
  }
  return bytes[3] === -1 ? undefined : bytes
}

const hexPair = (high: string | undefined, low: string | undefined): string =>
  (Number(high) << 8 | Number(low)).toString(16)
const groups = (text: string): ReadonlyArray<number> =>
  text === "" ? [] : text.split(":").map((group) => Number.parseInt(group, 16))
