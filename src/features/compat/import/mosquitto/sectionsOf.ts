// Sorts the lines of mosquitto.conf into the broker's options, listeners, bridges and plugins. Plain code without I/O.
// The order of lines matters: options after `listener` belong to that listener, options after `connection` to that
// bridge, and options after `plugin` to that plugin, each up to the end of its file.
import type { DynamicSecurity } from "../../../../access/dynamicSecurity/parseDynamicSecurity.ts"
import type { InputError } from "../../../../base/std/InputError.ts"
import type { Conversion } from "../Conversion.ts"
import { bridgeOptions, listenerOptions, masked, rowOf } from "./keys.ts"
import { type MosquittoLine, Options } from "./Options.ts"

export interface Plugin {
  readonly line: MosquittoLine
  readonly path: string
  /** The lines `plugin_opt_KEY`, by their keys in lower case. */
  readonly options: Map<string, MosquittoLine>
}

export interface Scope {
  readonly options: Options
  readonly plugins: Array<Plugin>
}

export interface Listener extends Scope {
  /** The line `listener`, `port` or `bind_address`. Undefined if the file has none of them. */
  readonly head: MosquittoLine | undefined
}

export interface Bridge {
  readonly head: MosquittoLine
  readonly options: Options
}

export interface Sections {
  readonly general: Scope
  readonly listeners: ReadonlyArray<Listener>
  readonly bridges: ReadonlyArray<Bridge>
  /** All that are loaded, also those that no listener uses. */
  readonly plugins: ReadonlyArray<Plugin>
}

/**
 * The meaning of mosquitto.conf depends on these properties too, besides its lines. readMosquitto.ts finds them out.
 */
export interface Machine {
  /** Mosquitto makes the client id of a bridge from it. */
  readonly hostName: string
  readonly hasIpv6: boolean
  /** The files that `plugin_opt_config_file` names, by their paths. */
  readonly dynamicSecurity: ReadonlyMap<string, DynamicSecurity | InputError>
}

/** These belong to a listener only with `per_listener_settings true`. */
const ofSecurity = new Set(["acl_file", "allow_anonymous", "password_file"])

export const pluginOptionOf = ({ option }: MosquittoLine): string | undefined =>
  /^(?:plugin|auth)_opt_(.*)$/.exec(option)?.[1]?.toLowerCase()

export const sectionsOf = (lines: ReadonlyArray<MosquittoLine>, to: Conversion): Sections => {
  const newScope = (): Scope => ({ options: new Options(to), plugins: [] })
  const [general, implied] = [newScope(), newScope()]
  general.options.lines.push(...lines.filter(({ option }) => option === "per_listener_settings"))
  const isPerListener = general.options.flag("per_listener_settings", true) === true
  const listeners: Array<Listener> = []
  const bridges: Array<Bridge> = []
  const plugins: Array<Plugin> = []
  const pluginsByName = new Map<string, Plugin>()
  let current: { readonly file: string; listener: Scope; bridge?: Bridge; plugin?: Plugin } | undefined

  for (const line of lines) {
    const { file, option, value } = line
    if (current?.file !== file) current = { file, listener: implied }
    const security = isPerListener ? current.listener : general
    const pluginOption = pluginOptionOf(line)
    if (option === "listener") {
      const listener = { ...newScope(), head: line }
      listeners.push(current.listener = listener)
    } else if (option === "connection") bridges.push(current.bridge = { head: line, options: new Options(to) })
    else if (/^(?:(?:auth_|global_)?plugin|plugin_load)$/.test(option)) {
      const [, name = "", path = value] = option === "plugin_load" ? /^(\S*)\s*(.*)$/.exec(value) ?? [] : []
      plugins.push(current.plugin = { line, path, options: new Map() })
      if (option === "plugin_load") pluginsByName.set(name, current.plugin)
      else (option === "global_plugin" ? general : security).plugins.push(current.plugin)
    } else if (option === "plugin_use") {
      const unknown = { line, path: "", options: new Map() }
      current.listener.plugins.push(pluginsByName.get(value) ?? unknown)
    } else if (pluginOption !== undefined) {
      if (current.plugin === undefined) to.note(masked(line), "there is no plugin before this line")
      current.plugin?.options.set(pluginOption, line)
    } else if (bridgeOptions.find(option) !== undefined || option.startsWith("bridge_")) {
      const shown = /password|psk/.test(option) ? masked(line) : line
      if (current.bridge === undefined) to.note(shown, "there is no connection before this line")
      current.bridge?.options.lines.push(line)
    } else if (option === "port" || option === "bind_address") implied.options.lines.push(line)
    else if (rowOf(option) === undefined) {
      to.close("listeners", masked(line), "Mosquitto 2 has no such option; correct it or remove it")
    } else {
      const scope = listenerOptions.find(option) ? current.listener : ofSecurity.has(option) ? security : general
      scope.options.lines.push(line)
    }
  }

  const head = implied.options.peek("port") ?? implied.options.peek("bind_address")
  if (head !== undefined || listeners.length === 0) listeners.unshift({ ...implied, head })
  else {
    for (const line of [...implied.options.lines, ...implied.plugins.map((plugin) => plugin.line)]) {
      to.note(
        line.option === "tls_engine_kpass_sha1" ? masked(line) : line,
        "no listener stands before it in its file. Mosquitto may open port 1883 for such lines; the import does not"
      )
    }
  }
  return { general, listeners, bridges, plugins }
}
