// One revision of the stored settings, and its record in the store. Pure.
// Invariants: a revision never changes, and it has all stored values. So one record is enough to apply it, and a kill
// leaves either the old or the new settings. All nodes order revisions in the same way.
import { Option, Schema } from "effect"
import { randomBytes } from "node:crypto"
import { isDeepStrictEqual } from "node:util"
import { readJson } from "../../base/platform/json/readJson.ts"
import { ascending } from "../../base/std/collections.ts"

/** Values as in the file, by keys such as "listeners.tls.port". They contain the secrets. */
export type StoredValues = ReadonlyMap<string, Schema.Json>

export interface Revision {
  /** Unique in the cluster, such as "7-3fa9c1d2". During a split, two revisions can get the same number. */
  readonly id: string
  readonly number: number
  /** The id of the revision that was changed. */
  readonly parent: string
  readonly author: string
  readonly node: string
  /** In ms since 1970. */
  readonly time: number
  /** The ids of lost revisions that the author could see. They need no attention any more. */
  readonly settles: ReadonlyArray<string>
  readonly values: StoredValues
  readonly lineage: Lineage
}

/** Names the revision that has set or removed a key. */
export type Edit = Pick<Revision, "id" | "number" | "time">

/** A merge has dropped the change of `key` in revision `id`. The merged revision `side` has the dropped value too. */
export type LostChange = typeof LostChange.Type
const LostChange = Schema.Struct({ key: Schema.String, id: Schema.String, side: Schema.String })

/** The past of a revision, as far as a merge needs it. It outlasts the history. */
export interface Lineage {
  /** The last edit of each key. That of a removed key is its tombstone. */
  readonly edits: ReadonlyMap<string, Edit>
  /** A key without an edit has not changed after this revision. */
  readonly horizon: Edit
  /** The ids of the revision and its ancestors, the latest first. Empty if its past is unknown: it is never merged. */
  readonly includes: ReadonlyArray<string>
  /** The losers of all merges since an author's last change. */
  readonly lost: ReadonlyArray<LostChange>
}

/** Stands for the time before the first change. */
export const noRevision: Revision = {
  id: "0",
  number: 0,
  parent: "",
  author: "",
  node: "",
  time: 0,
  settles: [],
  values: new Map(),
  lineage: { edits: new Map(), horizon: { id: "0", number: 0, time: 0 }, includes: ["0"], lost: [] }
}

/** The limit for the tombstones, the ancestors and the losers of a lineage. The oldest ones go first. */
const maxRemembered = 1_000

export const bounded = (values: StoredValues, { edits, horizon, includes, lost }: Lineage): Lineage => {
  const tombstones = [...edits].filter(([key]) => !values.has(key)).sort(([, a], [, b]) => winnerFirst(a, b))
  const dropped = new Map(tombstones.slice(maxRemembered))
  return {
    edits: new Map([...edits].filter(([key]) => !dropped.has(key))),
    horizon: [horizon, ...dropped.values()].sort(winnerFirst)[0] ?? horizon,
    includes: includes.slice(0, maxRemembered),
    lost: lost.slice(0, maxRemembered)
  }
}

export const changedKeys = (before: StoredValues, after: StoredValues): ReadonlyArray<string> =>
  [...new Set([...before.keys(), ...after.keys()])]
    .filter((key) => before.get(key) !== after.get(key) && !isDeepStrictEqual(before.get(key), after.get(key)))
    .sort()

export const withLineage = (revision: Omit<Revision, "lineage">, parent: Revision): Revision => {
  const { id, number, time, values } = revision
  const { edits: former, horizon, includes } = parent.lineage
  const edits = new Map(former)
  for (const key of changedKeys(parent.values, values)) edits.set(key, { id, number, time })
  return { ...revision, lineage: bounded(values, { edits, horizon, includes: [id, ...includes], lost: [] }) }
}

export const revisionAfter = (
  parent: Revision,
  made: Omit<Revision, "id" | "lineage" | "number" | "parent">
): Revision => {
  const number = parent.number + 1
  return withLineage({ ...made, id: `${number}-${randomBytes(4).toString("hex")}`, number, parent: parent.id }, parent)
}

/** Sorts the winner first: the revision with the higher number, and among equal numbers the one that was made first. */
export const winnerFirst = (one: Edit, other: Edit): number =>
  other.number - one.number || one.time - other.time || ascending(one.id, other.id)

/** The values as a list of pairs, for JSON. */
export const ValuePairs = Schema.Array(Schema.Tuple([Schema.String, Schema.Json]))

const StoredEdit = Schema.Struct({ id: Schema.String, number: Schema.Int, time: Schema.Finite })

const decodeRecord = Schema.decodeUnknownOption(Schema.Struct({
  number: Schema.Int,
  parent: Schema.String,
  author: Schema.String,
  node: Schema.String,
  time: Schema.Finite,
  settles: Schema.Array(Schema.String),
  values: ValuePairs,
  lineage: Schema.Struct({
    /** Each edit with its keys. A number is an index into `values`, so that the record fits into a small frame. */
    edits: Schema.Array(Schema.Tuple([StoredEdit, Schema.Array(Schema.Union([Schema.String, Schema.Int]))])),
    horizon: StoredEdit,
    includes: Schema.Array(Schema.String),
    lost: Schema.Array(LostChange)
  })
}))

export const recordOf = ({ author, lineage, node, number, parent, settles, time, values }: Revision): Uint8Array => {
  const indexes = new Map([...values.keys()].map((key, index) => [key, index]))
  const edits = [...Map.groupBy(lineage.edits, ([, { id }]) => id).values()]
    .map((same) => [same[0]?.[1], same.map(([key]) => indexes.get(key) ?? key)])
  const fields = { number, parent, author, node, time, settles, values: [...values] }
  return new TextEncoder().encode(JSON.stringify({ ...fields, lineage: { ...lineage, edits } }))
}

/** Returns undefined if the record is damaged. */
export const revisionOf = (id: string, record: Uint8Array): Revision | undefined => {
  const read = Option.getOrUndefined(decodeRecord(readJson(new TextDecoder().decode(record))))
  if (read === undefined) return undefined
  const { lineage, values } = read
  const keyOf = (key: number | string) => typeof key === "string" ? key : values[key]?.[0] ?? ""
  const edits = new Map(lineage.edits.flatMap(([edit, keys]) => keys.map((key) => [keyOf(key), edit] as const)))
  return { ...read, id, values: new Map(values), lineage: { ...lineage, edits } }
}
