// Connects the dashboard's test client to an MQTT listener of any type. The client arrives as a WebSocket on the HTTP
// port, and gets the authenticators, rules and limits of that listener.
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import type { Listener } from "../../listener/Listener.ts"
import { webSocketHandlers } from "../../listener/websocket/WebSocketSocket.ts"
import type { TcpHandlers } from "../../platform/Tcp.ts"

export const testClientHandlers = (
  listener: Listener,
  { counters, scheduler, wheel }: ConnectionServices
): TcpHandlers<unknown> =>
  webSocketHandlers({
    // web/dashboard/testClient.ts has checked the origin, and knows the address.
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
    onFault: () => counters.websocket_errors_total++,
    onUntrustedProxy: () => {},
    after: (millis, timed) => {
      const timer = wheel.schedule(scheduler.refresh() + millis, timed)
      return () => wheel.cancel(timer)
    }
  }, listener)
