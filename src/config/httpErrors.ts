// Checks of the HTTP listeners that need several settings, such as a certificate without its key, or two listeners on
// one address. Pure; used only by decodeSettings.
import { type CrossError, isListenerName, listenerNameRule } from "./listenerErrors.ts"
import { givesWay, httpDefaults } from "./sections/http.ts"
import { unixPathOf } from "./sections/listener.ts"
import type { HttpListenerSettings, Settings } from "./Settings.ts"

interface Binding {
  /** Its table, such as ["http"] or ["listeners", "ws"]. */
  readonly table: ReadonlyArray<string>
  readonly address: string
  readonly port: number
}

const everyAddress: ReadonlySet<string> = new Set(["0.0.0.0", "::"])

const collides = (a: Binding, b: Binding): boolean => {
  if (unixPathOf(a.address) !== undefined || unixPathOf(b.address) !== undefined) return a.address === b.address
  return a.port !== 0 && a.port === b.port &&
    (a.address === b.address || everyAddress.has(a.address) || everyAddress.has(b.address))
}

export const httpErrors = ({ http, http_listeners: others, listeners }: Settings): ReadonlyArray<CrossError> => {
  const found: Array<CrossError> = []
  const taken: Array<Binding> = listeners.filter(({ enabled }) => enabled)
    .map(({ address, name, port }) => ({ table: ["listeners", name], address, port }))
  const check = (table: ReadonlyArray<string>, listener: HttpListenerSettings) => {
    if (!listener.enabled) return
    for (const [given, missing] of [["certificate", "key"], ["key", "certificate"]] as const) {
      if (listener[given] === "" || listener[missing] !== "") continue
      found.push({ paths: [[...table, missing], [...table, given]], message: `missing: ${given} needs it` })
    }
    if (listener.certificate !== "" && listener.tlsVersions.length === 0) {
      found.push({ paths: [[...table, "tls_versions"]], message: "expected at least one version" })
    }
    const binding = { table, address: listener.address, port: listener.port }
    const other = taken.find((one) => collides(one, binding))
    if (other?.table[0] === "listeners" && listener === http && givesWay(http)) return
    taken.push(binding)
    if (other === undefined) return
    const where = unixPathOf(binding.address) === undefined ? `port ${binding.port}` : binding.address
    found.push({
      paths: [[...table, "port"], [...table, "address"], table, [...other.table, "port"]],
      message: `${where} is in use by ${other.table.join(".")}; give one of them another ${
        unixPathOf(binding.address) === undefined ? "port" : "path"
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
  return found
}
