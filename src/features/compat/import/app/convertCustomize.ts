// Converts the folder `customize` of Mosquitto's app for Home Assistant. Its files add to the listeners and logins that
// our app sets itself, so the result has only the settings that a line asks for, and none of Mosquitto's defaults.
// Invariant: a line whose protection would be lost becomes a refusal. Any other line is converted, or named in a warning.
import { Effect, FileSystem, Result } from "effect"
import { join } from "node:path"
import { decodeLossily } from "../../../../base/platform/decodeText.ts"
import type { Catalog } from "../../../../config/Catalog.ts"
import { readTextFile, unreadableLine } from "../../../../config/readTextFile.ts"
import { isTree, type Tree } from "../../../../config/SettingsSource.ts"
import { nearest } from "../../../../config/suggest.ts"
import { Conversion, type ForeignLine } from "../Conversion.ts"
import { ensureStart } from "../ensureStart.ts"
import { harmlessGoAuthOptions } from "../mosquitto/convertGoAuth.ts"
import { isKept, listenerOptions, masked, rowOf } from "../mosquitto/keys.ts"
import { type MosquittoLine, mosquittoLines, wordOf, wordsOf } from "../mosquitto/Options.ts"
import { confFilesOf, readMosquitto } from "../mosquitto/readMosquitto.ts"
import { pluginOptionOf } from "../mosquitto/sectionsOf.ts"

interface Customization {
  /** Limits, bridges and further listeners. The app can run without them. */
  readonly optional: Tree
  /** Access rules, and the files of users. */
  readonly protecting: Tree
  /** The location of the line that names the access rules. */
  readonly rulesLine: string | undefined
  /** One line for each file or folder that cannot be read. */
  readonly unread: ReadonlyArray<string>
  readonly warnings: ReadonlyArray<string>
  readonly refusals: ReadonlyArray<string>
}

const title = "the app"

/** `ports` are those of the app, with its plain MQTT port first. */
export const convertCustomize = Effect.fnUntraced(
  function* (catalog: Catalog, folder: string, ports: ReadonlyArray<number>) {
    const { lines, unread } = yield* readFolder(folder)
    const to = new Conversion(catalog, title)
    // The listener `tcp` stands for all of the app's listeners. Without users, the import would close it.
    const frame = mosquittoLines(title, `listener ${ports[0]} 127.0.0.1\nallow_anonymous true`)
      .map((line) => ({ ...line, location: title }))
    for (const type of ["ws", "tls", "wss"]) to.listenerName(type)
    // A bridge keeps the client ID that it had in Mosquitto's app, and with it its remote session.
    yield* ensureStart(yield* readMosquitto([...frame, ...convertible(to, lines, ports)], to, "core-mosquitto"))
    const further = to.validSettings().listeners.filter(({ enabled, name }) => enabled && name !== "tcp")
    const isFatal = ({ gate }: { readonly gate: string }) => gate === "listeners.tcp" || !gate.startsWith("listeners.")
    const hasRules = String(to.get("authorization.sources") ?? "") !== ""
    return {
      optional: {
        ...limitsOf(to),
        ...tablesOf(to, "bridges", "zones", "auth_certificate"),
        listeners: Object.fromEntries(further.map(({ name }) => [name, listenerOf(to, name)]))
      },
      protecting: {
        ...tablesOf(to, "auth_password_file", "auth_dynamic_security"),
        ...hasRules && { authorization: { sources: to.get("authorization.sources"), no_match: "deny" } }
      },
      rulesLine: hasRules ? to.lineOf("authorization.sources").location : undefined,
      unread,
      warnings: [
        ...to.notes.filter(({ location }) => location !== title).map(({ text }) => text),
        ...to.closures.filter((one) => !isFatal(one)).map(({ line, why }) => shown(line, `it stays closed: ${why}`))
      ],
      refusals: to.closures.filter(isFatal).map(({ line, why }) => shown(line, why))
    } satisfies Customization
  }
)

const shown = ({ location, text }: ForeignLine, why: string): string =>
  location === title ? why : `${location}: ${text}  (${why})`

/** Mosquitto reads bytes, so a comment may have any encoding. Without its NULs, unmarked UTF-16 shows its options. */
const decodeAny = (bytes: Uint8Array) => Result.succeed(decodeLossily(bytes, ""))

const readFolder = Effect.fnUntraced(function* (folder: string) {
  const names = yield* Effect.result((yield* FileSystem.FileSystem).readDirectory(folder))
  if (Result.isFailure(names)) return { lines: [], unread: [unreadableLine(folder, names.failure)] }
  const [lines, unread]: [Array<MosquittoLine>, Array<string>] = [[], []]
  // macOS keeps the attributes of a file on a share under such a name.
  for (const name of confFilesOf(names.success).filter((one) => !one.startsWith("._"))) {
    const file = join(folder, name)
    const text = yield* Effect.result(readTextFile(file, decodeAny))
    if (Result.isFailure(text)) unread.push(text.failure.message)
    else for (const line of mosquittoLines(file, text.success)) lines.push(line)
  }
  return { lines, unread }
})

const ofApp: ReadonlyArray<readonly [options: RegExp, why: string]> = [
  [/^(?:listener_)?allow_anonymous$/, "anonymous clients are refused, as in Mosquitto's app"],
  [/^per_listener_settings$/, "all listeners have the same users and access rules"],
  [/^(?:retained_)?persistence$/, "the app always keeps its state on disk"]
]

/** These options of a listener keep clients out, or decide what they may reach. */
const guards = [
  "bind_address",
  "bind_interface",
  "crlfile",
  "mount_point",
  "proxy_protocol_v2_require_tls",
  "psk_hint",
  "require_certificate",
  "use_identity_as_username",
  "use_subject_as_username",
  "use_username_as_clientid",
  "websockets_origin"
]

const isGuard = (line: MosquittoLine): boolean =>
  line.option === "listener"
    ? !/^(?:0\.0\.0\.0|::|)$/.test(wordsOf(line.value)[1] ?? "")
    : guards.includes(line.option) && !/^(?:false|0|0\.0\.0\.0|::)$/.test(wordOf(line) ?? "")

/** An unknown option may be a misspelt one, or one of a later Mosquitto. */
const mayProtect = (option: string): boolean =>
  /acl|auth|passw|plugin|cert|crl|psk|secur|deny/i.test(option) ||
  nearest(option, [...guards, "acl_file", "password_file", "plugin", "clientid_prefixes"]) !== undefined

/** Takes out the lines that the import must not see, and names or refuses each of them. */
const convertible = (to: Conversion, lines: ReadonlyArray<MosquittoLine>, ports: ReadonlyArray<number>) => {
  const skip = (line: ForeignLine, protects: boolean, why: string): false => {
    if (protects) to.close("listeners", line, `${why}. Correct the line or remove it`)
    else to.note(line, `${why}, so the line is skipped`)
    return false
  }
  const seen = new Set<string>()
  let section = { file: "", hasListener: false, hasPlugin: false }
  return lines.filter((line) => {
    const { file, option } = line
    if (section.file !== file) section = { file, hasListener: false, hasPlugin: false }
    if (option === "listener") section.hasListener = !ports.includes(Number(wordOf(line)))
    if (/^(?:(?:auth_|global_)?plugin|plugin_load)$/.test(option)) section.hasPlugin = true
    const fixed = ofApp.find(([options]) => options.test(option))
    if (fixed !== undefined) return skip(line, false, fixed[1])
    if (option === "include_dir") return skip(line, false, "Mosquitto ignores it in this folder too")
    if (rowOf(option) === undefined && !option.startsWith("bridge_")) {
      return skip(masked(line), mayProtect(option), "Mosquitto 2 has no such option")
    }
    const pluginOption = pluginOptionOf(line)
    if (pluginOption !== undefined && !section.hasPlugin) {
      return skip(masked(line), !harmlessGoAuthOptions.test(pluginOption), "the app checks logins without a plugin")
    }
    const isOfListener = /^(?:listener|port|bind_address)$/.test(option) || listenerOptions.find(option) !== undefined
    if (isOfListener && (!section.hasListener || option === "port" || option === "bind_address")) {
      return !isKept(option, wordOf(line) ?? "") &&
        skip(line, isGuard(line), "only the app's options set its listeners")
    }
    if (option === "plugin_use" && !section.hasListener) return skip(line, true, "the app's listeners use no plugin")
    if (option !== "acl_file" && option !== "password_file") return true
    if (seen.has(option)) return skip(line, true, `${option} occurs twice, and only one file can count`)
    seen.add(option)
    return true
  })
}

const tableOf = (to: Conversion, path: string): Tree => {
  const table = to.get(path)
  return isTree(table) ? table : {}
}

const tablesOf = (to: Conversion, ...names: ReadonlyArray<string>): Tree =>
  Object.fromEntries(names.filter((name) => to.get(name) !== undefined).map((name) => [name, to.get(name)]))

const limitsOf = (to: Conversion): Tree => {
  // Mosquitto's statistics also have the state of each bridge.
  const needsStatistics = to.get("bridges") !== undefined || to.lineOf("sys.interval").location !== title
  const isAskedFor = (path: string) => path === "sys.mosquitto" ? needsStatistics : to.lineOf(path).location !== title
  return Object.fromEntries(["connection", "log", "overload", "queue", "session", "sys"].flatMap((name) => {
    const entries = Object.entries(tableOf(to, name)).filter(([key]) => isAskedFor(`${name}.${key}`))
    return entries.length === 0 ? [] : [[name, Object.fromEntries(entries)]]
  }))
}

/** A further listener has the app's logins, unless the certificate of a client gives its name. */
const listenerOf = (to: Conversion, name: string): Tree => {
  const { authentication, ...rest } = tableOf(to, `listeners.${name}`)
  return String(authentication) === "certificate" ? { ...rest, authentication } : rest
}
