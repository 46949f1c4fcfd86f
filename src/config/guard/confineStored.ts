// Keeps stored settings from making the broker run, read or dial what they like. Each node calls it whenever it decodes
// settings that have stored keys, so it does not have to trust the node that took the change.
// Invariants: a stored key names no program and no file with a secret. Its paths stay in the folder `files`. A table
// with a stored address has `dialLimits`, and no secret of the file.
import { Result } from "effect"
import * as path from "node:path"
import { unixPath } from "../../base/platform/hostPort.ts"
import { type Catalog, catalogOf, settingsBy } from "../Catalog.ts"
import { namesFile } from "../Secret.ts"
import type { Settings } from "../Settings.ts"
import { hidden } from "../shownAddress.ts"
import { sectionOf } from "../stored/keys.ts"
import { isFileOnly, type Section } from "../table.ts"
import { workerSettings } from "../workerSettings.ts"
import { dialLimitsOf } from "./dialLimitsOf.ts"
import { filesFolder, filesFolderName, pathError } from "./filesFolder.ts"
import {
  decidesTrust,
  entriesOf,
  isAddress,
  type KeyError,
  pathsOf,
  revealed,
  secretsBehind,
  type TableEntry,
  tablesOf,
  textsOf
} from "./tablesOf.ts"

const fileOnly = "only the settings file, the environment or a flag can set this"

const isFileOnlyKey = (catalog: Catalog, key: string): boolean => {
  const [, ...below] = key.split(".")
  const section = sectionOf(catalog, key)
  if (section === undefined) return false
  const last = below[section.example === undefined ? 0 : 1]
  return section.isFileOnly ?? Object.values(section.fields).some((one) => one.key === last && isFileOnly(section, one))
}

const valueError = (entry: TableEntry, folder: string): string | undefined => {
  const { isSecret, use } = entry.setting.codec
  const texts = textsOf([entry.value].flat().map(revealed))
  if (isSecret && texts.some(namesFile)) return `file://: ${fileOnly}`
  if (isSecret && texts.some((text) => text.includes(hidden))) return `${hidden} hides a secret. Write the whole value`
  // A server for many sites would pass the other secrets of the table on to this one.
  if (entry.setting.key === "headers" && texts.some((text) => /^\s*host\s*:/i.test(text))) return `Host: ${fileOnly}`
  if (use?.kind === "listen" && texts.some((text) => unixPath(text) !== undefined)) return `unix: ${fileOnly}`
  if (use === undefined || !("mapPaths" in use)) return undefined
  return pathsOf(entry).map((given) => pathError(folder, given, use.kind)).find((error) => error !== undefined)
}

/** The file of this node may have a secret that the node which took the change has not seen. */
const foreignSecrets = (table: ReadonlyArray<TableEntry>, stored: ReadonlySet<string>): ReadonlyArray<KeyError> =>
  table.filter((entry) => stored.has(entry.key) && choosesServer(entry, table)).flatMap((cause) =>
    secretsBehind(cause, table).filter(({ key }) => !stored.has(key)).map(({ key }) => ({
      key: cause.key,
      message:
        `a stored value cannot say where ${key} of the settings file goes. Store both, or write both into the file`
    }))
  )

const choosesServer = (entry: TableEntry, table: ReadonlyArray<TableEntry>): boolean =>
  isAddress(entry)
    ? textsOf(entry.value).length > 0
    : decidesTrust(entry, table) && entry.value !== entry.setting.default

/** A sink's path begins in the data directory of its worker. All workers read the same files. */
const resolved = ({ setting: { codec: { use } }, value }: TableEntry, folder: string): unknown =>
  use === undefined || !("mapPaths" in use)
    ? value
    : use.mapPaths(value, (given) => path.join(use.kind === "output" ? filesFolderName : folder, given))

/**
 * Returns the settings that the broker may use, or all errors. `storedKeys` are the keys whose stored value is in
 * force, such as "sinks.history.url". `decoded` are the settings of the node, before `workerSettings`.
 */
export const confineStored = (
  decoded: Settings,
  storedKeys: Iterable<string>
): Result.Result<Settings, ReadonlyArray<KeyError>> => {
  const stored = new Set(storedKeys)
  if (stored.size === 0) return Result.succeed(decoded)
  const folder = filesFolder(decoded.node.dataDir)
  const catalog = catalogOf(decoded)
  const tables = tablesOf(decoded)
  const errors = [
    ...[...stored].filter((key) => isFileOnlyKey(catalog, key)).map((key) => ({ key, message: fileOnly })),
    ...tables.flat().flatMap((entry) => {
      const message = stored.has(entry.key) && !isFileOnlyKey(catalog, entry.key)
        ? valueError(entry, folder)
        : undefined
      return message === undefined ? [] : [{ key: entry.key, message }]
    }),
    ...tables.flatMap((table) => foreignSecrets(table, stored))
  ]
  if (errors.length > 0) return Result.fail(errors)
  const dialLimits = { ...dialLimitsOf(workerSettings(decoded)), folder }
  const confined = (name: string, section: Section, table: object): object => {
    const entries = entriesOf(name, section, table).filter(({ key }) => stored.has(key))
    if (entries.length === 0) return table
    return {
      ...table,
      ...Object.fromEntries(entries.map((entry) => [entry.property, resolved(entry, folder)])),
      ...(entries.some((entry) => isAddress(entry) || entry.setting.marks.includes("dials")) ? { dialLimits } : {})
    }
  }
  return Result.succeed(settingsBy(decoded, (section, name) => {
    const part = decoded[name]
    if (!Array.isArray(part)) return confined(name, section, part)
    // Listeners.ts knows the default listeners by their identity.
    const named = part.map((table) => confined(name, section, table))
    return named.every((table, index) => table === part[index]) ? part : named
  }))
}
