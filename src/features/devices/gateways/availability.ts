// Reads availability topics with two payloads or two conditions. Each topic is one device.
import { truncated } from "../../../base/std/text.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { WatchSettings } from "../settings/watches.ts"
import { topicSelector } from "../watches/selection.ts"
import type { CompileCondition } from "../watches/values/MessageCondition.ts"
import { textOf } from "./payloads.ts"
import type { Reader } from "./Reader.ts"

/** A text says why the message tells neither state. */
type IsOnline = (message: Message) => boolean | string

const longestSample = 80

const byPayloads = ({ offlinePayload, onlinePayload }: WatchSettings): IsOnline => (message) => {
  const text = textOf(message)
  if (text === onlinePayload || text === offlinePayload) return text === onlinePayload
  const sample = text === "" && message.payloadLength > 0 ? "it" : JSON.stringify(truncated(text, longestSample))
  return `${sample} is neither online_payload nor offline_payload`
}

/** A message that meets both conditions says offline. */
const byConditions = ({ offlineWhen, onlineWhen }: WatchSettings, compile: CompileCondition): IsOnline => {
  const [online, offline] = [compile(onlineWhen), compile(offlineWhen)]
  return (message) => {
    if (offline.test(message) === true) return false
    return online.test(message) || `${online.valuesIn(message)}, which meets neither online_when nor offline_when`
  }
}

export const availabilityReader = (watch: WatchSettings, compile: CompileCondition): Reader => {
  const selector = topicSelector(watch.topics, watch.except)
  const isOnline = watch.offlineWhen === "" ? byPayloads(watch) : byConditions(watch, compile)
  return {
    retained: watch.topics,
    read(message, reports) {
      const { payloadLength, retain, topic } = message
      if (!selector.test(topic)) return
      if (retain && payloadLength === 0) return reports.forget(topic)
      const is_online = isOnline(message)
      if (typeof is_online === "string") reports.onUnreadable(watch.name, message, is_online)
      else reports.put(topic, { is_online, isHeard: is_online })
    }
  }
}
