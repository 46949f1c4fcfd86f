// The options of Mosquitto 2.0 and 2.1, by the section that they belong to. A note shows a value only if its option is
// known to hold no secret.
import type { ForeignLine } from "../Conversion.ts"
import { converted, irrelevant, type KeyRow, KeyTable, protecting, unsupported } from "../KeyTable.ts"

const [on, off, always] = [/^(?:true|1)$/, /^(?:false|0)$/, /^/]
const zeroOrLess = /^(?:0+|-\d+)$/

export const brokerOptions = new KeyTable([
  converted("listener port bind_address", "listeners"),
  converted(
    "allow_anonymous password_file acl_file per_listener_settings",
    "access.anonymous, authentication.links and authorization.sources"
  ),
  converted(
    "plugin auth_plugin global_plugin plugin_load plugin_use plugin_opt_* auth_opt_*",
    "the same, for the plugins that come with Mosquitto, and the password file of mosquitto-go-auth"
  ),
  converted("max_inflight_messages global_max_clients persistent_client_expiration", "session"),
  converted("max_queued_messages max_queued_bytes queue_qos0_messages", "queue"),
  converted("max_keepalive max_packet_size message_size_limit retain_available", "connection"),
  converted("global_max_connections", "overload.max_connections"),
  converted("persistence retained_persistence", "store.engine"),
  converted("sys_interval", "sys.interval"),
  converted("log_type", "log.level"),
  converted("include_dir", "the lines of its files, if it stands in the main file"),
  irrelevant("auth_plugin_deny_special_chars", "it concerns only the ACLs of plugins that are not converted", always),
  irrelevant("autosave_interval autosave_on_changes", "emqttd writes changes to disk before it acknowledges them"),
  irrelevant("persistence_file persistence_location", "emqttd keeps its state in node.data_dir"),
  irrelevant("pid_file", "emqttd needs no file: the service manager knows the process"),
  irrelevant("retain_expiry_interval", "emqttd removes expired messages by itself"),
  irrelevant("retry_interval store_clean_interval", "Mosquitto 2 ignores this option too"),
  irrelevant("set_tcp_nodelay", "emqttd always sets TCP_NODELAY", on),
  irrelevant("user", "start the broker as that user, as the packages do"),
  irrelevant("websockets_log_level", "log.level decides what is logged", /^0$/),
  protecting(
    ["listeners"],
    "clientid_prefixes",
    "every client id may connect; write access rules for client ids instead"
  ),
  unsupported("allow_duplicate_messages", "an MQTT 3 client gets one packet for overlapping subscriptions", off),
  unsupported("allow_zero_length_clientid", "emqttd accepts an empty client id, and chooses one", on),
  unsupported("auto_id_prefix", "emqttd chooses client ids of its own form"),
  unsupported("connection_messages", "log.level decides whether connections are logged", on),
  unsupported("enable_control_api", "emqttd takes no commands under $CONTROL; see emqttd ctl", off),
  unsupported("log_dest", "emqttd logs to standard error", /^stderr$/),
  unsupported("log_facility log_timestamp_format", "emqttd logs to standard error, in the form of log.format"),
  unsupported("log_timestamp", "emqttd logs to standard error, in the form of log.format", on),
  unsupported("max_inflight_bytes", "session.max_inflight limits the number of messages, not their size", zeroOrLess),
  unsupported("memory_limit", "see node.memory_high_watermark", zeroOrLess),
  unsupported("packet_buffer_size websockets_headers_size", "see listeners.*.ws_max_header_size"),
  unsupported("psk_file", "TLS with shared keys is not supported; use certificates"),
  unsupported("upgrade_outgoing_qos", "a message is delivered with at most the QoS of its publisher", off),
  unsupported(
    "check_retain_source",
    "a retained message is delivered even if its publisher has lost the right to its topic",
    off
  )
])

export const listenerOptions = new KeyTable([
  converted(
    "protocol socket_domain mount_point max_connections enable_proxy_protocol websockets_origin listener_allow_anonymous",
    "the settings of the listener"
  ),
  converted(
    "certfile keyfile cafile capath crlfile ciphers tls_version require_certificate use_identity_as_username use_subject_as_username",
    "its settings for TLS"
  ),
  converted("max_qos maximum_qos max_topic_alias max_topic_alias_broker", "connection, or a zone"),
  irrelevant("dhparamfile", "the runtime chooses how keys are exchanged"),
  protecting(
    ["listeners"],
    "bind_interface",
    "emqttd binds to addresses: write that of this interface in listeners.*.address"
  ),
  protecting(
    ["listeners"],
    "proxy_protocol_v2_require_tls",
    "emqttd does not read what a PROXY header says about TLS",
    off
  ),
  protecting(["listeners"], "psk_hint", "TLS with shared keys is not supported; use certificates"),
  protecting(["listeners"], "tls_keyform", "emqttd reads keys from files only", /^pem$/),
  unsupported("accept_protocol_versions", "emqttd accepts MQTT 3.1, 3.1.1 and 5 on every listener"),
  unsupported("ciphers_tls1.3", "the runtime chooses these ciphers"),
  unsupported("disable_client_cert_date_checks", "emqttd refuses certificates outside of their dates", off),
  unsupported("http_dir", "the broker serves no files"),
  unsupported("listener_auto_id_prefix", "emqttd chooses client ids of its own form"),
  unsupported("tls_engine tls_engine_kpass_sha1", "emqttd reads keys from PEM files only"),
  unsupported("use_username_as_clientid", `clients keep their own ids; see authentication.takeover = "same_user"`, off)
])

export const bridgeOptions = new KeyTable([
  converted(
    `connection address addresses topic round_robin try_private bridge_protocol_version bridge_outgoing_retain
    clientid username password remote_clientid remote_username remote_password cleansession local_cleansession
    bridge_session_expiry_interval keepalive_interval restart_timeout start_type threshold idle_timeout notifications
    notifications_local_only notification_topic`,
    "the settings of the bridge"
  ),
  converted(
    "bridge_cafile bridge_capath bridge_certfile bridge_keyfile bridge_alpn bridge_insecure bridge_tls_use_os_certs",
    "its settings for TLS"
  ),
  irrelevant("bridge_tcp_keepalive", "keep_alive and answer_timeout find dead connections"),
  irrelevant("bridge_tcp_user_timeout", "answer_timeout finds dead connections"),
  irrelevant("local_clientid", "a bridge is not a client here, so it has no local client id"),
  irrelevant("local_password", "a bridge needs no password here"),
  unsupported("bridge_attempt_unsubscribe", "emqttd only unsubscribes from what it has subscribed to", off),
  unsupported("bridge_bind_address", "the system chooses the network by its routes"),
  unsupported("bridge_ciphers bridge_ciphers_tls1.3", "the runtime chooses these ciphers"),
  unsupported(
    "bridge_identity bridge_psk",
    `TLS with shared keys is not supported; use certificates. The bridge does not start by itself`
  ),
  unsupported(
    "bridge_max_packet_size",
    "larger messages go out too, unless a remote MQTT 5 broker names its limit",
    zeroOrLess
  ),
  unsupported("bridge_max_topic_alias", "see connection.topic_alias_maximum"),
  unsupported("bridge_receive_maximum", "see connection.receive_maximum"),
  unsupported("bridge_reload_type", "a reload applies the changes of a bridge at once", /^immediate$/),
  unsupported("bridge_require_ocsp", "emqttd does not ask for revoked certificates", off),
  unsupported("bridge_tls_version", "a bridge accepts TLS 1.2 and 1.3, and no other version", /^tlsv1\.2$/),
  unsupported("local_username", "as in Mosquitto, no access rule limits the bridge; its setting user would apply them")
])

export const rowOf = (option: string): KeyRow | undefined =>
  brokerOptions.find(option) ?? listenerOptions.find(option) ?? bridgeOptions.find(option)

const secrets = new Set(["bridge_psk", "local_password", "tls_engine_kpass_sha1"])

/** Says whether emqttd behaves as the option says. `word` is the first word of its value. */
export const isKept = (option: string, word: string): boolean => rowOf(option)?.kept?.test(word) === true

type Line = ForeignLine & { readonly option: string }

/** Hides the value. A misspelt line may have no space before its secret, so the name ends at the first other character. */
export const masked = ({ location, option }: Line): ForeignLine => ({
  location,
  text: `${/^[\w.-]*/.exec(option)?.[0]} ********`
})

export const noteFor = (line: Line): readonly [ForeignLine, string] => {
  const row = rowOf(line.option)
  if (row === undefined) return [masked(line), "no equivalent"]
  if (row.status === "converted") return [masked(line), "it has no effect in this place"]
  return [secrets.has(line.option) ? masked(line) : line, row.text]
}
