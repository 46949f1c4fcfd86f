// The counters of the broker. The code that causes an event adds to a plain integer, so a counter costs one addition on
// the packet path. The names are those of the metrics, without the prefix `emqttd_`.
import { getOrInsert, sum } from "../base/std/collections.ts"
import { packetNames, PacketType } from "../mqtt/Packet.ts"
import { Histogram } from "./Histogram.ts"
import { PublishTimes } from "./PublishTimes.ts"

const onlyReceived = new Set(["connect", "subscribe", "unsubscribe", "pingreq"])
const onlySent = new Set(["connack", "suback", "unsuback", "pingresp"])

/** Totals since the start. Each is a number of events unless its name says bytes. */
export class Counters {
  connections_opened_total = 0
  connections_closed_total = 0
  /** Clients that got a successful CONNACK, and how many of them have disconnected. */
  clients_connected_total = 0
  clients_disconnected_total = 0
  /** Connections that the broker rejected, either at once or with a CONNACK. */
  connections_refused_total = 0
  /**
   * How often a limit of [overload] or of a listener was reached. Each overload counts once, until load falls again.
   */
  overload_entered_total = 0
  /** New connections rejected because of such a limit. */
  overload_refused_total = 0
  /** Closed without a response because of `allow` or `deny` of the listener. */
  connections_denied_total = 0
  /** Rejected because of a connection rate, of a listener or of one address. Included in the refused connections. */
  connections_rate_exceeded_total = 0
  /** Connections of banned clients. The broker closed them at once, or rejected them with 0x8A. */
  connections_banned_total = 0
  /** Client ids that connected and disconnected too often. */
  flapping_detected_total = 0
  /** Disconnected after a reload, because the client may no longer connect. */
  connections_revoked_total = 0
  /** Client ids that were seen only once, and have made room in the list of devices. */
  devices_displaced_total = 0
  /** Client ids for which the list of devices had no room. */
  devices_not_listed_total = 0
  /** Times that the timeline of a tenant's device was cut to 8 periods, because the tenant had used its share. */
  device_timelines_condensed_total = 0
  /** Times that the traffic of a client id on one day was added to the row of the others. */
  device_traffic_merged_total = 0
  connections_timed_out_total = 0
  /** Runs of one actor that took more than 100 ms. All others had to wait. */
  actors_slow_total = 0
  connections_crashed_total = 0
  tls_handshakes_failed_total = 0
  /** Closed because of max_handshakes. */
  tls_handshakes_refused_total = 0
  proxy_headers_failed_total = 0
  protocol_errors_total = 0
  /** Responses of the authentication chain to a CONNECT. */
  authentications_allowed_total = 0
  authentications_denied_total = 0
  /** New tokens of connected clients, by re-authentication. */
  tokens_renewed_total = 0
  token_renewals_refused_total = 0
  /** Renewals that have waited, because their client renews too often. */
  token_renewals_delayed_total = 0
  /** Clients that were let in without a password. Included in the allowed ones. */
  authentications_anonymous_total = 0
  /** Denied because authentication.max_waiting clients were waiting already, or the plugins could not check in time. */
  authentications_busy_total = 0
  /** How often an authenticator failed or took too long. */
  authentication_failures_total = 0
  /** Requests to HTTP services that check clients, and requests for JWT keys. */
  http_backend_requests_total = 0
  http_backend_failures_total = 0
  /** How often a packet waited because a source of access rules had to be queried. */
  rule_answers_awaited_total = 0
  /** Requests that were not sent: too many were waiting, or the service was paused after failures. */
  http_backend_refused_total = 0
  /** CONNECTs allowed because an equal CONNECT was allowed a moment before. */
  authentication_cache_hits_total = 0
  /** CONNECTs rejected because an equal CONNECT was rejected a moment before. */
  authentication_refusals_repeated_total = 0
  /** Rejected without a check, after too many wrong passwords from this address or for this client id. */
  authentications_paused_total = 0
  password_checks_total = 0
  /** Rejected because the check could not begin in time, or because of authentication.hashes_waiting. */
  password_checks_refused_total = 0
  /** Included in the refused checks: rejected because of authentication.hashes_waiting_per_address. */
  password_checks_refused_address_total = 0
  /**
   * Requests to databases of users and access rules: all that were sent, those that failed, and those that were not
   * sent.
   */
  database_requests_total = 0
  database_failures_total = 0
  database_requests_refused_total = 0
  /** Requests to a WebSocket listener that got an HTTP error status. */
  websocket_refused_total = 0
  /** WebSockets closed because of an invalid frame, such as a text frame. */
  websocket_errors_total = 0

  /** HTTP requests that got an error before the API saw them: invalid, too large, too slow, or too many. */
  http_requests_refused_total = 0
  /** Logins to the dashboard by single sign-on. */
  sso_logins_total = 0
  /** Those that the provider, the mappings or a limit has refused. */
  sso_logins_refused_total = 0
  /** Back-channel logouts without a valid token. */
  sso_logouts_refused_total = 0
  /** Steps of single sign-on that have failed because of the provider or the settings. */
  sso_failures_total = 0
  /** HTTP connections that were closed because there were more than http.max_connections. */
  http_connections_crowded_out_total = 0
  /** HTTP requests in which the header of a login by proxy gave no role. */
  http_proxy_logins_refused_total = 0
  /** HTTP requests with an access token of the provider that gave no role. */
  http_tokens_refused_total = 0
  /** Tests of drafts over the API that were refused, because too many ran or one took too long. */
  trials_refused_total = 0
  /** Event streams of the HTTP API, and those that were refused because of http.max_streams. */
  event_streams_opened_total = 0
  event_streams_refused_total = 0
  /** Dropped because the reader of an event stream was too slow (http.stream_buffer). */
  event_streams_messages_dropped_total = 0

  /** How long messages, commits and authenticators take. */
  readonly times = new Times()
  /** Messages whose publisher has asked for a receipt. */
  receipts_total = 0
  /** Messages or receivers without the receipt that their publisher has asked for. */
  receipts_refused_total = 0
  /** Finished receipts that gave way before the end of their retention. */
  receipts_evicted_total = 0

  bytes_received_total = 0
  bytes_sent_total = 0
  /** Packets by type. */
  readonly received = new Float64Array(16)
  /** Packets by type, except PUBLISH, which is counted by QoS below. */
  readonly sent = new Float64Array(16)
  /** Acknowledgements by type for which there was no unfinished exchange. */
  readonly missed = new Float64Array(16)

  messages_received_qos0_total = 0
  messages_received_qos1_total = 0
  messages_received_qos2_total = 0
  messages_sent_qos0_total = 0
  messages_sent_qos1_total = 0
  messages_sent_qos2_total = 0
  messages_no_subscribers_total = 0
  /** Valid messages that were neither delivered nor retained, because of their payload format or a limit. */
  messages_refused_total = 0
  /** Refused because too many wills, or messages of the API or a message rule, waited for an access rule. */
  messages_refused_publish_queue_full_total = 0
  /** Denied by the access rules, so neither delivered nor retained. */
  messages_denied_total = 0
  /** Above a rate of [limits] or http.max_publish_rate, so neither delivered nor retained. Included in the refused messages. */
  messages_rate_refused_total = 0
  /** How often the broker stopped reading from a client above its rate, or disconnected the client. */
  publishers_rate_exceeded_total = 0
  /** Messages without a trace, because of OTEL_BSP_MAX_QUEUE_SIZE. */
  traces_dropped_total = 0
  /** Requests that the collector of OpenTelemetry has refused or not responded to. */
  telemetry_exports_failed_total = 0
  /** Repeated QoS 2 PUBLISH packets, which were not published again. */
  messages_duplicate_total = 0
  /** New QoS 2 messages whose packet identifier still waited for PUBREL. Their publisher has lost its state. */
  packet_identifiers_reused_total = 0
  /** Open QoS 2 exchanges without memory for their digest. Only the DUP flag shows their repeats. */
  pubrel_digests_dropped_total = 0
  /** Messages that came back over a bridge, or came a second time. They are acknowledged but not delivered again. */
  messages_bridged_repeated_total = 0

  /** Dropped because of queue.capacity, queue.max_bytes or queue.max_memory. */
  deliveries_dropped_queue_full_total = 0
  /** Dropped from long queues, because the disk or store.max_size was nearly reached. */
  deliveries_dropped_store_full_total = 0
  /** How often a session left its messages on disk because queue.max_memory was reached. */
  queues_left_on_disk_total = 0
  /** QoS 0 messages dropped because the client's socket holds more than connection.write_high_watermark, if that is set. */
  deliveries_dropped_congested_total = 0
  /** QoS 0 messages dropped because the client is offline and its queue does not keep QoS 0. */
  deliveries_dropped_offline_qos0_total = 0
  deliveries_dropped_mailbox_full_total = 0
  deliveries_dropped_too_large_total = 0
  /** Stored messages at whose control character a strict subscriber would disconnect. */
  deliveries_dropped_control_total = 0
  deliveries_dropped_expired_total = 0
  /** The subscriber has responded with an error code in PUBACK or PUBREC. */
  deliveries_dropped_rejected_total = 0
  /** Not queued, because they were published while the access rules denied them to a subscriber. */
  deliveries_dropped_denied_total = 0
  /** Not delivered because the subscription matches more topics than Mosquitto's acl_file allows the client to read. */
  deliveries_filtered_total = 0
  /** Dropped because the session ended. */
  deliveries_dropped_session_ended_total = 0
  /** Lost with the store of a session's former node, while its long queue moved. */
  deliveries_dropped_move_incomplete_total = 0
  /** Withdrawn because the store failed and the publisher got 0x97. */
  deliveries_withdrawn_total = 0
  /** Deletions of retained values that a session had no room to remember for its client. */
  retained_deletions_forgotten_total = 0
  /** Deleted from a queue by an administrator. */
  deliveries_deleted_total = 0
  /** Replaced in a queue by a newer message of their topic (`queue.latest_only`). */
  deliveries_replaced_total = 0
  /** Times that the index of `queue.latest_only` had no memory for a message, so that no newer one could replace it. */
  latest_only_unindexed_total = 0
  /** Deliveries that have become dead letters. The counter of their cause has them too. */
  dead_letters_kept_total = 0
  dead_letters_resent_total = 0
  /** Dead letters that were deleted at the end of their retention. */
  dead_letters_expired_total = 0
  /** Dead letters that were deleted early, because of a limit or a short disk. */
  dead_letters_displaced_total = 0
  deliveries_resent_total = 0
  shared_redispatched_total = 0
  /** Members of shared groups that were disconnected at `ack_timeout`. */
  shared_ack_timeouts_total = 0
  /** Jobs of shared groups that were published as dead letters. */
  shared_dead_letters_total = 0
  /** Jobs that had to stay in their group's queue, because their dead letter could not be published. */
  shared_dead_letters_kept_total = 0
  pubrel_timed_out_total = 0
  quota_exceeded_total = 0

  sessions_created_total = 0
  sessions_resumed_total = 0
  sessions_taken_over_total = 0
  sessions_claimed_total = 0
  /** CONNECTs that got "server unavailable", because their session was out of reach. */
  sessions_unavailable_total = 0
  /** New sessions for clients whose former session is on a node that was not back in time. */
  sessions_overdue_total = 0
  sessions_moved_in_total = 0
  sessions_moved_out_total = 0
  sessions_ended_total = 0
  sessions_crashed_total = 0
  sessions_refused_total = 0
  /** Included in the refused sessions: the client id belongs to a session of another user. */
  takeovers_refused_total = 0
  subscriptions_refused_total = 0
  /** Denied by the access rules. Included in the refused subscriptions. */
  subscriptions_denied_total = 0
  wills_published_total = 0
  wills_denied_total = 0
  messages_rewritten_total = 0
  subscriptions_rewritten_total = 0
  /** Each of these is later published, dropped, cancelled or handed over to another node. */
  messages_delayed_total = 0
  delayed_published_total = 0
  /** Refused by a ban, an access rule or a plugin when they were due, or left by a stolen credential. */
  delayed_dropped_total = 0
  delayed_cancelled_total = 0
  delayed_handed_over_total = 0
  /** Not accepted because of a limit of `[delayed]`, or because the store takes nothing. */
  delayed_refused_total = 0
  router_restarts_total = 0

  /** How often the broker stopped reading from a client until the store had saved its changes. */
  connections_held_total = 0
  /** Messages that were delivered but not retained, because of a limit, a quota or the store. */
  retained_rejected_total = 0
  /** Messages whose payload did not have the format or the schema that is declared for their topic. */
  payloads_invalid_total = 0
  /** Messages from which a watch could not tell the state or the value of their topic. */
  watched_messages_unreadable_total = 0
  /** Messages on a new topic that the watches had no room for. */
  watched_topics_refused_total = 0
  /** Births of Sparkplug B that did not fit into `sparkplug.births_memory`. */
  sparkplug_births_forgotten_total = 0
  /** Batches of changes that were committed, or that had become empty. */
  store_groups_total = 0
  /** Failed attempts to commit a batch. The broker repeats each of them. */
  store_failures_total = 0
  /** How often the store reached store.max_size or filled its disk. */
  store_quota_reached_total = 0
  store_deliveries_total = 0
  /** Acknowledged before their batch was committed, so never written. */
  store_deliveries_struck_total = 0
  /** Changes that were skipped because the store failed on them repeatedly. The log names them. */
  store_changes_set_aside_total = 0
  /** Stored deliveries that could not be read back or decoded. The log names them. */
  store_deliveries_unreadable_total = 0

  /** Links between nodes: successful handshakes, closed links, and nodes that were rejected. */
  cluster_links_opened_total = 0
  cluster_links_closed_total = 0
  cluster_links_refused_total = 0
  /** Connections closed before they were authenticated, because of cluster.max_handshakes_per_address. */
  cluster_handshakes_dropped_total = 0
  /** Invalid frames. Each of them closes its link. */
  cluster_frames_bad_total = 0
  cluster_bytes_received_total = 0
  cluster_bytes_sent_total = 0
  /** Frames dropped because the queue of their link was full (cluster.max_send_queue). */
  cluster_queue_full_total = 0
  /** Messages sent to other nodes, sent again after a reconnect, and stored for a node that did not respond. */
  forward_sent_total = 0
  forward_resent_total = 0
  forward_stored_total = 0
  /** QoS 0 messages that were dropped because the link to their node was down or full. */
  forward_dropped_qos0_total = 0
  /** Dropped because the outbox was full (cluster.outbox_messages, cluster.outbox_size). */
  forward_dropped_full_total = 0
  /**
   * QoS 1 and 2 messages for a dead node, dropped because their receivers had only sessions that end with the
   * connection.
   */
  forward_dropped_dead_total = 0
  /** Messages that were kept for a node until it was removed or forgotten, or returned with another store. */
  forward_dropped_removed_total = 0
  /** Dropped because they exceed cluster.max_frame. */
  forward_dropped_too_long_total = 0
  /** Messages received from other nodes, and how many of them had been received before. */
  forward_received_total = 0
  forward_duplicates_total = 0
  /** Messages stored for a node that a session had left, and then sent to the session's new node. */
  forward_filled_total = 0
  /**
   * Sessions that moved while more nodes were offline than the broker can remember. Messages that those nodes keep for
   * these sessions may be lost.
   */
  cluster_gaps_dropped_total = 0
  /** With database ownership: calls to the table of owners, and the rows that they have read or changed. */
  cluster_owner_batches_total = 0
  cluster_owner_changes_total = 0
  /** Dropped because of cluster.max_facts and cluster.max_receipt_blocks. */
  cluster_facts_dropped_total = 0
  cluster_receipts_dropped_total = 0
  /** Deletions of retained messages and bans that were forgotten before an absent member had them. */
  cluster_tombstones_dropped_total = 0
  /** Moves of sessions that went on after 1 s without the confirmation of a linked node. */
  cluster_barriers_missed_total = 0
  /** Timestamps of the cluster that were more than a day ahead of this node's clock. */
  cluster_timestamps_rejected_total = 0
  /** Snapshots of the own store that were begun for a replica. */
  cluster_replica_snapshots_total = 0
  /** Commits that have stopped waiting for a silent holder of the replica. */
  cluster_replica_timeouts_total = 0
  /** Wills that were dropped because their client had connected again, or another node had published them. */
  wills_outdated_total = 0
  /** Dropped because of a failure of this node. The log names them. */
  forward_failed_total = 0
  /** Messages for a shared group that has no members any more. */
  forward_nobody_total = 0

  /** Counts a packet that was received completely. */
  packetReceived(type: number): void {
    this.received[type] = (this.received[type] ?? 0) + 1
  }

  /** Counts a sent packet. PUBLISH is counted by its QoS instead. */
  packetSent(type: number): void {
    this.sent[type] = (this.sent[type] ?? 0) + 1
  }

  acknowledgementMissed(type: number): void {
    this.missed[type] = (this.missed[type] ?? 0) + 1
  }

  get packets_received_total(): number {
    return sum(this.received)
  }

  get packets_sent_total(): number {
    return this.publishesSent + sum(this.sent)
  }

  get messagesReceived(): number {
    return this.messages_received_qos0_total + this.messages_received_qos1_total + this.messages_received_qos2_total
  }

  /** All PUBLISH packets, including those that were sent again. */
  get publishesSent(): number {
    return this.messages_sent_qos0_total + this.messages_sent_qos1_total + this.messages_sent_qos2_total
  }

  snapshot(): Readonly<Record<string, number>> {
    const byType: Array<readonly [string, number]> = [
      ["packets_received_total", this.packets_received_total],
      ["packets_sent_total", this.packets_sent_total]
    ]
    for (const [type, name] of packetNames) {
      if (!onlySent.has(name)) byType.push([`packets_received_${name}_total`, this.received[type] ?? 0])
      const sent = type === PacketType.Publish ? this.publishesSent : this.sent[type] ?? 0
      if (!onlyReceived.has(name)) byType.push([`packets_sent_${name}_total`, sent])
      if (type >= PacketType.Puback && type <= PacketType.Pubcomp) {
        byType.push([`packets_missed_${name}_total`, this.missed[type] ?? 0])
      }
    }
    return Object.fromEntries([
      ...Object.entries(this).filter((pair): pair is [string, number] => typeof pair[1] === "number"),
      ...byType
    ])
  }
}

/** The histograms of a node: they show whether it is slow, and where. */
class Times {
  readonly publish = new PublishTimes()
  /** From the moment at which the store gets a batch until the batch is on disk. Failed attempts count too. */
  readonly storeCommit = new Histogram()
  /** How late the clock of the broker ticks, ten times a second. All clients wait that long. */
  readonly eventLoopDelay = new Histogram()
  /** The results of each authenticator, by its type in the settings. */
  readonly authenticators = new Map<string, Histogram>()

  authenticator(name: string): Histogram {
    return getOrInsert(this.authenticators, name, () => new Histogram())
  }
}
