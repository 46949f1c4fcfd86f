// Converts settings of Mosquitto for `emqttd import`. Plain code without I/O. The order of lines matters: options after
// `listener` belong to that listener, options after `connection` to that bridge.
import { Conversion, type ForeignLine } from "./Conversion.ts"
import { convertBridge, isBridgeOption, type MosquittoLine, truth } from "./convertBridge.ts"

export type { MosquittoLine } from "./convertBridge.ts"

/** `file` is the name that notes refer to. Only lines that begin with "#" are comments. */
export const mosquittoLines = (file: string, text: string): ReadonlyArray<MosquittoLine> =>
  text.split("\n").flatMap((raw, index) => {
    const line = raw.trim()
    const [, option = "", value = ""] = /^(\S+)\s*(.*)$/.exec(line) ?? []
    return option === "" || line.startsWith("#")
      ? []
      : [{ location: `${file}:${index + 1}`, text: line, option, value }]
  })

type Convert = (value: string) => unknown

const whole: Convert = Number
/** Mosquitto writes 0 for "no limit". emqttd always has a limit, so this becomes the highest one. */
const unlimited = (highest: number): Convert => (value) => Number(value) === 0 ? highest : Number(value)
const expiryUnits: { readonly [unit: string]: number } = { h: 1 / 24, d: 1, w: 7, m: 30, y: 365 }
const expiry: Convert = (value) => {
  const hours = Math.round(Number.parseInt(value) * (expiryUnits[value.at(-1) ?? ""] ?? Number.NaN) * 24)
  return `${hours}h`
}

const settings: ReadonlyMap<string, readonly [path: string, convert: Convert]> = new Map([
  ["max_inflight_messages", ["session.max_inflight", unlimited(65_535)]],
  ["max_queued_messages", ["queue.capacity", unlimited(10_000_000)]],
  ["max_queued_bytes", ["queue.max_bytes", unlimited(2 ** 40)]],
  ["queue_qos0_messages", ["queue.store_qos0", truth]],
  ["max_packet_size", ["connection.max_packet_size", unlimited(268_435_460)]],
  ["max_keepalive", ["connection.max_keep_alive", whole]],
  ["max_qos", ["connection.maximum_qos", whole]],
  ["maximum_qos", ["connection.maximum_qos", whole]],
  ["max_topic_alias", ["connection.topic_alias_maximum", whole]],
  ["max_topic_alias_broker", ["connection.outgoing_topic_alias_maximum", whole]],
  ["retain_available", ["connection.retain_available", truth]],
  ["persistent_client_expiration", ["session.persistent_expiry", expiry]],
  ["sys_interval", ["sys.interval", (value) => `${value}s`]]
])

const atLeastOne = (value: string): boolean => Number(value) > 0

/** Listener options whose meaning does not depend on another option. */
const ofListener: ReadonlyMap<string, readonly [key: string, convert: Convert]> = new Map([
  ["mount_point", ["mountpoint", String]],
  ["certfile", ["certificate", String]],
  ["keyfile", ["key", String]],
  ["cafile", ["ca", String]],
  ["crlfile", ["crl", String]],
  ["ciphers", ["ciphers", String]],
  ["max_connections", ["max_connections", whole]],
  // The value is the version of the PROXY header. emqttd reads both versions.
  ["enable_proxy_protocol", ["proxy_protocol", () => true]],
  ["tls_version", ["tls_versions", (value) => value === "tlsv1.3" ? ["1.3"] : ["1.2", "1.3"]]]
])

/** Options that only apply to a listener with a certificate. */
const ofTls = new Set(["certificate", "key", "ca", "crl", "ciphers", "tls_versions"])

const reasons: ReadonlyMap<string, string> = new Map([
  ["pid_file", "emqttd needs no file: the service manager knows the process"],
  ["user", "start the broker as that user, as the packages do"],
  ["log_dest", "emqttd logs to standard error"],
  ["persistence_location", "emqttd keeps its state in node.data_dir"],
  ["persistence_file", "emqttd keeps its state in node.data_dir"],
  ["autosave_interval", "emqttd writes changes to disk before it acknowledges them"],
  ["autosave_on_changes", "emqttd writes changes to disk before it acknowledges them"],
  ["retain_expiry_interval", "emqttd removes expired messages by itself"],
  ["set_tcp_nodelay", "emqttd always does this"],
  ["memory_limit", "see node.memory_high_watermark"],
  ["clientid_prefixes", "write access rules for client ids instead"],
  ["http_dir", "the broker serves no files"],
  ["psk_file", "TLS with shared keys is not supported; use certificates"],
  ["psk_hint", "TLS with shared keys is not supported; use certificates"],
  ["capath", "put the certificates into one file and name it in listeners.*.ca"]
])

/** Mosquitto 2.1 reads password and ACL files with its own plugins. Their options name the files. */
const isFilePlugin = ({ option, value }: MosquittoLine): boolean =>
  /^(?:global_plugin|plugin|plugin_load)$/.test(option) &&
  /mosquitto_(?:password|acl)_file\.(?:so|dll|dylib)$/.test(value)

const isPlugin = (option: string): boolean => /^(?:global_)?plugin|^auth_(?:plugin|opt_)/.test(option)

/** Any plugin may check passwords or access. The only known exceptions are plugins that store sessions. */
const mayCheckClients = ({ option, value }: MosquittoLine): boolean =>
  /^(?:auth_plugin|global_plugin|plugin|plugin_load)$/.test(option) && !value.includes("mosquitto_persist_")

interface Listener {
  readonly source: ForeignLine | undefined
  port: number
  address: string
  protocol: string
  readonly options: Map<string, readonly [value: unknown, source: ForeignLine]>
  readonly origins: Array<string>
  identity: "user_name_cn" | "user_name_dn" | undefined
  isCertificateRequired: boolean
  readonly security: Security
}

/** The lines about anonymous clients, passwords and access rules, by option. */
type Security = Map<string, MosquittoLine>

const newListener = (source: ForeignLine | undefined, port: number, address: string): Listener => ({
  source,
  port,
  address,
  protocol: "mqtt",
  options: new Map(),
  origins: [],
  identity: undefined,
  isCertificateRequired: false,
  security: new Map()
})

export const convertMosquitto = (lines: ReadonlyArray<MosquittoLine>, to = new Conversion()): Conversion =>
  new Converter(to).convert(lines)

class Converter {
  readonly #to: Conversion
  readonly #implied = newListener(undefined, 1883, "")
  readonly #listeners: Array<Listener> = []
  #isImplied = true
  /** The lines of each `connection` section. */
  readonly #bridges: Array<Array<MosquittoLine>> = []
  #isPerListener = false
  /** Applies to all listeners that have no such lines of their own. */
  readonly #security: Security = new Map()
  #logLevel: string | undefined

  constructor(to: Conversion) {
    this.#to = to
  }

  convert(lines: ReadonlyArray<MosquittoLine>): Conversion {
    this.#isPerListener = lines.some(({ option, value }) => option === "per_listener_settings" && truth(value))
    for (const line of lines) this.#line(line)
    const isLocal = this.#isImplied && this.#listeners.length === 0
    if (this.#implied.source !== undefined || isLocal) this.#listeners.unshift(this.#implied)
    this.#write(isLocal)
    const limits = lines.filter(({ option }) => option === "max_queued_messages" || option === "max_queued_bytes")
    for (const bridge of this.#bridges) convertBridge(this.#to, bridge, limits)
    if (this.#logLevel !== undefined) this.#to.set("log.level", this.#logLevel)
    this.#to.set("sys.mosquitto", true)
    return this.#to
  }

  #line(line: MosquittoLine): void {
    const { option, value } = line
    if (option === "connection") {
      this.#bridges.push([line])
      return
    }
    if (isBridgeOption(option)) {
      const bridge = this.#bridges.at(-1)
      if (bridge === undefined) this.#to.note(line, "there is no connection before this line")
      else bridge.push(line)
      return
    }
    const known = settings.get(option)
    if (known !== undefined) return this.#to.set(known[0], known[1](value), line)
    if (this.#listenerLine(line) || this.#securityLine(line) || isFilePlugin(line)) return
    this.#rememberProtection(line)
    switch (option) {
      case "per_listener_settings":
        return
      case "persistence":
      case "retained_persistence":
        return truth(value) ? undefined : this.#to.set("store.engine", "memory", line)
      case "message_size_limit":
        // Mosquitto limits the payload, emqttd the whole packet.
        return atLeastOne(value) ? this.#to.set("connection.max_packet_size", Number(value) + 65_536, line) : undefined
      case "global_max_connections":
        return atLeastOne(value) ? this.#to.set("overload.max_connections", Number(value), line) : undefined
      case "global_max_clients":
        return atLeastOne(value) ? this.#to.set("session.max_sessions", Number(value), line) : undefined
      case "log_type":
        return this.#logType(value)
      default:
        return this.#to.note(
          line,
          isPlugin(option)
            ? "emqttd cannot load plugins of Mosquitto. See authentication.links."
            : reasons.get(option) ?? "no equivalent"
        )
    }
  }

  /** Remembers a line that protects listeners in a way that emqttd cannot convert. */
  #rememberProtection(line: MosquittoLine): void {
    const { option, value } = line
    const { security: own } = this.#listeners.at(-1) ?? this.#implied
    if (option === "psk_hint" || (option === "use_username_as_clientid" && truth(value))) own.set(option, line)
    if (option === "clientid_prefixes") this.#security.set(option, line)
    if (!mayCheckClients(line)) return
    const security = this.#isPerListener && (option === "plugin" || option === "auth_plugin") ? own : this.#security
    security.set("plugin", line)
  }

  /** Returns a line whose protection is lost in the conversion, so that clients would get more rights than before. */
  #lostProtection(listener: Listener, links: ReadonlyArray<string>): MosquittoLine | undefined {
    const find = (option: string) => listener.security.get(option) ?? this.#security.get(option)
    return find("plugin") ?? find("psk_hint") ??
      (links.includes("anonymous") ? find("clientid_prefixes") : undefined) ??
      // Rules with %c rely on this option, because without it a client chooses its id.
      (find("acl_file") === undefined ? undefined : find("use_username_as_clientid"))
  }

  /** If there are several log types, the most detailed one sets the log level. */
  #logType(value: string): void {
    const levels = ["error", "warning", "info", "debug"]
    const level = value === "all" || value === "debug"
      ? "debug"
      : value === "error" || value === "warning"
      ? value
      : value === "none"
      ? "error"
      : "info"
    if (levels.indexOf(level) > levels.indexOf(this.#logLevel ?? "")) this.#logLevel = level
  }

  /** Returns true if the line is an option of a listener. */
  #listenerLine(line: MosquittoLine): boolean {
    const { option, value } = line
    const listener = this.#listeners.at(-1) ?? this.#implied
    const known = ofListener.get(option)
    if (known !== undefined) {
      if (option !== "max_connections" || atLeastOne(value)) listener.options.set(known[0], [known[1](value), line])
      return true
    }
    switch (option) {
      case "listener": {
        const [port = "", address = ""] = value.split(/\s+/)
        this.#isImplied = false
        // With port 0, the address is the path of a Unix socket. A relative path is invalid and becomes a note.
        const isUnix = address !== "" && (address.startsWith("/") || Number(port) === 0)
        this.#listeners.push(newListener(line, Number(port), isUnix ? `unix:${address}` : address))
        return true
      }
      case "port":
      case "bind_address":
        this.#isImplied = false
        Object.assign(this.#implied, option === "port" ? { port: Number(value) } : { address: value }, { source: line })
        return true
      case "protocol":
        listener.protocol = value
        return true
      case "socket_domain":
        if (listener.address === "") listener.address = value === "ipv6" ? "::" : "0.0.0.0"
        return true
      case "websockets_origin":
        listener.origins.push(value)
        return true
      case "require_certificate":
        listener.isCertificateRequired = truth(value) === true
        return true
      case "use_identity_as_username":
        if (truth(value)) listener.identity = "user_name_cn"
        return true
      case "use_subject_as_username":
        if (truth(value)) listener.identity ??= "user_name_dn"
        return true
      default:
        return false
    }
  }

  /** Returns true if the line is about anonymous clients, passwords or access rules. */
  #securityLine(line: MosquittoLine): boolean {
    const option = line.option.replace(/^listener_allow/, "allow").replace(/^plugin_opt_/, "")
    if (option !== "allow_anonymous" && option !== "password_file" && option !== "acl_file") return false
    const isOwn = this.#isPerListener || line.option.startsWith("listener_")
    const { security } = this.#listeners.at(-1) ?? this.#implied
    ;(isOwn ? security : this.#security).set(option, line)
    return true
  }

  #write(isLocal: boolean): void {
    const written: Array<{ readonly name: string; readonly links: ReadonlyArray<string> }> = []
    for (const listener of this.#listeners) {
      const { protocol, source } = listener
      if (protocol !== "mqtt" && protocol !== "websockets") {
        if (source !== undefined) this.#to.note(source, `protocol ${protocol} is not supported`)
        continue
      }
      const name = this.#writeListener(listener, isLocal)
      const links = this.#linksOf(listener, isLocal)
      written.push({ name, links })
      const lost = this.#lostProtection(listener, links)
      if (links.length > 0 && lost === undefined) continue
      this.#to.set(`listeners.${name}.enabled`, false)
      if (lost !== undefined) {
        this.#to.note(
          source ?? lost,
          `listeners.${name} is disabled, because it would lack the protection of ${lost.location}`
        )
      } else if (source !== undefined) {
        this.#to.note(source, "this listener is disabled, because no client may connect to it")
      }
    }
    this.#to.closeDefaultListener()
    this.#writeSecurity(written, isLocal)
  }

  /** Returns the name of the listener. */
  #writeListener(listener: Listener, isLocal: boolean): string {
    const { address, identity, isCertificateRequired, options, origins, port, protocol, source } = listener
    const isSecure = options.has("certificate")
    const type = protocol === "mqtt" ? (isSecure ? "tls" : "tcp") : isSecure ? "wss" : "ws"
    const name = this.#to.listenerName(type)
    const set = (key: string, value: unknown, from = source) => this.#to.set(`listeners.${name}.${key}`, value, from)
    if (address !== "") set("address", address)
    if (!address.startsWith("unix:")) set("port", port)
    // Without a line about listeners, Mosquitto only accepts clients of the same machine.
    if (isLocal) set("allow", ["127.0.0.0/8", "::1"])
    for (const [key, [value, from]] of options) if (isSecure || !ofTls.has(key)) set(key, value, from)
    // Mosquitto accepts WebSockets at any path. These are the default paths of common clients.
    if (protocol === "websockets") set("path", ["/mqtt", "/", "/ws"])
    if (origins.length > 0) set("ws_allowed_origins", origins)
    if (isSecure && isCertificateRequired) set("client_certificate", "required")
    if (isSecure && identity !== undefined) set("certificate_as", identity)
    return name
  }

  #securityOf({ security }: Listener, option: string): MosquittoLine | undefined {
    return security.get(option) ?? (this.#isPerListener ? undefined : this.#security.get(option))
  }

  /** Returns the value of authentication.links for this listener. Empty if no client may connect. */
  #linksOf(listener: Listener, isLocal: boolean): ReadonlyArray<string> {
    if (listener.identity !== undefined) return ["certificate"]
    const allowed = this.#securityOf(listener, "allow_anonymous")
    const isOpen = allowed === undefined ? isLocal : truth(allowed.value) === true
    for (const option of ["password_file", "acl_file"]) {
      const [own, first] = [this.#securityOf(listener, option), this.#firstOf(option)]
      if (own === undefined || own.value === first?.value) continue
      this.#to.note(own, `emqttd has one such file for all listeners, and uses ${first?.value}`)
      return []
    }
    const hasPasswords = this.#securityOf(listener, "password_file") !== undefined
    return [...(hasPasswords ? ["password_file"] : []), ...(isOpen ? ["anonymous"] : [])]
  }

  #firstOf(option: string): MosquittoLine | undefined {
    return this.#listeners.map((listener) => this.#securityOf(listener, option)).find((line) => line !== undefined)
  }

  #writeSecurity(
    written: ReadonlyArray<{ readonly name: string; readonly links: ReadonlyArray<string> }>,
    isLocal: boolean
  ): void {
    const [passwords, rules] = [this.#firstOf("password_file"), this.#firstOf("acl_file")]
    if (passwords !== undefined) this.#to.set("auth_password_file.path", passwords.value, passwords)
    // Without an ACL file, Mosquitto allows everything.
    this.#to.set("authorization.sources", rules === undefined ? [] : [{ type: "mosquitto", path: rules.value }], rules)
    const open = written.filter(({ links }) => links.length > 0)
    const links = open[0]?.links ?? ["anonymous"]
    this.#to.set("authentication.links", links)
    for (const listener of open) {
      if (listener.links.join() !== links.join()) {
        this.#to.set(`listeners.${listener.name}.authentication`, listener.links)
      }
    }
    const isOpen = open.some(({ links }) => links.includes("anonymous"))
    this.#to.set("access.anonymous", isOpen ? (isLocal ? "loopback" : "anywhere") : "nowhere")
    const verified = open.filter(({ links }) => links.includes("certificate")).map(({ name }) => name)
    if (verified.length > 0) this.#to.set("auth_certificate.listeners", verified)
  }
}
