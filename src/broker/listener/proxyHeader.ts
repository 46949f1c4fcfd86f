// Reads headers of the PROXY protocol, version 1 (text) and 2 (binary), in which a proxy names its client. Pure.
// Bytes that cannot become a header are rejected at once, and no header may exceed its maximum length.
import { formatIp, ipv6FromBytesUnsafe } from "effect/net/NetAddress"
import { isIPv4, isIPv6 } from "node:net"
import type { PrefaceRead } from "../../base/platform/Tcp.ts"
import { InputError } from "../../base/std/InputError.ts"

const beginningV1 = Buffer.from("PROXY ")
const beginningV2 = Buffer.from([0x0d, 0x0a, 0x0d, 0x0a, 0x00, 0x0d, 0x0a, 0x51, 0x55, 0x49, 0x54, 0x0a])
/** Length of a whole line with its line end: the longest that the specification allows. */
const maximumV1 = 107
/** Length of the addresses and the optional fields after them. The specification allows more than any proxy sends. */
const maximumV2 = 4096

const beginsAs = (bytes: Buffer, beginning: Buffer): boolean => {
  const length = Math.min(bytes.length, beginning.length)
  return bytes.subarray(0, length).equals(beginning.subarray(0, length))
}

/** `bytes` has everything so far, and `seen` of them were there in the last call. Undefined: the header is incomplete. */
export const readProxyHeader = (bytes: Buffer, seen = 0): PrefaceRead | InputError | undefined => {
  if (bytes.length === 0) return undefined
  if (beginsAs(bytes, beginningV2)) return bytes.length < 16 ? undefined : readV2(bytes)
  if (beginsAs(bytes, beginningV1)) return readV1(bytes, seen)
  return new InputError("the connection does not begin with a PROXY header")
}

const portOf = (text: string | undefined): number | undefined =>
  text !== undefined && /^(?:0|[1-9]\d{0,4})$/.test(text) && Number(text) <= 65_535 ? Number(text) : undefined

const readV1 = (bytes: Buffer, seen: number): PrefaceRead | InputError | undefined => {
  const end = bytes.subarray(0, maximumV1).indexOf("\r\n", Math.max(0, seen - 1))
  if (end < 0) return bytes.length >= maximumV1 ? new InputError("version 1: longer than 107 bytes") : undefined
  const [protocol, source = "", target = "", sourcePort, targetPort, ...more] = bytes.toString("latin1", 6, end).split(
    " "
  )
  const length = end + 2
  if (protocol === "UNKNOWN") return { length, client: "unknown" }
  const isAddress = protocol === "TCP4" ? isIPv4 : protocol === "TCP6" ? isIPv6 : undefined
  if (isAddress === undefined) return new InputError("version 1: neither TCP4, TCP6 nor UNKNOWN")
  const port = portOf(sourcePort)
  if (
    !isAddress(source) || !isAddress(target) || port === undefined || portOf(targetPort) === undefined ||
    more.length > 0
  ) {
    return new InputError("version 1: addresses or ports are wrong")
  }
  return { length, client: { address: source, port } }
}

const readV2 = (bytes: Buffer): PrefaceRead | InputError | undefined => {
  const versionAndCommand = bytes.readUInt8(12)
  const family = bytes.readUInt8(13) >> 4
  const follows = bytes.readUInt16BE(14)
  if (versionAndCommand >> 4 !== 2) return new InputError("version 2: unknown version number")
  const command = versionAndCommand & 0x0f
  if (command > 1) return new InputError("version 2: unknown command")
  if (follows > maximumV2) return new InputError("version 2: longer than 4,096 bytes")
  const length = 16 + follows
  if (bytes.length < length) return undefined
  // LOCAL: the proxy itself is the client, for example for a health check. Family 3 is a Unix socket: the client is on
  // the proxy's machine.
  if (command === 0 || family === 3) return { length, client: undefined }
  if (family !== 1 && family !== 2) return { length, client: "unknown" }
  if (family === 1) {
    if (follows < 12) return new InputError("version 2: too short for IPv4")
    return { length, client: { address: bytes.subarray(16, 20).join("."), port: bytes.readUInt16BE(24) } }
  }
  if (follows < 36) return new InputError("version 2: too short for IPv6")
  return { length, client: { address: ipv6Of(bytes.subarray(16, 32)), port: bytes.readUInt16BE(48) } }
}

/** Writes an address as a socket does (RFC 5952). */
const ipv6Of = (bytes: Buffer): string => formatIp(ipv6FromBytesUnsafe(bytes))
