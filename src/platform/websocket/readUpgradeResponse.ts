// The client's side of the handshake that opens a WebSocket (RFC 6455 section 4.1): makes the request and checks the
// response. Pure.
import { type HttpHeaders, listOf, parseHeaders } from "../httpHead.ts"
import { acceptanceOf } from "./acceptanceOf.ts"

const subprotocol = "mqtt"

/** `host` is a name or an IP address, with its port if that is not the usual one. `key` has 16 random bytes in base 64. */
export const upgradeRequest = (host: string, path: string, key: string): Buffer =>
  Buffer.from(
    [
      `GET ${path} HTTP/1.1`,
      `Host: ${host}`,
      "Upgrade: websocket",
      "Connection: Upgrade",
      `Sec-WebSocket-Key: ${key}`,
      "Sec-WebSocket-Version: 13",
      // [MQTT-6.0.0-3] [MQTT5-6.0.0-3]
      `Sec-WebSocket-Protocol: ${subprotocol}`,
      "\r\n"
    ].join("\r\n"),
    "latin1"
  )

export interface UpgradeError {
  /** The status of HTTP, such as "404", or `invalidResponse`. */
  readonly code: string
  readonly reason: string
}

const invalidResponse = "ERR_WEBSOCKET"
export const notHttp: UpgradeError = { code: invalidResponse, reason: "the remote broker does not respond with HTTP" }

const shownBytes = 80

/** `head` is a response up to its empty line. Returns undefined if the WebSocket is open. */
export const readUpgradeResponse = (head: Buffer, key: string): UpgradeError | undefined => {
  const end = head.indexOf("\r\n")
  const [, status, text = ""] = /^HTTP\/1\.1 (\d{3})(?: (.*))?$/.exec(head.toString("latin1", 0, end)) ?? []
  const headers = parseHeaders(head, end + 2)
  if (status === undefined || headers === undefined) return notHttp
  if (status !== "101") {
    const location = headers.get("location")?.[0]
    const elsewhere = location === undefined ? "" : `, which names ${location.slice(0, shownBytes)} instead`
    return {
      code: status,
      reason: `the remote broker responds with ${`${status} ${text}`.slice(0, shownBytes).trim()}${elsewhere}`
    }
  }
  const reason = wrongHeader(headers, key)
  return reason === undefined
    ? undefined
    : { code: invalidResponse, reason: `the response of the remote broker opens no WebSocket: ${reason}` }
}

const wrongHeader = (headers: HttpHeaders, key: string): string | undefined => {
  const header = (name: string): string | undefined => headers.get(name)?.join(", ")
  const has = (name: string, token: string) => listOf(header(name)).some((one) => one.toLowerCase() === token)
  if (!has("upgrade", "websocket") || !has("connection", "upgrade")) return "it lacks the header Upgrade or Connection"
  if (header("sec-websocket-accept") !== acceptanceOf(key)) return "Sec-WebSocket-Accept is wrong"
  if (header("sec-websocket-extensions") !== undefined) return "it has an extension that was not offered"
  // Some servers accept the subprotocol but do not name it in their response.
  const chosen = header("sec-websocket-protocol")
  return chosen === undefined || chosen === subprotocol
    ? undefined
    : `its subprotocol is ${chosen.slice(0, shownBytes)}`
}
