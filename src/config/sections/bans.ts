// `[bans]`: how bans work, and when a client that reconnects too often is banned.
import { duration, integer, trueOrFalse } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const bans = section({
  isLive: true,
  explanation: `
    Banned clients: \`emqttd ctl bans add|remove|list\`. Bans are kept in the store.`,
  fields: {
    maxBans: setting("max_bans", "Maximum bans", integer(0, 10_000_000), 100_000)`
      The number of bans that the broker keeps, {range}, about 500 bytes each. Above it a new ban is rejected.`,
    dropConnected: setting("drop_connected", "Disconnect banned clients", trueOrFalse, true)`
      Whether a new ban also disconnects connected clients (MQTT 5: DISCONNECT 0x98 Administrative action). false: it
      applies from their next CONNECT, which gets 0x8A Banned (3.x: 5).`,
    flappingDisconnects: setting("flapping_disconnects", "Disconnects until a ban", integer(0, 100_000), 0)`
      The number of disconnects after which a client id is banned. A client id is banned for flapping_ban after this
      number of disconnects within flapping_window, {range}; 0 = off. 15 is a good value unless many clients reconnect
      all the time. The ban applies to every client that uses the same client id.`,
    flappingWindowMillis: setting("flapping_window", "Flapping window", duration("1s", "24h"), "1m")`
      The time in which disconnects are counted, {range}.`,
    flappingBanMillis: setting("flapping_ban", "Length of a flapping ban", duration("1s", "3650d"), "5m")`
      How long a flapping client stays banned, {range}.`,
    flappingTracked: setting("flapping_tracked", "Tracked client ids", integer(16, 10_000_000), 65_536)`
      Client ids whose disconnects are counted, {range}, about 200 bytes each. Above it the one with the oldest
      disconnect is forgotten.`
  }
})
