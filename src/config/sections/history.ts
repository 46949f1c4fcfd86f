// `[history]`: the latest events of each client, for `emqttd ctl events`.
import { integer, size } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const history = section({
  // The log keeps the events, and it begins before the store is open.
  isFileOnly: true,
  explanation: `
    The broker keeps the latest events of each client in memory: why it was refused or disconnected, what it subscribed
    to, what was denied or dropped. \`emqttd ctl events ID\` shows them. A restart forgets them. Beyond each of these
    limits the oldest events go first.`,
  fields: {
    clients: setting("clients", "Clients with events", integer(0, 10_000_000), 10_000)`
      Clients whose events are kept, and as many addresses that have sent no client id. {range}. 0 keeps no events.`,
    events: setting("events", "Events per client", integer(1, 1_000), 50)`
      Events that are kept for one client, {range}.`,
    maxMemoryBytes: setting("max_memory", "Memory for events", size("64KiB", "64GiB"), "16MiB")`
      Memory for all events, {range}.`
  }
})

export const historyDefaults = history.defaults
