// The endpoints for bridges to other brokers.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { type All, alone, merged, missing, type NodeResponse } from "../../manage/combining.ts"
import { changeByName, declared, group } from "../../manage/endpoint.ts"
import { NotFound, Refused } from "../../manage/errors.ts"

export const bridgeStates = ["connected", "connecting", "waiting", "idle", "stopped", "elsewhere"] as const

/** The fields that one connection and the whole bridge have in common. */
const connectionFields = {
  /**
   * A "waiting" bridge retries at `retry_at`. An "idle" one connects when messages wait. "elsewhere" means that it runs
   * on `node`.
   */
  state: Schema.Literals(bridgeStates),
  /** The reason for the state, in words. It may be empty. */
  reason: Schema.String,
  /** The start of the state. "connecting" and "waiting" take turns and count as one state. */
  since: Schema.Finite,
  retry_at: Schema.NullOr(Schema.Finite),
  /** The address that is in use or was tried last. */
  address: Schema.String,
  /** The last failed attempt or lost connection. */
  last_failure: Schema.NullOr(Schema.Struct({ at: Schema.Finite, reason: Schema.String })),
  /** The client id at the remote broker. */
  client_id: Schema.String,
  /** The version of MQTT. Null without a connection. */
  protocol: Schema.NullOr(Schema.Literals(["3.1.1", "5"])),
  /** Messages that wait for the remote broker or its acknowledgement. Their size is estimated if they are on disk. */
  queued_messages: Schema.Int,
  queued_bytes: Schema.Finite,
  /** The age of the oldest waiting message. Null if there is none, or if it is not known. */
  oldest_seconds: Schema.NullOr(Schema.Finite),
  /** The time that the remote broker needs for a response. */
  round_trip_ms: Schema.NullOr(Schema.Finite)
}

export const ListedBridge = Schema.Struct({
  name: Schema.String,
  /** The node that runs the bridge. Null if none does. */
  node: Schema.NullOr(Schema.String),
  ...connectionFields,
  messages_out: Schema.Int,
  messages_in: Schema.Int,
  /** The average of the last seconds. */
  out_per_second: Schema.Finite,
  in_per_second: Schema.Finite,
  /** Failed attempts and lost connections. */
  reconnects: Schema.Int,
  /** The number of dropped messages by reason. */
  dropped: Schema.Record(Schema.String, Schema.Int),
  /** The queue limits that are at least 80 % used. */
  nearly_full: Schema.Array(Schema.Literals(["queue_messages", "queue_bytes"])),
  /** The state above is that of the worst connection. The numbers above are the sums of all connections. */
  connections: Schema.Array(Schema.Struct(connectionFields))
})

export const BridgesList = Schema.Struct({
  /** The node that responds. */
  node: Schema.String,
  bridges: Schema.Array(ListedBridge),
  missing
})

export const NewBridge = Schema.Struct({
  /** The address of the remote broker, such as "10.0.0.2:1883", "mqtts://broker.example" or "emqttd@10.0.0.2". */
  node: Schema.String,
  /** A topic filter. */
  topic: Schema.String,
  /** The highest QoS, 1 by default. */
  qos: Schema.optional(Schema.Literals([0, 1, 2])),
  /** The bridge adds prefix and suffix to the topic at the remote broker. */
  prefix: Schema.optional(Schema.String),
  suffix: Schema.optional(Schema.String),
  /** The limit of messages that wait for the remote broker. */
  queue: Schema.optional(Schema.Int)
})

export const AddedBridge = Schema.Struct({ name: Schema.String })

export type NewBridge = typeof NewBridge.Type
export type ListedBridge = typeof ListedBridge.Type
export type BridgeConnection = ListedBridge["connections"][number]
export type BridgesList = typeof BridgesList.Type

const name = { params: { name: Schema.String } }

/**
 * Each node lists all bridges of its settings, but only the node that runs a bridge knows its state. After a split of
 * the cluster two nodes may run a bridge. Then the list has both.
 */
export const combinedBridges = (all: All<BridgesList>): BridgesList => {
  const names = new Set(all.flatMap(({ bridges }) => bridges.map(({ name }) => name)))
  return {
    node: all[0].node,
    bridges: [...names].flatMap((name) => {
      const known = all.flatMap(({ bridges, node }) =>
        bridges.filter((bridge) => bridge.name === name).map((bridge) => ({ bridge, runsIt: bridge.node === node }))
      )
      const running = known.filter(({ runsIt }) => runsIt)
      return (running.length === 0 ? known.slice(0, 1) : running).map(({ bridge }) => bridge)
    })
  }
}

/** The response of the node that runs the bridge. */
export const bridgeWhereItRuns = (all: All<NodeResponse<ListedBridge>>): ListedBridge =>
  (all.find(({ response, node }) => response.node === node) ?? all[0]).response

export const BridgesApi = group("bridges", {
  prefix: "/api/v1/bridges",
  summary: "Bridges",
  description: "Connections from this broker to others."
}, [
  HttpApiEndpoint.get("list", "/", { success: BridgesList }).pipe(declared({
    summary: "List the bridges",
    description: "Returns state, address, rates, waiting and dropped messages of each bridge.",
    combining: merged("members", combinedBridges)
  })),
  HttpApiEndpoint.get("show", "/:name", { ...name, success: ListedBridge, error: NotFound }).pipe(declared({
    summary: "Show a bridge",
    description: "Returns the same fields as the list.",
    combining: merged<ListedBridge>("members", (_, byNode) => bridgeWhereItRuns(byNode), { addsMissing: false })
  })),
  HttpApiEndpoint.post("add", "/", { payload: NewBridge, success: AddedBridge, error: Refused }).pipe(declared({
    summary: "Make a bridge for one topic",
    description:
      "Sends the messages of a topic filter to another broker that asks for no password. The bridge lasts until it is removed. For everything else, write a table [bridges.<name>] in the settings.",
    combining: alone
  })),
  HttpApiEndpoint.delete("remove", "/:name", changeByName).pipe(declared({
    summary: "Remove a bridge that was made for one topic",
    description: "Bridges of the settings cannot be removed here.",
    combining: alone
  })),
  HttpApiEndpoint.post("start", "/:name/start", changeByName).pipe(declared({
    summary: "Start a bridge",
    description: 'Also starts a bridge with the setting start = "manual".',
    combining: alone
  })),
  HttpApiEndpoint.post("stop", "/:name/stop", changeByName).pipe(declared({
    summary: "Stop a bridge",
    description: "Its messages are kept. The bridge stays stopped until it is started again.",
    combining: alone
  }))
])
