// Reads the head of HTTP requests and responses: the HTTP server and both sides of WebSocket use it. Pure.
// The cost depends only on the number of bytes. So no expression may read the same bytes repeatedly, and blanks around
// a value are skipped by hand.
import { createHash } from "node:crypto"

/** The values of each header, by its name in lower case. */
export type HttpHeaders = ReadonlyMap<string, ReadonlyArray<string>>

/**
 * Returns the end of the head, with its empty line, or 0 if it is incomplete. The first `from` bytes were searched
 * before.
 */
export const endOfHead = (bytes: Buffer, from: number): number => {
  const found = bytes.indexOf("\r\n\r\n", Math.max(0, from - 3), "latin1")
  return found < 0 ? 0 : found + 4
}

/**
 * True if the first bytes of a connection look like the HTTP health check of a load balancer. A WebSocket client is none,
 * even if a proxy has removed its Upgrade header.
 */
export const isHttpCheck = (bytes: Buffer): boolean =>
  (bytes[0] ?? 0) >= 0x41 && /^(?:GET|HEAD|OPTIONS) /.test(bytes.toString("latin1", 0, 8)) &&
  !/^sec-websocket-/im.test(bytes.toString("latin1", 0, longestCheck))

const longestCheck = 8_192

const headerName = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/
const isBlank = (code: number): boolean => code === 0x20 || code === 0x09

/** The headers from `start` to the empty line at the end of `head`. Returns undefined if they are invalid. */
export const parseHeaders = (head: Buffer, start: number): HttpHeaders | undefined => {
  const headers = new Map<string, Array<string>>()
  const text = head.toString("latin1", start, head.length - 2)
  for (let at = 0, end = 0; at < text.length; at = end + 2) {
    end = text.indexOf("\r", at)
    const nameEnd = text.indexOf(":", at)
    if (nameEnd < 0 || nameEnd > end || text.indexOf("\n", at) !== end + 1) return undefined
    const written = text.slice(at, nameEnd)
    if (!headerName.test(written)) return undefined
    let from = nameEnd + 1
    let to = end
    while (from < to && isBlank(text.charCodeAt(from))) from++
    while (to > from && isBlank(text.charCodeAt(to - 1))) to--
    const [name, value] = [written.toLowerCase(), text.slice(from, to)]
    if (headers.get(name)?.push(value) === undefined) headers.set(name, [value])
  }
  return headers
}

export const listOf = (value: string | undefined): ReadonlyArray<string> =>
  value === undefined ? [] : value.split(",").map((one) => one.trim()).filter((one) => one !== "")

/** The value of Sec-WebSocket-Accept for a Sec-WebSocket-Key (RFC 6455 section 4.2.2). */
export const acceptanceOf = (key: string): string =>
  createHash("sha1").update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`, "latin1").digest("base64")

/** `token` must be in lower case. */
export const hasToken = (value: string | undefined, token: string): boolean =>
  listOf(value).some((one) => one.toLowerCase() === token)
