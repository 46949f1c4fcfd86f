// Ends server processes that keep a lock of the store. Some services do not let a role do that.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import type * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import type { SqlError } from "effect/sql/SqlError"
import { isDenied } from "./failures.ts"

/** An SQL condition. The function has other parameters from version 14 on. */
export const mayTerminate =
  "(SELECT bool_or(has_function_privilege(oid, 'EXECUTE')) FROM pg_proc WHERE proname = 'pg_terminate_backend')"

/** `condition` selects rows of pg_stat_activity. Returns false if the role may not end these processes. */
export const terminate = (
  connection: PgConnection,
  condition: string,
  parameters: ReadonlyArray<PgTypes.Parameter>
): Effect.Effect<boolean, SqlError> =>
  connection.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE ${condition}`, parameters, false).pipe(
    Effect.as(true),
    Effect.catchIf(isDenied, () => Effect.succeed(false))
  )
