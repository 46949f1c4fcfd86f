// Decodes the sources into `Settings`, or into a list of all errors with their locations. Pure.
// No error hides another. Invalid values are removed and the rest is decoded again, including the checks across tables.
import { Record, Result, Schema, SchemaIssue } from "effect"
import { ascending } from "../base/std/collections.ts"
import { withDefaultAnonymous } from "./anonymousAccess.ts"
import { type Catalog, catalogOf, settingsBy } from "./Catalog.ts"
import { clusterErrors, fitPacketSize } from "./clusterErrors.ts"
import { databaseErrors } from "./database/databasesIn.ts"
import { ignoredErrors } from "./ignoredSettings.ts"
import { acmeErrors, httpErrors, listenerErrors } from "./listenerErrors.ts"
import { type ListenerType, listenerTypes, usualPorts } from "./listenerTypes.ts"
import { jwtErrors } from "./sections/authenticators/jwt.ts"
import { announcedReceiveMaximum } from "./sections/connection.ts"
import { describeValue } from "./settingCodecs.ts"
import { defaultListener, type Settings } from "./Settings.ts"
import type { CrossError } from "./SettingsDeclaration.ts"
import { settingsSchema } from "./settingsSchema.ts"
import {
  isTree,
  mergeTrees,
  originIn,
  type Path,
  type SettingsSource,
  type Tree,
  valueAt,
  withoutPaths
} from "./SettingsSource.ts"
import { nearest } from "./suggest.ts"
import { topicErrors } from "./topicErrors.ts"
import { zonedSettings } from "./zonedSettings.ts"

export interface SettingError {
  /** Where the value is set: "emqttd.toml:12", "EMQTTD_NODE__NAME" or "--port". Undefined if no source sets it. */
  readonly origin: string | undefined
  readonly path: string
  readonly message: string
}

/** One line, such as `emqttd.toml:12: listeners.tcp.port: expected …`. */
export const formatError = ({ message, origin, path }: SettingError): string =>
  [origin, path, message].filter((part) => part !== undefined && part !== "").join(": ")

/** Builds a schema only for the tables that cannot be read without one, such as those with an error. */
const decode = (catalog: Catalog, tree: Tree): Result.Result<Settings, Schema.SchemaError> => {
  const read = Record.map(tree, (table, name) => catalog.has(name) ? catalog.sections[name].read?.(table) : undefined)
  const rest = Object.fromEntries(
    Object.entries(tree).filter(([name]) => !catalog.has(name) || read[name] === undefined)
  )
  const settings = settingsBy(catalog.defaults, ({ defaults }, name) => read[name] ?? defaults)
  if (Object.keys(rest).length === 0) return Result.succeed(settings)
  // A struct without fields would accept unknown tables.
  const schema = settingsSchema(catalog, { node: {}, ...rest })
  const decoded = Schema.decodeUnknownResult(schema, { errors: "all", onExcessProperty: "error" })(rest)
  return Result.map(decoded, (tables) => settingsBy(settings, (_, name) => (name in rest ? tables : settings)[name]))
}

const UNKNOWN = "unknown key"
const NO_TABLE = "no table"

const issuesOf = SchemaIssue.makeFormatterStandardSchemaV1({
  leafHook: (issue) =>
    issue._tag === "UnexpectedKey" ? UNKNOWN : issue._tag === "InvalidValue"
      ? SchemaIssue.defaultLeafHook(issue) // the message of the codec
      : NO_TABLE
})

const keyText = (key: unknown): string =>
  typeof key === "object" && key !== null && "key" in key ? String(key.key) : String(key)

/** The location where an unknown key probably belongs. */
export const suggestionFor = ({ knownKeys }: Catalog, path: Path): string | undefined => {
  const key = path.at(-1) ?? ""
  const [first = "", name] = path
  const isNamed = path.length > 1 && knownKeys.has(`${first}.*`)
  // The number in a list of tables is not a part of the name.
  const table = isNamed
    ? [first, "*", ...path.slice(2, -1).filter((level) => !/^\d+$/.test(level))].join(".")
    : path.slice(first === "zones" ? 2 : 0, -1).join(".")
  const here = table === "" ? [...knownKeys.keys()].map((one) => one.replace(/\..*/, "")) : knownKeys.get(table) ?? []
  const prefix = path.slice(0, -1).map((level) => `${level}.`).join("")
  const near = nearest(key, here)
  if (near !== undefined) return `${prefix}${near}`
  const others = [...knownKeys].filter(([, keys]) => keys.includes(key)).map(([other]) => other)
  const relative = isNamed ? others.find((other) => other.startsWith(`${first}.`)) : undefined
  if (relative !== undefined) return `${relative.replace("*", name ?? "")}.${key}`
  const other = others[0]?.replace("*", others[0].startsWith("listeners.") ? defaultListener.name : "NAME")
  return other === undefined ? undefined : `${other}.${key}`
}

/**
 * Limit of suggestions, because each one compares the key with all known ones. A text with more errors is not a
 * settings file.
 */
const maxSuggestions = 100

const errorsOf = (catalog: Catalog, error: Schema.SchemaError, tree: Tree) =>
  issuesOf(error.issue).issues.map((issue, index) => {
    const path = (issue.path ?? []).map(keyText)
    // Any other issue means that there is a value where the schema expects a table.
    if (!/^(?:expected|unknown)/.test(issue.message)) {
      return { path, message: `expected a table, got ${describeValue(valueAt(tree, path))}` }
    }
    if (issue.message !== UNKNOWN) return { path, message: issue.message }
    const suggestion = index < maxSuggestions ? suggestionFor(catalog, path) : undefined
    return { path, message: suggestion === undefined ? UNKNOWN : `${UNKNOWN}; did you mean ${suggestion}?` }
  })

/** Finds the required settings that a named table lacks. */
const missingKeys = ({ sections }: Catalog, tree: Tree): ReadonlyArray<CrossError> =>
  Record.toEntries(sections).flatMap(([table, { fields }]) =>
    Object.values(fields).filter(({ marks }) => marks.includes("required")).flatMap(({ key }) =>
      Object.keys(tree[table] ?? {})
        .filter((name) => valueAt(tree, [table, name, key]) === undefined)
        .map((name) => ({ paths: [[table, name, key], [table, name]], message: "missing: this setting is required" }))
    )
  )

/** Leaves out stored URLs (databasesIn.ts), and tables that lack a required setting, such as their type. */
const urlErrors = (settings: Settings, tree: Tree, storedKeys: ReadonlyArray<string>): ReadonlyArray<CrossError> =>
  databaseErrors(settings).flatMap(({ key, message }) => {
    // The name of a table may contain dots.
    const path = /^([^.]+)\.(.+)\.(url)$/.exec(key)?.slice(1) ?? key.split(".")
    const isIncomplete = missingKeys(catalogOf(settings), tree)
      .some(({ paths: [, table] }) => key === `${table?.join(".")}.url`)
    return isIncomplete || storedKeys.includes(key) ? [] : [{ paths: [path], message }]
  })

const quotaErrors = ({ quotas: { users } }: Settings): ReadonlyArray<CrossError> => {
  const lastIndex = new Map(users.map(({ name }, index) => [name, index]))
  return users.flatMap(({ name }, index) => {
    if (name !== "" && lastIndex.get(name) === index) return []
    const table = ["quotas", "users", String(index)]
    const message = name === "" ? "missing: this setting is required" : `${JSON.stringify(name)} has two tables`
    return [{ paths: [[...table, "name"], table, ["quotas", "users"]], message }]
  })
}

const exemptionErrors = ({ listeners, quotas }: Settings): ReadonlyArray<CrossError> =>
  quotas.exemptListeners.filter((name) => !listeners.some((one) => one.name === name)).map((name) => ({
    paths: [["quotas", "exempt_listeners"]],
    message: `there is no listener ${JSON.stringify(name)}`
  }))

const streamErrors = ({ streams }: Settings): ReadonlyArray<CrossError> =>
  streams.flatMap(({ filters, name }) =>
    !/^[\w-]{1,64}$/.test(name)
      ? { paths: [["streams", name]], message: "a stream's name has 1 to 64 letters a-z, digits, - and _" }
      : filters.length === 0
      ? { paths: [["streams", name, "filters"]], message: "a stream needs at least one topic filter" }
      : []
  )

const crossKeyErrors = (settings: Settings): ReadonlyArray<CrossError> => {
  const found = [
    ...listenerErrors(settings),
    ...ignoredErrors(settings),
    ...httpErrors(settings),
    ...acmeErrors(settings),
    ...clusterErrors(settings),
    ...streamErrors(settings),
    ...topicErrors(settings),
    ...quotaErrors(settings),
    ...jwtErrors(settings),
    ...exemptionErrors(settings)
  ]
  for (const zone of ["", ...settings.zones.map(({ name }) => name)]) {
    const receiveMaximum = announcedReceiveMaximum(zonedSettings(settings, zone).connection)
    const { maxAwaitingPubrel } = zonedSettings(settings, zone).session
    if (receiveMaximum <= maxAwaitingPubrel) continue
    const table = zone === "" ? [] : ["zones", zone]
    const own = [[...table, "connection", "receive_maximum"], [...table, "session", "max_awaiting_pubrel"]]
    found.push({
      paths: zone === "" ? own : [...own, table],
      message:
        `${receiveMaximum} is more than session.max_awaiting_pubrel (${maxAwaitingPubrel}): a client could respect the first limit and exceed the second`
    })
  }
  return found
}

/**
 * Values of later sources take precedence. Fails with all errors, first those of the file in the order of their lines.
 * If the sources are only a part of the settings, it checks each value by itself.
 */
export const decodeSettings = (
  catalog: Catalog,
  sources: ReadonlyArray<SettingsSource>,
  { isPart = false, storedKeys = [] }: { readonly isPart?: boolean; readonly storedKeys?: ReadonlyArray<string> } = {}
): Result.Result<Settings, ReadonlyArray<SettingError>> => {
  const originOf = originIn(sources)
  const nearestOrigin = (path: Path): string | undefined => {
    for (let length = path.length; length > 0; length--) {
      const origin = originOf(path.slice(0, length))
      if (origin !== undefined) return origin
    }
    return undefined
  }

  const given = sources.reduce((under, { tree }) => mergeTrees(under, tree), {} as Tree)
  const completed = (incomplete: Tree): Tree => withListenerDefaults(catalog.withPresets(incomplete))
  let tree = completed(given)
  const errors: Array<SettingError> = []
  const invalid = new Set<string>()
  for (;;) {
    const hasPacketSize = valueAt(given, ["connection", "max_packet_size"]) !== undefined
    const fitted = hasPacketSize ? decode(catalog, tree) : Result.map(decode(catalog, tree), fitPacketSize)
    const hasAnonymous = valueAt(given, ["access", "anonymous"]) !== undefined
    const decoded = hasAnonymous ? fitted : Result.map(fitted, withDefaultAnonymous)
    if (Result.isFailure(decoded)) {
      const found = errorsOf(catalog, decoded.failure, tree).filter(({ path }) => path.length > 0)
      if (found.length === 0) return Result.fail([{ origin: undefined, path: "", message: decoded.failure.message }])
      for (const { message, path } of found) {
        errors.push({ origin: nearestOrigin(path), path: path.join("."), message })
        invalid.add(path.join("."))
      }
      // Removing invalid values may leave a listener without type or port. The defaults are added again, so that this
      // is not reported as a further error.
      tree = completed(withoutPaths(tree, found.map(({ path }) => path)))
      continue
    }
    const across = isPart ? [] : [
      ...missingKeys(catalog, tree),
      ...crossKeyErrors(decoded.success),
      ...urlErrors(decoded.success, tree, storedKeys),
      ...catalog.declarations.flatMap((one) => one.errors?.(decoded.success, tree) ?? [])
    ]
    for (const { message, paths } of across) {
      if (paths.some((path) => invalid.has(path.join("."))) || isMisspelt(paths[0] ?? [], invalid)) continue
      const blamed = paths.find((path) => originOf(path) !== undefined) ?? paths[0] ?? []
      errors.push({ origin: originOf(blamed), path: (paths[0] ?? []).join("."), message })
    }
    if (errors.length === 0) {
      // Returns the same objects as the defaults. Listeners.ts then knows that the user did not configure these
      // listeners.
      return Result.succeed(
        namesListeners(given) ? decoded.success : { ...decoded.success, listeners: catalog.defaults.listeners }
      )
    }
    return Result.fail(errors.toSorted(byOrigin))
  }
}

/** Says whether the key is missing only because the user has misspelt it. */
const isMisspelt = (path: Path, invalid: ReadonlySet<string>): boolean => {
  const table = path.slice(0, -1).map((level) => `${level}.`).join("")
  const wanted = path.at(-1) ?? ""
  const keys = [...invalid].filter((other) => other.startsWith(table)).map((other) => other.slice(table.length))
  return keys.some((key) => !key.includes(".") && nearest(key, [wanted]) !== undefined)
}

/** Sorts errors of files by file and line. The others follow in the order in which they were found. */
const byOrigin = (a: SettingError, b: SettingError): number =>
  ascending(fileOf(a), fileOf(b)) || ascending(lineOf(a), lineOf(b))
const fileOf = ({ origin }: SettingError): string => /^(.*):\d+$/.exec(origin ?? "")?.[1] ?? "\uffff"
const lineOf = ({ origin }: SettingError): number => Number(/:(\d+)$/.exec(origin ?? "")?.[1] ?? Infinity)

const listenerTypeOf = (text: unknown): ListenerType | undefined => listenerTypes.find((type) => type === text)

/** These defaults depend on the name: `[listeners.tls]` uses TLS on port 8883. So they are added before decoding. */
const withTypeAndPort = (name: string, listener: Tree): Tree => {
  const type = listener["type"] ?? listenerTypeOf(name) ?? "tcp"
  return mergeTrees({ type, port: usualPorts[listenerTypeOf(type) ?? "tcp"] }, listener)
}

/** True if the settings have a key of any listener. An empty table does not count. */
export const namesListeners = (tree: Tree): boolean => {
  const listeners = tree["listeners"] ?? {}
  return !isTree(listeners) || Object.values(listeners).some((one) => !isTree(one) || Object.keys(one).length > 0)
}

/**
 * Adds the missing type and port of each listener. The listener `tcp` exists even if the settings do not mention it.
 */
const withListenerDefaults = (tree: Tree): Tree => {
  const listeners = tree["listeners"] ?? {}
  if (!isTree(listeners)) return tree
  const all: Tree = mergeTrees({ tcp: {} }, listeners)
  const complete = Object.entries(all).map(([name, one]) => [name, isTree(one) ? withTypeAndPort(name, one) : one])
  const { listeners: _, ...rest } = tree
  return mergeTrees(rest, { listeners: Object.fromEntries(complete) })
}
