// Compares the current settings with those of a reload. Pure.
import { Equal, Record, Schema } from "effect"
import type { Settings } from "./Settings.ts"
import { tableSchemas } from "./SettingsSchema.ts"
import { isTree, type Tree } from "./SettingsSource.ts"

/** Tables whose new values apply to new clients after a reload. Other tables need a restart. */
const liveTables = [
  "listeners",
  "zones",
  "bridges",
  "message_rules",
  "sinks",
  "plugins",
  "plugin_settings",
  "access",
  "authentication",
  "authorization",
  "limits",
  "bans",
  "connection",
  "session",
  "queue",
  "http",
  "http_listeners"
] as const

/** Keys of other tables that the cluster and the log read again after a reload. */
const liveKeys: ReadonlySet<string> = new Set([
  ...["secret", "secret_file", "allow_protocol_1", "certificate", "key", "ca"].map((key) => `cluster.${key}`),
  "log.level"
])

/** Keys of the live tables that apply to the whole node and need a restart. */
const fixedKeys: ReadonlySet<string> = new Set(["session.max_sessions"])

const leaves = (tree: Tree, path = ""): ReadonlyArray<readonly [key: string, value: string]> =>
  Object.entries(tree).flatMap(([key, value]) => {
    const here = path === "" ? key : `${path}.${key}`
    return isTree(value) ? leaves(value, here) : [[here, JSON.stringify(value)] as const]
  })

/** All tables of authenticators are live, because a reload creates a new chain. */
const isLive = (key: string): boolean =>
  liveKeys.has(key) || key.startsWith("auth_") || liveTables.some((table) => key.startsWith(`${table}.`))
const authenticatorTables = (next: Settings) => Object.entries(next).filter(([table]) => table.startsWith("auth_"))

/** Returns the changed keys, such as "router.topic_cache", whose new values need a restart. */
export const changedForRestart = (inForce: Settings, next: Settings): ReadonlyArray<string> => {
  // Encoding all tables would keep the clients waiting for some 20 ms.
  const changed = Record.keys(tableSchemas).filter((name) => !Equal.equals(inForce[name], next[name]))
  const leavesOf = (settings: Settings) =>
    changed.flatMap((name) => leaves({ [name]: Schema.encodeSync(tableSchemas[name])(settings[name]) }))
  const before = new Map(leavesOf(inForce))
  // The encoded address has no password, so it does not show every change.
  const hasNewStore = inForce.store.url !== next.store.url
  return leavesOf(next)
    .filter(([key, value]) => before.get(key) !== value || (key === "store.url" && hasNewStore))
    .map(([key]) => key)
    .filter((key) => fixedKeys.has(key) || !isLive(key))
}

/** The current settings, with the live tables of `next`. */
export const withLiveTables = (inForce: Settings, next: Settings): Settings => ({
  ...inForce,
  ...Object.fromEntries([...liveTables.map((table) => [table, next[table]] as const), ...authenticatorTables(next)]),
  session: { ...next.session, maxSessions: inForce.session.maxSessions }
})
