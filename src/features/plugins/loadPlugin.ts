// Loads the file of a plugin and checks what it exports. If the broker does not know a plugin's `api`, it refuses the
// plugin and calls none of its functions.
import { access } from "node:fs/promises"
import { pathToFileURL } from "node:url"
import { errorMessage } from "../../base/std/errors.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { allHooks, type Hook, type PluginInfo } from "./calls.ts"
import { shown } from "./readOutcome.ts"

/** Takes unknown values, because no compiler has checked the exports of the file. */
export type HookFunction = (input: unknown, context: unknown) => unknown

export interface LoadedPlugin {
  readonly info: PluginInfo
  readonly hooks: ReadonlyMap<Hook, HookFunction>
}

/** The message is for the author of the plugin. This is no class of Effect, so a thread starts without that library. */
export class PluginError extends Error {
  readonly _tag = "PluginError"

  static of(error: unknown): PluginError {
    return new PluginError(errorMessage(error))
  }

  /** Names the plugin, for the operator. */
  about(name: string, file: string): PluginError {
    return new PluginError(`plugin ${name}: ${file}: ${this.message}`)
  }
}

const knownApi = 1

/** Debian builds Node.js without TypeScript. */
const typeScriptAdvice =
  "this runtime cannot read TypeScript. Use Node.js 22.18 or later from nodejs.org, or a plugin in JavaScript"

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null

const isFunction = (value: unknown): value is HookFunction => typeof value === "function"

export const reasonOf = (error: unknown): string => {
  // Bun has a list of errors for a file that it cannot read. Each of them knows its location.
  if (error instanceof AggregateError && error.errors.length > 0) return reasonOf(error.errors[0])
  if (!isObject(error) || typeof error["message"] !== "string") return shown(error)
  const { message, name, position, stack } = error
  const location = isObject(position)
    ? `line ${position["line"]}, column ${position["column"]}`
    : /^\s+at .*?([^/\\(]+:\d+:\d+)\)?$/m.exec(typeof stack === "string" ? stack : "")?.[1]
  return `${isObject(position) ? "" : `${name}: `}${message.split("\n")[0]}${
    location === undefined ? "" : ` (${location})`
  }`
}

/** Rejects with PluginError. */
export const loadPlugin = async (file: string, name: string): Promise<LoadedPlugin> => {
  let module: unknown
  try {
    await access(file)
  } catch {
    throw new PluginError("the file cannot be read")
  }
  try {
    module = await import(pathToFileURL(file).href)
  } catch (error) {
    const lacksTypeScript = isObject(error) && error["code"] === "ERR_UNKNOWN_FILE_EXTENSION"
    throw new PluginError(lacksTypeScript ? typeScriptAdvice : reasonOf(error))
  }
  return checkPlugin(isObject(module) ? module["default"] : undefined, name)
}

const checkPlugin = (plugin: unknown, name: string): LoadedPlugin => {
  if (!isObject(plugin)) throw new PluginError("it has no `export default { api: 1, hooks: { … } }`")
  if (plugin["api"] !== knownApi) {
    throw new PluginError(`its api is ${shown(plugin["api"])}, but this broker has api ${knownApi}`)
  }
  const { description, hooks, name: ownName, optional = false, topics = [], version } = plugin
  if (ownName !== undefined && ownName !== name) {
    throw new PluginError(`its name is ${shown(ownName)}, but its file has the name ${shown(name)}`)
  }
  if (typeof optional !== "boolean") throw new PluginError(`optional is ${shown(optional)}, but must be true or false`)
  if (!isObject(hooks)) throw new PluginError("it has no hooks")
  const found = new Map<Hook, HookFunction>()
  for (const [key, value] of Object.entries(hooks)) {
    const hook = allHooks.find((one) => one === key)
    if (hook === undefined) throw new PluginError(`there is no hook ${shown(key)}, only ${allHooks.join(", ")}`)
    if (value === undefined) continue
    if (!isFunction(value)) throw new PluginError(`${hook} is not a function`)
    found.set(hook, value.bind(hooks))
  }
  if (!Array.isArray(topics)) throw new PluginError("topics is not a list")
  const filters = topics.map((topic: unknown) => {
    if (typeof topic === "string" && validateTopicFilter(topic)) return topic
    throw new PluginError(`topics: ${shown(topic)} is not a topic filter`)
  })
  if (found.has("onMessage") && filters.length === 0) {
    throw new PluginError('onMessage needs topics, such as topics: ["sensors/#"]')
  }
  const info = {
    version: typeof version === "string" ? version : "",
    description: typeof description === "string" ? description : "",
    topics: filters,
    hooks: [...found.keys()],
    isOptional: optional
  }
  return { info, hooks: found }
}
