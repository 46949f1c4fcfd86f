// Finds the plugins in their directory. A name has letters, digits, - and _, so `x.test.ts` and `x.d.ts` are not
// plugins.
import { readdir } from "node:fs/promises"
import { join, resolve } from "node:path"

const isPlugin = /^([A-Za-z0-9][A-Za-z0-9_-]*)\.(?:ts|js|mjs)$/

export const isPluginName = (name: string): boolean => isPlugin.test(`${name}.ts`)

/** The name of the plugin in a file. Undefined: the file is not a plugin. */
export const pluginNameOf = (fileName: string): string | undefined => isPlugin.exec(fileName)?.[1]

export interface PluginFiles {
  /** The paths by name, in the order of the names. */
  readonly files: ReadonlyMap<string, string>
  readonly faults: ReadonlyArray<string>
}

export const findPlugins = async (directory: string): Promise<PluginFiles> => {
  const files = new Map<string, string>()
  if (directory === "") return { files, faults: [] }
  const faults: Array<string> = []
  let entries: ReadonlyArray<string>
  try {
    entries = await readdir(resolve(directory))
  } catch (error) {
    const reason = error instanceof Error && "code" in error && error.code === "ENOENT" ? "it does not exist" : error
    return { files, faults: [`plugins.directory: cannot read ${resolve(directory)}: ${reason}`] }
  }
  for (const entry of entries.toSorted()) {
    const name = pluginNameOf(entry)
    if (name === undefined) continue
    if (files.has(name)) faults.push(`plugin ${name}: there are two files for it in ${resolve(directory)}`)
    else files.set(name, join(resolve(directory), entry))
  }
  return { files, faults }
}
