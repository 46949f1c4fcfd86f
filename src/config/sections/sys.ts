// `[sys]`: what the broker publishes about itself under `$SYS`, and how often.
import { choice, duration, trueOrFalse } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const sys = section({
  explanation: `
    The broker publishes information about itself under "$SYS/brokers" (docs/sys.md). No client can publish there.
    Access rules decide who may read it. Without a rule file, these are clients on this machine and the user
    "dashboard".`,
  fields: {
    intervalMillis: setting("interval", duration("1s", "24h", "0s"), "1m", "live")`
      Time between two reports of statistics and counters, {range}. "0s" = only the messages about clients.`,
    heartbeatMillis: setting("heartbeat", duration("1s", "1h"), "1s", "live")`
      Time between two messages with "uptime" and "datetime", {range}. They are sent only while a client subscribes to
      "$SYS".`,
    presence: setting("presence", trueOrFalse, true)`
      true: a message tells when a client has connected or disconnected (clients/ID/connected and
      clients/ID/disconnected). Without subscribers no such message is created.`,
    presenceQoS: setting("presence_qos", choice([0, 1, 2]), 1)`
      The QoS of those messages: 0, 1 or 2.`,
    mosquitto: setting("mosquitto", trueOrFalse, false)`
      true: the topics of Mosquitto, "$SYS/broker/…", are published too, for this node only.`
  }
})

export type SysSettings = typeof sys.defaults
