// Checks of MQTT and HTTP listeners that need several settings, such as two listeners on one address, an unknown zone,
// or TLS without a certificate. Pure.
import { Redacted } from "effect"
import { unixPath } from "../base/platform/hostPort.ts"
import { usesHttps } from "./httpListeners.ts"
import { isTlsType } from "./listenerTypes.ts"
import { givesWay, httpDefaults } from "./sections/http.ts"
import type { HttpListenerSettings, ListenerSettings, Settings } from "./Settings.ts"
import type { CrossError } from "./SettingsDeclaration.ts"
import { TopicTemplate } from "./TopicTemplate.ts"

export const isListenerName = (name: string): boolean => /^[a-z0-9][a-z0-9_-]{0,63}$/.test(name) && !name.includes("__")
export const listenerNameRule =
  "has 1 to 64 lower-case letters, digits, - or single _, and begins with a letter or digit"

/**
 * Adds a separator after each placeholder of a mount point that has none. Only "/" marks the end of a name, because
 * names cannot contain it. With "t/%u", the topics of "ann" would begin like those of "an".
 */
const separated = ({ parts }: TopicTemplate): string =>
  parts.map((part, index) => index % 2 === 1 || index === 0 || part.includes("/") ? part : `/${part}`).join("")

const errorsOfOne = (listener: ListenerSettings, settings: Settings): ReadonlyArray<CrossError> => {
  const found: Array<CrossError> = []
  const table = ["listeners", listener.name]
  const error = (key: string, message: string) => found.push({ paths: [[...table, key], table], message })
  if (listener.zone !== "" && !settings.zones.some(({ name }) => name === listener.zone)) {
    error("zone", `there is no table [zones.${listener.zone}]`)
  }
  const template = new TopicTemplate(listener.mountpoint, "anywhere")
  const [unknown, mountpoint] = [template.error(), separated(template)]
  if (unknown !== undefined) error("mountpoint", unknown)
  else if (mountpoint !== listener.mountpoint) {
    error(
      "mountpoint",
      `${JSON.stringify(listener.mountpoint)} lets the client "an" read the topics of "ann": write ${
        JSON.stringify(mountpoint)
      }`
    )
  }
  if (isTlsType(listener.type)) {
    const usesAcme = settings.acme.domains.length > 0 && listener.certificate === "" && listener.key === ""
    for (const key of usesAcme ? [] : ["certificate", "key"] as const) {
      const paths = [[...table, key], table, ["acme", "domains"]]
      if (listener[key] === "") found.push({ paths, message: `missing: a listener of type ${listener.type} needs one` })
    }
    if (listener.tlsVersions.length === 0) error("tls_versions", "expected at least one version")
    if (listener.clientCertificate !== "off" && listener.ca === "") {
      error(
        "ca",
        `missing: client_certificate = "${listener.clientCertificate}" needs the CAs that sign client certificates`
      )
    }
  }
  if (listener.certificateTenant !== "none" && listener.clientCertificate === "off") {
    error("certificate_tenant", `needs client_certificate = "optional" or "required"`)
  }
  if (listener.certificateAs !== "none" && listener.clientCertificate === "off") {
    error("certificate_as", `needs client_certificate = "optional" or "required"`)
  }
  return found
}

export const listenerErrors = (settings: Settings): ReadonlyArray<CrossError> => {
  const found: Array<CrossError> = []
  const taken = new Map<string, string>()
  for (const { name } of settings.zones) {
    if (!isListenerName(name)) found.push({ paths: [["zones", name]], message: `a zone's name ${listenerNameRule}` })
  }
  for (const listener of settings.listeners) {
    const { address, enabled, name, port } = listener
    if (!isListenerName(name)) {
      found.push({ paths: [["listeners", name]], message: `a listener's name ${listenerNameRule}` })
    }
    if (!enabled) continue
    found.push(...errorsOfOne(listener, settings))
    const isUnix = unixPath(address) !== undefined
    if (port === 0 && !isUnix) continue
    const binding = isUnix ? address : `${address}:${port}`
    const other = taken.get(binding)
    if (other === undefined) {
      taken.set(binding, name)
      continue
    }
    found.push({
      paths: [["listeners", name, "port"], ["listeners", name], ["listeners", other, "port"]],
      message:
        `${binding} is in use by listeners.${other}; give one of them another port, or set listeners.${other}.enabled = false`
    })
  }
  return found
}

interface Binding {
  /** Its table, such as ["http"] or ["listeners", "ws"]. */
  readonly table: ReadonlyArray<string>
  readonly address: string
  readonly port: number
}

const everyAddress: ReadonlySet<string> = new Set(["0.0.0.0", "::"])

const collides = (a: Binding, b: Binding): boolean => {
  if (unixPath(a.address) !== undefined || unixPath(b.address) !== undefined) return a.address === b.address
  return a.port !== 0 && a.port === b.port &&
    (a.address === b.address || everyAddress.has(a.address) || everyAddress.has(b.address))
}

const proxyLoginErrors = (table: ReadonlyArray<string>, listener: HttpListenerSettings): ReadonlyArray<CrossError> => {
  const { loginAdministrators, loginGroupsHeader, loginHeader, loginProxies, loginViewers } = listener
  const file = listener.loginAdministratorsFile
  const found: Array<CrossError> = []
  const error = (key: string, cause: string, message: string) =>
    found.push({ paths: [[...table, key], [...table, cause]], message })
  const people = { login_administrators: loginAdministrators, login_viewers: loginViewers }
  if (loginHeader === "") {
    const others = { login_administrators_file: file, login_groups_header: loginGroupsHeader }
    const given = Object.entries({ ...people, ...others, login_proxies: loginProxies })
      .find(([, value]) => value.length > 0)?.[0]
    if (given !== undefined) error("login_header", given, `missing: ${given} has no effect without it`)
    return found
  }
  if (loginProxies.length === 0) {
    error("login_proxies", "login_header", "missing: login_header counts only from the addresses of the proxy")
  }
  if (loginProxies.some((network) => /\/0+$/.test(network))) {
    error("login_proxies", "login_header", "this lets every client name any person. List only the proxy")
  }
  if (listener.proxyProtocol) {
    const message =
      "a PROXY header can claim any address, so login_header does not work with it. Use trust_forwarded_for"
    error("proxy_protocol", "login_header", message)
  }
  if (loginAdministrators.length + loginViewers.length === 0 && file === "") {
    error("login_administrators", "login_header", "missing: nobody gets a role without it or login_viewers")
  }
  const withGroup = Object.entries(people).find(([, list]) => list.some((one) => one.startsWith("group:")))?.[0]
  if (withGroup !== undefined && loginGroupsHeader === "") {
    error("login_groups_header", withGroup, `missing: ${withGroup} names a group`)
  }
  return found
}

export const httpErrors = (
  { acme, http, http_listeners: others, listeners, tenants }: Settings
): ReadonlyArray<CrossError> => {
  const found: Array<CrossError> = []
  const taken: Array<Binding> = listeners.filter(({ enabled }) => enabled)
    .map(({ address, name, port }) => ({ table: ["listeners", name], address, port }))
  const check = (table: ReadonlyArray<string>, listener: HttpListenerSettings) => {
    if (!listener.enabled) return
    found.push(...proxyLoginErrors(table, listener))
    for (const [given, missing] of [["certificate", "key"], ["key", "certificate"]] as const) {
      if (listener[given] === "" || listener[missing] !== "") continue
      found.push({ paths: [[...table, missing], [...table, given]], message: `missing: ${given} needs it` })
    }
    if (listener.acme && (acme.domains.length === 0 || listener.certificate !== "")) {
      const message = acme.domains.length === 0 ? "needs acme.domains" : "a listener has either acme or a certificate"
      found.push({ paths: [[...table, "acme"]], message })
    }
    if (usesHttps(listener) && listener.tlsVersions.length === 0) {
      found.push({ paths: [[...table, "tls_versions"]], message: "expected at least one version" })
    }
    const binding = { table, address: listener.address, port: listener.port }
    const other = taken.find((one) => collides(one, binding))
    if (other?.table[0] === "listeners" && listener === http && givesWay(http)) return
    taken.push(binding)
    if (other === undefined) return
    const where = unixPath(binding.address) === undefined ? `port ${binding.port}` : binding.address
    found.push({
      paths: [[...table, "port"], [...table, "address"], table, [...other.table, "port"]],
      message: `${where} is in use by ${other.table.join(".")}; give one of them another ${
        unixPath(binding.address) === undefined ? "port" : "path"
      }`
    })
  }
  // The default listener gives way to others, because the user did not ask for it.
  if (http !== httpDefaults) check(["http"], http)
  for (const { name, ...listener } of others) {
    const table = ["http_listeners", name]
    if (!isListenerName(name)) found.push({ paths: [table], message: `a listener's name ${listenerNameRule}` })
    check(table, listener)
  }
  if (http.usersOf !== "" && !listeners.some(({ name }) => name === http.usersOf)) {
    found.push({ paths: [["http", "users_of"]], message: `there is no table [listeners.${http.usersOf}]` })
  }
  for (const name of tenants.fromPlugins.filter((name) => !listeners.some((one) => one.name === name))) {
    found.push({ paths: [["tenants", "from_plugins"]], message: `there is no table [listeners.${name}]` })
  }
  return found
}

const maxDomains = 100

export const acmeErrors = ({ acme, listeners }: Settings): ReadonlyArray<CrossError> => {
  const found: Array<CrossError> = []
  const error = (key: string, message: string) => found.push({ paths: [["acme", key], ["acme", "domains"]], message })
  if (acme.domains.length === 0) return found
  if (acme.domains.length > maxDomains) error("domains", `a certificate has at most ${maxDomains} domains`)
  if (!acme.acceptTerms) error("accept_terms", "read the terms of service of the CA, then set this to true")
  const hasKey = Redacted.value(acme.eabKey) !== ""
  if (hasKey !== (acme.eabKeyId !== "")) {
    error(hasKey ? "eab_key_id" : "eab_key", "missing: external account binding needs eab_key_id and eab_key")
  }
  if (acme.challenge === "dns-01") {
    if (acme.dnsCommand.length === 0) {
      error("dns_command", `missing: challenge = "dns-01" needs it in the settings file`)
    }
    return found
  }
  if (acme.domains.some((domain) => domain.startsWith("*"))) error("challenge", `a wildcard domain needs "dns-01"`)
  const binding = { table: ["acme"], address: acme.httpAddress, port: acme.httpPort }
  const other = listeners.find((one) => one.enabled && collides({ ...one, table: [] }, binding))
  if (other !== undefined) error("http_port", `port ${binding.port} is in use by listeners.${other.name}`)
  return found
}
