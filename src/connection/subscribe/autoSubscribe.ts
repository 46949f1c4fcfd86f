// Makes the SUBSCRIBE of `[auto_subscribe]` for a client that has just connected. The connection handles it before the
// client's first packet, like one that the client has sent, but without a SUBACK.
import { TopicTemplate } from "../../config/TopicTemplate.ts"
import type { Subscribe } from "../../mqtt/Packet.ts"
import { logUnfit } from "./rewritten.ts"

/** No client can send this packet identifier [MQTT-2.3.1-1]. */
export const withoutAck = 0

const templates = new WeakMap<object, TopicTemplate>()

const templateOf = (topic: { readonly filter: string }): TopicTemplate => {
  const template = templates.get(topic) ?? new TopicTemplate(topic.filter)
  templates.set(topic, template)
  return template
}

const isAmong = (names: ReadonlyArray<string>, name: string | undefined): boolean =>
  names.length === 0 || (name !== undefined && names.includes(name))

/** Returns undefined if there is nothing to subscribe to. */
export const autoSubscribe = (client: Parameters<typeof logUnfit>[0]): Subscribe | undefined => {
  const { counters, settings: { auto_subscribe: { topics } }, zone } = client.services
  if (topics.length === 0) return undefined
  const subscriptions = topics.flatMap((topic) => {
    const { filter, users, zones, ...options } = topic
    if (!isAmong(users, client.subject.userName) || !isAmong(zones, zone)) return []
    const topicFilter = templateOf(topic).fill(client.subject)
    if (typeof topicFilter === "string") return [{ ...options, topicFilter }]
    counters.subscriptions_refused_total++
    logUnfit(client, filter, `auto_subscribe: ${topicFilter.error}`)
    return []
  })
  return subscriptions.length === 0 ? undefined : {
    _tag: "Subscribe",
    packetIdentifier: withoutAck,
    subscriptions,
    subscriptionIdentifier: 0,
    userProperties: [],
    isAutomatic: true
  }
}
