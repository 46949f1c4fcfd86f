// Limits the messages that message rules and plugins make from the input of clients. The decoder limits all other
// messages.
// Invariant: such a message is never larger or deeper than one that a client of some zone may send. Pure.
import { Buffer } from "node:buffer"
import type { Settings } from "../config/Settings.ts"
import type { Message } from "../mqtt/Message.ts"

export type MessageLimits = Pick<Settings["connection"], "maxPacketSize" | "maxTopicLength" | "maxTopicLevels">

/** Returns the highest limits of the node and its zones. */
export const messageLimitsOf = ({ connection, zones }: Pick<Settings, "connection" | "zones">): MessageLimits => {
  const highest = (name: keyof MessageLimits): number =>
    Math.max(connection[name], ...zones.map((zone) => zone.connection[name] ?? 0))
  return {
    maxPacketSize: highest("maxPacketSize"),
    maxTopicLength: highest("maxTopicLength"),
    maxTopicLevels: highest("maxTopicLevels")
  }
}

/** Returns the reason if the topic is above a limit. */
export const topicExcess = ({ topic, topicName: { levels } }: Message, limits: MessageLimits): string | undefined => {
  if (levels > limits.maxTopicLevels) return `its topic has ${levels} levels, more than connection.max_topic_levels`
  const bytes = Buffer.byteLength(topic)
  return bytes > limits.maxTopicLength
    ? `its topic has ${bytes} bytes, more than connection.max_topic_length`
    : undefined
}

/** Returns the reason if the packet is above the limit. */
export const sizeExcess = ({ end, start }: Message, limits: MessageLimits): string | undefined =>
  end - start > limits.maxPacketSize ? `it has ${end - start} bytes, more than connection.max_packet_size` : undefined

export const excessOf = (message: Message, limits: MessageLimits): string | undefined =>
  topicExcess(message, limits) ?? sizeExcess(message, limits)
