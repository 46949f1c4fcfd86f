// A mount point is a prefix that the broker puts before every topic that a client sends. The broker removes it from the
// topics that the client gets. So clients of different mount points never get each other's messages. "" means none and
// costs one comparison. Plain functions. Within the broker every topic is complete; the prefix is removed
// only on the way to the client.
import type { Settings } from "../config/Settings.ts"
import { TopicTemplate } from "../config/TopicTemplate.ts"
import { type Message, renamedMessage } from "../mqtt/Message.ts"
import type { Connect, Subscribe, Unsubscribe } from "../mqtt/Packet.ts"
import { parseSharedFilter, validateTopicFilter } from "../mqtt/Topic.ts"
import type { TopicTable } from "../mqtt/TopicTable.ts"
import type { Translation } from "./Translation.ts"

/**
 * Returns the mount point of one client. Undefined: its name is not a single topic level, so the result could equal the
 * mount point of another client.
 */
export const mountpointFor = (template: string, clientId: string, userName: string | undefined): string | undefined => {
  if (template === "") return template
  const mountpoint = new TopicTemplate(template, "anywhere").fill({ clientId, userName, address: undefined })
  return typeof mountpoint === "string" ? mountpoint : undefined
}

/**
 * Prefixes of shared and local subscriptions stay in front. Invalid filters, and those that are refused by name, stay
 * as they are and are refused later.
 */
export const mountedFilter = (settings: Settings, mountpoint: string, topicFilter: string): string => {
  const parsed = parseSharedFilter(topicFilter)
  if (parsed === undefined || !validateTopicFilter(parsed.filter)) return topicFilter
  if (settings.access.refusedSubscriptions.includes(topicFilter)) return topicFilter
  return topicFilter.slice(0, topicFilter.length - parsed.filter.length) + mountpoint + parsed.filter
}

/** Returns the filter as its client would write it. Undefined: it lies outside of the mount point. */
export const unmountedFilter = (mountpoint: string, topicFilter: string): string | undefined => {
  if (mountpoint === "") return topicFilter
  const filter = parseSharedFilter(topicFilter)?.filter ?? topicFilter
  if (!filter.startsWith(mountpoint)) return undefined
  return topicFilter.slice(0, topicFilter.length - filter.length) + filter.slice(mountpoint.length)
}

export const mountSubscribe = (settings: Settings, mountpoint: string, packet: Subscribe): Subscribe =>
  mountpoint === "" ? packet : {
    ...packet,
    subscriptions: packet.subscriptions.map((one) => ({
      ...one,
      topicFilter: mountedFilter(settings, mountpoint, one.topicFilter)
    }))
  }

export const mountUnsubscribe = (settings: Settings, mountpoint: string, packet: Unsubscribe): Unsubscribe =>
  mountpoint === "" ? packet : {
    ...packet,
    topicFilters: packet.topicFilters.map((topicFilter) => mountedFilter(settings, mountpoint, topicFilter))
  }

export const mountedConnect = (mountpoint: string, connect: Connect): Connect =>
  mountpoint === "" || connect.will === undefined
    ? connect
    : { ...connect, will: { ...connect.will, topic: mountpoint + connect.will.topic } }

/** For clients below a mount point. */
export class MountTranslation implements Translation {
  readonly maximumQoS = 2
  readonly sendsRetain = true
  private readonly mountpoint: string
  private readonly topics: TopicTable

  constructor(mountpoint: string, topics: TopicTable) {
    this.mountpoint = mountpoint
    this.topics = topics
  }

  /** A message that the session got under another mount point stays as it is. */
  toClient(message: Message): Message {
    const { mountpoint, topics } = this
    const { topic } = message
    if (!topic.startsWith(mountpoint) || topic.length === mountpoint.length) return message
    return message.withTopic(topics.of(topic.slice(mountpoint.length)))
  }

  /** Throws ProtocolError if the whole topic is too long. */
  toBroker(message: Message): Message {
    return renamedMessage(message, this.mountpoint + message.topic, this.topics)
  }
}
