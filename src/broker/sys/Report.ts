// The report of a node about itself, with the topics and payloads of the original emqttd and of Mosquitto: statistics
// with their highest values, and the totals since the start. Pure. docs/reference/sys.md lists the topics.
import { getOrInsert } from "../../base/std/collections.ts"
import type { Counters } from "../../metrics/Counters.ts"
import { PacketType } from "../../mqtt/Packet.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import { withoutWildcards } from "./clientPresence.ts"

export interface Gauges {
  /** Clients that are connected to this node. */
  readonly clients: number
  /** The sessions of this node, with or without a connected client. */
  readonly sessions: number
  /** The subscriptions of this node's sessions, including shared ones. */
  readonly subscriptions: number
  readonly sharedSubscriptions: number
  /** The filters of all nodes. A filter that two nodes have counts twice. */
  readonly routes: number
  /** The retained messages, which are the same on all nodes. */
  readonly retained: number
}

export type Figures = ReadonlyArray<readonly [name: string, value: number]>

const statNames: ReadonlyArray<readonly [name: string, gauge: keyof Gauges]> = [
  ["clients", "clients"],
  ["connections", "sessions"],
  ["live_connections", "clients"],
  ["sessions", "sessions"],
  ["topics", "routes"],
  ["routes", "routes"],
  ["subscribers", "subscriptions"],
  ["subscriptions", "subscriptions"],
  ["subscriptions/shared", "sharedSubscriptions"],
  ["suboptions", "subscriptions"],
  ["retained", "retained"]
]

export class Peaks {
  private readonly highest = new Map<keyof Gauges, number>()

  look(now: Gauges): void {
    for (const [, gauge] of statNames) this.highest.set(gauge, Math.max(now[gauge], this.of(gauge)))
  }

  of(gauge: keyof Gauges): number {
    return this.highest.get(gauge) ?? 0
  }

  /** `…/count` and `…/max`, below `stats/`. */
  stats(now: Gauges): Figures {
    this.look(now)
    return statNames.flatMap(([name, gauge]) => [
      [`${name}/count`, now[gauge]] as const,
      [`${name}/max`, this.of(gauge)] as const
    ])
  }
}

const at = (counts: Float64Array, type: number): number => counts[type] ?? 0

/** Packet types that the original counts in one direction only. In the original, only clients sent DISCONNECT. */
const oneDirection: ReadonlyArray<readonly [name: string, type: number, direction: "received" | "sent"]> = [
  ["connect", PacketType.Connect, "received"],
  ["connack", PacketType.Connack, "sent"],
  ["subscribe", PacketType.Subscribe, "received"],
  ["suback", PacketType.Suback, "sent"],
  ["unsubscribe", PacketType.Unsubscribe, "received"],
  ["unsuback", PacketType.Unsuback, "sent"],
  ["pingreq", PacketType.Pingreq, "received"],
  ["pingresp", PacketType.Pingresp, "sent"],
  ["disconnect", PacketType.Disconnect, "received"]
]

const bothDirections: ReadonlyArray<
  readonly [name: string, type: number, directions: ReadonlyArray<"received" | "sent" | "missed">]
> = [
  ["puback", PacketType.Puback, ["received", "sent", "missed"]],
  ["pubrec", PacketType.Pubrec, ["received", "sent", "missed"]],
  ["pubrel", PacketType.Pubrel, ["received", "sent", "missed"]],
  ["pubcomp", PacketType.Pubcomp, ["received", "sent", "missed"]],
  ["disconnect", PacketType.Disconnect, ["received", "sent"]],
  ["auth", PacketType.Auth, ["received", "sent"]]
]

export const droppedOf = (counters: Counters): number =>
  counters.deliveries_dropped_queue_full_total + counters.deliveries_dropped_congested_total +
  counters.deliveries_dropped_offline_qos0_total + counters.deliveries_dropped_mailbox_full_total +
  counters.deliveries_dropped_control_total + counters.deliveries_dropped_rejected_total +
  counters.deliveries_dropped_too_large_total + counters.deliveries_dropped_expired_total +
  counters.deliveries_dropped_denied_total + counters.deliveries_dropped_session_ended_total +
  counters.deliveries_dropped_store_full_total + counters.deliveries_dropped_move_incomplete_total

export const receivedOf = (counters: Counters): number =>
  counters.messages_received_qos0_total + counters.messages_received_qos1_total + counters.messages_received_qos2_total

/**
 * The figures below `metrics/`. They are totals since the start, except `messages/retained`, which is the present
 * number.
 */
export const metricsOf = (counters: Counters, { retained }: Gauges): Figures => {
  const { received } = counters
  return [
    ["bytes/received", counters.bytes_received_total],
    ["bytes/sent", counters.bytes_sent_total],
    ["packets/received", counters.packets_received_total],
    ["packets/sent", counters.packets_sent_total],
    ["packets/publish/received", at(received, PacketType.Publish)],
    ["packets/publish/sent", counters.publishesSent],
    ["packets/publish/auth_error", counters.messages_denied_total],
    ["packets/publish/dropped", counters.messages_refused_total],
    ["packets/connack/auth_error", counters.authentications_denied_total],
    ["packets/subscribe/auth_error", counters.subscriptions_denied_total],
    ...oneDirection.map(([name, type, direction]) => [`packets/${name}`, at(counters[direction], type)] as const),
    ...bothDirections.flatMap(([name, type, directions]) =>
      directions.map((direction) => [`packets/${name}/${direction}`, at(counters[direction], type)] as const)
    ),
    ["messages/received", receivedOf(counters)],
    ["messages/sent", counters.publishesSent],
    ["messages/qos0/received", counters.messages_received_qos0_total],
    ["messages/qos0/sent", counters.messages_sent_qos0_total],
    ["messages/qos1/received", counters.messages_received_qos1_total],
    ["messages/qos1/sent", counters.messages_sent_qos1_total],
    ["messages/qos2/received", counters.messages_received_qos2_total],
    ["messages/qos2/sent", counters.messages_sent_qos2_total],
    ["messages/qos2/dropped", counters.messages_duplicate_total],
    ["messages/retained", retained],
    ["messages/dropped", droppedOf(counters) + counters.messages_no_subscribers_total],
    ["messages/dropped/expired", counters.deliveries_dropped_expired_total],
    ["messages/dropped/no_subscribers", counters.messages_no_subscribers_total],
    ["messages/dropped/queue_full", counters.deliveries_dropped_queue_full_total],
    ["messages/forward", counters.forward_sent_total],
    ["messages/acked", at(received, PacketType.Puback) + at(received, PacketType.Pubcomp)]
  ]
}

/**
 * Formats the uptime as the original does: "1 days,2 hours, 3 minutes, 4 seconds". Leading parts that are 0 are left
 * out.
 */
export const uptimeText = (millis: number): string => {
  const seconds = Math.max(0, Math.floor(millis / 1000))
  const minutes = Math.floor(seconds / 60)
  const hours = Math.floor(minutes / 60)
  const days = Math.floor(hours / 24)
  return (days > 0 ? `${days} days,` : "") + (hours > 0 ? `${hours % 24} hours, ` : "") +
    (minutes > 0 ? `${minutes % 60} minutes, ` : "") + `${seconds % 60} seconds`
}

/** Local time: "2026-11-25 17:38:09". */
export const datetimeText = (now: number): string => {
  const date = new Date(now)
  const two = (value: number) => String(value).padStart(2, "0")
  return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())} ` +
    `${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`
}

type Texts = ReadonlyArray<readonly [name: string, payload: string]>

const minutes = [1, 5, 15] as const

/** The average per minute, over the last 1, 5 and 15 minutes. */
class Load {
  private before = 0
  private readonly averages = [0, 0, 0]

  /** `seconds` have passed since the last time. */
  take(total: number, seconds: number): ReadonlyArray<number> {
    const perMinute = (total - this.before) * 60 / seconds
    this.before = total
    for (const [index, span] of minutes.entries()) {
      const kept = Math.exp(-seconds / (span * 60))
      this.averages[index] = perMinute + kept * ((this.averages[index] ?? 0) - perMinute)
    }
    return this.averages
  }
}

interface MosquittoFigures extends Gauges {
  /** The highest number of clients at a time. */
  readonly maximum: number
  readonly heapBytes: number
  readonly uptimeMillis: number
  readonly version: string
}

/**
 * The most used topics of Mosquitto's tree, below `$SYS/broker/`, so that its tools and exporters find what they look
 * for. Pure. These topics have no node name, so each node publishes its own figures to its own clients. A
 * load is the same as in Mosquitto, an exponentially weighted average per minute.
 */
export class MosquittoTree {
  private readonly loads = new Map<string, Load>()

  /** `seconds` have passed since the last time. */
  topics(counters: Counters, figures: MosquittoFigures, seconds: number): Texts {
    const { clients, heapBytes, maximum, retained, sessions, sharedSubscriptions, subscriptions } = figures
    const disconnected = Math.max(0, sessions - clients)
    const published = counters.publishesSent
    const totals: ReadonlyArray<readonly [string, number]> = [
      ["bytes/received", counters.bytes_received_total],
      ["bytes/sent", counters.bytes_sent_total],
      ["messages/received", counters.packets_received_total],
      ["messages/sent", counters.packets_sent_total],
      ["publish/received", receivedOf(counters)],
      ["publish/sent", published],
      ["publish/dropped", droppedOf(counters)],
      ["connections", counters.clients_connected_total],
      ["sockets", counters.connections_opened_total]
    ]
    return [
      ["version", `emqttd version ${figures.version}`],
      ["uptime", `${Math.max(0, Math.floor(figures.uptimeMillis / 1000))} seconds`],
      ...numbers([
        ["bytes/received", counters.bytes_received_total],
        ["bytes/sent", counters.bytes_sent_total],
        ["clients/active", clients],
        ["clients/connected", clients],
        ["clients/disconnected", disconnected],
        ["clients/inactive", disconnected],
        ["clients/maximum", maximum],
        ["clients/total", sessions],
        ["connections/socket/count", counters.connections_opened_total - counters.connections_closed_total],
        ["heap/current", heapBytes],
        ["messages/received", counters.packets_received_total],
        ["messages/sent", counters.packets_sent_total],
        ["publish/messages/dropped", droppedOf(counters)],
        ["publish/messages/received", receivedOf(counters)],
        ["publish/messages/sent", published],
        ["retained messages/count", retained],
        ["shared_subscriptions/count", sharedSubscriptions],
        ["subscriptions/count", subscriptions]
      ]),
      ...totals.flatMap(([name, total]) =>
        getOrInsert(this.loads, name, () => new Load()).take(total, seconds).map((average, index) =>
          [`load/${name}/${minutes[index]}min`, average.toFixed(2)] as const
        )
      )
    ]
  }
}

/** The topic with the state of a bridge. Returns undefined if it would be too long. */
export const connectionTopic = (clientId: string): string | undefined => {
  const topic = `$SYS/broker/connection/${withoutWildcards(clientId)}/state`
  return validateTopicName(topic) ? topic : undefined
}

const numbers = (figures: ReadonlyArray<readonly [string, number]>): Texts =>
  figures.map(([name, value]) => [name, String(value)] as const)
