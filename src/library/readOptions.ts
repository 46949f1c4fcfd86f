// Reads the options of `createBroker`. The functions are checked here, and all other keys go through the decoder of the
// settings file, on top of the defaults of the library.
// Neither a settings file nor the environment has a say.
import { Result } from "effect"
import { randomUUID } from "node:crypto"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { catalog, decodeSettings } from "../app/settings/catalog.ts"
import { formatError, type SettingError } from "../config/decodeSettings.ts"
import { allSources, findMembership } from "../config/KeptMembership.ts"
import type { LoadedSettings } from "../config/loadSettings.ts"
import { hasToken } from "../config/nodeAddresses.ts"
import type { Settings } from "../config/Settings.ts"
import { fileSource, isTree, mergeTrees, originIn, type Tree, valueAt } from "../config/SettingsSource.ts"
import { settingsWarnings } from "../config/settingsWarnings.ts"
import { nearest } from "../config/suggest.ts"
import { brokerError } from "./Calls.ts"
import { handleListener } from "./HandedStreams.ts"
import type { BrokerFunctions, BrokerOptions } from "./LibraryApi.ts"

/** Errors name this where they would name a file and its line. */
const origin = "createBroker"

export interface ReadOptions {
  readonly loaded: LoadedSettings
  readonly functions: BrokerFunctions
  /** True if the host program wants no files. The data directory is then private and temporary. */
  readonly isTemporary: boolean
  /** True if the host program has written the table `log`. */
  readonly wantsLog: boolean
}

/** Throws a BrokerError with all errors. */
export const readOptions = (options: BrokerOptions): ReadOptions => {
  if (!isTree(options)) throw invalid([{ origin, path: "", message: "expected an object with settings" }])
  const { authenticate, authorize, onError, onLog, onMessage, ...tables }: BrokerOptions = options
  const functions = { authenticate, authorize, onError, onLog, onMessage }
  const given = withoutUndefined(tables)
  const isTemporary = !wantsFiles(given)
  const source = fileSource(origin, mergeTrees(defaultsFor(given, functions, isTemporary), given), new Map())
  const membership = Result.getOrThrowWith(
    findMembership(catalog, [source]),
    (line) => brokerError("settings_invalid", line)
  )
  const sources = allSources(membership)
  const decoded = decodeSettings(sources)
  const ofTables = Result.merge(Result.map(decoded, (settings) => unsupported(settings, isTemporary))).map((error) =>
    withFunctionName(error, given, functions)
  )
  const errors = [...functionErrors(functions), ...ofTables]
  if (Result.isFailure(decoded) || errors.length > 0) throw invalid(errors)
  const loaded = {
    settings: decoded.success,
    sources,
    membership,
    file: undefined,
    hasContent: true,
    originOf: originIn(sources),
    warnings: settingsWarnings(decoded.success)
  }
  return { loaded, functions, isTemporary, wantsLog: "log" in given }
}

const invalid = (errors: ReadonlyArray<SettingError>) =>
  brokerError("settings_invalid", errors.map(formatError).join("\n"))

/** A program writes undefined where a file leaves a key out. */
const withoutUndefined = (tree: object): Tree =>
  Object.fromEntries(
    Object.entries(tree).filter(([, value]) => value !== undefined).map(([key, value]) => [key, pruned(value)])
  )

const pruned = (value: unknown): unknown =>
  Array.isArray(value) ? value.map(pruned) : isTree(value) ? withoutUndefined(value) : value

const namesIn = (tables: unknown): ReadonlyArray<string> => isTree(tables) ? Object.keys(tables) : []

const wantsStore = (given: Tree): boolean =>
  ("store" in given || valueAt(given, ["node", "data_dir"]) !== undefined) &&
  !["engine", "durability"].some((key) => valueAt(given, ["store", key]) === "memory")

const wantsFiles = (given: Tree): boolean =>
  wantsStore(given) || Boolean(valueAt(given, ["node", "data_dir"])) || Boolean(valueAt(given, ["admin", "socket"])) ||
  namesOutputFile(given)

/** True if a named table, such as that of a sink, has the path of a file to write. */
const namesOutputFile = (given: Tree): boolean =>
  Object.entries(catalog.sections).some(([table, { fields }]) =>
    Object.values(fields).some(({ codec, key }) =>
      codec.use?.kind === "output" && namesIn(given[table]).some((name) => Boolean(valueAt(given, [table, name, key])))
    )
  )

const freeLocalPort = { address: "127.0.0.1", port: 0 }

const onFreeLocalPorts = (names: ReadonlyArray<string>): Tree =>
  Object.fromEntries(names.map((name) => [name, freeLocalPort]))

/** The defaults that differ from those of the file. docs/reference/library.md lists them. */
const defaultsFor = (given: Tree, { authenticate }: BrokerFunctions, isTemporary: boolean): Tree => ({
  node: { watchdog: "never", ...isTemporary ? { data_dir: join(tmpdir(), `emqttd-${randomUUID()}`) } : {} },
  admin: { socket: "" },
  store: wantsStore(given) ? {} : { engine: "memory" },
  listeners: onFreeLocalPorts(["tcp", ...namesIn(given["listeners"]), handleListener]),
  http: "http" in given ? freeLocalPort : { enabled: false },
  http_listeners: onFreeLocalPorts(namesIn(given["http_listeners"])),
  // A function that forgets to return a result must let nobody in.
  access: authenticate === undefined ? {} : { anonymous: "nowhere" }
})

const functionErrors = (functions: BrokerFunctions): ReadonlyArray<SettingError> =>
  Object.entries(functions)
    .filter(([, value]) => value !== undefined && typeof value !== "function")
    .map(([path]) => ({ origin, path, message: "expected a function" }))

/** The decoder knows only the names of tables, and would suggest `authorization` for `authorise`. */
const withFunctionName = (error: SettingError, given: Tree, functions: BrokerFunctions): SettingError => {
  const near = typeof given[error.path] === "function" && !catalog.has(error.path)
    ? nearest(error.path, Object.keys(functions))
    : undefined
  return near === undefined ? error : { ...error, message: `unknown key; did you mean ${near}?` }
}

/** Finds the settings that only the command `emqttd` can follow. */
const unsupported = (
  { acme, cluster, listeners, node }: Settings,
  isTemporary: boolean
): ReadonlyArray<SettingError> => {
  const errors: Array<SettingError> = []
  const error = (path: string, message: string) => errors.push({ origin, path, message })
  if (node.workers > 1 || node.worker > 0) error("node.workers", "expected 1: the library starts no processes")
  if (isTemporary && hasToken(cluster)) {
    error("node.data_dir", "missing: a token works once, so the node has to keep the secret")
  }
  if (isTemporary && acme.domains.length > 0) {
    error("node.data_dir", "missing: without it, each start would order a certificate by ACME")
  }
  if (node.watchdogMillis !== Infinity) error("node.watchdog", `expected "never": the library never ends the process`)
  if (listeners.some(({ name, type }) => name === handleListener && type !== "tcp")) {
    error(`listeners.${handleListener}.type`, `expected "tcp": your own server speaks TLS and WebSocket for it`)
  }
  return errors
}
