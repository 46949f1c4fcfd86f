// Limits the messages that message rules and plugins make from the input of clients. The decoder limits all other
// messages.
// Such a message is never larger or deeper than one that a client of some zone may send. Pure.
import { Buffer } from "node:buffer"
import type { Settings } from "../../config/Settings.ts"
import { controlCharacter } from "../../mqtt/controlCharacters.ts"
import type { Message } from "../../mqtt/Message.ts"

type Maximum = "maxPacketSize" | "maxTopicLength" | "maxTopicLevels"
export type MessageLimits = Pick<Settings["connection"], Maximum | "refusesControl">

/** Returns the highest limits of the node and its zones. */
export const messageLimitsOf = ({ connection, zones }: Pick<Settings, "connection" | "zones">): MessageLimits => {
  const highest = (name: Maximum): number =>
    Math.max(connection[name], ...zones.map((zone) => zone.connection[name] ?? 0))
  return {
    maxPacketSize: highest("maxPacketSize"),
    maxTopicLength: highest("maxTopicLength"),
    maxTopicLevels: highest("maxTopicLevels"),
    refusesControl: connection.refusesControl && zones.every((zone) => zone.connection.refusesControl !== false)
  }
}

/** Returns the reason if the topic is above a limit. */
export const topicExcess = (
  { topic, topicName: { hasControl, levels } }: Message,
  limits: MessageLimits
): string | undefined => {
  if (hasControl && limits.refusesControl) return `its topic has ${controlCharacter}`
  if (levels > limits.maxTopicLevels) return `its topic has ${levels} levels, more than connection.max_topic_levels`
  const bytes = Buffer.byteLength(topic)
  return bytes > limits.maxTopicLength
    ? `its topic has ${bytes} bytes, more than connection.max_topic_length`
    : undefined
}

/** Returns the reason if the packet is above the limit. */
export const sizeExcess = ({ end, start }: Message, limits: MessageLimits): string | undefined =>
  end - start > limits.maxPacketSize ? `it has ${end - start} bytes, more than connection.max_packet_size` : undefined

/** Returns the reason if a property is refused. */
export const propertyExcess = (message: Message, limits: MessageLimits): string | undefined =>
  limits.refusesControl && message.hasControlProperty ? `a property has ${controlCharacter}` : undefined

export const excessOf = (message: Message, limits: MessageLimits): string | undefined =>
  topicExcess(message, limits) ?? propertyExcess(message, limits) ?? sizeExcess(message, limits)
