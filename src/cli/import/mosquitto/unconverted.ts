// The options of Mosquitto that become no setting: with which values emqttd behaves the same, and what differs otherwise.
// Invariant: a note shows a value only if its option is known to hold no secret.
import type { ForeignLine } from "../Conversion.ts"

const [on, off, always, never] = [/^(?:true|1)$/, /^(?:false|0)$/, /^/, /$./]
const zeroOrLess = /^(?:0+|-\d+)$/

const logs = "emqttd logs to standard error, in the form of log.format"
const stores = "emqttd keeps its state in node.data_dir"
const saves = "emqttd writes changes to disk before it acknowledges them"
const sharedKeys = "TLS with shared keys is not supported; use certificates"
const engines = "emqttd reads keys from PEM files only"
const ciphers = "the runtime chooses these ciphers"
const assigns = "emqttd chooses client ids of its own form"
const headers = "see listeners.*.ws_max_header_size"
const gone = "Mosquitto 2 ignores this option too"

const options: ReadonlyMap<string, readonly [kept: RegExp, otherwise: string]> = new Map([
  ["accept_protocol_versions", [never, "emqttd accepts MQTT 3.1, 3.1.1 and 5 on every listener"]],
  ["allow_duplicate_messages", [off, "a client with overlapping subscriptions gets each message once"]],
  ["allow_zero_length_clientid", [on, "emqttd accepts an empty client id, and chooses one"]],
  // Mosquitto applies this option only to plugins of its older interface. They close their listeners here.
  ["auth_plugin_deny_special_chars", [always, ""]],
  ["auto_id_prefix", [never, assigns]],
  ["autosave_interval", [never, saves]],
  ["autosave_on_changes", [never, saves]],
  ["bind_interface", [never, "emqttd binds to addresses: write that of this interface in listeners.*.address"]],
  ["capath", [never, "put the certificates into one file and name it in listeners.*.ca"]],
  ["ciphers_tls1.3", [never, ciphers]],
  ["clientid_prefixes", [never, "every client id may connect; write access rules for client ids instead"]],
  ["connection_messages", [on, "log.level decides whether connections are logged"]],
  ["dhparamfile", [never, "the runtime chooses how keys are exchanged"]],
  ["disable_client_cert_date_checks", [off, "emqttd refuses certificates outside of their dates"]],
  ["enable_control_api", [off, "emqttd takes no commands under $CONTROL; see emqttd ctl"]],
  ["http_dir", [never, "the broker serves no files"]],
  ["include_dir", [never, "Mosquitto reads this option only in its main file"]],
  ["listener_auto_id_prefix", [never, assigns]],
  ["log_dest", [/^stderr$/, "emqttd logs to standard error"]],
  ["log_facility", [never, logs]],
  ["log_timestamp", [on, logs]],
  ["log_timestamp_format", [never, logs]],
  ["max_inflight_bytes", [zeroOrLess, "session.max_inflight limits the number of messages, not their size"]],
  ["memory_limit", [zeroOrLess, "see node.memory_high_watermark"]],
  ["packet_buffer_size", [never, headers]],
  ["persistence_file", [never, stores]],
  ["persistence_location", [never, stores]],
  ["pid_file", [never, "emqttd needs no file: the service manager knows the process"]],
  ["proxy_protocol_v2_require_tls", [off, "emqttd does not read what a PROXY header says about TLS"]],
  ["psk_file", [never, sharedKeys]],
  ["psk_hint", [never, sharedKeys]],
  ["retain_expiry_interval", [never, "emqttd removes expired messages by itself"]],
  ["retry_interval", [never, gone]],
  ["set_tcp_nodelay", [on, "emqttd always sets TCP_NODELAY"]],
  ["store_clean_interval", [never, gone]],
  ["tls_engine", [never, engines]],
  ["tls_engine_kpass_sha1", [never, engines]],
  ["tls_keyform", [/^pem$/, engines]],
  ["upgrade_outgoing_qos", [off, "a message is delivered with at most the QoS of its publisher"]],
  ["use_username_as_clientid", [off, `clients keep their own ids; see authentication.takeover = "same_user"`]],
  ["user", [never, "start the broker as that user, as the packages do"]],
  ["websockets_headers_size", [never, headers]],
  ["websockets_log_level", [/^0$/, "log.level decides what is logged"]],

  ["bridge_attempt_unsubscribe", [off, "emqttd only unsubscribes from what it has subscribed to"]],
  ["bridge_bind_address", [never, "the system chooses the network by its routes"]],
  ["bridge_ciphers", [never, ciphers]],
  ["bridge_ciphers_tls1.3", [never, ciphers]],
  ["bridge_identity", [never, `${sharedKeys}. The bridge does not start by itself`]],
  ["bridge_max_packet_size", [zeroOrLess, "larger messages go out too, unless an MQTT 5 peer names its limit"]],
  ["bridge_max_topic_alias", [never, "see connection.topic_alias_maximum"]],
  ["bridge_psk", [never, `${sharedKeys}. The bridge does not start by itself`]],
  ["bridge_receive_maximum", [never, "see connection.receive_maximum"]],
  ["bridge_reload_type", [/^immediate$/, "a reload applies the changes of a bridge at once"]],
  ["bridge_require_ocsp", [off, "emqttd does not ask for revoked certificates"]],
  ["bridge_tcp_keepalive", [never, "keep_alive and answer_timeout find dead connections"]],
  ["bridge_tcp_user_timeout", [never, "answer_timeout finds dead connections"]],
  ["bridge_tls_version", [/^tlsv1\.2$/, "a bridge accepts TLS 1.2 and 1.3, and no other version"]],
  ["local_clientid", [never, "a bridge is not a client here, so it has no local client id"]],
  ["local_password", [never, "a bridge needs no password here"]],
  ["local_username", [never, "as in Mosquitto, no access rule limits the bridge; its setting user would apply them"]]
])

const secrets = new Set(["bridge_psk", "local_password", "tls_engine_kpass_sha1"])

/** Says whether emqttd behaves as the option says. `word` is the first word of its value. */
export const isKept = (option: string, word: string): boolean => options.get(option)?.[0].test(word) === true

type Line = ForeignLine & { readonly option: string }

/** Hides the value. A misspelt line may have no space before its secret, so the name ends at the first other character. */
export const masked = ({ location, option }: Line): ForeignLine => ({
  location,
  text: `${/^[\w.-]*/.exec(option)?.[0]} ********`
})

export const noteFor = (line: Line): readonly [ForeignLine, string] => {
  const why = options.get(line.option)?.[1]
  if (why === undefined) return [masked(line), "no equivalent"]
  return [secrets.has(line.option) ? masked(line) : line, why]
}
