// The fields of a queued message or a dead letter in a response, as the principal of the request may see them.
import { responseTopicWithin } from "../../config/tenantNames.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { PublishProperties } from "../../mqtt/Packet.ts"
import type { Scope } from "../Scope.ts"
import type { Parts } from "../server/NodeParts.ts"
import { decodedField } from "./decodedField.ts"
import { payloadFields, propertyFields, shownPayload } from "./messageFields.ts"

/** With `isWhole`, a long payload is not cut. */
export const shownMessage = (
  { publish, scheduler }: Parts<"publish" | "scheduler">,
  scope: Scope,
  message: Message,
  isWhole = false
) => {
  const { expiresAt, payload, payloadLength, properties, publisher, receivedAt, topic } = message
  const { toSystemTime } = scheduler.clock
  return {
    topic: scope.shownTopic(topic),
    ...scope.publisher(publisher),
    received_at: toSystemTime(receivedAt),
    expires_at: expiresAt === 0 ? null : toSystemTime(expiresAt),
    payload_bytes: payloadLength,
    ...isWhole ? { ...payloadFields(payload), truncated: false } : shownPayload(payload),
    ...decodedField(publish.hooks, message, toSystemTime(receivedAt)),
    ...properties !== null && { properties: propertyFields(withShownTopic(scope, properties)) }
  }
}

const withShownTopic = (scope: Scope, properties: PublishProperties): PublishProperties =>
  properties.responseTopic === undefined
    ? properties
    : { ...properties, responseTopic: responseTopicWithin(scope.mountpoint, properties.responseTopic) }
