// `[sys]`: what the broker publishes about itself under `$SYS`, and how often.
import { choice, duration, trueOrFalse } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const sys = section({
  explanation: `
    The broker publishes information about itself under "$SYS/brokers" (docs/reference/sys.md). No client can publish
    there. Access rules decide who may read it. By default these are superusers, emqttd sub on this machine, and the
    clients that access.anonymous = "loopback" admits.`,
  fields: {
    intervalMillis: setting("interval", "Report interval", duration("1s", "24h", "0s"), "1m", "live")`
      Time between two reports of statistics and counters, {range}. "0s" = only the messages about clients, and no alarms.`,
    heartbeatMillis: setting("heartbeat", "Heartbeat interval", duration("1s", "1h"), "1s", "live")`
      Time between two messages with the uptime and the date, {range}. They are sent only while a client subscribes to
      "$SYS".`,
    presence: setting("presence", "Presence messages", trueOrFalse, true)`
      Whether a message tells when a client has connected or disconnected (clients/ID/connected and
      clients/ID/disconnected). Without subscribers no such message is created.`,
    presenceQoS: setting("presence_qos", "QoS of presence messages", choice([0, 1, 2]), 1)`
      The QoS of presence messages: 0, 1 or 2.`,
    mosquitto: setting("mosquitto", "Mosquitto's topics", trueOrFalse, false)`
      Whether the broker also publishes the topics of Mosquitto: "$SYS/broker/…", for this node only.`
  }
})

export type SysSettings = typeof sys.defaults
