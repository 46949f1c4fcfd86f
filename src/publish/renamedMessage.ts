import { Message } from "../mqtt/Message.ts"
import type { TopicTable } from "../mqtt/TopicTable.ts"

/**
 * Returns an independent message, which may be published. Throws ProtocolError if the topic is too long or not valid.
 */
export const renamedMessage = (
  message: Message,
  topic: string,
  topics: TopicTable,
  retain = message.retain
): Message => {
  const { mark, origin: publisher, payload, properties, qos, receivedAt: now } = message
  const renamed = Message.make({ topic: topics.of(topic), payload, qos, retain, publisher, properties, now })
  renamed.mark = mark
  return renamed
}
