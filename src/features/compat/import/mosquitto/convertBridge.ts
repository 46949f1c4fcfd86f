// Converts a `connection` section of Mosquitto's settings. Plain code without I/O. The remote broker sees the same
// client as before, or a note says what differs. A bridge that names any form of TLS never becomes a bridge without
// TLS.
import { isLoopback } from "../../../../base/platform/addresses.ts"
import { validateTopicFilter } from "../../../../mqtt/Topic.ts"
import { overlaps } from "../../../../mqtt/topicRelations.ts"
import type { Conversion, ForeignLine } from "../Conversion.ts"
import { masked } from "./keys.ts"
import { type MosquittoLine, type Options, wordOf, wordsOf } from "./Options.ts"
import type { Bridge } from "./sectionsOf.ts"

export interface BridgeContext {
  readonly hostName: string
  /** The ports of this broker's listeners. */
  readonly ports: ReadonlyArray<number>
  /** The options of the whole broker. */
  readonly general: Options
}

interface Target extends Bridge {
  readonly to: Conversion
  readonly path: string
  readonly set: (key: string, value: unknown, line?: ForeignLine) => void
  /** Stands for an option that the section lacks. */
  readonly absent: (option: string) => ForeignLine
}

export const convertBridge = (to: Conversion, { head, options }: Bridge, context: BridgeContext): void => {
  const name = wordOf(head) ?? ""
  const path = `bridges.${to.tableName("bridges", name)}`
  const bridge: Target = {
    head,
    options,
    to,
    path,
    set: (key, value, line = head) => to.set(`${path}.${key}`, value, line),
    absent: (option) => ({ location: head.location, text: `${head.text}, without ${option}` })
  }
  to.set(path, {}, head)
  const leadsHere = convertAddresses(bridge, context)
  const isVersion5 = convertProtocol(bridge, leadsHere)
  const clientId = convertLogin(bridge, `${context.hostName}.${name}`, isVersion5)
  convertSession(bridge, isVersion5)
  convertTimes(bridge)
  convertStart(bridge)
  convertNotifications(bridge, clientId)
  convertQueue(bridge, context.general)
  if (options.flag("round_robin", false) === true) bridge.set("round_robin", true)
  if (options.flag("bridge_outgoing_retain", true) === false) bridge.set("outgoing_retain", false)
  convertBridgeTopics(to, path, options.all("topic"))
  options.noteRest()
}

/** Returns true if an address is that of this broker. */
const convertAddresses = (bridge: Target, { hostName, ports }: BridgeContext): boolean => {
  const lines = bridge.options.all("address", "addresses")
  // The last ":" separates the port, also in an IPv6 address.
  const addresses = lines.flatMap(({ value }) => wordsOf(value)).map((text) => {
    const [, host = text, port = "1883"] = /^(.*):([^:]*)$/.exec(text) ?? []
    return { host: host.includes(":") && !host.startsWith("[") ? `[${host}]` : host, port }
  })
  const [scheme, usual] = usesTls(bridge.options) ? ["mqtts", "8883"] : ["mqtt", "1883"]
  const [first] = lines
  if (first !== undefined && first.value.includes("@")) {
    bridge.to.note(masked(first), "expected host:port; the user name and the password have options of their own")
  } else if (first !== undefined) {
    const urls = addresses.map(({ host, port }) => `${scheme}://${host}${port === usual ? "" : `:${port}`}`)
    bridge.set("addresses", urls, first)
  }
  convertTls(bridge)
  const isThisMachine = (host: string) => host === hostName || host === "0.0.0.0" || isLoopback(host)
  return addresses.some(({ host, port }) => isThisMachine(host) && ports.includes(Number(port)))
}

const ofSharedKeys = ["bridge_psk", "bridge_identity"]

const usesOsCertificates = (options: Options): boolean =>
  !/^(?:false|0)$/.test(wordOf(options.peek("bridge_tls_use_os_certs")) ?? "0")

/** Only these options make Mosquitto use TLS. */
const usesTlsInMosquitto = (options: Options): boolean =>
  usesOsCertificates(options) || ["bridge_cafile", "bridge_capath", ...ofSharedKeys].some((one) => options.peek(one))

const needsTls = (options: Options) => options.peek("bridge_certfile") ?? options.peek("bridge_alpn")

const usesTls = (options: Options): boolean => usesTlsInMosquitto(options) || needsTls(options) !== undefined

/** The directory with the CAs of the system. */
const systemCas = /^\/(?:etc\/ssl|etc\/pki\/tls)\/certs\/?$/

const convertTls = ({ options, set, to }: Target): void => {
  for (const [option, key] of [["cafile", "ca"], ["certfile", "certificate"], ["keyfile", "key"]] as const) {
    const line = options.last(`bridge_${option}`)
    if (line !== undefined) set(key, line.value, line)
  }
  const alpn = options.last("bridge_alpn")
  if (alpn !== undefined) set("alpn", [alpn.value], alpn)
  if (options.flag("bridge_insecure", false) === true) set("verify_name", false)
  const hasFile = options.peek("bridge_cafile") !== undefined
  const [directory, system] = [options.last("bridge_capath"), options.last("bridge_tls_use_os_certs")]
  for (const line of [directory, usesOsCertificates(options) ? system : undefined]) {
    if (line === undefined) continue
    if (hasFile) to.note(line, "only the CAs in bridge_cafile count")
    else if (line === directory && !systemCas.test(line.value)) {
      to.note(line, "put the certificates into one file and name it in ca; until then, those of the system count")
    }
  }
  const reason = usesTlsInMosquitto(options) ? undefined : needsTls(options)
  if (reason !== undefined) to.note(reason, "the bridge now uses TLS; Mosquitto does so only if it has CAs")
}

/** Returns true if the bridge uses MQTT 5. */
const convertProtocol = ({ absent, options, path, set, to }: Target, leadsHere: boolean): boolean => {
  const version = options.choice("bridge_protocol_version", ["mqttv31", "mqttv311", "mqttv50"])
  const line = options.peek("bridge_protocol_version") ?? absent("bridge_protocol_version")
  const isPrivate = options.flag("try_private", true) !== false
  if (version === "mqttv50" && !leadsHere) {
    set("protocol", "5", line)
    const tryPrivate = options.peek("try_private")
    if (tryPrivate !== undefined && !isPrivate) {
      to.note(tryPrivate, "with MQTT 5 a bridge never gets its own messages back")
    }
    return true
  }
  if (version === "mqttv50") to.note(line, "a bridge to this broker itself works only with MQTT 3.1.1, so it uses that")
  if (version === "mqttv31") to.note(line, "a bridge cannot use MQTT 3.1, so it uses 3.1.1")
  set("protocol", "3.1.1", line)
  if (!isPrivate) set("bridge_bit", false, options.peek("try_private"))
  to.ifRefused(
    `${path}.protocol`,
    "auto",
    line,
    "the bridge tries MQTT 5 first, because with 3.1.1 messages would circle"
  )
  return false
}

/** Returns the client id. */
const convertLogin = ({ absent, options, set, to }: Target, usualId: string, isVersion5: boolean): string => {
  const id = options.last("remote_clientid", "clientid")
  set("client_id", id?.value ?? usualId, id)
  if (id === undefined) {
    to.note(absent("remote_clientid"), `the client id is ${usualId}; correct it if Mosquitto ran on another machine`)
  }
  const [user, password] = [options.last("remote_username", "username"), options.last("remote_password", "password")]
  if (user !== undefined) set("username", user.value, user)
  if (password !== undefined) {
    if (password.value.startsWith("file://")) to.note(masked(password), "save it in a file, and write file://PATH here")
    else if (user === undefined && !isVersion5) to.note(masked(password), "MQTT 3.1.1 sends none without a user name")
    else set("password", password.value, masked(password))
  }
  return id?.value ?? usualId
}

const tenYears = 3650 * 24 * 3600

const convertSession = ({ options, set, to }: Target, isVersion5: boolean): void => {
  const isClean = options.flag("cleansession", false) === true
  if (isClean) set("clean_start", true)
  const line = options.peek("local_cleansession") ?? options.peek("cleansession")
  if ((options.flag("local_cleansession", false) ?? isClean) && line !== undefined) {
    to.note(line, "messages for the remote broker now wait while it is away; see max_age and queue_messages")
  }
  const expiry = options.whole("bridge_session_expiry_interval")
  const seconds = expiry?.value ?? 0
  if (isVersion5) set("session_expiry", seconds > tenYears ? "never" : `${seconds}s`, expiry?.line)
  if (expiry !== undefined && seconds > tenYears && seconds < 0xffff_ffff) {
    to.note(expiry.line, "emqttd accepts ten years at most; the session does not expire")
  }
}

const convertTimes = ({ options, set, to }: Target): void => {
  const keepAlive = options.whole("keepalive_interval")
  if (keepAlive !== undefined) set("keep_alive", `${options.within(keepAlive, { least: 5, most: 18 * 3600 })}s`)
  const line = options.last("restart_timeout")
  let pauses = wordsOf(line?.value ?? "").map(Number)
  if (line !== undefined && !pauses.every(Number.isInteger)) {
    to.note(line, "expected whole numbers")
    pauses = []
  }
  const [base = 5, cap = pauses.length === 0 ? 30 : base, stable = 0] = pauses
  // Mosquitto has these bounds too.
  const first = Math.min(3600, Math.max(1, base))
  set("retry_min", `${first}s`)
  set("retry_max", `${pauses.length === 1 ? first : Math.min(7200, Math.max(first, cap))}s`)
  if (line !== undefined && stable > 0) to.note(line, "the third number has no equivalent")
}

const convertStart = ({ options, set, to }: Target): void => {
  const start = options.choice("start_type", ["automatic", "lazy", "once"])
  const line = options.peek("start_type")
  if (start === "once" && line !== undefined) to.note(line, "emqttd connects again when a connection ends; see start")
  const [threshold, idle] = [options.whole("threshold"), options.whole("idle_timeout")]
  if (start === "lazy") {
    set("start", "lazy")
    // Mosquitto always keeps QoS 0 for a lazy bridge. Without that, these messages would never start it.
    if (line !== undefined && to.get("queue.store_qos0") === false) {
      to.set("queue.store_qos0", true)
      to.note(line, "the bridge needs queue.store_qos0, so absent clients now keep messages with QoS 0 too")
    }
    set("lazy_messages", threshold === undefined ? 10 : options.within(threshold, { least: 1, most: 10_000_000 }))
    if (idle !== undefined) set("lazy_idle", `${options.within(idle, { least: 1, most: 86_400 })}s`)
  }
  if (ofSharedKeys.some((option) => options.peek(option))) set("start", "manual")
}

const convertNotifications = ({ absent, options, path, set, to }: Target, clientId: string): void => {
  const [given, isLocalOnly] = [options.last("notification_topic"), options.flag("notifications_local_only", false)]
  if (options.flag("notifications", true) === false) return
  const line = given ?? options.peek("notifications") ?? absent("notifications")
  const usual = `$SYS/broker/connection/${clientId}/state`
  const topic = given?.value ?? usual
  if (isLocalOnly !== true) {
    set("remote_status_topic", topic, line)
    to.ifRefused(
      `${path}.remote_status_topic`,
      "",
      line,
      `the remote broker gets no notifications: it cannot take ${topic}`
    )
    to.note(line, `the remote broker gets the state "1" with QoS 0, not with QoS 1`)
  }
  // The setting sys.mosquitto publishes the state under the usual topic.
  if (!topic.startsWith("$SYS/")) set("local_status_topic", topic, line)
  else if (topic !== usual) to.note(line, `on this broker the state is under ${usual}`)
  else if (to.get("sys.interval") === "0s") to.note(line, "with sys_interval 0 this broker does not publish the state")
}

/** In Mosquitto, the limits of a client's queue also apply to a bridge. */
const convertQueue = ({ absent, set, to }: Target, general: Options): void => {
  const limits = [["max_queued_messages", "capacity", "queue_messages"], [
    "max_queued_bytes",
    "max_bytes",
    "queue_bytes"
  ]]
  for (const [option = "", ofQueue, key = ""] of limits) {
    if (!(Number(wordOf(general.peek(option))) > 0)) continue
    set(key, to.get(`queue.${ofQueue}`))
    set("when_full", "drop_newest")
  }
  if (general.peek("max_queued_messages") !== undefined) return
  to.note(absent("max_queued_messages"), "10,000,000 outgoing messages may wait, not 1,000; see queue_messages")
}

interface Topic {
  readonly filter: string
  readonly direction?: string
  readonly qos: number
  readonly local_prefix?: string
  readonly remote_prefix?: string
}

/** `pattern [out|in|both [qos [local-prefix [remote-prefix]]]]`. A pattern with spaces has quotes, and `""` is empty. */
const topicOf = (value: string): Topic | undefined => {
  const [, quoted, plain = "", rest = ""] = /^(?:"([^"]*)"|(\S+))(?:\s+(.*))?$/.exec(value) ?? []
  const [direction = "out", qos = "0", ...prefixes] = wordsOf(rest)
  if (!/^(?:out|in|both)$/i.test(direction) || !/^[012]$/.test(qos)) return undefined
  const [local = "", remote = ""] = prefixes.map((prefix) => prefix === `""` ? "" : prefix)
  return {
    filter: quoted ?? plain,
    ...(direction.toLowerCase() === "out" ? {} : { direction: direction.toLowerCase() }),
    qos: Number(qos),
    ...(local === "" ? {} : { local_prefix: local }),
    ...(remote === "" ? {} : { remote_prefix: remote })
  }
}

const isRenamed = (topic: Topic): boolean => "local_prefix" in topic || "remote_prefix" in topic

/** Says whether one message can match both entries. */
const compete = (a: Topic, b: Topic): boolean =>
  ([["in", "local_prefix"], ["out", "remote_prefix"]] as const).some(([excluded, prefix]) => {
    const [left = "", right = ""] = [a, b].map((one) => (one[prefix] ?? "") + one.filter)
    return [a, b].every(({ direction = "out" }) => direction !== excluded) &&
      validateTopicFilter(left) && validateTopicFilter(right) && overlaps(left, right)
  })

/** `path` is that of the bridge. */
const convertBridgeTopics = (to: Conversion, path: string, lines: ReadonlyArray<MosquittoLine>): void => {
  const entries: Array<{ readonly topic: Topic; readonly line: MosquittoLine }> = []
  let needsOrder = false
  for (const line of lines) {
    const topic = topicOf(line.value)
    if (topic === undefined) {
      to.note(line, "expected a topic, out, in or both, and a QoS from 0 to 2")
      continue
    }
    if (`${topic.local_prefix}${topic.remote_prefix}`.includes(`"`)) {
      to.note(line, "the quotes are a part of the prefix, as in Mosquitto")
    }
    const rivals = entries.filter((earlier) => compete(earlier.topic, topic))
    needsOrder ||= isRenamed(topic) && rivals.some((rival) => !isRenamed(rival.topic))
    const other = rivals.find((rival) => rival.topic.qos !== topic.qos)
    if (other !== undefined) {
      to.note(line, `it overlaps ${other.line.location}. A message takes the QoS of the first entry that matches`)
    }
    entries.push({ topic, line })
  }
  // In emqttd the first entry that matches counts. Mosquitto renames by the first one that matches and has a prefix.
  if (needsOrder) entries.sort((a, b) => Number(isRenamed(b.topic)) - Number(isRenamed(a.topic)))
  for (const [index, { line }] of entries.entries()) to.source(`${path}.topics.${index}`, line)
  if (entries.length > 0) to.set(`${path}.topics`, entries.map(({ topic }) => topic))
}
