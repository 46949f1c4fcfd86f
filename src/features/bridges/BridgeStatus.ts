// The status of a bridge, for `emqttd ctl bridges`, the HTTP API and the metrics.
import type { Waiting } from "../../broker/consumer/WaitingMessages.ts"
import type { Histogram } from "../../metrics/Histogram.ts"

/**
 * A "waiting" bridge tries again at `retryAt`. An "idle" one connects when messages wait (`start = "lazy"`). An
 * operator or `start = "manual"` makes it "stopped". "elsewhere" means that another node of the cluster runs it.
 */
export type BridgeState = "connected" | "connecting" | "waiting" | "idle" | "stopped" | "elsewhere"

/** Why a message was dropped. docs/reference/bridges.md explains each reason. */
export const bridgeDrops = [
  "queue_full",
  "mailbox_full",
  "too_old",
  "expired",
  "too_large",
  "refused",
  "denied",
  "no_mapping",
  "offline_qos0",
  "slow_qos0",
  "loop",
  "duplicate"
] as const
export type BridgeDrop = (typeof bridgeDrops)[number]

export const queueLimits = ["queue_messages", "queue_bytes"] as const
export type QueueLimit = (typeof queueLimits)[number]

/** One connection of a bridge. Most bridges have one. Times are those of the broker's clock, in ms. */
export interface ConnectionStatus extends Waiting {
  /** The client id at the remote broker. */
  readonly clientId: string
  readonly state: BridgeState
  readonly reason: string
  /** Set while the bridge connects, but gets no message across. */
  readonly stall?: { readonly since: number; readonly reason: string } | undefined
  /** Why the last attempt or connection failed, and when. Without a failure they are "" and undefined. */
  readonly failure: string
  readonly failedAt: number | undefined
  /** The address that is in use or was tried last. "" before the first attempt. */
  readonly address: string
  /** When this state began. Attempts and the back-offs between them count as one state. */
  readonly since: number
  /** This is set only in the state "waiting". */
  readonly retryAt: number | undefined
  readonly version: 4 | 5 | undefined
  /** The time from a PINGREQ or a message to the response of the remote broker, in ms. Undefined: not measured. */
  readonly roundTripMillis: number | undefined
}

export interface BridgeStatus {
  readonly name: string
  /** The node that runs the bridge. Undefined: none does. */
  readonly node: string | undefined
  /** The client id at the remote broker. */
  readonly clientId: string
  readonly connections: ReadonlyArray<ConnectionStatus>
  readonly messagesOut: number
  readonly messagesIn: number
  /** The average of the last seconds. */
  readonly outPerSecond: number
  readonly inPerSecond: number
  /** Connections that were lost, and attempts that failed. */
  readonly reconnects: number
  readonly dropped: Readonly<Partial<Record<BridgeDrop, number>>>
  /** The queue limits that are at least 80 % used. */
  readonly nearlyFull: ReadonlyArray<QueueLimit>
  /** Samples of the time from a PUBLISH to its first acknowledgement by the remote broker. */
  readonly ackTimes: Histogram
}
