// `[sinks.<name>]`: where message rules write their results, such as a database or a web service. Several rules can use
// one sink. The table has the settings of all types, and each type declares its own (sinkType.ts).
import { Record, type Types } from "effect"
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import { choice, duration, integer, size } from "../../../config/settingCodecs.ts"
import type { SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"
import {
  defaultsOf,
  type Fields,
  type Named,
  namedSection,
  onlyIf,
  type Setting,
  setting,
  tableCodec,
  type ValuesOf
} from "../../../config/table.ts"
import { declaration as file } from "../sinks/file/declaration.ts"
import { declaration as http } from "../sinks/http/declaration.ts"
import { declaration as influx } from "../sinks/influx/declaration.ts"
import { declaration as mysql } from "../sinks/mysql/declaration.ts"
import { declaration as postgres } from "../sinks/postgres/declaration.ts"
import { declaration as redis } from "../sinks/redis/declaration.ts"
import { serverFields, type TableDialect } from "./sinkType.ts"

const ownTypes = { postgres, mysql, influx, redis, http, file }

type OwnTypes = typeof ownTypes

/** Another feature adds a type by module augmentation, and by `sinkTypes` and `sinkModules` of its declaration. */
export interface SinkDeclarations extends OwnTypes {}

declare module "../../../config/SettingsDeclaration.ts" {
  interface SettingsDeclaration {
    readonly sinkTypes?: Partial<SinkDeclarations>
  }
}

export type SinkType = keyof SinkDeclarations

export const sinkTypesIn = (all: ReadonlyArray<SettingsDeclaration>) =>
  all.reduce((types, { sinkTypes }) => ({ ...types, ...sinkTypes }), ownTypes) as SinkDeclarations

/** The broker proposes and creates tables for these. */
export const tableDialects: ReadonlyMap<SinkType, TableDialect> = new Map(
  Record.toEntries(ownTypes).flatMap(([name, { tables }]) => tables === undefined ? [] : [[name, tables] as const])
)

export const typesWithTables = [...tableDialects.keys()]

const typeSetting = (types: SinkDeclarations) => {
  const named = Record.toEntries(types).map(([name, { note }]) => note ? `"${name}" (${note})` : `"${name}"`)
  return setting("type", "Type", choice(Record.keys(types)), "postgres", "required", "trust")`
    Where the results go: ${named.slice(0, -1).join(", ")} or ${named.at(-1) ?? ""}. Required.`
}

const { poolSize, ...toServer } = serverFields

const forWriting = {
  batchSize: setting("batch_size", "Results per batch", integer(1, 10_000), 1_000)`
    Results in one request, {range}.`,
  batchBytes: setting("batch_bytes", "Maximum batch size", size("1KiB", "64MiB"), "1MiB")`
    The size of the results in one request, {range}. A larger result goes alone.`,
  batchMillis: setting("batch_time", "Time to fill a batch", duration("1ms", "1m", "0s"), "100ms")`
    How long a result waits for others to make a batch, {range}. "0s" = not at all.`,
  timeoutMillis: setting("timeout", "Time limit", duration("100ms", "10m"), "10s")`
    Time limit for the response to one request, {range}. The time for its upload is added, so a large batch also passes
    a slow link.`,
  poolSize,
  retryMinMillis: setting("retry_min", "First retry pause", duration("100ms", "1h"), "1s")`
    The first pause after a failure, {range}. It grows with each further failure.`,
  retryMaxMillis: setting("retry_max", "Longest retry pause", duration("100ms", "1d"), "1m")`
    The longest pause between two attempts, {range}.`
}

type SinkFields =
  & { readonly type: Setting<SinkType> }
  & typeof toServer
  & typeof forWriting
  & Types.UnionToIntersection<SinkDeclarations[SinkType]["fields"]>

/**
 * The own settings of a type follow the last shared one before them, or else stand before those for writing. Nodes of
 * different releases compare digests of the tables, so the order of released settings must stay.
 */
const fieldsOf = (types: SinkDeclarations): SinkFields => {
  const entries = Object.entries<Setting>({ type: typeSetting(types), ...toServer, ...forWriting })
  for (const name of Record.keys(types)) {
    let at = entries.findIndex(([, one]) => one === forWriting.batchSize)
    for (const [property, own] of Object.entries<Setting>(types[name].fields)) {
      const found = entries.findIndex(([other, { key }]) => other === property || key === own.key)
      if (found === -1) entries.splice(at++, 0, [property, own])
      else if (entries[found]?.[1] === own) at = found + 1
      else throw new Error(`The sink ${name} declares the setting ${own.key} again. Share it, or give it another name.`)
    }
  }
  return Object.fromEntries(entries) as SinkFields
}

/** The table `[sinks.<name>]` as the features of this program make it. */
interface SinkTable {
  readonly example: string
  readonly fields: Fields
  readonly types: SinkDeclarations
  readonly declarations: ReadonlyArray<SettingsDeclaration>
}

const madeBy = Symbol("table")

/** A sink carries the declaration of its table, as settings carry their catalog. */
export type SinkSettings = Named<ValuesOf<SinkFields>> & Dialling & { readonly [madeBy]: () => SinkTable }

export const tableOfSink = (sink: SinkSettings): SinkTable => sink[madeBy]()

export const typeOfSink = (sink: SinkSettings) => tableOfSink(sink).types[sink.type]

export const sinksSection = (declarations: ReadonlyArray<SettingsDeclaration>) => {
  const types = sinkTypesIn(declarations)
  const fields = fieldsOf(types)
  const table: SinkTable = { example: "database", fields, types, declarations }
  const defaults = { ...defaultsOf(fields), [madeBy]: () => table }
  return namedSection({
    example: table.example,
    canWait: true,
    keepsFiles: true,
    hasUniformTables: true,
    isLive: true,
    explanation: `
      Message rules write to sinks. Each table [sinks.NAME] is one database, Kafka topic, web service or file, and
      several rules can use it.`,
    conditions: Object.entries<Setting>(fields).flatMap(([property, one]) => {
      const owners = Record.keys(types).filter((name) => property in types[name].fields)
      return owners.length === 0 ? [] : [onlyIf(fields.type, owners, one)]
    }),
    fields
  }, tableCodec(fields, defaults))
}
