// Finds the configuration file, applies environment and flags, and returns the settings or all errors. Used by cli/.
// Flags take precedence over the environment, the environment over the file, and the file over the defaults, for each
// key separately.
import { Data, Effect, FileSystem, Result } from "effect"
import { isWindows } from "../platform/windows/isWindows.ts"
import { decodeSettings, formatError } from "./decodeSettings.ts"
import { type Environment, environmentFile, environmentSource, processEnvironment } from "./environment.ts"
import { allSources, findMembership, type KeptMembership, type MembershipSources } from "./KeptMembership.ts"
import { hasToken } from "./nodeAddresses.ts"
import { otherBroker, otherBrokerNames } from "./otherBrokers.ts"
import { parseSettings } from "./parseSettings.ts"
import { readTextFile } from "./readTextFile.ts"
import type { Settings } from "./Settings.ts"
import { knownKeys } from "./SettingsSchema.ts"
import { type Assignment, assignmentSource, originIn, type Path, type SettingsSource } from "./SettingsSource.ts"
import { settingsWarnings } from "./settingsWarnings.ts"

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

/**
 * The files to try, in this order, if neither --config nor EMQTTD_CONFIG names one. It is fine if none exists. On Windows
 * every user could create the directory /etc.
 */
export const usualFiles: ReadonlyArray<string> = ["emqttd.toml", ...isWindows ? [] : ["/etc/emqttd/emqttd.toml"]]

/** The name and text of the settings file. Undefined if there is none. */
export const settingsFile = Effect.fnUntraced(function* (given: string | undefined, environment: Environment) {
  const named = given ?? environmentFile(environment)
  return named === undefined ? yield* firstUsualFile : yield* readFile(named)
})

export interface LoadOptions {
  /** From --config. The file must exist. */
  readonly file?: string | undefined
  readonly flags?: ReadonlyArray<Assignment>
  readonly environment?: Environment
  /** For a reload: the membership of the start. The peers that the node has kept since then are no change. */
  readonly membership?: MembershipSources | undefined
}

type Decode = (sources: ReadonlyArray<SettingsSource>) => ReturnType<typeof decodeSettings>

export const loadSettings = Effect.fn("loadSettings")(
  function* (options: LoadOptions, decode: Decode = decodeSettings) {
    const environment = options.environment ?? processEnvironment()
    const file = yield* settingsFile(options.file, environment)
    const parsed = file === undefined ? undefined : parseSettings(file.name, file.text)
    // Without the keys of the file, environment and flags cannot be checked. So only this error is reported.
    if (parsed !== undefined && Result.isFailure(parsed)) {
      return yield* new SettingsInvalid({ errors: [foreignError(file) ?? formatError(parsed.failure)] })
    }
    // Later ones take precedence.
    const given = [
      ...(parsed === undefined ? [] : [parsed.success]),
      environmentSource(environment),
      assignmentSource(options.flags ?? [])
    ]
    const membership = options.membership === undefined
      ? yield* Effect.mapError(
        Effect.fromResult(findMembership(given)),
        (line) => new SettingsInvalid({ errors: [line] })
      )
      : { ...options.membership, given }
    const sources = allSources(membership)
    const decoded = decode(sources)
    if (Result.isFailure(decoded)) {
      const foreign = foreignError(file)
      return yield* new SettingsInvalid({
        errors: foreign === undefined ? decoded.failure.map(formatError) : [foreign]
      })
    }
    const loaded: LoadedSettings = {
      settings: decoded.success,
      sources,
      membership,
      file: file?.name,
      hasContent: parsed !== undefined && Object.keys(parsed.success.tree).length > 0,
      originOf: originIn(sources),
      warnings: [...doubtfulVariables(environment), ...settingsWarnings(decoded.success)]
    }
    return loaded
  }
)

/** Changes the tables that depend on a membership. The others may need the stored settings to be valid. */
export const withSources = (
  loaded: LoadedSettings,
  sources: ReadonlyArray<SettingsSource>
): Effect.Effect<LoadedSettings, SettingsInvalid> =>
  Effect.mapBoth(Effect.fromResult(decodeSettings(sources, { isPart: loaded.needsStored === true })), {
    onFailure: (errors) => new SettingsInvalid({ errors: errors.map(formatError) }),
    onSuccess: ({ cluster, connection, node }) => ({
      ...loaded,
      settings: { ...loaded.settings, cluster, connection, node },
      sources,
      originOf: originIn(sources)
    })
  })

export const withMembership = (loaded: LoadedSettings, kept: KeptMembership) => {
  const membership = { given: loaded.membership?.given ?? loaded.sources, kept }
  return withSources({ ...loaded, membership }, allSources(membership))
}

/** True if cli/prepareMembership.ts has to run before the start. */
export const isJoining = ({ membership, settings: { cluster, node } }: LoadedSettings): boolean =>
  node.worker === 0 && (hasToken(cluster) || membership?.kept?.state === "new")

/** If an invalid file belongs to another broker, returns the command that converts it. */
const foreignError = (file: { readonly name: string; readonly text: string } | undefined): string | undefined => {
  const kind = file === undefined ? undefined : otherBroker(file.text)
  if (file === undefined || kind === undefined) return undefined
  const { name } = file
  const word = /^[\w./@%+,:-]+$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`
  return `${name}: settings of ${otherBrokerNames[kind]}. Convert them: emqttd import ${word} --output emqttd.toml`
}

/**
 * Returns why a running broker must not apply the settings `next`: its file is gone or empty. The defaults would close
 * its listeners and open port 1883 on all addresses.
 */
export const lostSettings = (inForce: LoadedSettings, next: LoadedSettings): string | undefined => {
  const { file } = inForce
  if (file === undefined || !inForce.hasContent) return undefined
  const advice = "The broker keeps the settings in force; to get the defaults, restart it."
  // A later file of the list is only read if the earlier ones do not exist.
  const isGone = next.file === undefined || usualFiles.indexOf(next.file) > usualFiles.indexOf(file)
  if (isGone) return `${file}: no such file any more. ${advice}`
  return next.hasContent ? undefined : `${next.file}: empty, or only comments. ${advice}`
}

const readFile = (name: string) =>
  readTextFile(name).pipe(
    Effect.map((text) => ({ name, text })),
    Effect.mapError(({ message }) => new SettingsInvalid({ errors: [message] }))
  )

/**
 * Skips missing files. A file that exists but cannot be read is an error, because otherwise the node would start with
 * other settings.
 */
const firstUsualFile = Effect.gen(function* () {
  const fs = yield* FileSystem.FileSystem
  for (const name of usualFiles) {
    if (yield* fs.exists(name).pipe(Effect.orElseSucceed(() => true))) return yield* readFile(name)
  }
  return undefined
})

const variablePrefix = "EMQTTD_"

/** Warns of each variable that separates its levels with one underscore, such as EMQTTD_LISTENERS_TCP_PORT. */
export const doubtfulVariables = (environment: Environment): ReadonlyArray<string> =>
  Object.keys(environment).flatMap((name) => {
    if (!name.startsWith(variablePrefix) || name.includes("__")) return []
    const path = intendedPath(name.slice(variablePrefix.length).toLowerCase())
    return path === undefined
      ? []
      : [`${name} is not a setting and has no effect. Did you mean ${variablePrefix}${path.join("__").toUpperCase()}?`]
  })

/** Finds the setting whose variable would have this name if each `__` were written as `_`. */
const intendedPath = (name: string): ReadonlyArray<string> | undefined => {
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
