// A mount point is a prefix that the broker puts before every topic that a client sends. The broker removes it from the
// topics that the client gets. So clients of different mount points never get each other's messages. "" means none and
// costs one comparison. Plain functions. Within the broker every topic is complete; the prefix is removed
// only on the way to the client.
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import {
  responseTopicWithin,
  type TenantKey,
  tenantMountpoint,
  tenantNameOf,
  tenantOfTopic
} from "../../config/tenantNames.ts"
import { TopicTemplate } from "../../config/TopicTemplate.ts"
import { type Message, prefixedResponseTopic, renamedMessage, wholeSize } from "../../mqtt/Message.ts"
import type { Connect, PublishProperties, Subscribe, Unsubscribe, Will } from "../../mqtt/Packet.ts"
import { hasMoreBytes, parseSharedFilter, validateTopicFilter } from "../../mqtt/Topic.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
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

/** The mount point of a client, and what it does to a Response Topic. */
export interface Mount {
  readonly mountpoint: string
  /** True: a Response Topic gets the mount point too, which deviates from [MQTT5-3.3.2-15]. */
  readonly coversResponseTopic: boolean
  readonly isOfTenant: boolean
}

export const noMount: Mount = { mountpoint: "", coversResponseTopic: false, isOfTenant: false }

export const tenantMount = (tenant: TenantKey): Mount => ({
  mountpoint: tenantMountpoint(tenantNameOf(tenant)),
  coversResponseTopic: true,
  isOfTenant: true
})

/** False if the session belongs to a tenant, and the filter lies outside of it. Nobody can subscribe it to that. */
export const isWithinTenant = (sessionId: string, filter: string): boolean => {
  const tenant = tenantOfSession(sessionId)
  return tenant === undefined || tenantOfTopic(filter) === tenantNameOf(tenant)
}

export const listenerMount = (mountpoint: string, coversResponseTopic: boolean): Mount =>
  mountpoint === "" ? noMount : { mountpoint, coversResponseTopic, isOfTenant: false }

/** Throws ProtocolError if the Response Topic is too long for the mount point. */
const mountedProperties = (mount: Mount, properties: PublishProperties | null): PublishProperties | null =>
  !mount.coversResponseTopic || properties?.responseTopic === undefined
    ? properties
    : { ...properties, responseTopic: prefixedResponseTopic(mount.mountpoint, properties.responseTopic) }

/**
 * Returns the Response Topic as the client gets it. One outside of the mount point stays as it is, so a reply to it
 * lands inside. A tenant does not get one that names another tenant.
 */
export const unmountedResponseTopic = (mount: Mount, responseTopic: string): string | undefined => {
  const { coversResponseTopic, isOfTenant, mountpoint } = mount
  if (!coversResponseTopic) return responseTopic
  return isOfTenant || responseTopic.startsWith(mountpoint)
    ? responseTopicWithin(mountpoint, responseTopic)
    : responseTopic
}

/** Throws ProtocolError if a topic is too long for the mount point. */
export const mountedMessage = (mount: Mount, message: Message, topics: TopicTable): Message =>
  mount.mountpoint === "" ? message : renamedMessage(message, mount.mountpoint + message.topic, topics, {
    properties: mountedProperties(mount, message.properties)
  })

/** The size of a mounted message for usage and rates. The client has not sent the mount point, so that is free. */
export const unmountedSize = (mountpoint: string, message: Message): number => wholeSize(message) - mountpoint.length

export const fitsMount = ({ coversResponseTopic, mountpoint }: Mount, { properties, topic }: Will): boolean =>
  !hasMoreBytes(mountpoint + topic, 65_535) &&
  !(coversResponseTopic && hasMoreBytes(mountpoint + (properties?.responseTopic ?? ""), 65_535))

/** The will must fit the mount point. */
export const mountedConnect = (mount: Mount, connect: Connect): Connect => {
  const { will } = connect
  if (mount.mountpoint === "" || will === undefined) return connect
  const properties = mountedProperties(mount, will.properties)
  return { ...connect, will: { ...will, topic: mount.mountpoint + will.topic, properties } }
}

/** For clients below a mount point. */
export class MountTranslation implements Translation {
  readonly maximumQoS = 2
  readonly sendsRetain = true
  private readonly mount: Mount
  private readonly topics: TopicTable

  constructor(mount: Mount, topics: TopicTable) {
    this.mount = mount
    this.topics = topics
  }

  /** A message that the session got under another mount point stays as it is. */
  toClient(message: Message): Message {
    const { mount, mount: { mountpoint }, topics } = this
    const { topic } = message
    if (!topic.startsWith(mountpoint) || topic.length === mountpoint.length) return message
    const inBroker = mount.coversResponseTopic ? message.properties?.responseTopic : undefined
    const responseTopic = inBroker === undefined ? undefined : unmountedResponseTopic(mount, inBroker)
    const shown = responseTopic === inBroker ? message : message.withResponseTopic(responseTopic)
    return shown.withTopic(topics.of(topic.slice(mountpoint.length)))
  }

  /** Throws ProtocolError if a topic is too long for the mount point. */
  toBroker(message: Message): Message {
    return mountedMessage(this.mount, message, this.topics)
  }
}
