// Makes the metrics of the bridges. A node without bridges has none of them. In a cluster one node runs a bridge, so the
// sum over all nodes is right.
import { sum, sumOf } from "../../base/std/collections.ts"
import type { Sample } from "../../manage/overview/Curves.ts"
import { histogramFamily } from "../../metrics/counterFamilies.ts"
import { counter, type Family, gauge, type Labels } from "../../metrics/Family.ts"
import { type BridgeDrop, bridgeDrops, type BridgeStatus, queueLimits } from "./BridgeStatus.ts"

type Samples = ReadonlyArray<readonly [Labels, number]>

export const bridgeFamilies = (bridges: ReadonlyArray<BridgeStatus>): ReadonlyArray<Family> => {
  if (bridges.length === 0) return []
  const each = (values: (bridge: BridgeStatus) => Samples): Samples =>
    bridges.flatMap((bridge) =>
      values(bridge).map(([labels, value]) => [{ bridge: bridge.name, ...labels }, value] as const)
    )
  const one = (value: (bridge: BridgeStatus) => number | undefined): Samples =>
    each((bridge) => {
      const found = value(bridge)
      return found === undefined ? [] : [[{}, found]]
    })
  return [
    gauge(
      "bridge_connected",
      "1 while the bridge is connected, 0 while it should be. No value if it is stopped, idle or on another node.",
      one(isConnected)
    ),
    counter(
      "bridge_messages_total",
      "Messages to and from the remote broker of the bridge.",
      each(({ messagesIn, messagesOut }) => [[{ direction: "out" }, messagesOut], [{ direction: "in" }, messagesIn]])
    ),
    counter(
      "bridge_dropped_total",
      "Messages that the bridge has dropped.",
      each(({ dropped }) => bridgeDrops.map((reason: BridgeDrop) => [{ reason }, dropped[reason] ?? 0]))
    ),
    counter("bridge_reconnects_total", "Failed attempts and lost connections.", one(({ reconnects }) => reconnects)),
    gauge("bridge_queued_messages", "Messages that the remote broker has yet to acknowledge.", one(queuedMessages)),
    gauge(
      "bridge_queued_bytes",
      "Size of the waiting messages. It is estimated for messages on disk.",
      one(queuedBytes)
    ),
    gauge(
      "bridge_queue_nearly_full",
      "1 while the messages that wait have reached 80 % of this limit.",
      each(({ nearlyFull }) => queueLimits.map((limit) => [{ limit }, nearlyFull.includes(limit) ? 1 : 0]))
    ),
    gauge("bridge_oldest_seconds", "Age of the oldest message that waits. No value if none waits.", one(oldestSeconds)),
    histogramFamily(
      "bridge_publish_seconds",
      "Samples of the time from a PUBLISH to its first acknowledgement by the remote broker.",
      bridges.map(({ ackTimes, name }) => [{ bridge: name }, ackTimes])
    )
  ]
}

const isConnected = ({ connections, node }: BridgeStatus): number | undefined => {
  if (node === undefined) return 0
  const wanted = connections.filter(({ state }) =>
    state === "connected" || state === "connecting" || state === "waiting"
  )
  return wanted.length === 0 ? undefined : wanted.every(({ state }) => state === "connected") ? 1 : 0
}

const queuedMessages = ({ connections }: BridgeStatus): number =>
  sumOf(connections, ({ queuedMessages }) => queuedMessages)

const queuedBytes = ({ connections }: BridgeStatus): number => sumOf(connections, ({ queuedBytes }) => queuedBytes)

const oldestSeconds = ({ connections }: BridgeStatus): number | undefined => {
  const known = connections.flatMap(({ oldestMillis }) => oldestMillis ?? [])
  return known.length === 0 ? undefined : Math.max(...known) / 1000
}

export const bridgeSample = ({ connections, dropped, messagesIn, messagesOut, name }: BridgeStatus): Sample => ({
  kind: "bridge",
  name,
  figures: {
    in_per_second: messagesIn,
    out_per_second: messagesOut,
    dropped_per_second: sum(Object.values(dropped)),
    queued_messages: sumOf(connections, ({ queuedMessages }) => queuedMessages)
  }
})
