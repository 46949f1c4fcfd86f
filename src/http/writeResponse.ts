// Writes the head of an HTTP response, and whole responses to requests that cannot be read. Pure.
// Invariant: a response contains nothing that the client sent.
import { STATUS_CODES } from "node:http"
import type { HttpError } from "./HttpError.ts"

/** How the client finds the end of the body: after this number of bytes, by chunks, or when the connection closes. */
export type BodyLength = number | "chunked" | "until closed" | "none"

/** These headers belong to the connection, not to the handler. */
const ownHeaders: ReadonlySet<string> = new Set(["connection", "content-length", "date", "transfer-encoding"])

const lineOf = (status: number): string => `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n`

export const responseHead = (response: Response, length: BodyLength, isKept: boolean): Buffer => {
  let head = lineOf(response.status)
  for (const [name, value] of response.headers) {
    if (!ownHeaders.has(name)) head += `${name}: ${value}\r\n`
  }
  head += `date: ${new Date().toUTCString()}\r\n`
  if (typeof length === "number") head += `content-length: ${length}\r\n`
  if (length === "chunked") head += "transfer-encoding: chunked\r\n"
  head += `connection: ${isKept && length !== "until closed" ? "keep-alive" : "close"}\r\n\r\n`
  return Buffer.from(head, "latin1")
}

export const errorResponse = ({ limit, reason, status }: HttpError): Buffer => {
  const message = limit === undefined ? reason : `${reason} (${limit})`
  const body = `${JSON.stringify({ _tag: "HttpFault", message })}\n`
  return Buffer.from(
    `${lineOf(status)}content-type: application/json\r\ncontent-length: ${Buffer.byteLength(body)}\r\n` +
      `${status === 503 ? "retry-after: 1\r\n" : ""}connection: close\r\n\r\n${body}`
  )
}
