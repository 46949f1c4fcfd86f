// The alerts of the cluster.
import { type AlertKind, fiveMinutes, type NoAlert } from "../metrics/AlertKind.ts"
import { describeDrops } from "../metrics/dropReasons.ts"

export const memberDown: AlertKind = {
  name: "member_down",
  severity: "error",
  title: "A member of the cluster is down",
  advice: "Check the node and the network. If it is gone for good, run: emqttd ctl cluster remove NAME",
  manual: "docs/operate/cluster.md",
  ends: "check",
  delayMillis: 30_000,
  concern: "member",
  isNamedByOperator: true
}

export const memberStopped: AlertKind = {
  name: "member_stopped",
  severity: "warning",
  title: "A member of the cluster was stopped",
  advice: "Start the node again. If it is gone for good, run: emqttd ctl cluster remove NAME",
  manual: "docs/operate/cluster.md#restart-a-node-without-losing-sessions",
  ends: "check",
  delayMillis: 10 * 60_000,
  concern: "member",
  isNamedByOperator: true
}

export const replicaMissing: AlertKind = {
  name: "replica_missing",
  severity: "warning",
  title: "The store of a node has only one copy",
  advice: "Bring the holder of its replica back, or give another node room on its disk: emqttd ctl cluster status",
  manual: "docs/operate/cluster.md#check-the-replicas",
  ends: "check",
  delayMillis: 30_000,
  concern: "member",
  counters: ["cluster_replica_timeouts_total"],
  isNamedByOperator: true
}

export const replicaKept: AlertKind = {
  name: "replica_kept",
  severity: "warning",
  title: "A replica has data that no member has",
  advice: "The broker never deletes it. Recover or delete it, as the alert says.",
  manual: "docs/operate/cluster.md#check-the-replicas",
  ends: "check",
  delayMillis: 60_000,
  concern: "member"
}

export const memberAlone: AlertKind = {
  name: "member_alone",
  severity: "error",
  title: "A restored member runs without its cluster",
  advice: "Restore its cluster settings, or invite it again under its former name. If it is meant to run alone, run: " +
    "emqttd ctl alerts silence --kind member_alone",
  manual: "docs/operate/backup.md#back-up-a-cluster",
  ends: "check",
  concern: "member"
}

export const memberBehind: AlertKind = {
  name: "member_behind",
  severity: "error",
  title: "A member does not take the changes of its cluster",
  advice: "Remove the cause that the message names. The node then catches up by itself.",
  manual: "docs/operate/cluster.md#when-something-is-wrong",
  ends: "check",
  delayMillis: 60_000,
  concern: "member"
}

export const linkRefused: AlertKind = {
  name: "link_refused",
  severity: "warning",
  title: "A node is not let into the cluster",
  advice: "Do what the message says, or stop the node if it does not belong to this cluster.",
  manual: "docs/operate/cluster.md#when-a-node-does-not-join",
  ends: "check",
  delayMillis: 60_000,
  concern: "member",
  counters: ["cluster_links_refused_total"]
}

export const clocksDiffer: AlertKind = {
  name: "clocks_differ",
  severity: "warning",
  title: "The clocks of the members differ",
  advice: "Synchronize the clocks of all machines, for example with NTP.",
  manual: "docs/reference/clock.md#clock-skew-in-a-cluster",
  ends: "check",
  delayMillis: 5 * 60_000,
  concern: "member",
  counters: ["cluster_timestamps_rejected_total"]
}

export const outboxFull: AlertKind = {
  name: "outbox_full",
  severity: "error",
  title: "The outbox for another node has lost messages",
  advice: "Bring the node back, or raise cluster.outbox_messages and cluster.outbox_size. Then acknowledge this alert.",
  manual: "docs/concepts/clusters.md#what-happens-when-a-node-fails",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["forward_dropped_full_total"],
  describe: describeDrops,
  isNamedByOperator: true
}

export const forwardLost: AlertKind = {
  name: "forward_lost",
  severity: "error",
  title: "Messages for another node are lost",
  advice: "Publish them again if their subscribers need them. Then acknowledge this alert.",
  manual: "docs/concepts/clusters.md#what-happens-when-a-node-fails",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["forward_dropped_removed_total", "forward_dropped_too_long_total"],
  describe: describeDrops,
  isNamedByOperator: true
}

/** These clients have most likely connected to another node, and get the messages there. */
export const forwardSkipped: AlertKind = {
  name: "forward_skipped",
  severity: "warning",
  title: "Clean sessions on a dead node get no messages",
  advice: "Bring the node back, or remove it. A client that must not miss messages needs a persistent session.",
  manual: "docs/concepts/clusters.md#what-happens-when-a-node-fails",
  ends: fiveMinutes,
  concern: "dropped",
  counters: ["forward_dropped_dead_total"],
  describe: describeDrops,
  isNamedByOperator: true
}

export const memberDataLost: AlertKind = {
  name: "member_data_lost",
  severity: "error",
  title: "Sessions or messages on another node may be lost",
  advice: "The broker cannot tell how many sessions and messages are lost. Start that node again if you still have " +
    "its data. Then acknowledge this alert.",
  manual: "docs/operate/cluster.md#is-a-dead-node-removed-automatically",
  ends: "acknowledgement",
  concern: "member",
  counters: ["cluster_gaps_dropped_total"],
  isNamedByOperator: true
}

export const storeAdopted: AlertKind = {
  name: "store_adopted",
  severity: "warning",
  title: "A node has set its adopted store aside",
  advice: "The store may have messages that were acknowledged after the adopted copy was made. To keep them, run: " +
    "emqttd store export FILE --data FOLDER. Then delete the folder.",
  manual: "docs/operate/cluster.md#if-an-adopted-store-reappears",
  ends: "check",
  concern: "member"
}

export const clusterTrouble: AlertKind = {
  name: "cluster_trouble",
  severity: "warning",
  title: "A task of the cluster has failed",
  advice: "Check the members and their links: emqttd ctl cluster status. The log has the details.",
  manual: "docs/operate/cluster.md#when-something-is-wrong",
  ends: 12 * fiveMinutes,
  delayMillis: 60_000,
  concern: "member",
  counters: [
    "cluster_frames_bad_total",
    "cluster_facts_dropped_total",
    "cluster_receipts_dropped_total",
    "cluster_tombstones_dropped_total"
  ],
  subjectField: "node"
}

export const sentAgain: NoAlert = {
  because: "The node repeats what matters. Messages with QoS 0 have their own counter.",
  counters: ["cluster_queue_full_total"]
}

export const onlyReordered: NoAlert = {
  because: "No message is lost. Messages of the slow node can arrive after newer ones.",
  counters: ["cluster_barriers_missed_total"]
}

export const groupHasEnded: NoAlert = {
  because: "The shared group has no member any more, so the message has no subscriber.",
  counters: ["forward_nobody_total"]
}
