// EMQX's endpoints for the nodes of the cluster and for the present load, which exporters and dashboards read.
import { Effect } from "effect"
import { loadavg } from "node:os"
import { getOrInsert, sumOf } from "../../../base/std/collections.ts"
import { RateMeter } from "../../../base/std/RateMeter.ts"
import { combinedStatus, type Counts, type JointStatus, type Status } from "../../../manage/node/api.ts"
import { nodeName, type Parts } from "../../../manage/server/NodeParts.ts"
import type { AskApi } from "./askApi.ts"
import { type EmqxRequest, type EmqxRoutes, notFound } from "./EmqxRoute.ts"
import { type NodeNames, nodeNames } from "./nodeNames.ts"

export const nodesRoutes = (
  node: Parts<"clusteredNode" | "currentSettings" | "recorders">,
  ask: AskApi
): EmqxRoutes => {
  const nameOf = nodeNames(node)
  const all = ({ principal }: EmqxRequest) =>
    Effect.map(ask<JointStatus>(principal, "GET", "/status"), ({ body }) => {
      const running = nodesOf(body.nodes ?? [body], nameOf)
      const names = new Set(running.map((one) => one.node))
      const missing = new Set(
        (body.missing ?? []).map((one) => nameOf(one.node)).filter((one) => !names.has(one))
      )
      return [
        // The load of other machines is not known here.
        ...running.map((one) => ({ ...asEmqx(one), ...(one.node === nameOf(nodeName(node)) ? loads() : {}) })),
        ...[...missing].map((name) => ({ node: name, node_status: "stopped" }))
      ]
    })
  const rates = new Map<string, ReturnType<typeof messageRates>>()
  /** `name` is "" for the whole cluster. */
  const current = Effect.fnUntraced(function* (asked: EmqxRequest, name: string) {
    const query = name === "" ? "" : `?node=${encodeURIComponent(name)}`
    const { body: status } = yield* ask<Status>(asked.principal, "GET", `/status${query}`)
    const { body: counters } = yield* ask<Counts>(asked.principal, "GET", `/counters${query}`)
    // Only valid node names get here. Any other name has already caused an error.
    const ratesAt = getOrInsert(rates, name, () => messageRates(status.uptime_seconds * 1_000))
    const { families } = yield* Effect.promise(node.recorders.metrics.read)
    const topics = families.find((family) => family.name === "emqttd_topic_filters")?.samples[0]?.value ?? 0
    return Response.json({
      connections: status.sessions,
      live_connections: status.connections,
      subscriptions: status.subscriptions,
      topics,
      retained_msg_count: status.retained.messages,
      ...ratesAt(counters, performance.now())
    })
  })
  return {
    "/nodes": { GET: (asked) => Effect.map(all(asked), (nodes) => Response.json(nodes)) },
    "/nodes/*": {
      GET: Effect.fnUntraced(function* (asked) {
        const found = (yield* all(asked)).find((one) => one.node === asked.names[0])
        return found === undefined ? yield* notFound(`There is no node ${asked.names[0]}.`) : Response.json(found)
      })
    },
    "/monitor_current": { GET: (asked) => current(asked, "") },
    "/monitor_current/nodes/*": { GET: (asked) => current(asked, asked.names[0] ?? "") }
  }
}

/** The rates are those since the previous request. The first ones are the average since the start of the broker. */
export const messageRates = (uptimeMillis: number) => {
  const rateOf = (names: RegExp) => {
    // HTTP clients that ask in quick succession get rates that are measured from the same start time.
    const meter = new RateMeter({ intervals: 1, shortestMillis: 5_000, ageMillis: uptimeMillis })
    return (counters: Counts, now: number) =>
      Math.round(meter.take(sumOf(Object.entries(counters), ([name, count]) => names.test(name) ? count : 0), now))
  }
  const received = rateOf(/^messages_received_qos\d_total$/)
  const sent = rateOf(/^messages_sent_qos\d_total$/)
  const dropped = rateOf(/^(?:messages_no_subscribers|pubrel_timed_out)_total$/)
  return (counters: Counts, now: number) => ({
    received_msg_rate: received(counters, now),
    sent_msg_rate: sent(counters, now),
    dropped_msg_rate: dropped(counters, now)
  })
}

/** The workers of a node count as one node. */
const nodesOf = (all: ReadonlyArray<Status>, nameOf: NodeNames): ReadonlyArray<Status> =>
  [...Map.groupBy(all, ({ node }) => nameOf(node))]
    .flatMap(([node, [first, ...rest]]) => first === undefined ? [] : { ...combinedStatus([first, ...rest]), node })

const loads = () => {
  const [load1, load5, load15] = loadavg()
  return { load1, load5, load15 }
}

const asEmqx = ({ connections, memory, node, sessions, uptime_seconds, version }: Status) => ({
  node,
  node_status: "running",
  version,
  uptime: uptime_seconds * 1_000,
  // In EMQX a connection can be offline, so its "connections" are our sessions.
  connections: sessions,
  live_connections: connections,
  memory_total: sizeText(memory.limit_bytes),
  memory_used: sizeText(memory.resident_bytes),
  edition: "Opensource",
  role: "core"
})

/** Formats a size, as in "512.00M". */
const sizeText = (bytes: number): string =>
  bytes >= 1024 ** 3
    ? `${(bytes / 1024 ** 3).toFixed(2)}G`
    : bytes >= 1024 ** 2
    ? `${(bytes / 1024 ** 2).toFixed(2)}M`
    : `${(bytes / 1024).toFixed(2)}K`
