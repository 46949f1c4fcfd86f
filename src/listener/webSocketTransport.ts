// Puts WebSocket over TCP or TLS. It passes on the settings of a listener, and counts and logs rejected clients.
import { Effect } from "effect"
import type { AccessSettings, ListenerSettings } from "../config/Settings.ts"
import type { Tcp, TcpSocket } from "../platform/Tcp.ts"
import type { SessionServices } from "../session/SessionServices.ts"
import { CloseCode } from "../platform/websocket/FrameDecoder.ts"
import { webSocketHandlers, type WebSocketOptions } from "./websocket/WebSocketSocket.ts"

export type WebSocketServices = Pick<SessionServices, "counters" | "log" | "scheduler" | "wheel">

const optionsOf = (
  settings: ListenerSettings,
  { counters, log, scheduler, wheel }: WebSocketServices,
  access: () => AccessSettings
): WebSocketOptions => {
  let isLogged = false
  const addressOf = (socket: TcpSocket): string => `${socket.remoteAddress}:${socket.remotePort}`
  return {
    rules: {
      paths: [settings.path].flat(),
      requireSubprotocol: settings.wsRequireSubprotocol,
      allowedOrigins: settings.wsAllowedOrigins,
      trustForwardedFor: settings.trustForwardedFor,
      // A reload can change this setting while the listener stays open.
      get favoursLoopback() {
        return access().anonymous === "loopback"
      }
    },
    maxMessageSize: settings.wsMaxFrameSize,
    maxHeaderSize: settings.wsMaxHeaderSize,
    onRefused: ({ reason, status }, socket) => {
      counters.websocket_refused_total++
      const limit = status === 431 ? `listeners.${settings.name}.ws_max_header_size` : undefined
      log.warning("websocket refused", { listener: settings.name, peer: addressOf(socket), status, reason, limit })
      log.history.turnedAway(socket.remoteAddress, `WebSocket refused with ${status}: ${reason}`, limit)
    },
    onUntrustedProxy: () => {
      if (isLogged) return
      isLogged = true
      log.warning("clients of a proxy on this machine do not count as local, and their own addresses are not known", {
        listener: settings.name,
        remedy: `set listeners.${settings.name}.trust_forwarded_for = true if only the proxy reaches this listener`
      })
    },
    onError: (code, reason, socket) => {
      counters.websocket_errors_total++
      const limit = code === CloseCode.MessageTooBig ? `listeners.${settings.name}.ws_max_frame_size` : undefined
      log.warning("websocket error", { listener: settings.name, peer: addressOf(socket), code, reason, limit })
    },
    pingMillis: settings.wsPingIntervalMillis,
    after: (millis, timed) => {
      const timer = wheel.schedule(scheduler.refresh() + millis, timed)
      return () => wheel.cancel(timer)
    }
  }
}

/**
 * Returns a transport with WebSocket between the bytes of `tcp` and the handlers. `access` returns the current
 * settings.
 */
export const overWebSocket = (
  tcp: Tcp,
  settings: ListenerSettings,
  services: WebSocketServices,
  access: () => AccessSettings
): Tcp => ({
  listen: (listenOptions, handlers) =>
    Effect.suspend(() => tcp.listen(listenOptions, webSocketHandlers(optionsOf(settings, services, access), handlers)))
})
