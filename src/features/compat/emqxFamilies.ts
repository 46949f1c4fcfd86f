// Shows the metrics under the names of EMQX, so that dashboards made for EMQX work. EMQX's counters do not end with
// `_total`.
// A figure that this broker does not measure is missing. Only the few names without a source are always 0, because
// EMQX's own boards read them. docs/reference/metrics.md lists both.
import { sum, sumOf } from "../../base/std/collections.ts"
import type { ListenerSettings } from "../../config/Settings.ts"
import type { Family, Labels } from "../../metrics/Family.ts"

/** The sum of the samples that have these labels. */
type Source = readonly [family: string, labels?: Labels]

const received = { direction: "received" }
const sent = { direction: "sent" }

const packet = (type: string, labels: Labels): Source => ["packets_total", { ...labels, type }]
const dropped = (reason: string): Source => ["deliveries_dropped_total", { reason }]
const messages = (qos: string, labels: Labels): Source => ["messages_total", { ...labels, qos }]

const bothWays = (type: string): ReadonlyArray<readonly [string, ReadonlyArray<Source>]> => [
  [`packets_${type}_received`, [packet(type, received)]],
  [`packets_${type}_sent`, [packet(type, sent)]]
]

/** The names without the prefix `emqx_`, and what they add up. */
const counters: ReadonlyArray<readonly [name: string, sources: ReadonlyArray<Source>]> = [
  ["bytes_received", [["traffic_bytes_total", received]]],
  ["bytes_sent", [["traffic_bytes_total", sent]]],
  ["packets_received", [["packets_total", received]]],
  ["packets_sent", [["packets_total", sent]]],
  ["packets_connect", [packet("connect", received)]],
  ["packets_connack_sent", [packet("connack", sent)]],
  ["packets_connack_error", [["connections_refused_total"]]],
  ["packets_connack_auth_error", [["authentications_denied_total"]]],
  ...["publish", "puback", "pubrec", "pubrel", "pubcomp", "disconnect", "auth"].flatMap(bothWays),
  ["packets_publish_error", [["messages_refused_total"]]],
  ["packets_publish_auth_error", [["messages_denied_total"]]],
  ["packets_publish_inuse", [["messages_duplicate_total"]]],
  ["packets_publish_quota_exceeded", [["messages_rate_refused_total"]]],
  ["packets_publish_dropped", [["messages_refused_total"]]],
  ...["puback", "pubrec", "pubrel", "pubcomp"].map((type) =>
    [`packets_${type}_missed`, [["acknowledgements_missed_total", { type }]]] as const
  ),
  ["packets_subscribe_received", [packet("subscribe", received)]],
  ["packets_subscribe_error", [["subscriptions_refused_total"]]],
  ["packets_subscribe_auth_error", [["subscriptions_denied_total"]]],
  ["packets_suback_sent", [packet("suback", sent)]],
  ["packets_unsubscribe_received", [packet("unsubscribe", received)]],
  ["packets_unsubscribe_error", []],
  ["packets_unsuback_sent", [packet("unsuback", sent)]],
  ["packets_pingreq_received", [packet("pingreq", received)]],
  ["packets_pingresp_sent", [packet("pingresp", sent)]],
  ["messages_received", [["messages_total", received]]],
  ["messages_sent", [["messages_total", sent]]],
  ...["0", "1", "2"].flatMap((qos) =>
    [
      [`messages_qos${qos}_received`, [messages(qos, received)]],
      [`messages_qos${qos}_sent`, [messages(qos, sent)]]
    ] as const
  ),
  ["messages_publish", [["messages_total", received]]],
  ["messages_acked", [packet("puback", received), packet("pubcomp", received)]],
  ["messages_delivered", [["messages_total", sent]]],
  ["messages_delayed", [["messages_delayed_total"]]],
  ["messages_forward", [["forward_sent_total"]]],
  ["messages_dropped", [["messages_no_subscribers_total"], ["pubrel_timed_out_total"], [
    "messages_rate_refused_total"
  ]]],
  ["messages_dropped_expired", [dropped("expired")]],
  ["messages_dropped_await_pubrel_timeout", [["pubrel_timed_out_total"]]],
  ["messages_dropped_quota_exceeded", [["messages_rate_refused_total"]]],
  ["messages_dropped_no_subscribers", [["messages_no_subscribers_total"]]],
  ["delivery_dropped", [["deliveries_dropped_total"]]],
  ["delivery_dropped_no_local", []],
  ["delivery_dropped_too_large", [dropped("too_large")]],
  ["delivery_dropped_qos0_msg", [dropped("congested"), dropped("offline_qos0")]],
  ["delivery_dropped_queue_full", [dropped("queue_full"), dropped("store_full"), dropped("mailbox_full")]],
  ["delivery_dropped_expired", [dropped("expired")]],
  ["client_connect", [packet("connect", received)]],
  ["client_connack", [packet("connack", sent)]],
  ["client_connected", [["clients_connected_total"]]],
  ["client_disconnected", [["clients_disconnected_total"]]],
  ["client_authenticate", [["authentications_allowed_total"], ["authentications_denied_total"]]],
  ["client_auth_anonymous", [["authentications_anonymous_total"]]],
  ["client_authorize", []],
  ["client_subscribe", [packet("subscribe", received)]],
  ["client_unsubscribe", [packet("unsubscribe", received)]],
  ["session_created", [["sessions_created_total"]]],
  ["session_resumed", [["sessions_resumed_total"]]],
  ["session_takenover", [["sessions_taken_over_total"]]],
  ["session_terminated", [["sessions_ended_total"]]],
  ["authentication_success", [["authentications_allowed_total"]]],
  ["authentication_success_anonymous", [["authentications_anonymous_total"]]],
  ["authentication_failure", [["authentications_denied_total"]]],
  ["authorization_deny", [["messages_denied_total"], ["subscriptions_denied_total"], ["wills_denied_total"]]],
  ["overload_protection_new_conn", [["overload_refused_total"]]]
]

/**
 * `emqx_NAME_count` and `emqx_NAME_max`. In EMQX a connection can be offline, so its "connections" are our sessions.
 */
const levels: ReadonlyArray<readonly [name: string, source: Source]> = [
  ["connections", ["sessions"]],
  ["live_connections", ["clients"]],
  ["sessions", ["sessions"]],
  ["channels", ["sessions"]],
  ["subscribers", ["subscriptions"]],
  ["subscriptions", ["subscriptions"]],
  ["subscriptions_shared", ["subscriptions_shared"]],
  ["suboptions", ["subscriptions"]],
  ["topics", ["topic_filters"]],
  ["routes", ["topic_filters"]],
  ["retained", ["retained_messages"]],
  ["delayed", ["delayed_messages"]]
]

const gauges: ReadonlyArray<readonly [name: string, source: Source]> = [
  ["messages_retained", ["retained_messages"]],
  ["vm_used_memory", ["memory_resident_bytes"]],
  ["vm_total_memory", ["memory_limit_bytes"]],
  ["vm_max_fds", ["open_files_limit"]],
  ["cluster_nodes_running", ["cluster_nodes", { state: "running" }]],
  ["cluster_nodes_stopped", ["cluster_nodes", { state: "stopped" }]]
]

export interface StatsInfo {
  /** Gives the type of a listener. */
  readonly listeners: ReadonlyArray<Pick<ListenerSettings, "name" | "type">>
  /** True if the families include all nodes of the cluster. */
  readonly isWholeCluster: boolean
  /** The highest values of the `_max` metrics so far. The call updates them. */
  readonly highest: Map<string, number>
}

export const emqxStats = (
  families: ReadonlyArray<Family>,
  { highest, isWholeCluster, listeners }: StatsInfo
): ReadonlyArray<Family> => {
  const total = totalsOf(families)
  const started = samplesOf(families, "start_time_seconds")[0]?.value ?? 0
  return [
    ...[...levels, ...(isWholeCluster ? [["cluster_sessions", ["sessions"]] as const] : [])].flatMap(
      ([name, source]) => {
        const value = total(source)
        const most = Math.max(value, highest.get(name) ?? 0)
        highest.set(name, most)
        return [family("gauge", `${name}_count`, value), family("gauge", `${name}_max`, most)]
      }
    ),
    family("gauge", "vm_uptime_ms", Math.round(Date.now() - started * 1_000)),
    certificateExpiries(families, listeners),
    ...gauges.map(([name, source]) => family("gauge", name, total(source))),
    ...counters.map(([name, sources]) => family("counter", name, sumOf(sources, total)))
  ]
}

const certificateExpiries = (families: ReadonlyArray<Family>, listeners: StatsInfo["listeners"]): Family => ({
  ...family("gauge", "cert_expiry_at", 0),
  samples: listeners.flatMap(({ name, type }) =>
    samplesOf(families, "certificate_expiry_timestamp_seconds")
      .filter(({ labels }) => labels["setting"] === `listeners.${name}.certificate`)
      .map(({ value }) => ({ labels: { listener_type: type === "wss" ? "wss" : "ssl", listener_name: name }, value }))
  )
})

const samplesOf = (families: ReadonlyArray<Family>, source: string): Family["samples"] =>
  families.find(({ name }) => name === `emqttd_${source}`)?.samples ?? []

/** `/prometheus/auth`: how often each authenticator was asked, and what the chains have responded. */
export const emqxAuth = (families: ReadonlyArray<Family>): ReadonlyArray<Family> => {
  const total = totalsOf(families)
  const asked = samplesOf(families, "authentication_seconds")
  return [
    {
      ...family("counter", "authn_total", 0),
      samples: asked.map(({ buckets = [], labels }) => ({
        labels: { id: labels["authenticator"] ?? "" },
        value: sum(buckets)
      }))
    },
    family("counter", "authentication_success", total(["authentications_allowed_total"])),
    family("counter", "authentication_failure", total(["authentications_denied_total"]))
  ]
}

/** Serves `/prometheus/data_integration`. A message rule counts as a rule with one action, a bridge as a connector. */
export const emqxDataIntegration = (families: ReadonlyArray<Family>): ReadonlyArray<Family> => {
  const byRule = (name: string, source: string): Family => ({
    ...family("counter", name, 0),
    samples: samplesOf(families, source).map(({ labels, value }) => ({ labels: { id: labels["rule"] ?? "" }, value }))
  })
  const passed = byRule("rule_passed", "message_rule_matched_total")
  return [
    family("gauge", "rules_count", passed.samples.length),
    family("gauge", "actions_count", passed.samples.length),
    family("gauge", "connectors_count", samplesOf(families, "bridge_reconnects_total").length),
    passed,
    byRule("rule_actions_success", "message_rule_written_total")
  ]
}

const totalsOf = (families: ReadonlyArray<Family>): (source: Source) => number => {
  const byName = new Map(families.map(({ name, samples }) => [name, samples]))
  return ([name, wanted = {}]) => {
    const labels = Object.entries(wanted)
    const matches = (own: Labels) => labels.every(([label, value]) => own[label] === value)
    return sumOf(byName.get(`emqttd_${name}`) ?? [], (sample) => matches(sample.labels) ? sample.value : 0)
  }
}

const family = (type: "counter" | "gauge", name: string, value: number): Family => ({
  name: `emqx_${name}`,
  type,
  help: `The value that EMQX calls ${name}.`,
  across: "sum",
  samples: [{ labels: {}, value }]
})
