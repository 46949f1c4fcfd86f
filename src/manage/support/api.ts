// The endpoints for troubleshooting: the log, the settings in force, and the diagnostics for bug reports.
// No response contains a secret.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { logLevels } from "../../config/sections/log.ts"
import { type All, alone, everyone, merged, missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Refused } from "../errors.ts"
import { AuditEntry, maxAuditEntries } from "./AuditEntry.ts"
import { lastOfEachKind } from "./LogTail.ts"

export const LogLevelSetting = Schema.Struct({ level: Schema.Literals(logLevels) })

export const ListedSetting = Schema.Struct({
  key: Schema.String,
  /** Durations and sizes are texts, as in the file. A secret is "********". */
  value: Schema.Json,
  /** "emqttd.toml:12", "EMQTTD_NODE__NAME", "--port" or "default". */
  origin: Schema.String
})
export type ListedSetting = typeof ListedSetting.Type

export const LogLine = Schema.Struct({
  node: Schema.String,
  at: Schema.Finite,
  level: Schema.String,
  message: Schema.String,
  fields: Schema.Record(Schema.String, Schema.String)
})
export type LogLine = typeof LogLine.Type

export const LogLines = Schema.Struct({ lines: Schema.Array(LogLine), missing })
export type LogLines = typeof LogLines.Type

export const Audit = Schema.Struct({
  entries: Schema.Array(AuditEntry),
  missing
})
export type Audit = typeof Audit.Type

export const Diagnostics = Schema.Struct({
  contains: Schema.Array(Schema.String),
  left_out: Schema.Array(Schema.String),
  /** Each worker is a node. */
  nodes: Schema.Array(Schema.Struct({
    at: Schema.Finite,
    version: Schema.String,
    runtime: Schema.String,
    system: Schema.Json,
    status: Schema.Json,
    counters: Schema.Json,
    tree: Schema.Json,
    /** Null outside of a cluster. */
    cluster: Schema.Json,
    settings: Schema.Array(ListedSetting),
    alerts: Schema.Struct({ active: Schema.Array(Schema.Json), history: Schema.Array(Schema.Json) }),
    log: Schema.Array(Schema.Struct({
      at: Schema.Finite,
      level: Schema.String,
      message: Schema.String,
      fields: Schema.Json
    }))
  }))
})
export type Diagnostics = typeof Diagnostics.Type

export const combinedLog = (all: All<LogLines>): LogLines => ({
  lines: lastOfEachKind(all.flatMap(({ lines }) => lines).sort((one, other) => one.at - other.at))
})

/** The entries of one node keep their order, also if its clock was set. */
const combinedAudit = (all: All<Audit>): Audit => {
  const ranked = all.flatMap(({ entries }) => {
    let rank = Infinity
    return entries.map((entry) => ({ entry, rank: rank = Math.min(rank, entry.order ?? entry.at) }))
  })
  return {
    entries: ranked.sort((one, other) => other.rank - one.rank).slice(0, maxAuditEntries).map((one) => one.entry)
  }
}

export const combinedDiagnostics = (all: All<Diagnostics>): Diagnostics => ({
  ...all[0],
  nodes: all.flatMap(({ nodes }) => nodes)
})

export const SupportApi = group("support", {
  prefix: "/api/v1",
  summary: "Support",
  description: "Log level, settings and diagnostics."
}, [
  HttpApiEndpoint.get("log", "/log", { success: LogLines }).pipe(declared({
    summary: "Show the end of the log",
    description: "Returns the last 200 warnings and errors and the last 200 info lines, the oldest first.",
    combining: merged("members", combinedLog)
  })),
  HttpApiEndpoint.get("audit", "/log/audit", { success: Audit, error: Refused }).pipe(declared({
    summary: "Show who has changed what",
    description:
      "Returns the last 1,000 changes through the API, the dashboard and emqttd ctl, the latest first. They survive a restart.",
    combining: merged("members", combinedAudit)
  })),
  HttpApiEndpoint.get("logLevel", "/log/level", { success: LogLevelSetting }).pipe(declared({
    summary: "Show the log level",
    description: "The least important level that the node writes into its log.",
    combining: alone
  })),
  HttpApiEndpoint.put("changeLogLevel", "/log/level", { payload: LogLevelSetting, success: LogLevelSetting }).pipe(
    declared({
      summary: "Change the log level",
      description: "Takes effect at once, until the node restarts or reads its settings again.",
      combining: everyone("workers")
    })
  ),
  HttpApiEndpoint.get("settings", "/settings", { success: Schema.Array(ListedSetting) }).pipe(declared({
    summary: "List the settings in force",
    description:
      "Returns every setting of the running node, and where it is set: file and line, environment variable, flag or default. Secrets are hidden.",
    combining: alone
  })),
  HttpApiEndpoint.get("diagnostics", "/diagnostics", {
    query: { names: Schema.optional(Schema.Literals(["true", "false"])) },
    success: Diagnostics
  }).pipe(declared({
    summary: "Collect what a bug report needs",
    description:
      "Returns version, system, status, counters, parts, settings without secrets, alerts, and the last 200 warnings and errors. Client ids, user names, addresses and topics are hidden unless names is true.",
    combining: merged("workers", combinedDiagnostics)
  }))
])
