// `[outbound]`: where the broker may connect if the address comes over the network. platform/outbound/ enforces it.
import { cidrList, trueOrFalse } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const outbound = section({
  isLive: true,
  isFileOnly: true,
  explanation: `
    Limits for the connections that somebody sets up or tests through the API, the dashboard or \`emqttd ctl\`: bridges,
    sinks, Kafka sources, channels, the heartbeat, and the services for users and access rules (docs/reference/security.md). The broker
    checks the address after it has resolved the name. Addresses in this file have no limits.`,
  fields: {
    allow: setting("allow", "Allowed networks", cidrList, [])`
      Networks to which the broker may connect, such as ["10.0.0.0/8"]. Empty = all.`,
    deny: setting("deny", "Denied networks", cidrList, [])`
      Networks to which it may not connect, such as ["127.0.0.0/8", "::1"]. It takes precedence over allow.`,
    linkLocal: setting("link_local", "Allow link-local addresses", trueOrFalse, false)`
      Whether the broker may connect to link-local addresses (169.254.0.0/16 and fe80::/10), and to the other
      addresses at which clouds give out the credentials of a machine.`,
    unixSockets: setting("unix_sockets", "Allow Unix sockets", trueOrFalse, false)`
      Whether the broker may connect to Unix sockets. Databases often trust their clients there without a password.`,
    managementPorts: setting("management_ports", "Allow the broker's own ports", trueOrFalse, false)`
      Whether the broker may connect to its own management ports: those for the HTTP API and for the cluster.`
  }
})
