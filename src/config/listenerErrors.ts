// Checks of listeners that need several settings, such as two listeners on one address, an unknown zone, or TLS without
// a certificate. Pure; used only by decodeSettings.
import { unixPathOf } from "./sections/listener.ts"
import type { ListenerSettings, Settings } from "./Settings.ts"
import type { Path } from "./SettingsSource.ts"

/** The first path is reported. The others also contribute to the error. */
export interface CrossError {
  readonly paths: ReadonlyArray<Path>
  readonly message: string
}

export const isListenerName = (name: string): boolean => /^[a-z0-9][a-z0-9_-]{0,63}$/.test(name) && !name.includes("__")
export const listenerNameRule =
  "has 1 to 64 lower-case letters, digits, - or single _, and begins with a letter or digit"

/**
 * Adds a separator after each placeholder of a mount point that has none. Only "/" marks the end of a name, because
 * names cannot contain it. With "t/%u", the topics of "ann" would begin like those of "an".
 */
const separated = (mountpoint: string): string => {
  const [before = "", ...behind] = mountpoint.split(/%[cu]/)
  const placeholders = mountpoint.match(/%[cu]/g) ?? []
  return before + placeholders.map((placeholder, index) => {
    const text = behind[index] ?? ""
    return `${placeholder}${text.includes("/") ? "" : "/"}${text}`
  }).join("")
}

const errorsOfOne = (listener: ListenerSettings, settings: Settings): ReadonlyArray<CrossError> => {
  const found: Array<CrossError> = []
  const table = ["listeners", listener.name]
  const error = (key: string, message: string) => found.push({ paths: [[...table, key], table], message })
  if (listener.zone !== "" && !settings.zones.some(({ name }) => name === listener.zone)) {
    error("zone", `there is no table [zones.${listener.zone}]`)
  }
  const mountpoint = separated(listener.mountpoint)
  if (mountpoint !== listener.mountpoint) {
    error(
      "mountpoint",
      `${JSON.stringify(listener.mountpoint)} lets the client "an" read the topics of "ann": write ${
        JSON.stringify(mountpoint)
      }`
    )
  }
  if (listener.type === "tls" || listener.type === "wss") {
    if (listener.certificate === "") error("certificate", `missing: a listener of type ${listener.type} needs one`)
    if (listener.key === "") error("key", `missing: a listener of type ${listener.type} needs one`)
    if (listener.tlsVersions.length === 0) error("tls_versions", "expected at least one version")
    if (listener.clientCertificate !== "off" && listener.ca === "") {
      error(
        "ca",
        `missing: client_certificate = "${listener.clientCertificate}" needs the CAs that sign client certificates`
      )
    }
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
    const isUnix = unixPathOf(address) !== undefined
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
