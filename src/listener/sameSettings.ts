// Compares the settings of a listener. Some changes need a new listening socket, others do not. Pure.
import type { ListenerSettings } from "../config/Settings.ts"

/** Settings that are read for each new client, so they need no new socket. */
const looseKeys: ReadonlySet<string> = new Set<keyof ListenerSettings>([
  "name",
  "enabled",
  "maxConnections",
  "maxConnectionRate",
  "connectTimeoutMillis",
  "allow",
  "deny",
  "mountpoint",
  "zone",
  "authentication",
  "certificateAs"
])

const tied = (settings: ListenerSettings): string =>
  JSON.stringify(Object.entries(settings).filter(([key]) => !looseKeys.has(key)).toSorted())

/** True if the listening socket can stay open. */
export const sameAddress = (a: ListenerSettings, b: ListenerSettings): boolean => tied(a) === tied(b)

export const sameSettings = (a: ListenerSettings | undefined, b: ListenerSettings | undefined): boolean =>
  JSON.stringify(a) === JSON.stringify(b)
