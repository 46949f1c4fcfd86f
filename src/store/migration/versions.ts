// The versions that a store can have, and how the rows of each are read.
// - 1 and 2 have a row for each delivery, and no log. One transaction gives them the tables of 3 (format2/).
// - 3 has today's tables, but other rows (format3/). RowMigration.ts rewrites them in steps.
// - `unfinishedVersion` has rows of both formats. Each row shows its own, and new ones are written in today's.
import { type RowReaders, rowReaders } from "../records/rows.ts"
import { storeVersion } from "../storeVersion.ts"
import { mixedReaders } from "./mixedReaders.ts"

export const format3 = 3
/** It is above the version of each release so far, so all of them refuse such a store. */
export const unfinishedVersion = 4003

export const isKnownVersion = (version: number): boolean => version <= storeVersion || version === unfinishedVersion

export const hasLog = (version: number): boolean => version >= format3

export const hasRecords = (version: number): boolean => version >= 2

export const readersFor = (version: number): RowReaders => version === storeVersion ? rowReaders : mixedReaders
