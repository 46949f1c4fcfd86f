// Combines the answers of several nodes, or of the workers of one node, into one answer. Plain functions without I/O.
// Invariant: the figures of the single nodes are added up. A value that is the same on all nodes comes from the first
// answer.
import type { Counts, Reloaded, Status, TreePart } from "../nodeApi.ts"
import { combinedListeners } from "../../manage/listeners/api.ts"
import { type All, sum } from "../../manage/combining.ts"

export const combinedStatus = (all: All<Status>): Status => ({
  ...all[0],
  health: {
    ok: all.every(({ health }) => health.ok),
    reasons: all.flatMap(({ health, node }) => health.reasons.map((reason) => `${node}: ${reason}`))
  },
  connections: sum(all.map(({ connections }) => connections)),
  sessions: sum(all.map(({ sessions }) => sessions)),
  subscriptions: sum(all.map(({ subscriptions }) => subscriptions)),
  memory: {
    resident_bytes: sum(all.map(({ memory }) => memory.resident_bytes)),
    limit_bytes: all[0].memory.limit_bytes
  },
  handshakes: sum(all.map(({ handshakes }) => handshakes)),
  event_loop_lag_ms: Math.max(...all.map(({ event_loop_lag_ms }) => event_loop_lag_ms)),
  overload: all.flatMap(({ overload }) => overload),
  store: {
    failure: all.map(({ store }) => store.failure).find((failure) => failure !== "") ?? "",
    pending_bytes: sum(all.map(({ store }) => store.pending_bytes))
  },
  listeners: combinedListeners([all[0].listeners, ...all.slice(1).map(({ listeners }) => listeners)])
})

export const combinedCounts = (all: All<Counts>): Counts =>
  Object.fromEntries(Object.keys(all[0]).map((name) => [name, sum(all.map((counts) => counts[name] ?? 0))]))

/** All workers read the same files, so equal faults count once. */
export const combinedReloads = (all: All<Reloaded>): Reloaded => ({
  faults: [...new Set(all.flatMap(({ faults }) => faults))],
  need_restart: [...new Set(all.flatMap(({ need_restart }) => need_restart))]
})

/** Each worker becomes a branch with its number or name. */
export const combinedTree = (all: ReadonlyArray<readonly [worker: number | string, tree: TreePart]>): TreePart => ({
  name: "workers",
  kind: "supervisor",
  restart: "permanent",
  status: "running",
  restarts: 0,
  children: all.map(([worker, tree]) => ({ ...tree, name: `worker ${worker}` }))
})
