// The alerts of sessions, their queues and shared groups. reportDrops.ts chooses among those about drops.
import { counted } from "../../base/std/text.ts"
import type { AlertKind, NoAlert } from "../../metrics/AlertKind.ts"
import { describeDrops } from "../../metrics/dropReasons.ts"

const getThemBack = "`emqttd ctl dead-letters list` shows the messages that you can still resend."

export const queueFull: AlertKind = {
  name: "queue_full",
  severity: "error",
  title: "A full queue has lost messages",
  advice: "Start the receiver if it is away. If it acknowledges late or in batches, raise session.max_inflight. To " +
    "keep more messages, raise queue.capacity and queue.max_bytes. If a session could not keep up, let its " +
    "publishers send smaller bursts. Then acknowledge this alert.",
  manual: "docs/reference/limits.md#queues",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["deliveries_dropped_queue_full_total", "deliveries_dropped_mailbox_full_total"],
  describe: describeDrops
}

export const queueEvicted: AlertKind = {
  name: "queue_evicted",
  severity: "error",
  title: "A queue has lost messages for lack of disk space",
  advice: "This session holds more than a quarter of the store. Start its client, or delete the session. For " +
    "more room, free up space on the disk or raise store.max_size. Then acknowledge this alert.",
  manual: "docs/reference/limits.md#when-the-disk-is-short",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["deliveries_dropped_store_full_total"],
  describe: describeDrops
}

export const messageTooLarge: AlertKind = {
  name: "message_too_large",
  severity: "error",
  title: "Messages were too large for their receiver",
  advice:
    `Raise the receiver's Maximum Packet Size, or publish smaller messages. ${getThemBack} Then acknowledge this alert.`,
  manual: "docs/guides/dead-letters.md",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["deliveries_dropped_too_large_total"],
  describe: describeDrops
}

export const messageRejected: AlertKind = {
  name: "message_rejected",
  severity: "warning",
  title: "A subscriber has rejected messages",
  advice:
    "MQTT does not allow the broker to send them again by itself. Find their topics in the log, and correct the " +
    `subscriber or the publisher. ${getThemBack} Then acknowledge this alert.`,
  manual: "docs/guides/dead-letters.md",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["deliveries_dropped_rejected_total"],
  describe: describeDrops
}

export const messageWithControl: AlertKind = {
  name: "message_with_control_character",
  severity: "error",
  title: "Stored messages with a control character were not delivered",
  advice: "Find their topics with `emqttd ctl events CLIENT_ID`. Correct their publisher, and publish them again or " +
    "export them from their stream. Then acknowledge this alert.",
  manual: "docs/reference/topics.md#control-characters",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["deliveries_dropped_control_total"],
  describe: describeDrops
}

export const sessionReplaced: AlertKind = {
  name: "session_replaced",
  severity: "warning",
  title: "Clients have got new sessions, because a node was out of reach",
  advice: "If that node is still away, start it again. The clients then get the messages that wait there, and some " +
    "may come twice. Then acknowledge this alert.",
  manual: "docs/reference/cluster.md#after-the-wait",
  ends: "acknowledgement",
  concern: "member",
  counters: ["sessions_overdue_total"],
  subjectField: "node"
}

export const clientIdTaken: AlertKind = {
  name: "client_id_taken",
  severity: "warning",
  title: "A client id belongs to another user",
  advice: "If two devices have this client id, change it on one of them. If the refused user should have the session " +
    "with its messages, run: emqttd ctl sessions assign CLIENT_ID --to USER. To discard the session, run: emqttd ctl " +
    "sessions delete CLIENT_ID. To reserve the client id for a stored user, run: emqttd ctl users set USER " +
    "--client-id CLIENT_ID",
  manual: "docs/concepts/sessions.md#who-may-take-over-a-session",
  ends: 3_600_000,
  concern: "refused",
  counters: ["takeovers_refused_total"]
}

export const sessionLost: AlertKind = {
  name: "session_lost",
  severity: "error",
  title: "Undelivered messages were lost with their session or group",
  advice: "If the receiver was removed or has unsubscribed on purpose, nothing needs repair. Otherwise find out why " +
    "it stayed away. If it needs more time, raise its Session Expiry Interval (MQTT 5) or " +
    `session.persistent_expiry (MQTT 3). ${getThemBack} Then acknowledge this alert.`,
  manual: "docs/concepts/sessions.md#session-and-message-expiry",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["deliveries_dropped_session_ended_total"],
  describe: describeDrops
}

export const moveIncomplete: AlertKind = {
  name: "move_incomplete",
  severity: "error",
  title: "A part of a queue was lost while its session moved",
  advice: "These messages were older than those that the client gets now. Publish them again if it needs them. Then " +
    "acknowledge this alert.",
  manual: "docs/reference/cluster.md#long-queues",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["deliveries_dropped_move_incomplete_total"],
  describe: describeDrops
}

export const abandonedSessions: AlertKind = {
  name: "abandoned_sessions",
  severity: "warning",
  title: "Abandoned sessions have lost messages",
  advice: "If their clients should have got them, find out why they stay away, and raise their Session Expiry " +
    `Interval (MQTT 5) or session.persistent_expiry (MQTT 3). ${getThemBack} If the clients are gone for good, ` +
    "delete their sessions. See: emqttd ctl sessions list",
  manual: "docs/concepts/sessions.md#delete-abandoned-sessions",
  ends: 7 * 86_400_000,
  concern: "dropped",
  describe: (count, reason) =>
    `The broker has dropped ${counted(count, "message")} for clients that have stayed away. The last cause: ${reason}.`
}

export const sessionExpiring: AlertKind = {
  name: "session_expiring",
  severity: "warning",
  title: "A session will expire with undelivered messages",
  advice:
    "Let the receiver connect in time. For a client of MQTT 3, you can raise session.persistent_expiry instead. " +
    "If the client is gone for good, delete its session: emqttd ctl sessions delete CLIENT_ID",
  manual: "docs/concepts/sessions.md#session-and-message-expiry",
  ends: "check",
  concern: "queue"
}

export const longQueue: AlertKind = {
  name: "long_queue",
  severity: "warning",
  title: "Many messages wait for a subscriber",
  advice: "Start the subscriber if it is away, or remove the cause in the message. A full queue loses messages. If " +
    "the subscriber is gone for good, delete its session: emqttd ctl sessions delete CLIENT_ID",
  manual: "docs/reference/limits.md#queues",
  ends: "check",
  delayMillis: 15 * 60_000,
  concern: "queue"
}

export const abandonedQueue: AlertKind = {
  name: "abandoned_queue",
  severity: "info",
  title: "The broker keeps messages that nobody seems to fetch",
  advice: "If the subscriber is gone for good, delete its session: emqttd ctl sessions delete CLIENT_ID",
  manual: "docs/reference/limits.md#queues",
  ends: "check",
  concern: "queue"
}

export const keptQueue: AlertKind = {
  name: "kept_queue",
  severity: "warning",
  title: "A removed bridge or message rule has left messages",
  advice: "To send them to their target, add it again with that target. To send them to a new target of the same " +
    "name, or to delete them, see: emqttd ctl queues kept",
  manual: "docs/reference/configuration.md#kept-queues",
  ends: "check",
  concern: "queue",
  isNamedByOperator: true
}

export const subscriptionWithheld: AlertKind = {
  name: "subscription_withheld",
  severity: "warning",
  title: "The access rules withhold messages from a subscriber",
  advice: "If the denial is a mistake, correct the access rules, and the subscriber gets the messages that wait. " +
    "Otherwise delete the subscription with `emqttd ctl subscriptions delete CLIENT_ID FILTER`, and its messages " +
    "with `emqttd ctl queues delete CLIENT_ID --filter FILTER`.",
  manual: "docs/reference/access-rules.md#denied-subscriptions",
  ends: "check",
  concern: "queue"
}

export const messageMissed: AlertKind = {
  name: "message_missed",
  severity: "warning",
  title: "A subscriber has missed messages during a denial",
  advice: "If the denial is a mistake, correct the access rules, and publish the messages again. `emqttd ctl events " +
    "CLIENT_ID` shows their topics. The alert ends after one day without such a message.",
  manual: "docs/reference/access-rules.md#denied-subscriptions",
  ends: 86_400_000,
  concern: "dropped",
  counters: ["deliveries_dropped_denied_total"],
  describe: describeDrops
}

export const jobTimedOut: AlertKind = {
  name: "job_timed_out",
  severity: "warning",
  title: "A member of a shared group has not acknowledged its job in time",
  advice: "Find out why the worker hangs. If its jobs need more time, raise the ack_timeout of the group.",
  manual: "docs/reference/shared-subscriptions.md#acknowledgement-timeout",
  ends: 3_600_000,
  concern: "queue",
  counters: ["shared_ack_timeouts_total"],
  describe: (count, last) => `The broker has disconnected a member ${counted(count, "time")}. The last one was ${last}.`
}

export const jobStuck: AlertKind = {
  name: "job_stuck",
  severity: "warning",
  title: "A member of a shared group does not complete a job with QoS 2",
  advice: "Repair the worker. Or stop it, find the id of the job with `emqttd ctl queues show CLIENT_ID`, and " +
    "delete it with `emqttd ctl queues delete CLIENT_ID --id ID`. Subscribe with QoS 1, so that other members " +
    "can take such jobs.",
  manual: "docs/reference/shared-subscriptions.md#jobs-with-qos-2",
  ends: "check",
  concern: "queue"
}

export const jobsDeadLettered: AlertKind = {
  name: "jobs_dead_lettered",
  severity: "warning",
  title: "Jobs of a shared group have become dead letters",
  advice: "Read the jobs on the dead_letter_topic of the group. Repair the worker or the jobs, and publish them " +
    "again.",
  manual: "docs/reference/shared-subscriptions.md#dead-letters",
  ends: 3_600_000,
  concern: "queue",
  counters: ["shared_dead_letters_total"],
  describe: (count, last) => `The group has given up ${counted(count, "job")}. The last one was ${last}.`
}

export const jobsGivenUp: AlertKind = {
  name: "jobs_given_up",
  severity: "warning",
  title: "A shared group has given up jobs that you can send again",
  advice: "Find them with `emqttd ctl dead-letters list --reason job_failed`. Repair the worker, and resend them " +
    "before dead_letters.retention ends. Then acknowledge this alert.",
  manual: "docs/reference/shared-subscriptions.md#dead-letters",
  ends: "acknowledgement",
  concern: "dropped",
  describe: (count, last) => `The broker has stored ${counted(count, "failed job")}. The last one was ${last}.`
}

export const deadLetterKept: AlertKind = {
  name: "dead_letter_kept",
  severity: "warning",
  title: "A shared group cannot publish its dead letters",
  advice: "Set a dead_letter_topic outside of the group's filter, and subscribe to it with a persistent session.",
  manual: "docs/reference/shared-subscriptions.md#dead-letters",
  ends: 3_600_000,
  concern: "queue",
  counters: ["shared_dead_letters_kept_total"],
  describe: (_count, obstacle) => `The group keeps a failed job in its queue, because ${obstacle}.`
}

export const expiryAskedFor: NoAlert = {
  because: "The publisher or the operator has chosen this expiry.",
  counters: ["deliveries_dropped_expired_total"]
}

export const qos0ForAbsent: NoAlert = {
  because: "MQTT promises an absent client no message with QoS 0.",
  counters: ["deliveries_dropped_offline_qos0_total", "retained_deletions_forgotten_total"]
}

export const neverAcknowledged: NoAlert = {
  because: "The publisher got an error instead of an acknowledgement. The failing store has its own alert.",
  counters: ["deliveries_withdrawn_total"]
}
