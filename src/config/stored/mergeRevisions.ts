// Merges two revisions of which neither includes the other, as after a split brain. Each key is a last-writer-wins
// register with the revision number as its Lamport clock, so a merge needs no common ancestor.
// Nodes that agree on which values are valid make the same record, with the same id.
import { Effect } from "effect"
import { createHash } from "node:crypto"
import type { Catalog } from "../Catalog.ts"
import { tableOf } from "./keys.ts"
import {
  bounded,
  changedKeys,
  type Edit,
  type LostChange,
  type Revision,
  type StoredValues,
  winnerFirst
} from "./Revision.ts"

export type IsValid = (values: StoredValues) => Effect.Effect<boolean>

export const isMerge = (id: string): boolean => id.includes("-m")

export const mergeRevisions = Effect.fnUntraced(function* (
  catalog: Catalog,
  latest: Revision,
  other: Revision,
  isValid: IsValid
): Effect.fn.Return<Revision> {
  const sides = [latest, other]
  const lineages = sides.map(({ lineage }) => lineage)
  const winnerOf = (key: string) => winsKey(other, latest, key) ? other : latest
  const differing = changedKeys(latest.values, other.values)
  const byKey = withKeys(latest.values, other.values, differing.filter((key) => winnerOf(key) === other))
  const preferred = winnerFirst(lastEdit(other), lastEdit(latest)) < 0 ? other : latest
  const whole = withWholeTables(catalog, withWholeTables(catalog, byKey, latest, other), other, latest)
  const values = yield* validPart(catalog, preferred.values, whole, isValid)
  const overruled = changedKeys(byKey, values)

  const lost = [...lostChanges(latest, other, values, overruled), ...lostChanges(other, latest, values, overruled)]
  const edits = new Map<string, Edit>()
  for (const key of lineages.flatMap((one) => [...one.edits.keys()]).sort()) {
    const edit = winnerOf(key).lineage.edits.get(key)
    if (edit !== undefined) edits.set(key, edit)
  }
  // The latest ids of both sides come first, because the list is cut at its end.
  const includes = lineages.flatMap((one) => [...one.includes.entries()]).sort(([a], [b]) => a - b).map(([, id]) => id)
  const digest = createHash("sha256").update(JSON.stringify([includes, overruled])).digest("hex").slice(0, 8)
  const number = latest.number + 1
  const edit = { id: `${number}-m${digest}`, number, time: Math.max(latest.time, other.time) }
  for (const key of overruled) edits.set(key, edit)
  const allLost = [...lost, ...lineages.flatMap((one) => one.lost)]
  return {
    ...edit,
    parent: latest.id,
    author: "merge",
    node: other.node,
    settles: lost.length === 0 ? [other.id] : [],
    values,
    lineage: bounded(values, {
      edits,
      horizon: lineages.map(({ horizon }) => horizon).reduce(later),
      includes: [edit.id, ...new Set(includes)],
      lost: [...new Map(allLost.map((one) => [`${one.id} ${one.key}`, one])).values()]
    })
  }
})

const later = (one: Edit, other: Edit): Edit => winnerFirst(other, one) < 0 ? other : one

const lastEdit = (side: Revision): Edit => [...side.lineage.edits.values()].reduce(later, side.lineage.horizon)

const winsKey = (side: Revision, rival: Revision, key: string): boolean => {
  const [own, theirs] = [side.lineage, rival.lineage]
  const [edit, rivalEdit] = [own.edits.get(key), theirs.edits.get(key)]
  if (edit === undefined) {
    return rivalEdit === undefined ? winnerFirst(own.horizon, theirs.horizon) < 0 : !winsKey(rival, side, key)
  }
  if (rivalEdit !== undefined) return winnerFirst(edit, rivalEdit) < 0
  // The rival may have overwritten this edit before its horizon.
  const { horizon, includes } = theirs
  return edit.number > horizon.number ||
    (edit.time > horizon.time && !rival.values.has(key) && !includes.includes(edit.id))
}

const withKeys = (values: StoredValues, source: StoredValues, keys: ReadonlyArray<string>): StoredValues => {
  const result = new Map(values)
  for (const key of keys) {
    const value = source.get(key)
    if (value === undefined) result.delete(key)
    else result.set(key, value)
  }
  return result
}

/** The keys of a listener or a bridge belong together. Those of a zone or of a table such as `limits` stand alone. */
const unitOf = (catalog: Catalog, key: string): string =>
  tableOf(catalog, key).includes(".") && !key.startsWith("zones.") ? tableOf(catalog, key) : key

/** Undoes the removal of a table if a key of `keeper` survives it. Half a listener could be open to everybody. */
const withWholeTables = (catalog: Catalog, merged: StoredValues, keeper: Revision, remover: Revision): StoredValues => {
  const unitsIn = (values: StoredValues) => new Set([...values.keys()].map((key) => unitOf(catalog, key)))
  const [surviving, ofRemover] = [unitsIn(merged), unitsIn(remover.values)]
  const keys = [...keeper.values.keys()].filter((key) =>
    surviving.has(unitOf(catalog, key)) && !ofRemover.has(unitOf(catalog, key))
  )
  return withKeys(merged, keeper.values, keys)
}

/** Goes from `start` as far towards `wanted` as the values stay valid. */
const validPart = Effect.fnUntraced(
  function* (catalog: Catalog, start: StoredValues, wanted: StoredValues, isValid: IsValid) {
    let values = start
    // A table may need another one that comes later, as a message rule needs its sink.
    for (let before: StoredValues | undefined; before !== values;) {
      before = values
      for (const groupOf of [() => "", tableOf, unitOf]) {
        for (const keys of Map.groupBy(changedKeys(values, wanted), (key) => groupOf(catalog, key)).values()) {
          const tried = withKeys(values, wanted, keys)
          if (yield* isValid(tried)) values = tried
        }
      }
    }
    return values
  }
)

/** A value that the rival has seen and replaced is not lost. */
const lostChanges = (
  side: Revision,
  rival: Revision,
  merged: StoredValues,
  overruled: ReadonlyArray<string>
): ReadonlyArray<LostChange> =>
  changedKeys(side.values, merged).flatMap((key) => {
    const { edits, includes } = side.lineage
    const id = edits.get(key)?.id
    const isUnseen = id !== undefined && includes.includes(id) && !rival.lineage.includes.includes(id)
    return isUnseen || overruled.includes(key) ? [{ key, id: id ?? side.id, side: side.id }] : []
  })
