// Passes the WebSocket of the dashboard's test client on to an MQTT listener. So the page needs no second port, and
// works behind the same proxy. The listener sees the address of the browser, and the connection ends with the login.
// A tenant reaches only the listener `http.users_of`, and only with a login of its own.
import { Buffer } from "node:buffer"
import type { TcpHandlers, TcpSocket } from "../../../base/platform/Tcp.ts"
import type { ConnectionServices } from "../../../broker/connection/ConnectionServices.ts"
import type { HttpRemote } from "../../../broker/http/HttpServer.ts"
import { upgradeResponse } from "../../../broker/http/Upgrade.ts"
import type { Listener } from "../../../broker/listener/Listener.ts"
import { webSocketHandlers } from "../../../broker/listener/websocket/WebSocketSocket.ts"
import type { TenantKey } from "../../../config/tenantNames.ts"
import type { Parts } from "../../server/NodeParts.ts"
import { errorResponse } from "../responses.ts"
import type { SiteRequest } from "../SiteRequest.ts"
import { checkMillis } from "../whileAllowed.ts"

const handshake = ["upgrade", "connection", "sec-websocket-key", "sec-websocket-version", "sec-websocket-protocol"]

export const testClient = (
  node: Parts<"currentSettings" | "listeners" | "services">,
  { isStillAllowed, remote, request, url }: SiteRequest,
  tenant: TenantKey | undefined
): Response => {
  if (!request.headers.has("upgrade")) {
    return errorResponse(
      426,
      "UpgradeRequired",
      "This path is for WebSocket. A proxy has to pass the header Upgrade on."
    )
  }
  const name = tenant === undefined ? url.searchParams.get("listener") : node.currentSettings.http.usersOf
  const listener = node.listeners.open.find(({ settings }) => settings.name === name)
  if (listener === undefined) return errorResponse(404, "NotFound", "No listener of this name is open.")
  const handlers = handlersOf(listener, node.services)
  const headers = handshake.map((name) => `${name}: ${request.headers.get(name) ?? ""}\r\n`).join("")
  return upgradeResponse((socket) => {
    const state = handlers.open(withRemote(socket, remote, tenant))
    handlers.data(state, Buffer.from(`GET / HTTP/1.1\r\n${headers}\r\n`, "latin1"))
    const end = () => socket.destroy()
    const timer = setInterval(() => void isStillAllowed().then((isStill) => isStill || end(), end), checkMillis)
    return {
      data: (chunk) => handlers.data(state, chunk),
      drain: () => handlers.drain(state),
      close: () => {
        clearInterval(timer)
        handlers.close(state, undefined)
      }
    }
  })
}

/** The listener may be of any type. The client gets its authenticators, rules and limits. */
const handlersOf = (
  listener: Listener,
  { counters, scheduler, wheel }: ConnectionServices
): TcpHandlers<unknown> =>
  webSocketHandlers({
    // The site has checked the origin, and knows the address.
    rules: {
      paths: ["/"],
      requireSubprotocol: true,
      allowedOrigins: [],
      trustForwardedFor: false,
      favoursLoopback: false
    },
    maxMessageSize: listener.settings.wsMaxFrameSize,
    maxHeaderSize: listener.settings.wsMaxHeaderSize,
    pingMillis: listener.settings.wsPingIntervalMillis,
    onRefused: () => counters.websocket_refused_total++,
    onError: () => counters.websocket_errors_total++,
    onUntrustedProxy: () => {},
    after: (millis, timed) => {
      const timer = wheel.schedule(scheduler.refresh() + millis, timed)
      return () => wheel.cancel(timer)
    }
  }, listener)

const withRemote = (
  socket: TcpSocket,
  { address, port }: HttpRemote,
  onlyTenant: TenantKey | undefined
): TcpSocket => ({
  onlyTenant,
  remoteAddress: address,
  remotePort: port,
  get bufferedBytes() {
    return socket.bufferedBytes
  },
  write: (buffer, start, end) => socket.write(buffer, start, end),
  end: () => socket.end(),
  destroy: () => socket.destroy(),
  pause: () => socket.pause(),
  resume: () => socket.resume()
})
