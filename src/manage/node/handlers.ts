// Shows the state of the node, and makes it read its settings again.
import { Effect } from "effect"
import packageJson from "../../../package.json" with { type: "json" }
import { memoryLimit } from "../../platform/memoryLimit.ts"
import { runtimeName } from "../../platform/runtimeName.ts"
import { lockReason } from "../../store/Losses.ts"
import { listListeners } from "../listeners/handlers.ts"
import { withinLimit } from "../pages.ts"
import { type Handlers, logChange } from "../server/Handlers.ts"
import { type ManagedNode, nodeName } from "../server/ManagedNode.ts"
import { recordersOf } from "../server/recorders.ts"
import type { NodeApi, Status } from "./api.ts"

const defaultTreeLimit = 10

export const handlers: Handlers<typeof NodeApi> = (node) => ({
  status: () => Effect.succeed(nodeStatus(node)),
  tree: ({ query }) => Effect.succeed(node.tree(withinLimit(query.limit, defaultTreeLimit))),
  counters: () => Effect.succeed({ ...node.services.counters.snapshot() }),
  reload: () => Effect.andThen(logChange(node, "reload of the settings requested"), node.reloadSettings),
  previewReload: () =>
    Effect.map(node.program.previewReload, (preview) => ({ nodes: [{ node: nodeName(node), ...preview }] }))
})

export const nodeStatus = (node: ManagedNode): Status => {
  const { journal, retainer, router, scheduler, settings } = node.services
  const { startedAt } = recordersOf(node)
  const reasons = healthProblems(node)
  return {
    version: packageJson.version,
    node: settings.node.name,
    runtime: runtimeName,
    process: process.pid,
    uptime_seconds: Math.max(0, Math.floor((scheduler.refresh() - startedAt) / 1000)),
    health: { ok: reasons.length === 0, reasons },
    connections: node.listeners.connections,
    sessions: node.sessions.clientCount,
    subscriptions: router.clientSubscriptionCount,
    retained: { messages: retainer.count, bytes: retainer.payloadBytes },
    memory: { resident_bytes: process.memoryUsage.rss(), limit_bytes: memoryLimit() },
    handshakes: node.overload.handshakes.size,
    event_loop_lag_ms: Math.round(node.overload.eventLoopLagMillis),
    overload: node.overload.reachedLimits.map((mark) => ({
      ...mark,
      since: scheduler.clock.toSystemTime(mark.since)
    })),
    store: {
      failure: journal.failing?.message ?? "",
      full: journal.isOverQuota,
      pending_bytes: journal.pendingBytes
    },
    listeners: listListeners(node)
  }
}

const storeProblems = ({ services: { budget: { refusal }, journal } }: ManagedNode): ReadonlyArray<string> => {
  if (journal.failing !== null) return ["the store cannot write"]
  return refusal === undefined ? [] : [`the store refuses new messages, because ${refusal}`]
}

/** Returns the reasons why this node does not do all its work. */
const healthProblems = (node: ManagedNode): ReadonlyArray<string> => [
  ...(node.isClosing ? ["the node is shutting down"] : []),
  ...storeProblems(node),
  ...(node.losses.isLocked ? [lockReason] : []),
  ...(node.catchUp.closedBecause === undefined ? [] : [node.catchUp.closedBecause]),
  ...node.tree(0).children
    .filter(({ restart, status }) => restart === "permanent" && status !== "running")
    .map(({ name, status }) => `${name} is ${status}`)
]
