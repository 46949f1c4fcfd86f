// The figures of the budget for disk space. SQLite's thread measures them, and SpaceBudget.ts acts on them.
import { statfsSync } from "node:fs"

export interface Space {
  /** The size that the store may reach: `store.max_size`, or less if the disk has no more. */
  readonly limitBytes: number
  /** Batches of this size fit into the reserve, and do not overshoot the limit by much. */
  readonly maxWriteBytes: number
  /** True if less than half of the reserve is left on the disk. */
  readonly isReserveLow: boolean
}

const maxHeadroomBytes = 128 * 1024 * 1024

/** The space for the messages that arrive while history is being deleted. */
export const headroomOf = (limitBytes: number): number => Math.min(limitBytes / 8, maxHeadroomBytes)

/** History gives way above this size. */
export const highWatermarkOf = (limitBytes: number): number => limitBytes - headroomOf(limitBytes)

/** The reserve has this many parts of the same size (sqlite/Reserve.ts). */
export const reserveParts = 3
const minPartBytes = 256 * 1024
/** For a longer write-ahead log, SQLite would have to enlarge its shared memory, which is a file too. */
const maxPartBytes = 15 * 1024 * 1024

/** `bytes` are the files of a store and its share of the free space. A power of two rarely changes. */
export const reservePartOf = (bytes: number): number =>
  Math.max(minPartBytes, Math.min(2 ** Math.floor(Math.log2(bytes / 16)), maxPartBytes))

/** The free space of the disk with this file. Infinity if the system does not tell it. */
export const freeBytesAt = (file: string, counted: "bavail" | "bfree" = "bavail"): number => {
  try {
    const { [counted]: free, blocks, bsize } = statfsSync(file)
    return blocks > 0 ? free * bsize : Infinity
  } catch {
    // Deno may lack the permission, and some file systems lack the call. A full disk then shows as a failed commit.
    return Infinity
  }
}
