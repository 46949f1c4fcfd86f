// Converts the listeners of Mosquitto: addresses, TLS and limits. convertSecurity.ts decides who may use them. Plain
// code without I/O.
import type { Conversion, ForeignLine } from "../Conversion.ts"
import { type MosquittoLine, type Options, wordOf, wordsOf } from "./Options.ts"
import type { Listener, Machine } from "./sectionsOf.ts"

export interface ConvertedListener extends Listener {
  readonly name: string
  readonly port: number
  /** True if the name in the client's certificate is its user name. */
  readonly isCertified: boolean
  /** A line whose protection emqttd cannot give. */
  readonly lost: MosquittoLine | undefined
}

type Set = (key: string, value: unknown, line?: ForeignLine) => void

export const convertListeners = (
  to: Conversion,
  listeners: ReadonlyArray<Listener>,
  machine: Machine
): ReadonlyArray<ConvertedListener> => {
  const converted = listeners.flatMap((listener) => convertListener(to, listener, machine) ?? [])
  to.closeDefaultListener()
  convertClientLimits(to, converted)
  // Mosquitto has a socket for each family of addresses. Here "::" takes the port for both.
  for (const { head, name, port } of converted) {
    const isOfPort = (other: ConvertedListener) => other.name !== name && other.port === port
    if (head === undefined || to.get(`listeners.${name}.address`) !== "::" || !converted.some(isOfPort)) continue
    to.close(`listeners.${name}`, head, `"::" would take the port of another listener`)
  }
  return converted
}

const convertListener = (to: Conversion, listener: Listener, machine: Machine): ConvertedListener | undefined => {
  const { head, options } = listener
  const protocolLine = options.last("protocol")
  const protocol = wordOf(protocolLine) ?? "mqtt"
  if (protocolLine !== undefined && protocol !== "mqtt" && protocol !== "websockets") {
    to.note(head ?? protocolLine, `protocol ${protocol} is not supported`)
    return undefined
  }
  const isSecure = options.peek("certfile") !== undefined
  const name = to.listenerName(protocol === "mqtt" ? (isSecure ? "tls" : "tcp") : isSecure ? "wss" : "ws")
  if (head !== undefined) to.source(`listeners.${name}`, head)
  const set: Set = (key, value, line = head) => to.set(`listeners.${name}.${key}`, value, line)
  const port = convertAddress(to, listener, machine, set)
  const mountPoint = options.last("mount_point")
  if (mountPoint !== undefined) set("mountpoint", mountPoint.value, mountPoint)
  if (mountPoint !== undefined && /%[uc]/.test(mountPoint.value)) {
    to.note(mountPoint, "here %u and %c stand for the user name and the client id")
  }
  const most = options.whole("max_connections")
  if (most !== undefined && most.value > 0) set("max_connections", options.within(most, { least: 1, most: 10_000_000 }))
  // The value is the version of the PROXY header. emqttd reads both versions.
  const isProxied = options.last("enable_proxy_protocol") !== undefined
  if (isProxied) set("proxy_protocol", true)
  const origins = options.all("websockets_origin").map(({ value }) => value)
  if (protocolLine !== undefined && protocol === "websockets") {
    set("path", ["/mqtt", "/", "/ws"])
    to.note(protocolLine, `Mosquitto accepts any path; add those of your clients to listeners.${name}.path`)
    if (origins.length > 0) set("ws_allowed_origins", origins)
  }
  const isCertified = isSecure && convertTls(to, options, set)
  if (!isSecure) {
    for (const line of options.all(...tlsFiles.keys(), ...tlsSwitches, "tls_version")) {
      if (!isOff(line)) to.note(line, "it has no effect, because this listener has no certfile")
    }
  }
  // Without TLS, Mosquitto takes the certificate of a client from the PROXY header, or may refuse every client.
  const required = isSecure
    ? undefined
    : options.all(...tlsSwitches).find((line) => !isOff(line) && (isProxied || line.option !== "require_certificate"))
  const lost = options.lostProtection ?? required
  const versions = options.peek("accept_protocol_versions")?.value ?? ""
  if (["3", "4", "5"].every((version) => versions.includes(version))) options.all("accept_protocol_versions")
  return { ...listener, name, port, isCertified, lost }
}

const isOff = (line: MosquittoLine): boolean => /^(?:false|0)$/.test(wordOf(line) ?? "")

/** Returns the port. */
const convertAddress = (to: Conversion, { head, options }: Listener, { hasIpv6 }: Machine, set: Set): number => {
  const [portText, given = ""] = head?.option === "listener"
    ? wordsOf(head.value)
    : [wordOf(options.last("port")) ?? "1883", wordOf(options.last("bind_address"))]
  const port = Number(portText)
  const family = options.choice("socket_domain", ["ipv4", "ipv6"])
  // With port 0, the address is the path of a Unix socket. A relative path is invalid and becomes a note.
  if (port === 0) {
    set("address", `unix:${given}`)
    return port
  }
  // Without a line about listeners, Mosquitto only accepts clients of the same machine.
  if (head === undefined) set("allow", ["127.0.0.0/8", "::1"])
  else if (given !== "") set("address", given)
  else if (family === "ipv6" || (family === undefined && hasIpv6)) set("address", "::")
  else if (family === undefined) to.note(head, `this machine has no IPv6. Elsewhere, address = "::" accepts it too`)
  if (given === "::" || (given === "" && family === "ipv6")) set("deny", ["0.0.0.0/0"])
  set("port", port)
  return port
}

const tlsFiles = new Map([
  ["certfile", "certificate"],
  ["keyfile", "key"],
  ["capath", "ca"],
  ["cafile", "ca"],
  ["crlfile", "crl"],
  ["ciphers", "ciphers"]
])
const tlsSwitches = ["require_certificate", "use_identity_as_username", "use_subject_as_username"]

/** Returns true if the certificate of a client gives its user name. */
const convertTls = (to: Conversion, options: Options, set: Set): boolean => {
  for (const [option, key] of tlsFiles) {
    const line = options.last(option)
    if (line === undefined) continue
    if (option === "crlfile" && options.flag("require_certificate", true) !== true) {
      to.note(line, "without require_certificate, no client is checked against this list")
    } else if (option !== "capath" || options.peek("cafile") === undefined) set(key, line.value, line)
    else to.note(line, "only cafile counts. Add the CAs and intermediates of this directory to that file")
  }
  const version = options.last("tls_version")
  if (wordOf(version) === "tlsv1.3") set("tls_versions", ["1.3"])
  else if (version !== undefined && wordOf(version) !== "tlsv1.2") to.note(version, "emqttd accepts TLS 1.2 and 1.3")
  const [isRequired, byName, bySubject] = tlsSwitches.map((option) => options.flag(option, true) === true)
  if (isRequired) set("client_certificate", "required")
  // Without require_certificate, Mosquitto refuses every client then. Here this is an error that closes the listener.
  if (byName || bySubject) set("certificate_as", byName ? "user_name_cn" : "user_name_dn")
  return byName === true || bySubject === true
}

/** Each listener of Mosquitto has its own value of these limits. */
const clientLimits = [
  { names: ["max_qos", "maximum_qos"], key: "maximum_qos", absent: 2, most: 2 },
  // Our default accepts Mosquitto's 10 aliases too, and does not lock Paho for Java out.
  { names: ["max_topic_alias"], key: "topic_alias_maximum", absent: -1, most: 65_535 },
  { names: ["max_topic_alias_broker"], key: "outgoing_topic_alias_maximum", absent: 10, most: 65_535 }
]

/** A value of all listeners becomes that of the node. Otherwise each listener with its own value gets a zone. */
const convertClientLimits = (to: Conversion, listeners: ReadonlyArray<ConvertedListener>): void => {
  for (const { absent, key, most, names } of clientLimits) {
    const values = listeners.map(({ options }) => {
      const given = options.whole(...names)
      return given === undefined ? absent : options.within(given, { least: 0, most })
    })
    const common = values.every((value) => value === values[0]) ? values[0] ?? absent : absent
    if (key === "outgoing_topic_alias_maximum" || common !== absent) to.set(`connection.${key}`, common)
    for (const [index, { name }] of listeners.entries()) {
      if (values[index] === common) continue
      to.set(`listeners.${name}.zone`, name)
      to.set(`zones.${name}.connection.${key}`, values[index])
    }
  }
}
