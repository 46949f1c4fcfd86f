// Finds environment variables that look like settings but separate the levels with one underscore instead of two, such
// as EMQTTD_LISTENERS_TCP_PORT. Pure.
import type { Environment } from "./environment.ts"
import { knownKeys } from "./SettingsSchema.ts"

const prefix = "EMQTTD_"

/** Returns one line for each of them. */
export const doubtfulVariables = (environment: Environment): ReadonlyArray<string> =>
  Object.keys(environment).flatMap((name) => {
    if (!name.startsWith(prefix) || name.includes("__")) return []
    const path = pathOf(name.slice(prefix.length).toLowerCase())
    return path === undefined
      ? []
      : [`${name} is not a setting and has no effect. Did you mean ${prefix}${path.join("__").toUpperCase()}?`]
  })

/** Finds the setting whose variable would have this name if each `__` were written as `_`. */
const pathOf = (name: string): ReadonlyArray<string> | undefined => {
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
