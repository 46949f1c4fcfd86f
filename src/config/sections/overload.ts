// `[overload]`: limits above which the node rejects new clients, so that connected clients keep their service.
import type { Fields } from "../table.ts"
import { choice, duration, integer } from "../settingCodecs.ts"

export interface OverloadSettings {
  /**
   * Connections of all listeners together, 0 to 10,000,000. 0 = only the limits of the listeners apply. Above it: 0x97
   * (3.x: 3).
   */
  readonly maxConnections: number
  /** Connections whose CONNECT has no answer yet, 1 to 1,000,000. Above it: 0x97 (3.x: 3). */
  readonly maxHandshakes: number
  /** The same limit for one address (IPv6: one /64 network), 0 to 1,000,000; 0 = no limit. Above it: 0x97 (3.x: 3). */
  readonly maxHandshakesPerAddress: number
  /** Delay of the event loop, smoothed over about 400 ms: 10 ms to 1 min; 0 = off. Above it: 0x89 (3.x: 3). */
  readonly maxEventLoopLagMillis: number
  /** The code that MQTT 5 clients get instead of 0x97 and 0x89 if connection.server_reference names another node. */
  readonly redirect: "use_another_server" | "server_moved" | "none"
}

export const overloadDefaults: OverloadSettings = {
  maxConnections: 0,
  maxHandshakes: 20_000,
  maxHandshakesPerAddress: 5_000,
  maxEventLoopLagMillis: 1_000,
  redirect: "use_another_server"
}

export const overload: Fields<OverloadSettings> = {
  maxConnections: ["max_connections", integer(0, 10_000_000)],
  maxHandshakes: ["max_handshakes", integer(1, 1_000_000)],
  maxHandshakesPerAddress: ["max_handshakes_per_address", integer(0, 1_000_000)],
  maxEventLoopLagMillis: ["max_event_loop_lag", duration({ minimum: "10ms", maximum: "1m", zero: true })],
  redirect: ["redirect", choice(["use_another_server", "server_moved", "none"])]
}
