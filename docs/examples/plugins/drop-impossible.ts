// Drops readings that no sensor can have, and mends those that are nearly right. The publisher gets its acknowledgement
// in any case.
import type { Plugin } from "./emqttd-plugin.d.ts"

export default {
  api: 1,
  description: "Drops humidity above 110 % and below 0 %, and makes 100 % of what is a little above",
  topics: ["sensors/+/humidity"],
  hooks: {
    onMessage(message) {
      const humidity = Number(message.text())
      if (!(humidity >= 0 && humidity <= 110)) return "drop"
      return humidity > 100 ? { payload: "100" } : undefined
    }
  }
} satisfies Plugin
