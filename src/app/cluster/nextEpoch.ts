// Numbers the starts of a node, in a file of its data directory.
import { Effect } from "effect"
import { join } from "node:path"
import { readDataFile, replaceDataFile } from "../../base/platform/dataFiles.ts"
import { errorMessage } from "../../base/std/errors.ts"
import { ClusterFailed } from "../../cluster/ClusterFailed.ts"

const fileIn = (dataDir: string): string => join(dataDir, "cluster-epoch")

/** 0 if the node has never been in a cluster. Throws if the file cannot be read. */
export const lastEpoch = (dataDir: string): number => {
  const epoch = Number.parseInt(readDataFile(fileIn(dataDir)) ?? "0", 10)
  return Number.isSafeInteger(epoch) ? epoch : 0
}

/**
 * Returns a number for this start. It is based on the time, but always exceeds that of earlier starts with this data
 * directory, even if the clock was set back. Other nodes use it to detect a restart.
 */
export const nextEpoch = (dataDir: string, now: number): Effect.Effect<number, ClusterFailed> =>
  Effect.try({
    try: () => {
      const epoch = Math.max(now, lastEpoch(dataDir) + 1)
      replaceDataFile(fileIn(dataDir), `${epoch}\n`)
      return epoch
    },
    catch: (error) => new ClusterFailed({ message: `cluster: ${errorMessage(error)}`, exitCode: 74 })
  })
