// Overrides the defaults of a server, a database or a role that would break the store, and warns of those that it cannot
// override. prepareWriter.ts and cluster/clusterSchema.ts set `synchronous_commit`.
import { Effect } from "effect"
import type { PgStep, Query } from "./sql.ts"

/** Behind a pooler, the settings of a connection do not last. So each transaction names its level. */
export const begin = "BEGIN ISOLATION LEVEL READ COMMITTED"

/**
 * - A higher isolation level fails a statement that has waited for a row.
 * - The server reports a commit that its standby lacks only with a warning.
 * - The broker has its own time limits. Those of the server would end each try of a long migration or export, and take
 *   the lock from an idle broker.
 *
 * pg_settings has only the names that this version knows. A time limit in the `options` of the URL stays.
 */
export const overrideDefaults = `SELECT set_config(name, wanted, false) FROM pg_settings JOIN (VALUES
  ('default_transaction_isolation', 'read committed'), ('client_min_messages', 'warning'), ('statement_timeout', '0'),
  ('lock_timeout', '0'), ('transaction_timeout', '0'), ('idle_in_transaction_session_timeout', '0'),
  ('idle_session_timeout', '0')) AS needed(name, wanted) USING (name)
  WHERE setting <> wanted AND (source <> 'client' OR wanted <> '0')`

const current = "SELECT current_setting('fsync') AS fsync, current_setting('default_transaction_isolation') AS level"

export const defaultsWarnings = (query: Query, durability: "fsync" | "process"): PgStep<ReadonlyArray<string>> =>
  Effect.map(query(current), ([row]) => [
    ...durability === "fsync" && row?.["fsync"] === "off"
      ? ["the server has fsync = off, so its power failure can lose acknowledged messages. Turn fsync on there"]
      : [],
    ...row?.["level"] === "repeatable read" || row?.["level"] === "serializable"
      ? [
        "behind a pooler, the default isolation level makes a cluster repeat statements. " +
        "Run: ALTER ROLE CURRENT_USER SET default_transaction_isolation = 'read committed'"
      ]
      : []
  ])
