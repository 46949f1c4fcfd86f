// Finds the plugins in their directory. A name has letters, digits, - and _, so `x.test.ts` and `x.d.ts` are not
// plugins.
import { Effect } from "effect"
import { readdir } from "node:fs/promises"
import { join, resolve } from "node:path"
import { PluginFault } from "./loadPlugin.ts"

const isPlugin = /^([A-Za-z0-9][A-Za-z0-9_-]*)\.(?:ts|js|mjs)$/

export const isPluginName = (name: string): boolean => isPlugin.test(`${name}.ts`)

export interface PluginFiles {
  /** The paths by name, in the order of the names. */
  readonly files: ReadonlyMap<string, string>
  /** A fault does not affect the files that were found. */
  readonly faults: ReadonlyArray<PluginFault>
}

const readDirectory = (directory: string): Effect.Effect<ReadonlyArray<string>, PluginFault> =>
  Effect.tryPromise({
    try: () => readdir(directory),
    catch: (error) => {
      const reason = error instanceof Error && "code" in error && error.code === "ENOENT" ? "it does not exist" : error
      return new PluginFault(`plugins.directory: cannot read ${directory}: ${reason}`)
    }
  })

const pluginsAmong = (directory: string, entries: ReadonlyArray<string>): PluginFiles => {
  const files = new Map<string, string>()
  const faults: Array<PluginFault> = []
  for (const entry of entries.toSorted()) {
    const name = isPlugin.exec(entry)?.[1]
    if (name === undefined) continue
    if (files.has(name)) faults.push(new PluginFault(`plugin ${name}: there are two files for it in ${directory}`))
    else files.set(name, join(directory, entry))
  }
  return { files, faults }
}

/** Fails if the directory cannot be read. That is not the same as a directory without plugins. */
export const findPlugins = (directory: string): Effect.Effect<PluginFiles, PluginFault> =>
  Effect.map(
    directory === "" ? Effect.succeed([]) : readDirectory(resolve(directory)),
    (entries) => pluginsAmong(resolve(directory), entries)
  )
