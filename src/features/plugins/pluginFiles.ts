// Finds the plugins in their directory. A name has letters, digits, - and _, so `x.test.ts` and `x.d.ts` are not
// plugins.
import { Effect } from "effect"
import { readdir } from "node:fs/promises"
import { join, resolve } from "node:path"
import { errorCode } from "../../base/std/errors.ts"
import { PluginError } from "./loadPlugin.ts"

const isPlugin = /^([A-Za-z0-9][A-Za-z0-9_-]*)\.(?:ts|js|mjs)$/

export const isPluginName = (name: string): boolean => isPlugin.test(`${name}.ts`)

const readDirectory = (directory: string): Effect.Effect<ReadonlyArray<string>, PluginError> =>
  Effect.tryPromise({
    try: () => readdir(directory),
    catch: (error) => {
      const reason = errorCode(error) === "ENOENT" ? "it does not exist" : error
      return new PluginError(`plugins.directory: cannot read ${directory}: ${reason}`)
    }
  })

/**
 * Returns the paths in the order of their names. An error does not affect the files that were found. Fails if the
 * directory cannot be read. That is not the same as a directory without plugins.
 */
export const findPlugins = Effect.fnUntraced(function* (setting: string) {
  const directory = resolve(setting)
  const entries = setting === "" ? [] : yield* readDirectory(directory)
  const files = new Map<string, string>()
  const errors: Array<PluginError> = []
  for (const entry of entries.toSorted()) {
    const name = isPlugin.exec(entry)?.[1]
    if (name === undefined) continue
    if (files.has(name)) errors.push(new PluginError(`plugin ${name}: there are two files for it in ${directory}`))
    else files.set(name, join(directory, entry))
  }
  return { files, errors }
})
