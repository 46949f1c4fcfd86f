// Checks and responds to the HTTP request that opens a WebSocket (RFC 6455 section 4). Pure: it turns the head of a
// request into the bytes of a response. A rejected client gets a text that explains the port, and the operator gets one
// line in the log.
// A response contains nothing that the client sent, except the subprotocol, which must be a known one.
import { isLoopback } from "../../../base/platform/addresses.ts"
import { acceptanceOf, hasToken, listOf } from "../../../base/platform/httpHead.ts"
import { unknownAddress } from "../../../base/platform/Tcp.ts"
import { comesFromElsewhere, forwardedFor } from "../../http/forwardedClient.ts"
import { type HttpRequest, parseRequest } from "../../http/parseRequest.ts"

export interface UpgradeRules {
  /** The paths of the listener, without a query, such as "/mqtt". */
  readonly paths: ReadonlyArray<string>
  /** True if clients must offer a subprotocol, as MQTT requires. */
  readonly requireSubprotocol: boolean
  /**
   * The origins of web pages that may connect, such as "https://example.com". Empty = all, with the exceptions below.
   */
  readonly allowedOrigins: ReadonlyArray<string>
  /** True if X-Forwarded-For has the client's address. */
  readonly trustForwardedFor: boolean
  /**
   * True if clients on this machine have more rights than others. Any web page can make a browser connect. So in this
   * case, pages of other sites must be in `allowedOrigins`.
   */
  readonly favoursLoopback: boolean
}

export interface UpgradeClient {
  readonly remoteAddress: string
  readonly hasCertificate: boolean
}

export type UpgradeResult =
  | {
    readonly _tag: "Accepted"
    readonly response: Buffer
    /** The client's address if it is not the address of the socket. */
    readonly address: string | undefined
  }
  | Refused

export interface Refused {
  readonly _tag: "Refused"
  readonly response: Buffer
  readonly status: number
  /** For the log. */
  readonly reason: string
  readonly isHttpCheck?: boolean
}

/** Section 6 of MQTT requires "mqtt". Older clients of 3.1 and 3.1.1 use the other two. */
export const subprotocols: ReadonlyArray<string> = ["mqtt", "mqttv3.1.1", "mqttv3.1"]

const statusTexts: ReadonlyMap<number, string> = new Map([
  [400, "Bad Request"],
  [403, "Forbidden"],
  [404, "Not Found"],
  [405, "Method Not Allowed"],
  [408, "Request Timeout"],
  [426, "Upgrade Required"],
  [431, "Request Header Fields Too Large"]
])

const refused = (
  status: number,
  reason: string,
  text: string,
  headers: ReadonlyArray<string> = ["Connection: close"]
): Refused => ({
  _tag: "Refused",
  status,
  reason,
  response: Buffer.from([
    `HTTP/1.1 ${status} ${statusTexts.get(status) ?? ""}`,
    ...headers,
    "Content-Type: text/plain; charset=utf-8",
    `Content-Length: ${Buffer.byteLength(text) + 1}`,
    "",
    `${text}\n`
  ].join("\r\n"))
})

/** Sent if the request is incomplete after the time limit, or when the broker stops. */
export const unfinished: Refused = refused(408, "incomplete request", "The WebSocket request did not arrive in time.")

export const headTooLarge = (maximum: number): Refused =>
  refused(431, `a request of more than ${maximum} bytes`, `The head of a request may have at most ${maximum} bytes.`)

const whatThisIs = (paths: ReadonlyArray<string>): string =>
  `This port speaks MQTT over WebSocket at ${paths.join(" and ")}: connect with an MQTT client to ws://…${paths[0]} ` +
  `(wss:// where it has TLS), subprotocol "mqtt".`

const spokenInstead: ReadonlyMap<number, string> = new Map([
  [0x10, "MQTT without WebSocket: the client needs a listener of type tcp or tls"],
  [0x16, "TLS, which this listener does not support"]
])

/** Rejects a connection whose first byte cannot begin an HTTP request. Returns undefined if it can. */
export const notHttp = (firstByte: number, paths: ReadonlyArray<string>): Refused | undefined =>
  firstByte >= 0x41 && firstByte <= 0x5a
    ? undefined
    : refused(400, spokenInstead.get(firstByte) ?? "not an HTTP request", whatThisIs(paths))

/** `head` is a request up to its empty line. */
export const checkUpgrade = (head: Buffer, rules: UpgradeRules, client: UpgradeClient): UpgradeResult => {
  const request = parseRequest(head)
  if (request?.version !== "1.1") return refused(400, "not an HTTP/1.1 request", whatThisIs(rules.paths))
  const key = request.header("sec-websocket-key") ?? ""
  const against = notWebSocket(request, key, rules)
  if (against !== undefined) return against
  const address = addressBehindProxy(request, rules, client)
  if (address === null) {
    return refused(
      400,
      "trust_forwarded_for is set, and X-Forwarded-For names no address",
      "The proxy in front of this port must send the client's address in X-Forwarded-For."
    )
  }
  const foreign = foreignPage(request, rules, client, address ?? client.remoteAddress)
  if (foreign !== undefined) return foreign
  const offered = listOf(request.header("sec-websocket-protocol"))
  // [MQTT-6.0.0-3] [MQTT5-6.0.0-3] Clients offer subprotocols.
  // [MQTT-6.0.0-4] [MQTT5-6.0.0-4] The broker chooses the first one that it knows.
  const chosen = offered.find((one) => subprotocols.includes(one))
  if (chosen === undefined && (offered.length > 0 || rules.requireSubprotocol)) {
    return refused(
      400,
      offered.length > 0 ? `subprotocol ${offered[0]?.slice(0, 64)}` : "no subprotocol",
      'The client must offer the subprotocol "mqtt" (Sec-WebSocket-Protocol: mqtt).'
    )
  }
  return { _tag: "Accepted", response: accepted(key, chosen), address }
}

const notWebSocket = (request: HttpRequest, key: string, { paths }: UpgradeRules): Refused | undefined => {
  const { method, target } = request
  if (!hasToken(request.header("upgrade"), "websocket") || !hasToken(request.header("connection"), "upgrade")) {
    return refused(426, "plain HTTP", whatThisIs(paths), ["Connection: Upgrade, close", "Upgrade: websocket"])
  }
  if (method !== "GET") {
    return refused(405, "not a GET request", whatThisIs(paths), ["Connection: close", "Allow: GET"])
  }
  const path = target.split("?", 1)[0] ?? ""
  if (!paths.includes(path)) return refused(404, `path ${path.slice(0, 64)}`, whatThisIs(paths))
  if (request.header("sec-websocket-version") !== "13") {
    return refused(426, "unsupported WebSocket version", "This port speaks version 13 of WebSocket (RFC 6455).", [
      "Connection: Upgrade, close",
      "Upgrade: websocket",
      "Sec-WebSocket-Version: 13"
    ])
  }
  return /^[+/0-9A-Za-z]{22}==$/.test(key)
    ? undefined
    : refused(400, "invalid Sec-WebSocket-Key", "Sec-WebSocket-Key must be 16 bytes in base 64.")
}

const accepted = (key: string, subprotocol: string | undefined): Buffer => {
  const choice = subprotocol === undefined ? "" : `Sec-WebSocket-Protocol: ${subprotocol}\r\n`
  return Buffer.from(
    "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
      `Sec-WebSocket-Accept: ${acceptanceOf(key)}\r\n${choice}\r\n`,
    "latin1"
  )
}

/**
 * Returns the client's address if it differs from the address of the socket. Returns null if the proxy should have sent
 * one and did not. A remote client must never count as local, even if its proxy runs on this machine.
 */
const addressBehindProxy = (
  request: HttpRequest,
  { trustForwardedFor }: UpgradeRules,
  { remoteAddress }: UpgradeClient
): string | undefined | null => {
  if (!trustForwardedFor) return isLoopback(remoteAddress) && comesFromElsewhere(request) ? unknownAddress : undefined
  const client = forwardedFor(request)
  if (client === undefined) return null
  // If a remote proxy names a loopback address, that is an address of the proxy's machine.
  return isLoopback(client) ? undefined : client
}

/**
 * Rejects web pages of other sites. Browsers send the origin of the page that connects; other clients send none and
 * always pass.
 */
const foreignPage = (
  request: HttpRequest,
  { allowedOrigins, favoursLoopback }: UpgradeRules,
  { hasCertificate }: UpgradeClient,
  address: string
): Refused | undefined => {
  const origin = request.header("origin")
  if (origin === undefined) return undefined
  const shown = origin.slice(0, 64)
  if (allowedOrigins.length > 0) {
    const isAllowed = allowedOrigins.some((one) => one.toLowerCase() === origin.toLowerCase())
    return isAllowed ? undefined : refused(403, `origin ${shown}`, "Pages of this origin may not connect here.")
  }
  if (hasCertificate && !isOwnOrigin(origin, request.header("host"))) {
    return refused(
      403,
      `origin ${shown}: it is not in ws_allowed_origins, and the browser's certificate would allow its pages to connect`,
      "Pages of this origin may not connect with a client certificate."
    )
  }
  if (favoursLoopback && isLoopback(address) && !ofThisMachine.test(origin)) {
    return refused(
      403,
      `origin ${shown}: it is not in ws_allowed_origins, and access.anonymous = "loopback" would allow its pages to connect`,
      "Pages of this origin may not connect from the broker's own machine."
    )
  }
  return undefined
}

/** The origin `null` does not match. It belongs to pages without a site, such as a file or a sandboxed frame. */
export const ofThisMachine = /^https?:\/\/(?:localhost|[\w.-]+\.localhost|127\.\d+\.\d+\.\d+|\[::1\])(?::\d+)?$/i

/** True if scheme, host and port are those of the request, which came over TLS. Browsers omit port 443. */
const isOwnOrigin = (origin: string, host: string | undefined): boolean => {
  const withoutPort = (text: string): string => text.toLowerCase().replace(/:443$/, "")
  return host !== undefined && withoutPort(origin) === `https://${withoutPort(host)}`
}
