// The endpoints for the stored settings, which the store keeps and all nodes share. Keys and values are those of the
// settings file, such as "listeners.tls.port" and "30s". A list of tables, such as "bridges.cloud.topics", is one value.
// No response contains a secret. It has ******** in its place.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone, missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { Foreseen } from "../node/api.ts"
import { preview } from "../preview/schemas.ts"
import { settingsWait } from "../timeLimits.ts"

const Lines = Schema.Array(Schema.String)

export const StoredSetting = Schema.Struct({
  key: Schema.String,
  value: Schema.Json,
  /** The location that also sets this key and wins, such as "emqttd.toml:12". */
  overridden_by: Schema.optional(Schema.String)
})

/** A setting from the file, the environment or a flag. The API cannot change it. */
export const FixedSetting = Schema.Struct({ key: Schema.String, value: Schema.Json, origin: Schema.String })

export const NodeRevision = Schema.Struct({
  node: Schema.String,
  /** The revision that is in force on this node. */
  revision: Schema.Int,
  /** Why the node has not applied the latest revision. */
  faults: Lines,
  /** Changed settings that wait for a restart of the node. */
  need_restart: Lines
})

export const Config = Schema.Struct({
  /** The latest revision. It is 0 until the first change. */
  revision: Schema.Int,
  /** False if changes are switched off. Then `read_only_because` says why. */
  writable: Schema.Boolean,
  read_only_because: Schema.optional(Schema.String),
  stored: Schema.Array(StoredSetting),
  fixed: Schema.Array(FixedSetting),
  nodes: Schema.Array(NodeRevision),
  missing
})

const settingFields = {
  /** The key within its table, such as "port". In a zone it has two levels, such as "queue.capacity". */
  key: Schema.String,
  /** The name in a form. */
  label: Schema.String,
  /** One plain sentence for a form. */
  summary: Schema.String,
  /** The setting matters only while each of these keys of its table has one of the values. */
  only_if: Schema.optional(Schema.Array(Schema.Struct({ key: Schema.String, values: Lines }))),
  /** For a list: what ends an item in a form, besides a line end. */
  separator: Schema.optional(Schema.Literals([",", ", "])),
  kind: Schema.Literals(["boolean", "text", "path", "choice", "list", "number", "tables", "other"]),
  choices: Schema.optional(Schema.Array(Schema.Union([Schema.String, Schema.Finite, Schema.Boolean]))),
  /** For a number. Durations and sizes are written as texts, such as "30s" and "4KiB". */
  unit: Schema.optional(Schema.Literals(["count", "factor", "milliseconds", "bytes"])),
  minimum: Schema.optional(Schema.Finite),
  maximum: Schema.optional(Schema.Finite),
  /** A value that is allowed although it is outside the range. */
  also: Schema.optional(Schema.String),
  /** The broker opens this file, connects or listens there, or runs it. A "pem" or "schema" file can be an upload. */
  use: Schema.optional(Schema.Literals(["pem", "schema", "input", "output", "dial", "listen", "command"])),
  /** One text for each paragraph. */
  explanation: Lines,
  /** As in the file. For a required setting it is only an example. */
  default: Schema.Json,
  required: Schema.Boolean,
  /** The value is a secret or can contain one. */
  secret: Schema.Boolean,
  /** Only the file, the environment or a flag can set it. */
  file_only: Schema.Boolean,
  /** False if a change needs a restart. */
  live: Schema.Boolean
}

export interface SettingDeclaration extends Schema.Struct.Type<typeof settingFields> {
  /** For the kind "tables": the settings of each table in the list. */
  readonly fields?: ReadonlyArray<SettingDeclaration> | undefined
}

export const SettingDeclaration: Schema.Codec<SettingDeclaration> = Schema.Struct({
  ...settingFields,
  fields: Schema.optional(Schema.Array(Schema.suspend((): Schema.Codec<SettingDeclaration> => SettingDeclaration)))
}).annotate({ identifier: "SettingDeclaration" })

export const TableDeclaration = Schema.Struct({
  name: Schema.String,
  /** The group of tables to which it belongs, such as "Network". */
  category: Schema.String,
  /** True for tables such as `[sinks.NAME]`. Their keys are "sinks.NAME.url". */
  named: Schema.Boolean,
  /** For named tables: a name to propose. */
  example: Schema.optional(Schema.String),
  explanation: Lines,
  settings: Schema.Array(SettingDeclaration)
})

export const ConfigSchema = Schema.Struct({
  tables: Schema.Array(TableDeclaration),
  /** The common settings, by task. The name of a named table in a key is an example. */
  tasks: Schema.Array(Schema.Struct({ title: Schema.String, keys: Lines }))
})

/** The number of a revision, or its id. A revision that has lost after a split can only be named by its id. */
const RevisionName = Schema.Union([Schema.Int, Schema.String])

export const ConfigChange = Schema.Struct({
  /** The revision that the HTTP client has seen. If there is a later one, the response is 409. */
  revision: Schema.optional(RevisionName),
  /** Returns to the stored settings of this revision. It cannot go together with `set` or `unset`. */
  restore: Schema.optional(RevisionName),
  /** Takes back the changes of this revision, and keeps later ones. It cannot go together with another change. */
  undo: Schema.optional(RevisionName),
  /** Keys, or whole tables such as "bridges.cloud". They are removed before `set` applies. */
  unset: Schema.optional(Lines),
  /** A value may be a table, which sets each of its keys. A secret that is sent back as ******** stays as it is. */
  set: Schema.optional(Schema.Record(Schema.String, Schema.Json)),
  /** Only says what would happen. */
  dry_run: Schema.optional(Schema.Boolean),
  /** From the preview of a dry run. The change is refused if it would now delete materially more. */
  confirm: Schema.optional(Schema.String)
})

/** `before` is missing for a new key, and `after` for a removed one. */
export const Difference = Schema.Struct({
  key: Schema.String,
  before: Schema.optional(Schema.Json),
  after: Schema.optional(Schema.Json)
})

export const NodeOutcome = Schema.Struct({
  node: Schema.String,
  /** "pending": the node has not responded, and takes the revision later. "ignored": it uses no stored settings. */
  state: Schema.Literals(["applied", "would_apply", "failed", "pending", "ignored"]),
  ...Foreseen.fields,
  /** The reasons for the states "failed", "pending" and "ignored". */
  faults: Lines
})

export const ConfigChanged = Schema.Struct({
  /** The new revision. After a dry run, or if nothing differs, it is the present one. */
  revision: Schema.Int,
  dry_run: Schema.Boolean,
  difference: Schema.Array(Difference),
  /** Empty if nothing differs, unless it is a dry run. */
  nodes: Schema.Array(NodeOutcome),
  /** The costs on all nodes together. */
  preview,
  warnings: Lines
})

export const RevisionEntry = Schema.Struct({
  revision: Schema.Int,
  id: Schema.String,
  author: Schema.String,
  node: Schema.String,
  time: Schema.Finite,
  /** "lost": the revision was made during a split, and at least one of its changes has lost. */
  state: Schema.Literals(["current", "earlier", "lost"]),
  difference: Schema.Array(Difference)
})

export const ConfigHistory = Schema.Struct({ revisions: Schema.Array(RevisionEntry) })
export const ConfigDiff = Schema.Struct({ from: Schema.Int, to: Schema.Int, difference: Schema.Array(Difference) })
export const ConfigExport = Schema.Struct({ revision: Schema.Int, toml: Schema.String })

export type FixedSetting = typeof FixedSetting.Type
export type NodeRevision = typeof NodeRevision.Type
export type Config = typeof Config.Type
export type TableDeclaration = typeof TableDeclaration.Type
export type ConfigSchema = typeof ConfigSchema.Type
export type ConfigChange = typeof ConfigChange.Type
export type Difference = typeof Difference.Type
export type NodeOutcome = typeof NodeOutcome.Type
export type ConfigChanged = typeof ConfigChanged.Type
export type RevisionEntry = typeof RevisionEntry.Type
export type ConfigHistory = typeof ConfigHistory.Type
export type ConfigDiff = typeof ConfigDiff.Type
export type ConfigExport = typeof ConfigExport.Type

const optionalText = Schema.optional(Schema.String)

export const ConfigApi = group("config", {
  prefix: "/api/v1/config",
  summary: "Stored settings",
  description: "Settings that the store keeps and all nodes share. The file, the environment and flags take precedence."
}, [
  HttpApiEndpoint.get("show", "/", { success: Config }).pipe(declared({
    summary: "Show the stored settings",
    description:
      "Returns the latest revision, its keys, the keys that file, environment and flags set, and the revision of each node.",
    combining: alone
  })),
  HttpApiEndpoint.patch("change", "/", {
    payload: ConfigChange,
    success: ConfigChanged,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Change stored settings",
    description:
      "Makes one revision, and responds with its effect on each node and the preview of its costs. A refused change changes nothing, and the field faults names its keys. The status is 409 for an outdated revision, and for a key that the file, the environment or a flag sets.",
    waits: settingsWait,
    combining: alone
  })),
  HttpApiEndpoint.get("schema", "/schema", { query: { table: optionalText }, success: ConfigSchema }).pipe(declared({
    summary: "Describe all settings",
    description:
      "Returns the label, type, range, default and explanation of each setting. table selects some tables, as in bridges,sinks.",
    combining: alone
  })),
  HttpApiEndpoint.get("history", "/history", { success: ConfigHistory }).pipe(declared({
    summary: "List the revisions",
    description: "Returns author, time and difference of the last 100 revisions. The latest comes first.",
    combining: alone
  })),
  HttpApiEndpoint.get("diff", "/diff", {
    query: { from: optionalText, to: optionalText },
    success: ConfigDiff,
    error: NotFound
  }).pipe(declared({
    summary: "Compare two revisions",
    description:
      "from and to are numbers or ids. By default to is the latest revision, and from is the one before to. Revision 0 has no settings.",
    combining: alone
  })),
  HttpApiEndpoint.get("export", "/export", { success: ConfigExport }).pipe(declared({
    summary: "Show the stored settings as TOML",
    description: "The text can become a settings file. Lines with a secret are comments.",
    combining: alone
  }))
])
