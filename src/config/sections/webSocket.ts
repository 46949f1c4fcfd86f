// The settings of a listener that apply only to `ws` and `wss`. They are in `[listeners.<name>]` (listener.ts).
import { duration, plain, size, textList, trueOrFalse } from "../settingCodecs.ts"
import { setting } from "../table.ts"

const isPath = (value: unknown): value is string =>
  typeof value === "string" && /^\/[!$&'()*+,\-./0-9:;=@A-Z_a-z~%]{0,255}$/.test(value)
const arePaths = (value: unknown): value is ReadonlyArray<string> =>
  Array.isArray(value) && value.length > 0 && value.every(isPath)

/** One path, or a list. In a text, as in the environment, a comma before a slash separates two paths. */
const paths = plain<string | ReadonlyArray<string>>(
  `a path that begins with /, as in "/mqtt", or a list of them`,
  { kind: "list" },
  (input) => {
    const given = typeof input === "string" ? input.split(/,\s*(?=\/)/) : input
    if (!arePaths(given)) return undefined
    return given.length === 1 ? given[0] : given
  }
)

const wsAllowedOrigins = textList(
  `origins like "https://example.com", or "null"`,
  (value) => value === "null" || /^[a-z][a-z0-9+.-]*:\/\/[^/\s]+$/i.test(value)
)

export const webSocketFields = {
  path: setting("path", paths, ["/mqtt", "/"])`
    The path of the URL, as in ws://host:8083/mqtt, or a list of paths. MQTT.js asks for "/" if its URL has no path. A
    request for another path gets HTTP 404, and a request without WebSocket gets 426. Both responses explain what this
    port is.`,
  wsRequireSubprotocol: setting("ws_require_subprotocol", trueOrFalse, true)`
    true: clients must offer the subprotocol "mqtt" ("mqttv3.1.1" and "mqttv3.1" also count), as MQTT requires. Others
    get HTTP 400. false: a client may offer none, but one that offers only unknown ones still gets HTTP 400.`,
  wsAllowedOrigins: setting("ws_allowed_origins", wsAllowedOrigins, [])`
    Only web pages of these origins may connect, such as ["https://example.com"]. Others get HTTP 403. "null" is the
    origin of local files. Empty = all pages may connect, with two exceptions, because any web page can make a browser
    connect. First, with a client certificate, only pages of the same origin may connect (https, same host and port).
    Second, on the broker's own machine only pages of http://localhost and similar origins may connect, as long as
    access.anonymous = "loopback" admits local clients without a user name. Clients other than browsers send no origin
    and are not affected.`,
  wsMaxFrameSize: setting("ws_max_frame_size", size("1KiB", "1GiB"), "16MiB")`
    Size of one WebSocket message, in one frame or in fragments, {range}. A larger one closes the connection with code
    1009. Its content is MQTT packets, for which connection.max_packet_size applies. A high value needs no memory,
    because the broker does not collect frames.`,
  wsMaxHeaderSize: setting("ws_max_header_size", size("512B", "64KiB"), "8KiB")`
    Size of the HTTP request that opens a WebSocket, cookies included, {range}. A larger one gets HTTP 431. The request
    must be complete within connect_timeout.`,
  wsPingIntervalMillis: setting("ws_ping_interval", duration("1s", "1h", "0s"), "30s")`
    The broker sends a WebSocket ping after this time without sending anything, {range}; "0s" = never. Proxies close
    silent connections, nginx after 60 s.`,
  trustForwardedFor: setting("trust_forwarded_for", trueOrFalse, false)`
    true: a proxy in front of this listener writes the client's address at the end of X-Forwarded-For. The broker uses
    it for access.anonymous, access rules and the log; allow and deny still apply to the proxy. A request without such
    an address gets HTTP 400. false: the client counts as having the proxy's address. If the proxy runs on this machine
    and names a remote client (X-Forwarded-For, X-Real-IP or Forwarded), the client's address is 0.0.0.0, so it does not
    count as local.`
}
