// The settings of a listener that apply only to `ws` and `wss`. They are in `[listeners.<name>]` (listener.ts).
import type { Fields } from "../table.ts"
import { codec, duration, size, textList, truth } from "../settingCodecs.ts"

export interface WebSocketSettings {
  /** One or several paths for MQTT. A request for another path gets 404. */
  readonly path: string | ReadonlyArray<string>
  /**
   * If true, a client that offers no subprotocol gets 400, as MQTT requires. A client that offers only unknown ones
   * always gets 400.
   */
  readonly wsRequireSubprotocol: boolean
  /**
   * Origins of web pages that may connect, as scheme://host[:port] or null. Others get 403. Empty = all, with two
   * exceptions. With a client certificate only the request's own origin may connect. If access.anonymous = "loopback",
   * a browser on this machine may only connect from pages of this machine.
   */
  readonly wsAllowedOrigins: ReadonlyArray<string>
  /** Size of a message, in one frame or in fragments, 1 KiB to 1 GiB. A larger one closes the connection with 1009. */
  readonly wsMaxFrameSize: number
  /** Size of the request that opens a WebSocket, 512 bytes to 64 KiB. A larger one gets 431. */
  readonly wsMaxHeaderSize: number
  /** The broker sends a WebSocket Ping after this time without sending anything, 1 s to 1 h; 0 = never. */
  readonly wsPingIntervalMillis: number
  /**
   * True if the last address in X-Forwarded-For is the client's address. A request without this header then gets 400.
   */
  readonly trustForwardedFor: boolean
}

export const webSocketDefaults: WebSocketSettings = {
  path: "/mqtt",
  wsRequireSubprotocol: true,
  wsAllowedOrigins: [],
  wsMaxFrameSize: 16 * 1024 * 1024,
  wsMaxHeaderSize: 8 * 1024,
  wsPingIntervalMillis: 30_000,
  trustForwardedFor: false
}

const isPath = (value: unknown): value is string =>
  typeof value === "string" && /^\/[!$&'()*+,\-./0-9:;=@A-Z_a-z~%]{0,255}$/.test(value)
const arePaths = (value: unknown): value is ReadonlyArray<string> =>
  Array.isArray(value) && value.length > 0 && value.every(isPath)

/** One path, or a list. In a text, as in the environment, a comma before a slash separates two paths. */
const paths = codec(
  `a path that begins with /, as in "/mqtt", or a list of them`,
  (value): value is string | ReadonlyArray<string> => isPath(value) || arePaths(value),
  (input) => {
    const given = typeof input === "string" ? input.split(/,\s*(?=\/)/) : input
    if (!arePaths(given)) return undefined
    return given.length === 1 ? given[0] : given
  },
  (value) => value
)

export const webSocketFields: Fields<WebSocketSettings> = {
  path: ["path", paths],
  wsRequireSubprotocol: ["ws_require_subprotocol", truth],
  wsAllowedOrigins: [
    "ws_allowed_origins",
    textList(
      `origins like "https://example.com", or "null"`,
      (value) => value === "null" || /^[a-z][a-z0-9+.-]*:\/\/[^/\s]+$/i.test(value)
    )
  ],
  wsMaxFrameSize: ["ws_max_frame_size", size(1024, 2 ** 30)],
  wsMaxHeaderSize: ["ws_max_header_size", size(512, 65_536)],
  wsPingIntervalMillis: ["ws_ping_interval", duration({ minimum: "1s", maximum: "1h", zero: true })],
  trustForwardedFor: ["trust_forwarded_for", truth]
}
