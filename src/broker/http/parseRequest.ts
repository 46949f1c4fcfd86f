// Parses the head of an HTTP request, for HttpConnection.ts and for the WebSocket listeners. Pure.
// The cost depends only on the number of bytes.
import { type HttpHeaders, parseHeaders } from "../../base/platform/httpHead.ts"

export interface HttpRequest {
  readonly method: string
  readonly target: string
  readonly version: "1.0" | "1.1"
  readonly headers: HttpHeaders
  /** `name` must be in lower case. If a header appears several times, its values are joined by commas. */
  readonly header: (name: string) => string | undefined
}

/** `head` is a request up to its empty line. Returns undefined if it is not a valid HTTP/1 request. */
export const parseRequest = (head: Buffer): HttpRequest | undefined => {
  const end = head.indexOf("\r\n")
  const [method = "", target = "", version, ...more] = head.toString("latin1", 0, end).split(" ")
  if (!/^[A-Z]+$/.test(method) || target === "" || /\s/.test(target)) return undefined
  if ((version !== "HTTP/1.1" && version !== "HTTP/1.0") || more.length > 0) return undefined
  const headers = parseHeaders(head, end + 2)
  if (headers === undefined) return undefined
  return {
    method,
    target,
    version: version === "HTTP/1.1" ? "1.1" : "1.0",
    headers,
    header: (name) => headers.get(name)?.join(", ")
  }
}
