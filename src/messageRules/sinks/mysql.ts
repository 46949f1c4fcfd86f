// Writes results into MySQL or MariaDB.
import { openMysql } from "../../access/backends/openMysql.ts"
import type { OpenSink } from "../Sink.ts"
import { openSqlSink } from "./sqlSink.ts"
import { parameterOf } from "./sqlStatement.ts"

export const openSink: OpenSink = (settings) =>
  openSqlSink(settings, {
    open: openMysql,
    sign: () => "?",
    // In MySQL a BOOLEAN column is a number, and it refuses the text "true".
    parameter: (value) => parameterOf(typeof value === "boolean" ? Number(value) : value)
  })
