// Tells a web service which clients come and go. Its address is in the settings of the broker:
//
//   [plugin_settings.report-presence]
//   url = "http://127.0.0.1:8000/presence"
import type { Plugin } from "./emqttd-plugin.d.ts"

export default {
  api: 1,
  optional: true,
  description: "Sends a POST request for each client that connects or disconnects",
  // The broker publishes these messages itself, if sys.presence is true.
  topics: ["$SYS/brokers/+/clients/#"],
  hooks: {
    onMessage(message, { log, settings }) {
      const event = message.topic.endsWith("/connected") ? "connected" : "disconnected"
      // Without `await`, no message waits for the web service.
      fetch(String(settings["url"]), {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ event, ...message.json() }),
        signal: AbortSignal.timeout(10_000)
      }).then(
        ({ ok, status }) => ok || log.warning(`the web service has responded with ${status}`),
        (error) => log.warning(`the web service cannot be reached: ${error}`)
      )
    }
  }
} satisfies Plugin
