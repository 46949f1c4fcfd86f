// Reads availability topics with two payloads. Each topic is one device.
import type { WatchSettings } from "../settings/watches.ts"
import { topicSelector } from "../watches/selection.ts"
import { textOf } from "./payloads.ts"
import type { Reader } from "./Reader.ts"

export const availabilityReader = ({ except, offlinePayload, onlinePayload, topics }: WatchSettings): Reader => {
  const selector = topicSelector(topics, except)
  return {
    retained: topics,
    read(message, reports) {
      const { payloadLength, retain, topic } = message
      if (!selector.test(topic)) return
      if (retain && payloadLength === 0) return reports.forget(topic)
      const text = textOf(message)
      const is_online = text === onlinePayload
      if (is_online || text === offlinePayload) reports.put(topic, { is_online, isHeard: is_online })
    }
  }
}
