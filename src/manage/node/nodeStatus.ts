// Collects the status of the node. It needs no part of the API, so a health check does not make the broker load that.
import packageJson from "../../../package.json" with { type: "json" }
import { memoryLimit } from "../../base/platform/memoryLimit.ts"
import { heapLimit } from "../../base/platform/nodeFallback.ts"
import { runtimeName } from "../../base/platform/runtimeName.ts"
import { lockReason } from "../../store/Losses.ts"
import { alertHealth } from "../health/nodeHealth.ts"
import type { ListenerStatus } from "../listeners/api.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { Status } from "./api.ts"
import { partsDown } from "./checks.ts"

type Needs = Parts<
  | "builtIn"
  | "catchUp"
  | "currentSettings"
  | "engine"
  | "extensions"
  | "isClosing"
  | "listeners"
  | "log"
  | "losses"
  | "monitor"
  | "overload"
  | "recorders"
  | "scheduler"
  | "services"
  | "sessions"
  | "tree"
>

export const listListeners = ({ listeners }: Parts<"listeners">): ReadonlyArray<ListenerStatus> =>
  listeners.list().map(({ maxConnections, status, ...rest }) => ({
    ...rest,
    state: status,
    max_connections: maxConnections
  }))

export const nodeStatus = (node: Needs): Status => {
  const { journal, retainer, router, scheduler, settings } = node.services
  const { startedAt } = node.recorders
  const reasons = healthProblems(node)
  node.monitor.round()
  const { state, ...ofAlerts } = alertHealth(node)
  const ofFeatures = node.extensions.hooks.reduce(
    (all, hooks) => ({ ...all, ...hooks.status?.(node.currentSettings) }),
    {}
  )
  return {
    version: packageJson.version,
    node: settings.node.name,
    runtime: runtimeName,
    process: process.pid,
    uptime_seconds: Math.max(0, Math.floor((scheduler.refresh() - startedAt) / 1000)),
    health: { ok: reasons.length === 0, reasons, state: reasons.length === 0 ? state : "failing", ...ofAlerts },
    connections: node.listeners.connections,
    sessions: node.sessions.clientCount,
    subscriptions: router.clientSubscriptionCount,
    retained: { messages: retainer.count, bytes: retainer.payloadBytes },
    memory: { resident_bytes: process.memoryUsage.rss(), limit_bytes: Math.min(memoryLimit(), heapLimit) },
    handshakes: node.overload.handshakes.size,
    event_loop_lag_ms: Math.round(node.overload.eventLoopLagMillis),
    overload: node.overload.reachedLimits.map((mark) => ({
      ...mark,
      since: scheduler.clock.toSystemTime(mark.since)
    })),
    store: {
      failure: journal.failing?.message ?? "",
      full: journal.admission.isOverQuota,
      pending_bytes: journal.admission.pendingBytes,
      ...node.engine?.standby && { standby: node.engine.standby }
    },
    ...ofFeatures,
    listeners: listListeners(node)
  }
}

const storeProblems = ({ services: { budget: { refusal }, journal } }: Parts<"services">): ReadonlyArray<string> => {
  if (journal.failing !== null) return ["the store cannot write"]
  return refusal === undefined ? [] : [`the store refuses new messages, because ${refusal}`]
}

/** Returns the reasons why this node does not do all its work. */
const healthProblems = (node: Needs): ReadonlyArray<string> => [
  ...(node.isClosing ? ["the node is shutting down"] : []),
  ...storeProblems(node),
  ...(node.losses.isLocked ? [lockReason] : []),
  ...partsDown(node)
]
