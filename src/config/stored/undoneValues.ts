// Takes back the changes of one revision, and keeps those of later ones, as `git revert` does. Pure.
import { Result } from "effect"
import type { Catalog } from "../Catalog.ts"
import type { KeyError } from "../guard/tablesOf.ts"
import { sectionOf, tableOf } from "./keys.ts"
import { changedKeys, type StoredValues } from "./Revision.ts"

/**
 * Returns the part of the settings that can only be taken back as a whole. Half of a bridge is of no use, and a later
 * password must not go to an earlier address.
 */
const unitOf = (catalog: Catalog, key: string): string => {
  const section = sectionOf(catalog, key)
  const hasSecrets = Object.values(section?.fields ?? {}).some(({ codec }) => codec.isSecret)
  return section?.example !== undefined || hasSecrets ? tableOf(catalog, key) : key
}

/** The revision has turned `before` into `after`. Fails with the later changes that are in the way. */
export const undoneValues = (
  catalog: Catalog,
  before: StoredValues,
  after: StoredValues,
  latest: StoredValues
): Result.Result<StoredValues, ReadonlyArray<KeyError>> => {
  const keys = changedKeys(before, after)
  const units = new Set(keys.map((key) => unitOf(catalog, key)))
  const inTheWay = changedKeys(after, latest).filter((key) => units.has(unitOf(catalog, key)))
  if (inTheWay.length > 0) {
    const message = "a later revision has changed it, so nothing was undone. Change the settings directly"
    return Result.fail(inTheWay.map((key) => ({ key, message })))
  }
  const values = new Map(latest)
  for (const key of keys) {
    const value = before.get(key)
    if (value === undefined) values.delete(key)
    else values.set(key, value)
  }
  return Result.succeed(values)
}
