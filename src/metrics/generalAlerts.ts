// The alerts that any part can raise, and the usual reasons for raising none.
import { type AlertKind, fiveMinutes, type NoAlert } from "./AlertKind.ts"
import { describeDrops, describeLosses } from "./dropReasons.ts"

export const defect: AlertKind = {
  name: "defect",
  severity: "warning",
  title: "The broker has hit an internal error",
  advice: "This is a bug. Report it with the file that this command writes: emqttd ctl diagnostics",
  manual: "docs/operate/troubleshoot.md",
  ends: 12 * fiveMinutes,
  concern: "store",
  counters: ["connections_crashed_total", "sessions_crashed_total", "router_restarts_total"]
}

export const qos0Dropped: AlertKind = {
  name: "qos0_dropped",
  severity: "warning",
  title: "Messages with QoS 0 are dropped",
  advice: "If the receiver is too slow, speed it up or send it less. If it needs every message, publish and " +
    "subscribe with QoS 1. If the messages are too large, raise its Maximum Packet Size.",
  manual: "docs/concepts/durability.md#when-a-message-is-lost",
  ends: fiveMinutes,
  concern: "dropped",
  counters: ["deliveries_dropped_congested_total", "forward_dropped_qos0_total"],
  describe: describeDrops
}

export const lostByFailure: AlertKind = {
  name: "lost_by_failure",
  severity: "error",
  title: "A failure has lost messages",
  advice:
    "Run `emqttd ctl store status`, and check the disk. If it is sound, report a bug. Then acknowledge this alert.",
  manual: "docs/operate/store.md#repair-a-corrupt-database",
  ends: "acknowledgement",
  concern: "dropped",
  counters: [
    "store_changes_set_aside_total",
    "store_deliveries_unreadable_total",
    "forward_failed_total",
    "delayed_dropped_total"
  ],
  subjectField: "client_id",
  describe: describeLosses
}

export const clientLimit: AlertKind = {
  name: "client_limit",
  severity: "warning",
  title: "A client has reached a limit or a quota",
  advice: "Raise the named setting if the client needs so much. Otherwise correct the client. See what it did: " +
    "emqttd ctl events CLIENT_ID",
  manual: "docs/operate/limits.md",
  ends: fiveMinutes,
  delayMillis: 60_000,
  concern: "limit",
  counters: [
    "quota_exceeded_total",
    "messages_rate_refused_total",
    "publishers_rate_exceeded_total",
    "flapping_detected_total"
  ],
  subjectField: "limit"
}

export const tenantQuota: AlertKind = {
  name: "tenant_quota",
  severity: "warning",
  title: "A tenant has reached a quota",
  advice: "See what the tenant uses with `emqttd ctl tenants show TENANT`. If it needs more, raise the named quota, " +
    "as in: emqttd ctl tenants set TENANT --quota connections=5000",
  manual: "docs/reference/tenants.md#quotas",
  ends: fiveMinutes,
  delayMillis: 60_000,
  concern: "limit",
  subjectField: "owner"
}

export const harmlessLimit: AlertKind = {
  name: "harmless_limit",
  severity: "info",
  title: "A caller has reached a limit",
  advice: "The caller is told or slowed down, and others go on. If it is one of yours, raise the limit.",
  manual: "docs/reference/limits.md",
  ends: fiveMinutes,
  concern: "limit",
  counters: [
    "http_requests_refused_total",
    "http_connections_crowded_out_total",
    "trials_refused_total",
    "event_streams_refused_total",
    "event_streams_messages_dropped_total"
  ],
  subjectField: "limit"
}

/** The log has such a line only once, and nothing reports the remedy. So the alert lasts long, and leaves health ok. */
export const setupProblem: AlertKind = {
  name: "setup_problem",
  severity: "info",
  title: "A part of the set-up has no effect",
  advice: "Correct what the message names, and run: emqttd ctl reload",
  manual: "docs/operate/troubleshoot.md#where-is-the-log",
  ends: 86_400_000,
  concern: "settings",
  subjectField: "message"
}

/** A reload ends it, and raises it again if the cause is still there (manage/config/LiveSettings.ts). */
export const insecureSetup: AlertKind = {
  name: "insecure_setup",
  severity: "warning",
  title: "The set-up is insecure",
  advice: "Correct what the message names, and run: emqttd ctl reload",
  manual: "docs/operate/harden.md",
  ends: 86_400_000,
  concern: "settings",
  subjectField: "message"
}

export const upkeepFailed: AlertKind = {
  name: "upkeep_failed",
  severity: "warning",
  title: "A task in the background has failed",
  advice: "Remove the cause that the message names. For details, run: emqttd ctl log show",
  manual: "docs/operate/troubleshoot.md#where-is-the-log",
  ends: 12 * fiveMinutes,
  concern: "store",
  subjectField: "message"
}

export const callerIsTold: NoAlert = {
  because: "The person or program that has asked gets the error.",
  counters: ["http_proxy_logins_refused_total", "http_tokens_refused_total"]
}

export const strangersCauseIt: NoAlert = {
  because: "Any stranger can cause it, and no other client suffers. An alert would always be on.",
  counters: ["cluster_handshakes_dropped_total"]
}

export const raisedBeside: NoAlert = { because: "The same event raises an alert in its own words." }

export const goodNews: NoAlert = { because: "It reports the end of a problem." }

export const operatorForbids: NoAlert = {
  because: "An access rule, a ban or a plugin of the operator forbids it on purpose.",
  counters: ["deliveries_filtered_total", "wills_denied_total"]
}

export const nothingIsLost: NoAlert = {
  because: "No message is lost, and the broker handles it without a person.",
  counters: [
    "latest_only_unindexed_total",
    "pubrel_digests_dropped_total",
    "pubrel_timed_out_total",
    "wills_outdated_total"
  ]
}

export const operatorChose: NoAlert = { because: "It repeats what the operator has chosen in the settings." }
