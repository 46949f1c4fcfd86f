// Decides which dead letters are deleted first when there are too many. Pure.
// The largest owner pays first, so that no owner can push out the letters of a smaller one (max-min fairness).
import { sumOf } from "../../base/std/collections.ts"
import type { Part } from "./Entry.ts"

/** An owner loses the letters of clean starts first, and then its oldest ones. */
export const inOrderOfGivingWay = (parts: Iterable<Part>, sizeOf: (part: Part) => number): ReadonlyArray<Part> =>
  [...Map.groupBy(parts, ({ entry }) => entry.addressee.owner ?? "").values()]
    .flatMap((own) => {
      let load = sumOf(own, sizeOf)
      own.sort((one, other) => Number(other.entry.isUnwanted) - Number(one.entry.isUnwanted) || one.at - other.at)
      return own.map((part) => ({ part, loadBefore: (load -= sizeOf(part)) + sizeOf(part) }))
    })
    .sort((one, other) => other.loadBefore - one.loadBefore || one.part.at - other.part.at)
    .map(({ part }) => part)
