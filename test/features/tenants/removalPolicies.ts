// Says what the removal of a tenant does to the stored state, and to the records that `recordsOfTenants` does not list.
// removal.long.test.ts fails if a kind is missing.
import type { StateKind } from "../../../src/store/StoredState.ts"

export const statePolicies: Readonly<Record<StateKind, string>> = {
  dead_letters: "Those of the tenant's clients and groups are deleted.",
  sessions: "Deleted with their queues and wills. The queues of the operator's clients keep the tenant's messages.",
  retained: "Deleted, and refused when another node sends them.",
  group_queues: "Deleted for filters within the tenant.",
  bridge_queues: "They stay, because they are the operator's.",
  rule_queues: "They stay, because they are the operator's.",
  outboxes: "The receiving node drops the tenant's messages.",
  streams: "The tenant's parts are deleted. Other streams hide its messages until they expire.",
  delayed: "Deleted.",
  devices: "Deleted.",
  watches: "The tenant's topics are forgotten.",
  settings: "They stay, because they are the operator's.",
  access: "See the kinds of records."
}

/** The other kinds of records, by their names. */
export const recordPolicies: Readonly<Record<string, ReadonlyArray<string>>> = {
  "deleted": [
    "delayed",
    "device",
    "device_label",
    "alert",
    "watched_topics",
    "cluster_retained",
    "receipt",
    "receipt_archive",
    "traffic"
  ],
  "deleted with the tenant's part of a stream": [
    "stream_log",
    "stream_run",
    "stream_segment",
    "stream_block",
    "stream_name",
    "stream_index"
  ],
  "deleted with the marker if they name the tenant (named.ts)": ["rule", "silence"],
  "deleted within 12 hours, and not delivered without the session or group that they were for": ["held_message"],
  "revoked, and kept as proof of that": ["client_certificate", "certificate_use"],
  "kept for the last bill, under the tenant's key": ["usage"],
  "the markers of removals": ["tenant", "user_removal", "user_deletion", "removal", "cluster_record"],
  "they end with their session or message, and carry the tenant's key": [
    "session_sent",
    "session_receipts",
    "session_taken",
    "delayed_promise",
    "delayed_receipt",
    "cluster_client",
    "cluster_group",
    "cluster_listed_filter",
    "cluster_outbox",
    "cluster_gap",
    "cluster_gap_filled",
    "watch_state"
  ],
  "the operator's own data, which no tenant can read": [
    "audit",
    "notification_log",
    "plugin state",
    "plugin scope",
    "plugin unloaded",
    "set aside",
    "settings_revision",
    "upload",
    "acme_order",
    "bridge"
  ],
  "nothing of a tenant": [
    "scram",
    "kafka_checkpoint",
    "clock",
    "usage_store",
    "usage_gap",
    "curve",
    "disk_budget",
    "upgrade",
    "store_loss",
    "store_loss_accepted",
    "store_rewind",
    "store lease",
    "stream_loss",
    "stream_holder",
    "cluster_caught_up",
    "cluster_acknowledged",
    "replication",
    "replication_backlog",
    "store_move",
    "cluster_member_store",
    "cluster_self",
    "cluster_provenance",
    "cluster_peer_store",
    "cluster_version",
    "cluster_awaited",
    "cluster_vacancy",
    "cluster_adoption",
    "cluster_peer",
    "cluster_member",
    "cluster_member_entry",
    "cluster_outbox_page",
    "cluster_position"
  ]
}
