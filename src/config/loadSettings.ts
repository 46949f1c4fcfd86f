// Parses the config files, applies environment and flags, and returns the settings or all errors. Used by cli/.
// Flags take precedence over the environment, the environment over the file, and the file over the defaults, for each
// key separately.
import { Data, Effect, Result } from "effect"
import { type Catalog, catalogOf } from "./Catalog.ts"
import { decodeSettings, formatError } from "./decodeSettings.ts"
import { type Environment, environmentFile, environmentSource, processEnvironment } from "./environment.ts"
import { allSources, findMembership, type KeptMembership, type MembershipSources } from "./KeptMembership.ts"
import { hasToken } from "./nodeAddresses.ts"
import { otherBroker, otherBrokerNames } from "./otherBrokers.ts"
import { parseSettings } from "./parseSettings.ts"
import type { Settings } from "./Settings.ts"
import { type SettingsFiles, settingsFiles, usualFiles } from "./settingsFiles.ts"
import {
  type Assignment,
  assignmentSource,
  isTree,
  mergedSource,
  originIn,
  type Path,
  type SettingsSource,
  valueAt
} from "./SettingsSource.ts"
import { settingsWarnings } from "./settingsWarnings.ts"
import { moveWarnings } from "./storeEngine.ts"
import { leftoverIn, leftoversOf, secretWarnings } from "./valueWarnings.ts"

export interface LoadedSettings {
  readonly settings: Settings
  /** The file, the environment and the flags. Later ones take precedence. */
  readonly sources: ReadonlyArray<SettingsSource>
  /** The parts of which `sources` is made. */
  readonly membership?: MembershipSources
  /** The file of the settings. Undefined if there is none. */
  readonly file: string | undefined
  /** False if the file is empty or has only comments. */
  readonly hasContent: boolean
  /** The files of conf.d, in the order in which they are read. */
  readonly dropIns?: ReadonlyArray<{ readonly name: string; readonly hasContent: boolean }>
  /** The config file and the drop-in files as they were read. They may have secrets. */
  readonly texts?: SettingsFiles["files"]
  /** True if the sources are valid only together with the stored settings. `settings` lacks these tables then. */
  readonly needsStored?: true
  /** Where a setting is set: "emqttd.toml:12", "EMQTTD_NODE__NAME" or "--port". Undefined: it has its default. */
  readonly originOf: (path: Path) => string | undefined
  /** One line for each warning. */
  readonly warnings: ReadonlyArray<string>
}

/** For settings whose sources are not known. */
export const withoutSources = (settings: Settings): LoadedSettings => ({
  settings,
  sources: [],
  file: undefined,
  hasContent: false,
  originOf: () => undefined,
  warnings: []
})

/** Each error is one line for stderr. */
export class SettingsInvalid extends Data.TaggedError("SettingsInvalid")<{ readonly errors: ReadonlyArray<string> }> {
  /** The code EX_CONFIG of sysexits.h. */
  readonly exitCode = 78
  override get message(): string {
    return this.errors.join("\n")
  }
}

export interface LoadOptions {
  /** From --config. The file must exist. */
  readonly file?: string | undefined
  readonly flags?: ReadonlyArray<Assignment>
  readonly environment?: Environment
  /** For a reload: the membership of the start. The peers that the node has kept since then are no change. */
  readonly membership?: MembershipSources | undefined
}

interface ParsedFile extends SettingsSource {
  readonly name: string
}

type Decode = (sources: ReadonlyArray<SettingsSource>) => ReturnType<typeof decodeSettings>

export const loadSettings = Effect.fn("loadSettings")(
  function* (catalog: Catalog, options: LoadOptions, decode: Decode = (sources) => decodeSettings(catalog, sources)) {
    const environment = options.environment ?? processEnvironment()
    const found = yield* settingsFiles(options.file, environment)
    if (found.errors.length > 0) {
      const cause = leftoverIn(options.file === undefined ? environmentFile(environment) ?? "" : "")
      return yield* new SettingsInvalid({ errors: [...found.errors, ...cause ? [`EMQTTD_CONFIG: ${cause}`] : []] })
    }
    const parsed: Array<ParsedFile> = []
    const syntaxErrors: Array<string> = []
    for (const file of found.files) {
      const source = parseSettings(file.name, file.text)
      if (Result.isSuccess(source)) parsed.push({ name: file.name, ...source.success })
      else syntaxErrors.push(foreignError(file) ?? formatError(source.failure))
    }
    // Without the keys of the files, environment and flags cannot be checked. So only these errors are reported.
    if (syntaxErrors.length > 0) return yield* new SettingsInvalid({ errors: syntaxErrors })
    // Later ones take precedence.
    const texts = [environmentSource(environment), assignmentSource(options.flags ?? [])]
    const given = [...(parsed.length === 0 ? [] : [mergedSource(parsed)]), ...texts]
    const leftovers = leftoversOf(catalog, mergedSource(texts).tree)
    const membership = options.membership === undefined
      ? yield* Effect.mapError(
        Effect.fromResult(findMembership(catalog, given)),
        (line) => new SettingsInvalid({ errors: [line] })
      )
      : { ...options.membership, given }
    const sources = allSources(membership)
    const misnamed = misnamedVariables(catalog, environment, originIn(sources))
    if (misnamed.errors.length > 0) return yield* new SettingsInvalid({ errors: misnamed.errors })
    const decoded = decode(sources)
    if (Result.isFailure(decoded)) {
      const foreign = found.files.flatMap((file) => foreignError(file) ?? [])
      const errors = decoded.failure.map((error) =>
        formatError(error) + (leftovers.has(error.path) ? `; ${leftovers.get(error.path)}` : "")
      )
      return yield* new SettingsInvalid({ errors: foreign.length === 0 ? errors : foreign })
    }
    const files = parsed.map(({ name, tree }) => ({ name, hasContent: Object.keys(tree).length > 0 }))
    const loaded: LoadedSettings = {
      settings: decoded.success,
      sources,
      membership,
      file: found.main,
      hasContent: files.some(({ hasContent, name }) => name === found.main && hasContent),
      dropIns: files.filter(({ name }) => name !== found.main),
      texts: found.files,
      originOf: originIn(sources),
      warnings: [
        ...found.warnings,
        ...replacedTables(parsed),
        ...misnamed.warnings,
        ...[...leftovers].map(([key, cause]) => `${originIn(texts)(key.split("."))}: ${cause}`),
        ...secretWarnings(catalog, mergedSource(parsed)),
        ...moveWarnings(decoded.success),
        ...settingsWarnings(decoded.success)
      ]
    }
    return loaded
  }
)

/** Changes the tables that depend on a membership. The others may need the stored settings to be valid. */
export const withSources = (
  loaded: LoadedSettings,
  sources: ReadonlyArray<SettingsSource>
): Effect.Effect<LoadedSettings, SettingsInvalid> =>
  Effect.mapBoth(
    Effect.fromResult(decodeSettings(catalogOf(loaded.settings), sources, { isPart: loaded.needsStored === true })),
    {
      onFailure: (errors) => new SettingsInvalid({ errors: errors.map(formatError) }),
      onSuccess: ({ cluster, connection, node }) => ({
        ...loaded,
        settings: { ...loaded.settings, cluster, connection, node },
        sources,
        originOf: originIn(sources)
      })
    }
  )

export const withMembership = (loaded: LoadedSettings, kept: KeptMembership) => {
  const membership = { catalog: catalogOf(loaded.settings), given: loaded.membership?.given ?? loaded.sources, kept }
  return withSources({ ...loaded, membership }, allSources(membership))
}

/** True if cli/prepareMembership.ts has to run before the start. */
export const isJoining = ({ membership, settings: { cluster, node } }: LoadedSettings): boolean =>
  node.worker === 0 && (hasToken(cluster) || membership?.kept?.state === "new")

/** If an invalid file belongs to another broker, returns the command that converts it. */
const foreignError = ({ name, text }: { readonly name: string; readonly text: string }): string | undefined => {
  const kind = otherBroker(text)
  if (kind === undefined) return undefined
  const word = /^[\w./@%+,:-]+$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`
  return `${name}: settings of ${otherBrokerNames[kind]}. Convert them: emqttd import ${word} --output emqttd.toml`
}

/** A list replaces an earlier one. That surprises with `[[tables]]`, which add up within one file. */
const replacedTables = (files: ReadonlyArray<SettingsSource>): ReadonlyArray<string> =>
  files.flatMap((later, index) => {
    const earlier = mergedSource(files.slice(0, index))
    const below = (path: Path): ReadonlyArray<string> => {
      const [value, former] = [valueAt(later.tree, path), valueAt(earlier.tree, path)]
      if (isTree(value) && isTree(former)) return Object.keys(value).flatMap((key) => below([...path, key]))
      if (!Array.isArray(value) || !value.some(isTree) || !Array.isArray(former) || former.length === 0) return []
      return [
        `${later.originOf(path)}: ${path.join(".")} replaces the list of ${earlier.originOf(path)}. ` +
        "To keep the entries of both, put them into one file"
      ]
    }
    return below([])
  })

/** The config file and the drop-in files, in the order in which they are read. */
export const filesOf = ({ dropIns = [], file }: LoadedSettings): ReadonlyArray<string> => [
  ...file === undefined ? [] : [file],
  ...dropIns.map(({ name }) => name)
]

/**
 * Returns why a running broker must not apply the settings `next`: its file is gone or empty. The defaults would close
 * its listeners and open port 1883 on all addresses. Removing a drop-in file is an ordinary change, unless it is the
 * last file.
 */
export const lostSettings = (inForce: LoadedSettings, next: LoadedSettings): string | undefined => {
  const advice = "The broker keeps the settings in force; to get the defaults, restart it."
  const filled = inForce.dropIns?.filter(({ hasContent }) => hasContent).map(({ name }) => name) ?? []
  const emptied = next.dropIns?.find(({ hasContent, name }) => !hasContent && filled.includes(name))
  if (emptied !== undefined) {
    return `${emptied.name}: empty, or only comments. The broker keeps the settings in force; to drop them, delete the file.`
  }
  const { file } = inForce
  if (file === undefined || !inForce.hasContent) {
    return filled.length > 0 && filesOf(next).length === 0
      ? `${filled[0]}: no such file any more. ${advice}`
      : undefined
  }
  // A later file of the list is only read if the earlier ones do not exist.
  const isGone = next.file === undefined || usualFiles.indexOf(next.file) > usualFiles.indexOf(file)
  if (isGone) return `${file}: no such file any more. ${advice}`
  return next.hasContent ? undefined : `${next.file}: empty, or only comments. ${advice}`
}

const variablePrefix = "EMQTTD_"

/** These tables decide who gets in. Kubernetes sets variables that end with _PORT for each service. */
const protects = (path: Path): boolean =>
  /^(?:access$|auth|jwt_issuers|listeners|http|cluster|sso|outbound|bans|tenants)/.test(path[0] ?? "") &&
  !/(?:^|_)port$/.test(path.at(-1) ?? "")

/**
 * Finds each variable that separates its levels with one underscore, such as EMQTTD_LISTENERS_TCP_PORT. It is an error
 * if a protection is missing by that. If a source sets the key, the variable may be the origin of its value.
 */
export const misnamedVariables = (catalog: Catalog, environment: Environment, originOf: SettingsSource["originOf"]) => {
  const [errors, warnings]: [Array<string>, Array<string>] = [[], []]
  for (const name of Object.keys(environment)) {
    if (!name.startsWith(variablePrefix) || name.includes("__")) continue
    const path = intendedPath(catalog, name.slice(variablePrefix.length).toLowerCase())
    if (path === undefined) continue
    const lines = protects(path) && originOf(path) === undefined ? errors : warnings
    lines.push(
      `${name} is not a setting and has no effect. Did you mean ${variablePrefix}${path.join("__").toUpperCase()}?`
    )
  }
  return { errors, warnings }
}

/** Finds the setting whose variable would have this name if each `__` were written as `_`. */
const intendedPath = ({ knownKeys }: Catalog, name: string): ReadonlyArray<string> | undefined => {
  let found: ReadonlyArray<string> | undefined
  for (const [table, keys] of knownKeys) {
    const [first = "", isNamed, isList] = table.split(".")
    if (!name.startsWith(`${first}_`) || isList !== undefined) continue
    const rest = name.slice(first.length + 1)
    for (const key of keys) {
      if (isNamed === undefined && rest === key) return [first, key]
      const listener = rest.slice(0, -key.length - 1)
      // Chooses the longest key: in listeners_tcp_max_connections it is max_connections.
      const isLonger = key.length > (found?.at(-1)?.length ?? 0)
      if (isNamed !== undefined && listener !== "" && rest.endsWith(`_${key}`) && isLonger) {
        found = [first, listener, key]
      }
    }
  }
  return found
}
