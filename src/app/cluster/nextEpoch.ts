// Numbers the starts of a node, in a file of its data directory.
import { Effect } from "effect"
import { join } from "node:path"
import { readDataFile, replaceDataFile } from "../../base/platform/dataFiles.ts"
import { errorMessage } from "../../base/std/errors.ts"
import { ClusterFailed } from "../../cluster/ClusterFailed.ts"

/**
 * Returns a number for this start. It is based on the time, but always exceeds that of earlier starts with this data
 * directory, even if the clock was set back. Other nodes use it to detect a restart.
 */
export const nextEpoch = (dataDir: string, now: number): Effect.Effect<number, ClusterFailed> =>
  Effect.try({
    try: () => {
      const file = join(dataDir, "cluster-epoch")
      const before = Number.parseInt(readDataFile(file) ?? "0", 10)
      const epoch = Math.max(now, Number.isSafeInteger(before) ? before + 1 : 0)
      replaceDataFile(file, `${epoch}\n`)
      return epoch
    },
    catch: (error) => new ClusterFailed({ message: `cluster: ${errorMessage(error)}`, exitCode: 74 })
  })
