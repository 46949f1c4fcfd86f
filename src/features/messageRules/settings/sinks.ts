// `[sinks.<name>]`: where message rules write their results, such as a database or a web service. Several rules can use
// one sink. The table has the settings of all types, and each type declares its own (sinkType.ts).
import { Record, type Types } from "effect"
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import { choice, duration, integer, size } from "../../../config/settingCodecs.ts"
import { defaultsOf, namedSection, onlyIf, type Setting, setting, tableSchema } from "../../../config/table.ts"
import { sinkDeclarations } from "../../../config/sections/declarations.ts"
import { serverFields } from "./sinkType.ts"

export type SinkType = keyof typeof sinkDeclarations

export const sinkTypes = Record.keys(sinkDeclarations)

/** The broker proposes and creates tables for these. */
export const typesWithTables = sinkTypes.filter((name) => sinkDeclarations[name].tables !== undefined)

const named = Object.entries(sinkDeclarations).map(([name, { note }]) => note ? `"${name}" (${note})` : `"${name}"`)

const type = setting("type", "Type", choice(sinkTypes), "postgres", "required", "trust")`
  Where the results go: ${named.slice(0, -1).join(", ")} or ${named.at(-1) ?? ""}. Required.`

const { poolSize, ...toServer } = serverFields

const forWriting = {
  batchSize: setting("batch_size", "Results per batch", integer(1, 10_000), 1_000)`
    Results in one request, {range}.`,
  batchBytes: setting("batch_bytes", "Maximum batch size", size("1KiB", "64MiB"), "1MiB")`
    The size of the results in one request, {range}. A larger result goes alone.`,
  batchMillis: setting("batch_time", "Time to fill a batch", duration("1ms", "1m", "0s"), "100ms")`
    How long a result waits for others to make a batch, {range}. "0s" = not at all.`,
  timeoutMillis: setting("timeout", "Time limit", duration("100ms", "10m"), "10s")`
    Time limit for one request, {range}.`,
  poolSize,
  retryMinMillis: setting("retry_min", "First retry pause", duration("100ms", "1h"), "1s")`
    The first pause after a failure, {range}. It grows with each further failure.`,
  retryMaxMillis: setting("retry_max", "Longest retry pause", duration("100ms", "1d"), "1m")`
    The longest pause between two attempts, {range}.`
}

const common = { type, ...toServer, ...forWriting }

/**
 * The own settings of a type follow the last shared one before them, or else stand before those for writing. Nodes of
 * different releases compare digests of the tables, so the order of released settings must stay.
 */
const entries = Object.entries<Setting>(common)
for (const name of sinkTypes) {
  let at = entries.findIndex(([, one]) => one === forWriting.batchSize)
  for (const [property, own] of Object.entries<Setting>(sinkDeclarations[name].fields)) {
    const found = entries.findIndex(([other, { key }]) => other === property || key === own.key)
    if (found === -1) entries.splice(at++, 0, [property, own])
    else if (entries[found]?.[1] === own) at = found + 1
    else throw new Error(`The sink ${name} declares the setting ${own.key} again. Share it, or give it another name.`)
  }
}

const fields = Object.fromEntries(entries) as
  & typeof common
  & Types.UnionToIntersection<(typeof sinkDeclarations)[SinkType]["fields"]>

export const sinkDefaults = defaultsOf(fields)

export const sinks = namedSection({
  example: "database",
  hasUniformTables: true,
  isLive: true,
  explanation: `
    Message rules write to sinks. Each table [sinks.NAME] is one database, Kafka topic, web service or file, and
    several rules can use it.`,
  conditions: entries.flatMap(([property, one]) => {
    const types = sinkTypes.filter((name) => property in sinkDeclarations[name].fields)
    return types.length === 0 ? [] : [onlyIf(type, types, one)]
  }),
  fields
}, tableSchema(fields, sinkDefaults))

export type SinkSettings = (typeof sinks.defaults)[number] & Dialling
