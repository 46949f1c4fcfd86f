// `[sys]`: what the broker publishes about itself under `$SYS`, and how often.
import { choice, duration, truth } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"

export interface SysSettings {
  /** Time between two reports of all statistics and counters, 1 s to 24 h. 0 = only presence messages. */
  readonly intervalMillis: number
  /** Time between two messages with uptime and datetime, and between two checks for highest values. 1 s to 1 h. */
  readonly heartbeatMillis: number
  /** True if a message is published for each client that connects or disconnects. */
  readonly presence: boolean
  /** The QoS of these messages. */
  readonly presenceQoS: 0 | 1 | 2
  /** True if the topics of Mosquitto, `$SYS/broker/…`, are published too. */
  readonly mosquitto: boolean
}

export const sysDefaults: SysSettings = {
  intervalMillis: 60_000,
  heartbeatMillis: 1_000,
  presence: true,
  presenceQoS: 1,
  mosquitto: false
}

export const sys: Fields<SysSettings> = {
  intervalMillis: ["interval", duration({ minimum: "1s", maximum: "24h", zero: true })],
  heartbeatMillis: ["heartbeat", duration({ minimum: "1s", maximum: "1h" })],
  presence: ["presence", truth],
  presenceQoS: ["presence_qos", choice([0, 1, 2])],
  mosquitto: ["mosquitto", truth]
}
