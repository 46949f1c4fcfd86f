// Says whether this runtime can keep a store in SQLite. It does not load node:sqlite, which only threads may need.
import { isBuiltin } from "node:module"
import { runtimeName } from "./runtimeName.ts"

/** The reason why SQLite cannot be used, or undefined if it can. */
export const missingSqlite: string | undefined = isBuiltin("node:sqlite")
  ? undefined
  : `${runtimeName} has no node:sqlite. Use Node.js 22.16 or later, or set store.engine to "memory" or "postgres"`
