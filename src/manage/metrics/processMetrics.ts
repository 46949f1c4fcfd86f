// Collects the metrics of this process: the counters and histograms, and what the parts of the broker hold at present.
// The cost does not depend on the number of clients, because every value is a number that some part keeps.
import { Effect } from "effect"
import packageJson from "../../../package.json" with { type: "json" }
import { openFileCount } from "../../base/platform/openFileCount.ts"
import { openFileLimit } from "../../base/platform/openFileLimit.ts"
import { runtimeName } from "../../base/platform/runtimeName.ts"
import { usedMemory } from "../../base/platform/usedMemory.ts"
import { nodeLimits } from "../../broker/listener/Overload.ts"
import { watermarkShare } from "../../broker/session/memoryGuard.ts"
import { healthOf, healthStates } from "../../metrics/AlertRow.ts"
import { counterFamilies, timeFamilies } from "../../metrics/counterFamilies.ts"
import { type Family, gauge, type Labels } from "../../metrics/Family.ts"
import { activeRows } from "../health/alertRows.ts"
import { expiriesOf } from "../listeners/examinedInForce.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { ProcessMetrics } from "./api.ts"

type Needs = Parts<
  | "alertKinds"
  | "builtIn"
  | "clusteredNode"
  | "currentSettings"
  | "engine"
  | "extensions"
  | "httpAddresses"
  | "listeners"
  | "log"
  | "losses"
  | "overload"
  | "scheduler"
  | "services"
  | "sessions"
>

export const processMetrics = (broker: Needs) => {
  const startedAt = Date.now()
  const fileLimit = openFileLimit()
  // The shares of all workers add up to the limit of the node.
  const memoryMark = watermarkShare(broker.services.settings.node)
  let files: number | undefined
  /** Reads without waiting. The number of open files is that of the last `read`. */
  const readNow = (): ProcessMetrics => {
    const { counters } = broker.services
    return {
      started_at: startedAt,
      families: [
        gauge("build_info", "The version and the runtime.", [[{
          version: packageJson.version,
          runtime: runtimeName
        }, 1]], "same"),
        gauge("start_time_seconds", "When the process started, in seconds since 1970.", startedAt / 1000, "each"),
        ...alertGauges(broker),
        ...clientGauges(broker),
        expiryGauge(broker),
        ...messageGauges(broker),
        ...broker.services.ledger.traffic.recorder.value?.metrics() ?? [],
        ...storeGauges(broker),
        clusterGauge(broker),
        replicaGauge(broker),
        skewGauge(broker),
        ...broker.extensions.metrics(),
        gauge("open_files", "Files and sockets that the process has open.", files ?? []),
        gauge("open_files_limit", "Limit of the system for open files.", finite(fileLimit)),
        gauge("memory_resident_bytes", "Memory that the process uses.", process.memoryUsage.rss()),
        gauge("memory_unreclaimable_bytes", "Resident memory without mapped files on Linux.", usedMemory()),
        gauge("memory_limit_bytes", "Above this unreclaimable memory, the broker refuses clients.", finite(memoryMark)),
        ...timeFamilies(counters),
        ...counterFamilies(counters.snapshot())
      ]
    }
  }
  return {
    readNow,
    read: async () => {
      files = await openFileCount()
      const known = broker.extensions.hooks.flatMap(({ beforeMetrics }) => beforeMetrics ?? [])
      await Effect.runPromise(Effect.all(known, { concurrency: "unbounded", discard: true }))
      return readNow()
    }
  }
}

/** A limit that does not exist has no sample. */
const finite = (value: number): number | ReadonlyArray<readonly [Labels, number]> => Number.isFinite(value) ? value : []

const alertGauges = (broker: Needs): ReadonlyArray<Family> => {
  const rows = activeRows(broker)
  const byKind = Map.groupBy(rows.filter(({ silenced }) => !silenced), ({ kind }) => kind)
  return [
    gauge(
      "health",
      "0 if health is ok, 1 if it is degraded, 2 if it is failing.",
      healthStates.indexOf(healthOf(rows)),
      "each"
    ),
    gauge(
      "alerts_active",
      "Active alerts that are not silenced.",
      Array.from(
        broker.alertKinds.values(),
        ({ name, severity }) => [{ kind: name, severity }, byKind.get(name)?.length ?? 0]
      )
    )
  ]
}

const clientGauges = (
  { currentSettings, listeners, overload, services: { counters } }: Needs
): ReadonlyArray<Family> => {
  const list = listeners.list().filter(({ status }) => status === "running")
  const reached = new Set(overload.reachedLimits.map(({ setting }) => setting))
  const most = currentSettings.overload.maxConnections || Infinity
  return [
    gauge(
      "connections",
      "Open connections of a listener.",
      list.map(({ connections, name }) => [{ listener: name }, connections])
    ),
    gauge(
      "connections_limit",
      "Limit for the connections of a listener.",
      list.map(({ maxConnections, name }) => [{ listener: name }, Math.min(maxConnections, most)])
    ),
    gauge(
      "clients",
      "Clients that are connected.",
      counters.clients_connected_total - counters.clients_disconnected_total
    ),
    gauge("handshakes", "Connections without a CONNACK.", overload.handshakes.size),
    gauge(
      "limit_reached",
      "1 while the broker refuses clients because of this limit.",
      [...new Set([...nodeLimits, ...reached])].map((limit) => [{ limit }, reached.has(limit) ? 1 : 0])
    )
  ]
}

const expiryGauge = (broker: Parts<"clusteredNode" | "httpAddresses" | "listeners">): Family => {
  const first = new Map<string, readonly [Labels, number]>()
  for (const { at, of, setting } of expiriesOf(broker)) {
    const key = `${setting} ${of}`
    // A file can have several lists of one CA.
    if ((first.get(key)?.[1] ?? Infinity) > at / 1000) {
      first.set(key, [{ setting, of }, at / 1000])
    }
  }
  const help = "When a certificate or revocation list expires, in seconds since 1970."
  return gauge("certificate_expiry_timestamp_seconds", help, [...first.values()], "same")
}

const messageGauges = (
  { services: { delayed, groups, memory, nodeLimits: { subscriptions }, retainer, router }, sessions }: Parts<
    "services" | "sessions"
  >
): ReadonlyArray<Family> => [
  gauge("sessions", "Sessions of clients, connected or not.", sessions.clientCount),
  gauge("subscriptions", "Subscriptions of all clients.", router.clientSubscriptionCount),
  gauge("subscriptions_limit", "Limit for the subscriptions of all sessions.", finite(subscriptions)),
  gauge("subscriptions_shared", "Shared subscriptions of all sessions.", router.sharedSubscriptionCount),
  gauge("shared_waiting_messages", "Messages that wait in the queues of shared groups.", groups.waiting),
  gauge("topic_filters", "Different topic filters of the subscriptions.", router.filterCount),
  gauge("retained_messages", "Retained messages.", retainer.count, "same"),
  gauge("retained_messages_limit", "Limit for retained messages.", retainer.settings.maxMessages, "same"),
  gauge("retained_payload_bytes", "Payloads of the retained messages.", retainer.payloadBytes, "same"),
  gauge("delayed_messages", "Delayed messages that wait for their time.", delayed.size),
  gauge("delayed_messages_limit", "Limit for delayed messages.", delayed.settings.maxMessages),
  gauge("delayed_bytes", "Size of the delayed messages.", delayed.bytes),
  gauge("queued_bytes", "Memory of the messages that wait for subscribers.", memory.used),
  gauge("queued_limit_bytes", "Limit for the memory of waiting messages.", finite(Math.floor(memory.limit)))
]

const clusterGauge = ({ clusteredNode }: Parts<"clusteredNode">): Family => {
  const members = clusteredNode?.membership.all.filter(({ status }) => status !== "left") ?? []
  const running = clusteredNode?.membership.present.length ?? 0
  const stopped = members.length - running
  return gauge(
    "cluster_nodes",
    "Members of the cluster as this node sees them. Each worker is a member.",
    [[{ state: "running" }, clusteredNode === undefined ? 1 : running], [{ state: "stopped" }, stopped]],
    "same"
  )
}

const replicaGauge = ({ clusteredNode: node }: Parts<"clusteredNode">): Family => {
  const { holder = "", state = "off" } = node?.storeReplicas?.replicaOf(node.membership.self) ?? {}
  return gauge(
    "cluster_replica_current",
    "1 if the holder has a current replica of this member's store, and 0 if the store has only one copy.",
    state === "off" ? [] : [[{ holder }, Number(state === "current")]],
    "each"
  )
}

const skewGauge = ({ clusteredNode }: Parts<"clusteredNode">): Family =>
  gauge(
    "cluster_clock_skew_seconds",
    "The largest difference from the system clock of another member. 0 up to 5 seconds.",
    Math.max(0, ...Array.from(clusteredNode?.clocks.skewed.values() ?? [], ({ millis }) => Math.abs(millis))) / 1000,
    "same"
  )

const storeGauges = (
  { engine, losses, services: { budget, journal, settings } }: Parts<"engine" | "losses" | "services">
): ReadonlyArray<Family> => [
  gauge("store_used_bytes", "Size of the store at its last commit.", engine?.usedBytes ?? []),
  gauge("store_limit_bytes", "Limit for the size of the store.", finite(settings.store.maxBytes || Infinity)),
  gauge("store_budget_bytes", "Size that store.max_size and the disk allow.", finite(budget.limitBytes)),
  gauge(
    "store_full",
    "1 while the store refuses new messages for lack of space.",
    Number(journal.admission.isOverQuota),
    "each"
  ),
  gauge(
    "store_synchronous_standby",
    "1 if commits wait for a standby of PostgreSQL. Missing with other engines.",
    engine?.standby === undefined ? [] : Number(engine.standby === "synchronous"),
    "each"
  ),
  gauge("store_losses", "Losses by damage that no operator has accepted.", losses.all.length),
  gauge("store_pending_bytes", "Changes that the store has not got yet.", journal.admission.pendingBytes),
  gauge(
    "store_oldest_batch_seconds",
    "How long the oldest batch waits for its commit. 0 if none waits.",
    journal.commits.oldestBatchMillis / 1000,
    "each"
  ),
  gauge("store_failing", "1 while the store takes no changes.", journal.failing === null ? 0 : 1, "each")
]
