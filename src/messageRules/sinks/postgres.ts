// Writes results into PostgreSQL, and into databases that speak its protocol, such as Timescale.
import { Effect } from "effect"
import { openPostgres } from "../../access/backends/openPostgres.ts"
import type { OpenSink } from "../Sink.ts"
import { openSqlSink, type SqlDialect } from "./sqlSink.ts"

/**
 * The server infers parameter types from their columns only if VALUES has one row. So the sink asks for the types once,
 * and names them in statements with more rows.
 */
const typesOf: SqlDialect["typesOf"] = (connection, sql) =>
  Effect.gen(function* () {
    // The statement is sent as the text of a block, so that its placeholders do not count as parameters here.
    yield* connection.query(`DO $emqttd$ BEGIN EXECUTE $sql$PREPARE emqttd_types AS ${sql}$sql$; END $emqttd$`, [], 0)
    const asked = "SELECT unnest(parameter_types)::text AS type FROM pg_prepared_statements WHERE name = 'emqttd_types'"
    const rows = yield* connection.query(asked, [], Infinity)
    yield* connection.query("DEALLOCATE emqttd_types", [], 0)
    return rows.map(({ type }) => String(type))
  })

export const openSink: OpenSink = (settings) =>
  openSqlSink(settings, {
    open: openPostgres,
    sign: (n, type) => type === undefined ? `$${n}` : `$${n}::${type}`,
    typesOf
  })
