// Converts settings of the original emqttd, EMQ and EMQX for `emqttd import`. Plain code without I/O.
// These brokers renamed their settings over the years. One pattern covers all names of a setting.
import type { Conversion } from "./Conversion.ts"
import { convertTopics } from "./convertTopics.ts"
import type { FlatSetting } from "./flatSettings.ts"

type Convert = (value: string) => unknown

const isEndless = (value: string): boolean => /^(?:infinity|0[a-z]*)$/.test(value)
const toBoolean: Convert = (value) => ["true", "on", "yes", "1"].includes(value)
const count = (endless: number): Convert => (value) => isEndless(value) ? endless : Number(value)
/** In these brokers, KB means 1,024 bytes. */
const size: Convert = (value) => /^\d+$/.test(value) ? Number(value) : value.replace(/^(\d+)([KMG])B$/i, "$1$2iB")
/** In these brokers, a number without a unit means seconds. */
const duration = (endless: string): Convert => (value) =>
  value === "infinity" ? endless : /^\d+$/.test(value) ? `${value}s` : value

const settings: ReadonlyArray<readonly [names: RegExp, path: string, convert: Convert]> = [
  [/^node\.name$/, "node.name", String],
  [/\bmax_clientid_len$/, "connection.max_client_id_length", Number],
  [/\bmax_packet_size$/, "connection.max_packet_size", size],
  [/(?:\b|client_)idle_timeout$/, "connection.connect_timeout", duration("10m")],
  [/\bmax_topic_levels$/, "connection.max_topic_levels", count(1024)],
  [/\bmax_topic_alias$/, "connection.topic_alias_maximum", Number],
  [/\bmax_qos_allowed$/, "connection.maximum_qos", Number],
  [/\bretain_available$/, "connection.retain_available", toBoolean],
  [/\bwildcard_subscription$/, "connection.wildcard_available", toBoolean],
  [/\bshared_subscription$/, "connection.shared_available", toBoolean],
  [/\bkeepalive_backoff$/, "connection.keep_alive_multiplier", (value) => 2 * Number(value)],
  [/\bkeepalive_multiplier$/, "connection.keep_alive_multiplier", Number],
  [/\bmax_publish_rate$/, "limits.message_rate", Number],
  [/\bmax_subscriptions$/, "session.max_subscriptions", count(1_000_000)],
  [/\bmax_inflight$/, "session.max_inflight", count(65_535)],
  [/\b(?:unack_)?retry_interval$/, "session.retry_interval", duration("0s")],
  [/\bmax_awaiting_rel$/, "session.max_awaiting_pubrel", count(65_535)],
  [/\bawait_rel_timeout$/, "session.await_pubrel_timeout", duration("24h")],
  [
    /\bretainer\.(?:msg_)?expiry_interval$/,
    "retain.expiry",
    (value) => isEndless(value) ? "never" : duration("never")(value)
  ],
  [/\b(?:session\.|session_|mqtt\.)(?:expiry_interval|expired_after)$/, "session.persistent_expiry", duration("never")],
  [/\b(?:m?queue\.max_length|max_mqueue_len)$/, "queue.capacity", count(10_000_000)],
  [/\b(?:(?:mqueue_)?(?:store|queue)_qos0|queue\.qos0)$/, "queue.store_qos0", toBoolean],
  [/\b(?:max_message_num|max_retained_messages)$/, "retain.max_messages", count(100_000_000)],
  [/\bretainer\.max_payload_size$/, "retain.max_payload", size],
  [/\bsys_(?:msg_)?interval$/, "sys.interval", duration("0s")],
  [/\b(?:acl_nomatch|nomatch|authorization\.no_match)$/, "authorization.no_match", (value) => value.toLowerCase()]
]

/** Options of a listener, including those below `ssl`, `ssl_options` and `websocket`. */
const ofListener: ReadonlyMap<string, readonly [key: string, convert: Convert]> = new Map([
  ["max_clients", ["max_connections", count(10_000_000)]],
  ["max_connections", ["max_connections", count(10_000_000)]],
  ["mountpoint", ["mountpoint", (value) => value.replaceAll("${username}", "%u").replaceAll("${clientid}", "%c")]],
  ["backlog", ["backlog", Number]],
  ["enable", ["enabled", toBoolean]],
  ["enabled", ["enabled", toBoolean]],
  ["proxy_protocol", ["proxy_protocol", toBoolean]],
  ["proxy_protocol_timeout", ["proxy_protocol_timeout", duration("10m")]],
  ["handshake_timeout", ["handshake_timeout", duration("10m")]],
  ["certfile", ["certificate", String]],
  ["keyfile", ["key", String]],
  ["cacertfile", ["ca", String]],
  ["ciphers", ["ciphers", (value) => value.replaceAll(",", ":")]],
  ["mqtt_path", ["path", String]]
])

const types: ReadonlyMap<string, string> = new Map([
  ["tcp", "tcp"],
  ["ssl", "tls"],
  ["ws", "ws"],
  ["wss", "wss"],
  ["mqtt", "tcp"],
  ["mqtts", "tls"],
  ["http", "ws"],
  ["https", "wss"]
])

/**
 * Settings that emqttd does not need, because the runtime, the operating system or the service manager does this job.
 */
const needless =
  /\b(?:acceptors|acceptor_pool|recbuf|sndbuf|buffer|tune_buffer|nodelay|reuseaddr|cookie|send_timeout\w*|enable_stats|force_gc\w*|smp|kernel_poll|async_threads|process_limit|max_ports|dist_\w+|max_ets_tables|fullsweep_after|crash_dump|pool_size|by_clientid|async)$/

/** These parts have settings with the same names as the broker's settings. The values apply only to the part itself. */
const ofOtherPart = /^(?:mqtt\.)?(?:bridges?|gateway|cluster|dashboard|rpc|listeners?)\./
/** Ordinary clients are in the zone "external" or "default". EMQX 4 comes with a zone "internal" that admits everybody. */
const ofOtherZone = /^zones?\.(?!(?:external|default)\.)/

const listenerKey = /^(?:emqttd\.)?listeners?\.(tcp|ssl|wss?|mqtts?|https?)(?:\.(.+))?$/
/** EMQ 2.0 has one listener of each type, without a name. */
const namelessKey = /^mqtt\.listener\.(tcp|ssl|https?)(?:\.(.+))?$/

export const convertEmq = (lines: ReadonlyArray<FlatSetting>, to: Conversion): Conversion => {
  const links: Array<string> = []
  const listeners = new Map<string, Listener>()
  let admitsAnonymous = true
  for (const line of convertTopics(lines, to)) {
    const { key, value } = line
    const nameless = namelessKey.exec(key)
    const [, foreignType = "", rest = ""] = nameless ?? listenerKey.exec(key) ?? []
    const type = types.get(foreignType)
    if (needless.test(key)) continue
    if (type !== undefined) {
      const [label = "", ...option] = nameless === null ? rest.split(".") : ["", ...rest.split(".")]
      const given = `${type} ${label}`
      const listener = listeners.get(given) ??
        { name: to.listenerName(type), allow: [], deny: [], isClosed: false, isVerified: false, isRequired: false }
      listeners.set(given, listener)
      listenerOption(to, listener, option, line)
      continue
    }
    const known = settings.find(([pattern]) => pattern.test(key))
    if (ofOtherPart.test(key)) to.note(line, "no equivalent")
    else if (ofOtherZone.test(key)) to.note(line, "applies to one zone only; see zones and listeners.*.authentication")
    else if (known !== undefined) to.set(known[1], known[2](value), line)
    else if (/\ballow_anonymous$/.test(key)) {
      admitsAnonymous &&= toBoolean(value) === true
      to.set("access.anonymous", admitsAnonymous ? "anywhere" : "nowhere", line)
    } else if (/\bauth\.anonymous$/.test(key)) {
      if (links.length > 0) to.note(line, "emqttd refuses clients with a user name that no other authenticator knows")
      links.push("anonymous")
      to.set("access.anonymous", "anywhere", line)
    } else if (/\bauth\.clientid\.file$/.test(key)) {
      links.push("client_id_file")
      to.set("auth_client_id_file.path", value, line)
    } else if (/\b(?:acl_file|acl\.internal\.file|authorization\.sources\.\d+\.path)$/.test(key)) {
      to.set("authorization.sources", [{ type: "acl_config", path: value }], line)
    } else to.note(line, /\bauth/.test(key) ? "see authentication.links" : "no equivalent")
  }
  if (links.length > 0) to.set("authentication.links", links)
  // By default, these brokers admit anonymous clients. A file with only modules says nothing about that.
  const isOfModules = lines.length > 0 && lines.every(({ key }) => key.startsWith("module."))
  if (!isOfModules && !lines.some(({ key }) => /\b(?:allow_anonymous|auth|authentication)\b/.test(key))) {
    to.set("access.anonymous", "anywhere")
  }
  const [authenticator] = lines.filter(({ key }) => /^(?:listeners\..*\.)?authentication\./.test(key))
  if (authenticator !== undefined) {
    to.set("access.anonymous", "nowhere")
    to.note(authenticator, "no client can connect until you write authentication.links")
  }
  for (const { allow, deny, isClosed, isRequired, isVerified, name } of listeners.values()) {
    if (allow.length > 0) to.set(`listeners.${name}.allow`, allow)
    else if (isClosed) to.set(`listeners.${name}.enabled`, false)
    if (deny.length > 0) to.set(`listeners.${name}.deny`, deny)
    if (isVerified) to.set(`listeners.${name}.client_certificate`, isRequired ? "required" : "optional")
  }
  denyWithoutRules(to, lines)
  if (listeners.size > 0) to.closeDefaultListener()
  return to
}

/**
 * The import converts only files of access rules. Without the rules of a database or service, clients would get more
 * rights.
 */
const denyWithoutRules = (to: Conversion, lines: ReadonlyArray<FlatSetting>): void => {
  const lost = lines.find(({ key, value }) => /^authorization\.sources\.\d+\.type$/.test(key) && value !== "file")
  if (lost === undefined) return
  to.set("authorization.sources", [])
  to.set("authorization.no_match", "deny")
  to.note(lost, "emqttd denies every topic until you write authorization.sources")
}

/** The options of a listener that several lines define together. */
interface Listener {
  readonly name: string
  readonly allow: Array<string>
  readonly deny: Array<string>
  isClosed: boolean
  isVerified: boolean
  isRequired: boolean
}

const listenerOption = (to: Conversion, listener: Listener, parts: ReadonlyArray<string>, line: FlatSetting): void => {
  const set = (key: string, value: unknown) => to.set(`listeners.${listener.name}.${key}`, value, line)
  const { value } = line
  const option = parts.filter((part) => !/^(?:ssl|ssl_options|sslopts|websocket)$/.test(part)).join(".")
  const known = ofListener.get(option)
  if (known !== undefined) return set(known[0], known[1](value))
  if (option === "" || option === "bind") {
    const [, address = "", port = ""] = /^(?:(.*):)?(\d+)$/.exec(value) ?? []
    if (address !== "") set("address", address.replace(/^\[|\]$/g, ""))
    return set("port", Number(port))
  }
  if (option === "verify") {
    listener.isVerified = value === "verify_peer"
    return
  }
  if (option === "fail_if_no_peer_cert") {
    listener.isRequired = toBoolean(value) === true
    return
  }
  if (option === "peer_cert_as_username") return set("certificate_as", `user_name_${value}`)
  const [, effect, network = ""] = /^(allow|deny) (.+)$/.exec(value) ?? []
  if (!/^access(?:_rules)?\./.test(option) || effect === undefined) return to.note(line, "no equivalent")
  // "allow all" is the default. "deny all" follows from the list of allowed networks.
  if (network === "all") listener.isClosed ||= effect === "deny"
  else listener[effect === "allow" ? "allow" : "deny"].push(network)
}
