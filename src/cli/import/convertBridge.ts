// Converts a `connection` section of Mosquitto's settings for `emqttd import`. Plain code without I/O.
// Invariant: a bridge that used any form of TLS never becomes a bridge without TLS.
import type { Conversion, ForeignLine } from "./Conversion.ts"

/** A line of the form `option value`. */
export interface MosquittoLine extends ForeignLine {
  readonly option: string
  readonly value: string
}

type Convert = (value: string) => unknown

export const truth: Convert = (value) => value === "true" || value === "1"

const seconds = (least: number): Convert => (value) => `${Math.max(least, Number.parseInt(value))}s`

const tenYears = 3650 * 24 * 3600
const sessionExpiry: Convert = (value) => Number(value) > tenYears ? "never" : `${Number.parseInt(value)}s`

const settings: ReadonlyMap<string, readonly [key: string, convert: Convert]> = new Map([
  ["clientid", ["client_id", String]],
  ["remote_clientid", ["client_id", String]],
  ["username", ["username", String]],
  ["remote_username", ["username", String]],
  ["local_username", ["user", String]],
  ["keepalive_interval", ["keep_alive", seconds(5)]],
  ["round_robin", ["round_robin", truth]],
  ["threshold", ["lazy_messages", (value) => Math.max(1, Number(value))]],
  ["idle_timeout", ["lazy_idle", seconds(1)]],
  ["cleansession", ["clean_start", truth]],
  ["bridge_cafile", ["ca", String]],
  ["bridge_certfile", ["certificate", String]],
  ["bridge_keyfile", ["key", String]],
  ["bridge_alpn", ["alpn", (value) => [value]]],
  ["bridge_insecure", ["verify_name", (value) => truth(value) !== true]],
  ["bridge_outgoing_retain", ["outgoing_retain", truth]],
  ["bridge_session_expiry_interval", ["session_expiry", sessionExpiry]]
])

/** With these values the options need no conversion, because emqttd already behaves that way. */
const needless: ReadonlyMap<string, RegExp> = new Map([
  ["start_type", /^automatic$/],
  ["notifications", /^(?:false|0)$/],
  ["notifications_local_only", /./],
  ["try_private", /./],
  ["local_cleansession", /^(?:false|0)$/],
  ["local_clientid", /./],
  ["local_password", /./],
  ["bridge_attempt_unsubscribe", /^(?:false|0)$/],
  ["bridge_protocol_version", /^mqttv(?:311|50)$/],
  ["bridge_reload_type", /./],
  ["bridge_require_ocsp", /^(?:false|0)$/],
  ["bridge_tls_use_os_certs", /./],
  ["bridge_tls_version", /^tlsv1\.[23]$/]
])

const noSharedKeys = "TLS with shared keys is not supported; use certificates. The bridge does not start by itself"

const reasons: ReadonlyMap<string, string> = new Map([
  ["notifications", "see remote_status_topic; sys.mosquitto = true shows the state here"],
  ["local_cleansession", "emqttd keeps what waits for the peer; see max_age and queue_messages"],
  ["bridge_attempt_unsubscribe", "emqttd only unsubscribes from what it has subscribed to"],
  ["bridge_bind_address", "the system chooses the network by its routes"],
  ["bridge_capath", "put the certificates into one file and name it in ca; until then, those of the system count"],
  ["bridge_ciphers", "the runtime chooses the ciphers"],
  ["bridge_ciphers_tls1.3", "the runtime chooses the ciphers"],
  ["bridge_identity", noSharedKeys],
  ["bridge_psk", noSharedKeys],
  ["bridge_max_packet_size", "an MQTT 5 peer names its limit; connection.max_packet_size is the one here"],
  ["bridge_max_topic_alias", "see connection.topic_alias_maximum"],
  ["bridge_protocol_version", "emqttd uses MQTT 5 or 3.1.1 for bridges"],
  ["bridge_receive_maximum", "see connection.receive_maximum"],
  ["bridge_require_ocsp", "emqttd does not ask for revoked certificates"],
  ["bridge_tcp_keepalive", "keep_alive and answer_timeout find dead connections"],
  ["bridge_tcp_user_timeout", "answer_timeout finds dead connections"],
  ["bridge_tls_version", "emqttd uses TLS 1.2 and 1.3"]
])

/** The directory with the authorities of the system. */
const systemAuthorities = /^\/(?:etc\/ssl|etc\/pki\/tls)\/certs\/?$/

const ofTls = new Set(
  ["bridge_cafile", "bridge_capath", "bridge_certfile", "bridge_identity", "bridge_psk", "bridge_alpn"]
)
const usesTls = ({ option, value }: MosquittoLine): boolean =>
  ofTls.has(option) || (option === "bridge_tls_use_os_certs" && truth(value) === true)

export const isBridgeOption = (option: string): boolean =>
  settings.has(option) || needless.has(option) || option.startsWith("bridge_") ||
  /^(?:address(?:es)?|topic|restart_timeout|notification_topic|(?:remote_)?password)$/.test(option)

/** The words of a value. A word that begins with "#" begins a comment. */
const wordsOf = (value: string): ReadonlyArray<string> => {
  const words = value.split(/[ \t]+/).filter((word) => word !== "")
  const comment = words.findIndex((word) => word.startsWith("#"))
  return comment === -1 ? words : words.slice(0, comment)
}

/** The last ":" separates the port, also in an IPv6 address. */
const addressOf = (text: string, isSecure: boolean): string => {
  const [, host = text, port = "1883"] = /^(.*):([^:]*)$/.exec(text) ?? []
  const name = host.includes(":") && !host.startsWith("[") ? `[${host}]` : host
  const usual = isSecure ? "8883" : "1883"
  return `${isSecure ? "mqtts" : "mqtt"}://${name}${port === usual ? "" : `:${port}`}`
}

interface Topic {
  readonly filter: string
  readonly direction?: string
  readonly qos?: number
  readonly local_prefix?: string
  readonly remote_prefix?: string
}

/** `pattern [out|in|both [qos [local-prefix [remote-prefix]]]]`. A pattern with spaces has quotes, and `""` is empty. */
const topicOf = (value: string): Topic | undefined => {
  const [, quoted, plain = "", rest = ""] = /^(?:"([^"]*)"|(\S+))(?:\s+(.*))?$/.exec(value) ?? []
  const [direction = "out", qos, ...prefixes] = wordsOf(rest)
  if (!/^(?:out|in|both)$/i.test(direction) || (qos !== undefined && !/^[012]$/.test(qos))) return undefined
  const [local = "", remote = ""] = prefixes.map((prefix) => prefix.replace(/^"(.*)"$/, "$1"))
  return {
    filter: quoted ?? plain,
    ...(direction.toLowerCase() === "out" ? {} : { direction: direction.toLowerCase() }),
    // Without a number, Mosquitto uses QoS 0 and loses messages. The default QoS of emqttd loses none.
    ...(qos === undefined ? {} : { qos: Number(qos) }),
    ...(local === "" ? {} : { local_prefix: local }),
    ...(remote === "" ? {} : { remote_prefix: remote })
  }
}

/** `lines` begins with `connection`. `limits` are the general options about queues that the file has. */
export const convertBridge = (
  to: Conversion,
  lines: ReadonlyArray<MosquittoLine>,
  limits: ReadonlyArray<MosquittoLine>
): void => {
  const [head] = lines
  if (head === undefined) return
  const path = `bridges.${to.bridgeName(head.value)}`
  const set = (key: string, value: unknown, line: ForeignLine) => to.set(`${path}.${key}`, value, line)
  to.set(path, {}, head)
  const isSecure = lines.some(usesTls)
  const isOn = (name: string, otherwise: boolean): boolean => {
    const line = lines.findLast(({ option }) => option === name)
    return line === undefined ? otherwise : truth(line.value) === true
  }
  const hasStatusTopic = lines.some(({ option }) => option === "notification_topic")
  const topics: Array<Topic> = []
  for (const line of lines.slice(1)) {
    const { option, value } = line
    const known = settings.get(option)
    if (known !== undefined) set(known[0], known[1](value), line)
    else if (needless.get(option)?.test(value) === true || (option === "notifications" && hasStatusTopic)) continue
    else {
      switch (option) {
        case "address":
        case "addresses":
          set("addresses", wordsOf(value).map((one) => addressOf(one, isSecure)), line)
          break
        case "topic": {
          const topic = topicOf(value)
          if (topic === undefined) to.note(line, "expected a topic, out, in or both, and a QoS from 0 to 2")
          else to.source(`${path}.topics.${topics.push(topic) - 1}`, line)
          break
        }
        case "password":
        case "remote_password":
          if (value.startsWith("file://")) to.note(masked(line), "save it in a file, and write file://PATH here")
          else set("password", value, line)
          break
        case "restart_timeout": {
          const [base = "", cap = base, stable] = wordsOf(value)
          set("retry_min", seconds(1)(base), line)
          set("retry_max", seconds(1)(cap), line)
          if (stable !== undefined) to.note(line, "the third number has no equivalent")
          break
        }
        case "start_type":
          if (value === "lazy") set("start", "lazy", line)
          else to.note(line, "emqttd connects again when a connection ends; see start")
          break
        case "notification_topic":
          if (!isOn("notifications", true)) break
          if (value.startsWith("$SYS/")) {
            to.note(line, reasons.get("notifications") ?? "")
            break
          }
          set("local_status_topic", value, line)
          if (!isOn("notifications_local_only", false)) set("remote_status_topic", value, line)
          break
        case "bridge_capath":
          if (!systemAuthorities.test(value)) to.note(line, reasons.get(option) ?? "")
          break
        default:
          to.note(option === "bridge_psk" ? masked(line) : line, reasons.get(option) ?? "no equivalent")
      }
    }
  }
  if (topics.length > 0) to.set(`${path}.topics`, topics)
  if (lines.some(({ option, value }) => option === "start_type" && value === "lazy")) {
    // Mosquitto waits for ten messages.
    if (!lines.some(({ option }) => option === "threshold")) to.set(`${path}.lazy_messages`, 10)
  }
  if (lines.some(({ option }) => option === "bridge_psk" || option === "bridge_identity")) {
    to.set(`${path}.start`, "manual")
  }
  for (const line of limits) {
    const key = line.option === "max_queued_messages" ? "queue_messages" : "queue_bytes"
    if (Number(line.value) > 0) set(key, Number(line.value), line)
  }
}

const masked = (line: MosquittoLine): ForeignLine => ({ location: line.location, text: `${line.option} ********` })
