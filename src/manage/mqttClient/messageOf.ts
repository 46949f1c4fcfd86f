// Makes a message of what a client has received, or is about to send.
import { Message } from "../../mqtt/Message.ts"
import { publishPropertiesOf } from "../../mqtt/propertyList.ts"
import type { ReceivedPublish } from "../../mqtt/ReceivedPublish.ts"

type Content = Pick<ReceivedPublish, "topic" | "qos" | "retain" | "properties"> & { readonly payload: Uint8Array }

// oxlint-disable-next-line no-restricted-properties -- A client has no clock of a broker.
export const messageOf = ({ payload, properties, qos, retain, topic }: Content, now = Date.now()): Message =>
  Message.make({ topic, payload, qos, retain, publisher: "", properties: publishPropertiesOf(properties), now })
