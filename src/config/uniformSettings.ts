// The settings that should be the same on all nodes of a cluster. If they differ, a client gets other rights, limits or
// messages when it connects to another node. Pure.
// Secrets, paths and the addresses of nodes are not among them.
import { Schema } from "effect"
import { createHash } from "node:crypto"
import { isDeepStrictEqual } from "node:util"
import { ascending } from "../base/std/collections.ts"
import { sectionsOf } from "./Catalog.ts"
import type { Settings } from "./Settings.ts"
import { valueAt } from "./SettingsSource.ts"
import type { Fields, Named } from "./table.ts"

/** The ending of a key whose value has a digest for each named table, as "bridges.*" has. */
const eachTable = ".*"
/** Other nodes get no longer value. Above it, one digest stands for all tables. */
const maxDigestsLength = 2_000

/** Values as texts, by keys such as "queue.capacity". Other nodes compare them with their own. */
export const uniformSettings = (settings: Settings): ReadonlyMap<string, string> => {
  const values: Array<readonly [key: string, value: string]> = []
  const names: typeof values = []
  for (const [table, { fields, hasUniformNames, hasUniformTables }] of sectionsOf(settings)) {
    for (const [name, { codec, key, marks }] of Object.entries(fields)) {
      if (!marks.includes("uniform")) continue
      values.push([`${table}.${key}`, String(Schema.encodeSync(codec.schema())(valueAt(settings, [table, name])))])
    }
    const tables = settings[table]
    if (!Array.isArray(tables)) continue
    if (hasUniformNames) names.push([table, tables.map(({ name }) => name).sort().join()])
    if (hasUniformTables) names.push([table + eachTable, digestsOf(tables, fields)])
  }
  return new Map([values, names].flatMap((list) => list.sort(([a], [b]) => ascending(a, b))))
}

/** False only if the uniform settings of a node show that it stores nothing. */
export const hasStore = (uniform: ReadonlyMap<string, string>): boolean =>
  uniform.get("store.engine") !== "memory" && uniform.get("store.durability") !== "memory"

/** True if the uniform settings of a node show that it has no such table, as `[bridges.cloud]`. */
export const lacksTable = (uniform: ReadonlyMap<string, string> | undefined, table: string, name: string): boolean => {
  const digests = new URLSearchParams(uniform?.get(table + eachTable) ?? "*")
  return !digests.has(name) && !digests.has("*")
}

const digestsOf = (tables: ReadonlyArray<Named<object>>, fields: Fields): string => {
  const sorted = tables.toSorted((one, other) => ascending(one.name, other.name))
  const digests = sorted.map(({ name, ...table }) =>
    `${encodeURIComponent(name)}=${digestOf(comparable(table, fields))}`
  )
  const all = digests.join("&")
  return all.length <= maxDigestsLength ? all : `*=${digestOf(all)}`
}

/** Encoding hides secrets. Defaults are left out, so that a release with a further setting has the same digests. */
const comparable = (table: object, fields: Fields): unknown =>
  Object.entries(table).flatMap(([name, value]) => {
    const field = fields[name]
    // The limits have the ports of this node.
    if (name === "dialLimits") return []
    if (field === undefined) return Object.keys(value ?? {}).length === 0 ? [] : [[name, value]]
    if (field.codec.shape.kind === "path" || isDeepStrictEqual(value, field.default)) return []
    const { codec, fields: inner } = field
    if (inner !== undefined && Array.isArray(value)) return [[name, value.map((one) => comparable(one, inner))]]
    return [[name, Schema.encodeSync(codec.schema())(value)]]
  })

const digestOf = (value: unknown): string =>
  createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 8)

/**
 * Compares the uniform settings of nodes. If the release of a node does not know a key, that node is left out for this
 * key.
 */
export const differentSettings = (
  byNode: ReadonlyMap<string, ReadonlyMap<string, string>>
) => {
  const rows = [...byNode].flatMap(([node, uniform]) => [...uniform].map(([key, value]) => ({ node, key, value })))
  return [...Map.groupBy(rows, ({ key }) => key).values()]
    .flatMap((ofKey) => [...Map.groupBy(byTable(ofKey), ({ key }) => key)])
    .map(([key, ofKey]) => ({
      key,
      values: [...Map.groupBy(ofKey, ({ value }) => value)]
        .map(([value, same]) => ({ value, nodes: same.map(({ node }) => node).sort() }))
    }))
    .filter(({ values }) => values.length > 1)
}

interface Row {
  readonly node: string
  readonly key: string
  readonly value: string
}

/** Splits rows of "bridges.*" into those of "bridges.cloud" and so on. A node without the table has the value "". */
const byTable = (ofKey: ReadonlyArray<Row>): ReadonlyArray<Row> => {
  if (ofKey[0]?.key.endsWith(eachTable) !== true) return ofKey
  const names = new Set(ofKey.flatMap(({ value }) => [...new URLSearchParams(value).keys()]))
  return ofKey.flatMap(({ key, node, value }) => {
    const digests = new URLSearchParams(value)
    return Array.from(names, (name) => ({ node, key: key.slice(0, -1) + name, value: digests.get(name) ?? "" }))
  })
}
