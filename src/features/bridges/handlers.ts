// Lists, makes, removes, starts and stops bridges. A change applies to the whole cluster.
import { Effect } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import { type MadeBridge, madeBridgeName } from "../../broker/session/bridges/MadeBridge.ts"
import { addressRefusal } from "../../config/guard/changeErrors.ts"
import { brokerLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import { shownAddress } from "../../config/shownAddress.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { NotFound, refuse } from "../../manage/errors.ts"
import { commitChange, type Handlers, orNotFound, requireWritable } from "../../manage/server/Handlers.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import { hasWildcard } from "../../mqtt/Topic.ts"
import type { BridgeConnection, BridgesApi, ListedBridge, NewBridge } from "./api.ts"
import { BridgesService } from "./BridgesService.ts"
import type { BridgeState, BridgeStatus, ConnectionStatus } from "./BridgeStatus.ts"
import { bridgeErrors } from "./settings/bridgeErrors.ts"
import { bridgeDefaults, bridgeTopicDefaults } from "./settings/bridges.ts"
import { addressOfNode, withMadeBridges } from "./settings/madeBridges.ts"

type Needs = Parts<
  | "auditLog"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "extensions"
  | "journal"
  | "log"
  | "scheduler"
  | "sessions"
>

export const handlers: Handlers<typeof BridgesApi, Needs> = (node) => ({
  list: () => Effect.map(listBridges(node), (bridges) => ({ node: nodeName(node), bridges })),
  show: ({ params: { name } }) =>
    Effect.flatMap(listBridges(node), (all) => orNotFound(all.find((one) => one.name === name), noBridge(name))),
  add: ({ payload }) => addBridge(node, payload),
  remove: Effect.fnUntraced(function* ({ params: { name } }) {
    yield* requireWritable(node)
    if (!node.sessions.bridges.unmake(name)) {
      return yield* new NotFound({ message: `no bridge ${name} was made while the broker runs` })
    }
    yield* node.extensions.of(BridgesService).renew
    yield* commitChange(node, "bridge removed by the administrator", { bridge: name })
  }),
  start: ({ params }) => order(node, params.name, "started"),
  stop: ({ params }) => order(node, params.name, "stopped")
})

const noBridge = (name: string): string => `there is no bridge ${name}`

const listBridges = Effect.fnUntraced(function* ({ extensions, scheduler }: Parts<"extensions" | "scheduler">) {
  yield* extensions.get(BridgesService)?.readWaiting ?? Effect.void
  return (extensions.get(BridgesService)?.list() ?? []).map((bridge) => rowOf(bridge, scheduler.clock.toSystemTime))
})

const order = Effect.fnUntraced(function* (node: Needs, name: string, ordered: "started" | "stopped") {
  yield* requireWritable(node)
  if (node.extensions.get(BridgesService)?.order(name, ordered) !== true) {
    return yield* new NotFound({ message: noBridge(name) })
  }
  yield* commitChange(node, `bridge ${ordered} by the administrator`, { bridge: name })
})

/** Makes a bridge in addition to those of the settings. Completes when the bridge receives messages. */
const addBridge = Effect.fnUntraced(function* (node: Needs, wanted: NewBridge) {
  yield* requireWritable(node)
  const {
    node: remote,
    prefix = "",
    qos = bridgeTopicDefaults.qos,
    queue = bridgeDefaults.queueMessages,
    suffix = "",
    topic
  } = wanted
  const register = node.sessions.bridges
  if (isMember([nodeName(node), ...node.clusteredNode?.otherNodes.members() ?? []], remote)) {
    return yield* refuse(
      `${remote} belongs to this broker or its cluster, so all messages reach its clients without a bridge`
    )
  }
  const address = addressOfNode(remote)
  if (address === undefined) {
    return yield* refuse(`${remote}: expected an address, as in 10.0.0.2:1883 or mqtts://broker.example`)
  }
  const refusal = addressRefusal(brokerLimitsOf(node.currentSettings), address)
  if (refusal !== undefined) return yield* refuse(refusal)
  if (queue < 1) return yield* refuse("queue: at least 1 message")
  if (hasWildcard(suffix)) return yield* refuse("suffix: it cannot contain + or #")
  const made: MadeBridge = { address, topic, qos, prefix, suffix, queue }
  const name = madeBridgeName(made)
  const error = bridgeErrors(withMadeBridges(node.currentSettings, [...register.made, made]))
    .find(({ paths }) => paths.some(([, table]) => table === name))
  if (error !== undefined) return yield* refuse(error.message)
  register.make(made)
  register.order(name, undefined)
  yield* node.extensions.of(BridgesService).renew
  yield* commitChange(node, "bridge made by the administrator", {
    bridge: name,
    address: shownAddress(address),
    topic_filter: topic
  })
  return { name }
})

/** The name of a node with workers stands for all of them. */
const isMember = (nodes: ReadonlyArray<string>, name: string): boolean =>
  nodes.some((one) => one === name || nodeOfWorker(one) === name)

/** The bridge shows the state of its worst connection. */
const severity: { readonly [State in BridgeState]: number } = {
  waiting: 5,
  connecting: 4,
  stopped: 3,
  elsewhere: 2,
  idle: 1,
  connected: 0
}

const rowOf = (bridge: BridgeStatus, toSystemTime: (at: number) => number): ListedBridge => {
  const { dropped, inPerSecond, messagesIn, messagesOut, name, nearlyFull, node, outPerSecond, reconnects } = bridge
  const connections = bridge.connections.map((status) => connectionOf(status, toSystemTime))
  const [first, ...others] = connections
  if (first === undefined) throw new Error(`bridge ${name} has no connection`)
  const worst = others.reduce((one, other) => severity[other.state] > severity[one.state] ? other : one, first)
  const longest = (numbers: ReadonlyArray<number | null>): number | null =>
    numbers.reduce((most, one) => one === null || (most !== null && most > one) ? most : one, null)
  return {
    name,
    node: node ?? null,
    ...worst,
    client_id: bridge.clientId,
    queued_messages: sumOf(connections, ({ queued_messages }) => queued_messages),
    queued_bytes: sumOf(connections, ({ queued_bytes }) => queued_bytes),
    oldest_seconds: longest(connections.map(({ oldest_seconds }) => oldest_seconds)),
    round_trip_ms: longest(connections.map(({ round_trip_ms }) => round_trip_ms)),
    messages_out: messagesOut,
    messages_in: messagesIn,
    out_per_second: rounded(outPerSecond),
    in_per_second: rounded(inPerSecond),
    reconnects,
    dropped,
    nearly_full: nearlyFull,
    connections
  }
}

const connectionOf = (status: ConnectionStatus, toSystemTime: (at: number) => number): BridgeConnection => {
  const { address, failedAt, oldestMillis, reason, retryAt, since, state, version } = status
  return {
    state,
    reason,
    since: toSystemTime(since),
    retry_at: retryAt === undefined ? null : Math.round(toSystemTime(retryAt)),
    address,
    last_failure: failedAt === undefined ? null : { at: toSystemTime(failedAt), reason: status.failure },
    client_id: status.clientId,
    protocol: version === undefined ? null : version === 5 ? "5" : "3.1.1",
    queued_messages: status.queuedMessages,
    queued_bytes: status.queuedBytes,
    oldest_seconds: oldestMillis === undefined ? null : oldestMillis / 1000,
    round_trip_ms: status.roundTripMillis ?? null
  }
}

const rounded = (rate: number): number => Math.round(rate * 10) / 10
