// The sources that a message rule can name after FROM: a topic filter, "$bridges/mqtt:NAME" for the incoming messages
// of a bridge, or an event such as "$events/client_connected". Pure.
import { isOfBridge } from "../../config/sessionIds.ts"
import type { Message } from "../../mqtt/Message.ts"
import { matches } from "../../mqtt/Topic.ts"
import type { BridgeSettings } from "../bridges/settings/index.ts"

/** The name of the bridge. Undefined: the source is a topic filter or an event. */
export const bridgeOf = (source: string): string | undefined => /^\$bridges\/(?:mqtt:)?(.*)$/s.exec(source)?.[1]

const filtersOf = (source: string, bridges: ReadonlyArray<BridgeSettings>): ReadonlyArray<string> => {
  const bridge = bridgeOf(source)
  if (bridge === undefined) return isEventSource(source) ? [] : [source]
  const topics = bridges.find(({ name }) => name === bridge)?.topics ?? []
  return topics.filter(({ direction }) => direction !== "out").map(({ filter, localPrefix }) => localPrefix + filter)
}

/** The session of the rule subscribes to these. */
export const topicFiltersOf = (
  sources: ReadonlyArray<string>,
  bridges: ReadonlyArray<BridgeSettings>
): ReadonlyArray<string> => [...new Set(sources.flatMap((source) => filtersOf(source, bridges)))]

/** Returns an error message if a source names a bridge that brings no messages in. */
export const bridgeError = (
  sources: ReadonlyArray<string>,
  bridges: ReadonlyArray<BridgeSettings>
): string | undefined => {
  const wrong = sources.find((source) => bridgeOf(source) !== undefined && filtersOf(source, bridges).length === 0)
  return wrong === undefined ? undefined : `there is no table [bridges.${bridgeOf(wrong)}] with incoming topics`
}

/**
 * Returns a further test for messages that match `topicFiltersOf`. It is needed because local clients can also publish
 * to the topics of a bridge.
 */
export const sourceTest = (sources: ReadonlyArray<string>): (message: Message) => boolean => {
  const bridges = sources.flatMap((source) => bridgeOf(source) ?? [])
  const filters = topicFiltersOf(sources, [])
  if (bridges.length === 0) return () => true
  return ({ publisher, topic }) =>
    bridges.some((bridge) => isOfBridge(publisher, bridge)) || filters.some((filter) => matches(filter, topic))
}

// --- events ----------------------------------------------------------------------------------------------------------
// EMQX has two spellings for them.

export const eventNames = [
  "client_connected",
  "client_disconnected",
  "session_subscribed",
  "session_unsubscribed",
  "message_delivered",
  "message_acked",
  "message_dropped",
  "delivery_dropped",
  "alarm_activated",
  "alarm_deactivated"
] as const
export type EventName = (typeof eventNames)[number]

const prefix = "$events/"

export const isEventSource = (source: string): boolean => source.startsWith(prefix)

/** Returns an error message if one of the sources is an event that does not exist. */
export const eventError = (sources: ReadonlyArray<string>): string | undefined => {
  const unknown = sources.find((source) => isEventSource(source) && eventOf(source) === undefined)
  if (unknown === undefined) return undefined
  return `there is no event ${unknown}, only ${eventNames.map((name) => `${prefix}${name}`).join(", ")}`
}

/** True if the source can bring alarms, as an event or from the `$SYS` topics of any node. */
export const isAlarmSource = (source: string): boolean =>
  isEventSource(source)
    ? eventOf(source)?.startsWith("alarm_") === true
    : ["activate", "deactivate"].some((change) =>
      matches(source.replace(/^(\$SYS\/[^/#]+)\/[^/#]+/, "$1/+"), `$SYS/brokers/any/alarms/${change}`)
    )

/** Undefined: there is no such event. */
export const eventOf = (source: string): EventName | undefined => {
  const name = source.slice(prefix.length).replace("message/delivery", "delivery").replace(/^sys\/(?=alarm_)/, "")
    .replace("/", "_")
  return eventNames.find((one) => one === name)
}
