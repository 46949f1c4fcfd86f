// `[overload]`: limits above which the node rejects new clients, so that connected clients keep their service.
import { choice, duration, integer } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const overload = section({
  isLive: true,
  explanation: `
    Limits above which new clients are rejected, so that connected clients keep their service. Similar limits are
    listeners.*.max_connections, listeners.*.max_connection_rate and node.memory_high_watermark. The log gets one line
    when a limit is reached and one when the overload ends. \`emqttd ctl status\` shows the limits that are currently
    reached.`,
  fields: {
    maxConnections: setting("max_connections", integer(0, 10_000_000), 0)`
      Connections of all listeners together, {range}; 0 = only the listeners' own limits. A further client gets CONNACK
      0x97 Quota exceeded (3.x: 3).`,
    maxHandshakes: setting("max_handshakes", integer(1, 1_000_000), 20_000)`
      Connections whose CONNECT has no response yet, {range}, including TLS handshakes. A further client gets CONNACK 0x97
      Quota exceeded (3.x: 3), or is disconnected if its TLS handshake has not begun. Raise it if many distant clients
      reconnect at once.`,
    maxHandshakesPerAddress: setting("max_handshakes_per_address", integer(0, 1_000_000), 5_000)`
      The same limit for one address (IPv6: for one /64 network), {range}; 0 = no limit. Keep it below max_handshakes,
      so that one address cannot keep out all others. A load balancer without PROXY protocol counts as one address.`,
    maxEventLoopLagMillis: setting("max_event_loop_lag", duration("10ms", "1m", "0s"), "1s")`
      Delay of the event loop, averaged over about 400 ms: {range}; "0s" = off. Above it: CONNACK 0x89 Server busy (3.x:
      3).`,
    redirect: setting("redirect", choice(["use_another_server", "server_moved", "none"]), "use_another_server")`
      The code that MQTT 5 clients get instead of 0x97 and 0x89 if connection.server_reference names another node:
      "use_another_server" (0x9C) or "server_moved" (0x9D, which clients may remember). "none" = the original code, with
      the reference if MQTT allows it. A client that exceeds a connection rate or the limit of its address is not
      redirected.`
  }
})
