// Adds the time and the client to each JSON object, for devices without a clock. Other payloads stay as they are.
import type { Plugin } from "./emqttd-plugin.d.ts"

export default {
  api: 1,
  description: "Adds received_at and client_id to JSON",
  topics: ["devices/#"],
  hooks: {
    onMessage(message) {
      const fields = message.json()
      if (typeof fields !== "object" || fields === null || Array.isArray(fields)) return
      return {
        payload: { ...fields, received_at: new Date(message.receivedAt).toISOString(), client_id: message.clientId }
      }
    }
  }
} satisfies Plugin
