// Answers the requests of the management API about bridges.
import { Effect } from "effect"
import type { AdminBridges } from "../../admin/AdminBridges.ts"
import { Refused } from "../../manage/faults.ts"
import type { OtherNodes } from "../../manage/server/OtherNodes.ts"
import type { BridgeConnection, ListedBridge } from "../../admin/bridgesApi.ts"
import type { BridgeLane, BridgeState, BridgeStatus } from "../../bridge/BridgeStatus.ts"
import { bridgeFaults } from "../../config/bridgeFaults.ts"
import { addressOfNode, type MadeBridge, madeBridgeName, withMadeBridges } from "../../config/madeBridges.ts"
import { shownAddress } from "../../config/shownAddress.ts"
import { bridgeDefaults, bridgeTopicDefaults } from "../../config/sections/bridges.ts"
import type { Settings } from "../../config/Settings.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { hasWildcard } from "../../mqtt/Topic.ts"
import type { SteadyClock } from "../../otp/SteadyClock.ts"
import type { BridgeRegister } from "../../session/bridges/BridgeRegister.ts"
import type { Journal } from "../../store/Journal.ts"
import type { Bridges } from "../../bridge/Bridges.ts"
import type { LazyExtension } from "../../extension/Extension.ts"
import { awaitDisk } from "./awaitDisk.ts"
import { logChange } from "./logChange.ts"

interface Parts {
  readonly bridges: LazyExtension<Bridges>
  readonly register: BridgeRegister
  readonly clock: Pick<SteadyClock, "toSystemTime">
  readonly journal: Journal
  readonly log: EventLog
  readonly settings: () => Settings
  /** Undefined if the node is in no cluster. */
  readonly nodes: OtherNodes | undefined
}

export const adminBridges = ({ bridges, clock, journal, log, nodes, register, settings }: Parts): AdminBridges => ({
  list: Effect.suspend(() =>
    Effect.map(
      bridges.current?.readWaiting ?? Effect.void,
      () => (bridges.current?.list() ?? []).map((bridge) => rowOf(bridge, clock.toSystemTime))
    )
  ),
  order: (name, ordered) =>
    Effect.gen(function* () {
      if (bridges.current?.order(name, ordered) !== true) return false
      yield* logChange(log, `bridge ${ordered} by the administrator`, { bridge: name })
      yield* awaitDisk(journal, journal.barrier())
      return true
    }),
  add: ({ node, prefix, qos, queue, suffix, topic }) =>
    Effect.gen(function* () {
      const refused = (message: string) => new Refused({ message })
      if (isMember([settings().node.name, ...nodes?.members() ?? []], node)) {
        return yield* refused(
          `${node} belongs to this broker or its cluster, so all messages reach its clients without a bridge`
        )
      }
      const address = addressOfNode(node)
      if (address === undefined) {
        return yield* refused(`${node}: expected an address, as in 10.0.0.2:1883 or mqtts://broker.example`)
      }
      if (queue !== undefined && queue < 1) return yield* refused("queue: at least 1 message")
      if (suffix !== undefined && hasWildcard(suffix)) return yield* refused("suffix: it cannot contain + or #")
      const made: MadeBridge = {
        address,
        topic,
        qos: qos ?? bridgeTopicDefaults.qos,
        prefix: prefix ?? "",
        suffix: suffix ?? "",
        queue: queue ?? bridgeDefaults.queueMessages
      }
      const name = madeBridgeName(made)
      const fault = bridgeFaults(withMadeBridges(settings(), [...register.made, made]))
        .find(({ paths }) => paths.some(([, table]) => table === name))
      if (fault !== undefined) return yield* refused(fault.message)
      register.make(made)
      register.order(name, undefined)
      yield* bridges.renew
      yield* logChange(log, "bridge made by the administrator", {
        bridge: name,
        address: shownAddress(address),
        topic_filter: made.topic
      })
      yield* awaitDisk(journal, journal.barrier())
      return { name }
    }),
  remove: (name) =>
    Effect.gen(function* () {
      if (!register.unmake(name)) return false
      yield* bridges.renew
      yield* logChange(log, "bridge removed by the administrator", { bridge: name })
      yield* awaitDisk(journal, journal.barrier())
      return true
    })
})

/** The name of a node with workers stands for all of them. */
const isMember = (nodes: ReadonlyArray<string>, name: string): boolean =>
  nodes.some((one) => one === name || nodeOfWorker(one) === name)

/** The bridge shows the state of its worst connection. */
const trouble: { readonly [State in BridgeState]: number } = {
  waiting: 5,
  connecting: 4,
  stopped: 3,
  elsewhere: 2,
  idle: 1,
  connected: 0
}

const rowOf = (bridge: BridgeStatus, toSystemTime: (at: number) => number): ListedBridge => {
  const { dropped, inPerSecond, lanes, messagesIn, messagesOut, name, nearlyFull, node, outPerSecond, reconnects } =
    bridge
  const connections = lanes.map((lane) => connectionOf(lane, toSystemTime))
  const [first, ...others] = connections
  if (first === undefined) throw new Error(`bridge ${name} has no connection`)
  const worst = others.reduce((one, other) => trouble[other.state] > trouble[one.state] ? other : one, first)
  const sum = (numbers: ReadonlyArray<number>): number => numbers.reduce((total, one) => total + one, 0)
  const longest = (numbers: ReadonlyArray<number | null>): number | null =>
    numbers.reduce((most, one) => one === null || (most !== null && most > one) ? most : one, null)
  return {
    name,
    node: node ?? null,
    ...worst,
    client_id: bridge.clientId,
    queued_messages: sum(connections.map(({ queued_messages }) => queued_messages)),
    queued_bytes: sum(connections.map(({ queued_bytes }) => queued_bytes)),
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

const connectionOf = (lane: BridgeLane, toSystemTime: (at: number) => number): BridgeConnection => {
  const {
    address,
    clientId,
    failedAt,
    failure,
    oldestMillis,
    reason,
    retryAt,
    roundTripMillis,
    since,
    state,
    version
  } = lane
  return {
    state,
    reason,
    since: toSystemTime(since),
    retry_at: retryAt === undefined ? null : Math.round(toSystemTime(retryAt)),
    address,
    last_failure: failedAt === undefined ? null : { at: toSystemTime(failedAt), reason: failure },
    client_id: clientId,
    protocol: version === undefined ? null : version === 5 ? "5" : "3.1.1",
    queued_messages: lane.queuedMessages,
    queued_bytes: lane.queuedBytes,
    oldest_seconds: oldestMillis === undefined ? null : oldestMillis / 1000,
    round_trip_ms: roundTripMillis ?? null
  }
}

const rounded = (rate: number): number => Math.round(rate * 10) / 10
