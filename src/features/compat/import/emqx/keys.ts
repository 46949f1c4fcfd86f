// The keys of EMQX 4 and 5, with their names in the original emqttd and in EMQ, and the readers of their values. A
// value that is not understood stays as it is, so the check of the settings refuses it.
import { parseDuration, parseSize } from "../../../../base/std/Quantity.ts"
import type { Conversion, Gate } from "../Conversion.ts"
import type { FlatSetting } from "../flatSettings.ts"
import { converted, irrelevant, type KeyRow, KeyTable, off, on, protecting, unsupported } from "../KeyTable.ts"

export const none = /^(?:infinity|disabled?|none|undefined|false|off|0[a-z]*|)$/i

const flag = (value: string) => on.test(value) ? true : off.test(value) ? false : value
export const number = (value: string) => /^\d+(?:\.\d+)?$/.test(value) ? Number(value) : value

/** In these brokers, KB means 1,024 bytes. */
const size = (value: string) => number(value.replace(/^(\d+)([KMG])B?$/i, "$1$2iB"))

/** A number without a unit means seconds. */
export const duration = (value: string) => value === "infinity" ? Infinity : /^\d+$/.test(value) ? `${value}s` : value

/** The words for "no limit" become `unlimited`. */
export const limit = (read: (value: string) => unknown, unlimited: unknown = Infinity) => (value: string) =>
  none.test(value) ? unlimited : read(value)

/** Converts "1000", "1000/s" and "100KB,10s" to an amount per second. */
export const rate = limit((value) => {
  const [amount = "", time = "s"] = value.split(/\s*[,/]\s*/)
  const perSecond = 1000 * Number(parseSize(String(size(amount)))) / Number(parseDuration(time.replace(/^(?=\D)/, "1")))
  return Number.isFinite(perSecond) ? Math.max(1, Math.floor(perSecond)) : value
}, 0)

/** The files that these brokers ship have 1000. The automatic capacity holds at least as many. */
const queueLength = limit((value) => value === "1000" ? 0 : number(value))

export const items = (value: string): ReadonlyArray<string> =>
  value.split(",").map((one) => one.trim()).filter((one) => one !== "")

/** Replaces the words that differ in emqttd. */
const renamed = (names: Readonly<Record<string, string>>) => (value: string) =>
  Object.hasOwn(names, value) ? names[value] : value

/** Splits off the zone, and the groups in which the releases have kept the same key. */
export const splitKey = (key: string): { readonly zone: string | undefined; readonly name: string } => {
  const [, zone, name = ""] =
    /^(?:zones?\.([^.]+)\.)?(?:(?:emqttd|mqtt|broker|client|packet|session|access)\.)*(.*)$/s.exec(key) ?? []
  return { zone, name }
}

const both = ["authentication", "authorization"] as const

export const brokerKeys = new KeyTable([
  converted("node.name node_name", "node.name", String),
  converted(
    "log.level log.console.level log.console_handler.level",
    "log.level",
    renamed({ notice: "info", critical: "error", alert: "error", emergency: "error", all: "debug" })
  ),
  converted("max_clientid_len", "connection.max_client_id_length", number),
  converted("max_packet_size", "connection.max_packet_size", size),
  converted("idle_timeout client_idle_timeout", "connection.connect_timeout", duration),
  converted("max_topic_levels", "connection.max_topic_levels", limit(number)),
  converted("max_topic_alias", "connection.topic_alias_maximum", number),
  converted("max_qos_allowed", "connection.maximum_qos", number),
  converted("retain_available", "connection.retain_available", flag),
  converted("wildcard_subscription", "connection.wildcard_available", flag),
  converted("shared_subscription", "connection.shared_available", flag),
  converted("strict_mode", "connection.refuse_control_characters", flag),
  converted("response_information", "connection.response_information", String),
  converted("server_keepalive", "connection.max_keep_alive", limit(number, 0)),
  converted("keepalive_backoff", "connection.keep_alive_multiplier", (value) => 2 * Number(value)),
  converted("keepalive_multiplier", "connection.keep_alive_multiplier", number),
  converted("max_publish_rate publish_limit rate_limit.conn_messages_in", "limits.message_rate", rate),
  converted("rate_limit.conn_bytes_in", "limits.byte_rate", rate),
  converted("max_subscriptions", "session.max_subscriptions", limit(number)),
  converted("max_inflight", "session.max_inflight", limit(number)),
  converted("retry_interval unack_retry_interval", "session.retry_interval", limit(duration, "0s")),
  converted("max_awaiting_rel", "session.max_awaiting_pubrel", limit(number)),
  converted("await_rel_timeout", "session.await_pubrel_timeout", duration),
  converted("session_expiry_interval expiry_interval expired_after", "session.persistent_expiry", duration),
  converted("max_session_expiry_interval", "session.max_expiry", duration),
  converted("max_mqueue_len mqueue.max_length queue.max_length", "queue.capacity", queueLength),
  converted("mqueue_store_qos0 mqueue.store_qos0 queue.*qos0", "queue.store_qos0", flag),
  converted(
    "shared_subscription_strategy",
    "shared.strategy",
    renamed({ hash: "hash_clientid", round_robin_per_group: "round_robin" })
  ),
  converted("retainer.*max_retained_messages retain*.max_message_num", "retain.max_messages", limit(number)),
  converted("retainer.max_payload_size", "retain.max_payload", limit(size)),
  converted("retainer.msg_expiry_interval retainer.expiry_interval", "retain.expiry", limit(duration)),
  converted("sys_topics.sys_msg_interval sys_interval", "sys.interval", limit(duration, "0s")),
  converted("sys_topics.sys_heartbeat_interval sys_heartbeat", "sys.heartbeat", limit(duration)),
  converted("module.presence.qos", "sys.presence_qos", number),
  converted("authorization.deny_action acl_deny_action", "authorization.deny_action", String),
  converted("flapping_detect.window_time", "bans.flapping_window", duration),
  converted("flapping_detect.ban_time", "bans.flapping_ban", duration),
  converted(
    "flapping_detect.enable flapping_detect.max_count enable_flapping_detect flapping_detect_policy",
    "bans.flapping_disconnects"
  ),
  converted("allow_anonymous auth.anonymous", "access.anonymous"),
  converted("auth.clientid.file", "auth_client_id_file.path"),
  converted("authorization.no_match acl_nomatch acl.internal.nomatch", "authorization.no_match"),
  converted(
    "authorization.sources authorization.sources.* acl_file acl.internal.file",
    "authorization.sources, if all enabled sources are files"
  ),
  converted("mountpoint peer_cert_as_username peer_cert_as_clientid", "the same as at each listener"),
  converted(
    "rewrite.* module.rewrite* auto_subscribe.* module.subscription* delayed.*",
    "rewrite, auto_subscribe and delayed"
  ),
  converted("rule_engine.rules.* connectors.* actions.* sources.* bridges.*", "message rules, sinks and bridges"),

  irrelevant(
    `node.* rpc.* kernel.* sasl.* sysmon.* os_mon.* vm_mon.* force_gc* force_shutdown* conn.force_gc_count perf.* routing.* heal.*
    pubsub.* route_batch_clean enable_session_registry session_locking_strategy session_history_retain keepalive_check_interval mqueue_default_priority`,
    "they tune Erlang or the inside of EMQX"
  ),
  irrelevant(
    `name host wait_time license.* telemetry.* config_backup_interval plugins.*_dir plugins.loaded_file modules.loaded_file loaded_modules`,
    "they describe the installation"
  ),
  irrelevant(
    "authorization.cache.* authorization.node_cache.* authentication_settings.* enable_acl_cache acl_cache_* cache_acl acl_order auth_order crl_cache*",
    "they tune checks that are not converted or need no cache"
  ),
  irrelevant(
    "stats.* enable_stats enable_ban latency_samples alarm.* conn_congestion.* trace.*",
    "metrics, bans and traces are always there"
  ),
  irrelevant(
    "durable_sessions.* durable_storage.* persistent_session_store.* retainer.backend.* retainer.storage_type retainer.msg_clear_*",
    "emqttd has its own store"
  ),

  protecting(
    ["authentication"],
    "authentication authentication.*",
    "users and a second HTTP service are not converted; write authentication.links"
  ),
  protecting(
    ["authentication"],
    "auth.clientid.password",
    "passwords are not converted; write authentication.links",
    off
  ),
  protecting(
    both,
    "auth.* acl.* special_auth_module alias_enrichment_module",
    "only the plugin emqx_auth_http is converted, if it is loaded; write authentication.links and authorization.sources"
  ),
  protecting(
    both,
    "loaded_plugins",
    "a plugin may check clients; write authentication.links and authorization.sources",
    /^(?:\W*emqx?_(?:management|dashboard|modules|recon|reloader|retainer|telemetry|rule_engine|bridge_mqtt|web_hook|prometheus|statsd|delayed_publish|eviction_agent|node_rebalance|sn|coap|stomp|lwm2m)\b)*\W*$/
  ),
  protecting(both, "exhook.server* plugins.states.*", "such code may check clients; see docs/guides/plugins.md"),
  protecting(["authentication"], "banned.* multi_tenancy.*", "see emqttd ctl bans and emqttd ctl tenants", none),
  protecting(["listeners"], "security_profile", "the import knows only the defaults of the profile legacy", /^legacy$/),
  protecting(
    ["authorization"],
    "use_username_as_clientid clientid_override namespace_as_mountpoint authorization.include_mountpoint",
    "access rules would see other names or topics; revise them",
    none
  ),
  unsupported("module.presence sys_topics.sys_event_messages.client_*connected", "see sys.presence", on),
  unsupported("enable_acl", "the access rules apply to all listeners", on),
  unsupported("bypass_auth_plugins", "see listeners.*.authentication", off),
  unsupported("retainer.enable", "see connection.retain_available", on),
  unsupported("cluster.*", "see docs/concepts/clusters.md"),
  unsupported(
    "dashboard.* management.* api_key.* prometheus.* statsd.* opentelemetry.*",
    "see docs/reference/http.md and docs/operate/monitor.md"
  ),
  unsupported("log.* lager.*", "emqttd logs to standard error, in the form of log.format"),
  unsupported("overload_protection.* limiter.* quota.*", "see docs/operate/limits.md", none),
  unsupported("bridge.* web.hook.*", "see docs/reference/bridges.md and docs/reference/sinks.md"),
  unsupported("gateway.* psk_authentication.*", "their clients cannot connect"),
  unsupported(
    `exclusive_subscription ignore_loop_deliver upgrade_qos mqueue_priorities message_expiry_interval
    subscription_* client_attrs_init.* client_disconnect_* tcp_keepalive shared_* *.shared_subscription_strategy retainer.* sys_topics.* *slow_subs.*
    topic_metrics.* file_transfer.* schema_registry.* schema_validation.* message_transformation.*`,
    "no equivalent",
    none
  )
])

/** The groups within a listener, which `listenerKeys` leaves out. */
export const listenerGroups = /^(?:(?:ssl|ssl_options|sslopts|tcp|tcp_options|sockopts|connopts|websocket)\.)+/

export const listenerKeys = new KeyTable([
  converted("bind", "address and port"),
  converted("enable enabled", "enabled"),
  converted("max_connections max_clients", "max_connections", limit(number)),
  converted("max_conn_rate", "max_connection_rate", rate),
  converted("backlog", "backlog", number),
  converted("proxy_protocol", "proxy_protocol", flag),
  converted("proxy_protocol_timeout", "proxy_protocol_timeout", duration),
  converted("handshake_timeout", "handshake_timeout", duration),
  converted("mqtt_path", "path", String),
  converted("max_frame_size", "ws_max_frame_size", limit(size)),
  converted("fail_if_no_subprotocol verify_protocol_header", "ws_require_subprotocol", flag),
  converted(
    "versions tls_versions",
    "tls_versions",
    (value) => ["1.2", "1.3"].filter((one) => items(value).includes(`tlsv${one}`))
  ),
  converted("certfile keyfile cacertfile ciphers", "certificate, key, ca and ciphers"),
  converted("verify fail_if_no_peer_cert", "client_certificate"),
  converted("peer_cert_as_username peer_cert_as_clientid", "certificate_as, for one of them with cn or dn"),
  converted(
    "check_origin_enable check_origins allow_origin_absence",
    "ws_allowed_origins, if clients may lack an origin"
  ),
  converted("access_rules access access.*", "allow and deny"),
  converted("mountpoint", "mountpoint"),
  converted("zone messages_rate bytes_rate", "a zone with the name of the listener"),

  irrelevant(
    `acceptors acceptor_pool active_n recbuf sndbuf buffer tune_buffer high_watermark nodelay nolinger delay_send reuseaddr send_timeout*
    tcp_backend parse_unit mqtt_piggyback validate_utf8 deflate_opts.* reuse_sessions session_tickets secure_renegotiate client_renegotiation
    honor_cipher_order dhfile cacerts hibernate_after gc_after_handshake log_level user_lookup_fun allow_log_packet_data_from`,
    "they tune the sockets of Erlang"
  ),

  protecting(
    ["listeners"],
    "authentication authentication.*",
    "users are not converted; write listeners.*.authentication"
  ),
  protecting(["listeners"], "enable_crl_check", "name a file in listeners.*.crl", off),
  protecting(
    ["listeners"],
    "password key_password psk_ciphers managed_certs*",
    "emqttd needs a certificate and a plain key in PEM files",
    /^$/
  ),
  protecting(
    ["listeners"],
    "partial_chain verify_peer_ext_key_usage",
    "emqttd has no such check of certificates",
    none
  ),
  unsupported(
    "depth",
    "emqttd accepts chains of any length; a depth below 10 closes a listener that verifies clients",
    /^\d\d+$/
  ),
  unsupported("enable_authn", "see listeners.*.authentication", on),
  unsupported("proxy_address_header proxy_port_header", "see listeners.*.trust_forwarded_for", none),
  unsupported("rate_limit limiter.* *_burst", "see docs/operate/limits.md", none),
  unsupported(
    "keepalive idle_timeout compress supported_subprotocols ocsp* enable_ocsp_stapling crl_cache_*",
    "no equivalent",
    none
  )
])

/** A line of the whole broker or of one listener, with its name in these tables. */
export interface Line extends FlatSetting {
  readonly name: string
  readonly zone?: string | undefined
}

export type Lines = ReadonlyArray<Line>

export const named = (lines: Lines, ...names: ReadonlyArray<string>): Lines =>
  lines.filter(({ name }) => names.includes(name))

/** Returns the line that counts for the clients of a zone. */
export const inZone = (lines: Lines, zone: string | undefined, ...names: ReadonlyArray<string>): Line | undefined => {
  const all = named(lines, ...names)
  return all.findLast((line) => line.zone === zone) ?? all.findLast((line) => line.zone === undefined)
}

/** Names an unsupported line, and closes what it has protected. `listener` is the one that the line belongs to. */
export const reportUnsupported = (to: Conversion, line: Line, row: KeyRow, listener?: Gate): void => {
  if (row.status !== "unsupported" || row.kept?.test(line.value)) return
  if (row.closes === undefined) to.note(line, row.text)
  else for (const gate of row.closes) to.close(listener ?? gate, line, row.text)
}
