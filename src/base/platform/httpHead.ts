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
const lineBreak = /[\r\n]/
const colon = 0x3a
const isBlank = (byte: number | undefined): boolean => byte === 0x20 || byte === 0x09

/** The headers from `start` to the empty line at the end of `head`. Returns undefined if they are invalid. */
export const parseHeaders = (head: Buffer, start: number): HttpHeaders | undefined => {
  const headers = new Map<string, Array<string>>()
  const last = head.length - 2
  for (let at = start, end = 0; at < last; at = end + 2) {
    end = head.indexOf("\r\n", at)
    const nameEnd = head.indexOf(colon, at)
    if (nameEnd < 0 || nameEnd > end) return undefined
    const name = head.toString("latin1", at, nameEnd)
    let from = nameEnd + 1
    let to = end
    while (from < to && isBlank(head[from])) from++
    while (to > from && isBlank(head[to - 1])) to--
    const value = head.toString("latin1", from, to)
    if (!headerName.test(name) || lineBreak.test(value)) return undefined
    const before = headers.get(name.toLowerCase())
    if (before === undefined) headers.set(name.toLowerCase(), [value])
    else before.push(value)
  }
  return headers
}

export const listOf = (value: string | undefined): ReadonlyArray<string> =>
  (value ?? "").split(",").map((one) => one.trim()).filter((one) => one !== "")

/** The value of Sec-WebSocket-Accept for a Sec-WebSocket-Key (RFC 6455 section 4.2.2). */
export const acceptanceOf = (key: string): string =>
  createHash("sha1").update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`, "latin1").digest("base64")

/** `token` must be in lower case. */
export const hasToken = (value: string | undefined, token: string): boolean =>
  listOf(value).some((one) => one.toLowerCase() === token)
