// Writes results into MySQL or MariaDB.
import { openMysql } from "../../access/backends/openMysql.ts"
import type { OpenSink } from "../Sink.ts"
import { openSqlSink } from "./sqlSink.ts"

export const openSink: OpenSink = (settings) => openSqlSink(settings, { open: openMysql, sign: () => "?" })
