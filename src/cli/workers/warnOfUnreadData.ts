// Warns of stored data that no worker reads, because the node now runs with fewer workers than before. Used by start.ts
// and runWorkers.ts.
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { workerDirectory } from "../../config/workerSettings.ts"

/** Each worker has its own directory. The node reads those of the workers that it starts. */
export const warnOfUnreadData = (dataDir: string, workers: number) =>
  Effect.suspend(() => {
    const left = fs.readdirSync(dataDir).filter((name) => Number(/^worker-(\d+)$/.exec(name)?.[1] ?? 0) > workers)
    if (left.length === 0) return Effect.void
    return Effect.logWarning(
      "data of former workers is not read, because the node now has fewer workers. Start as many workers as before, or move the data with emqttd store export and import",
      { directories: left.map((name) => path.join(dataDir, name)).join(", "), to: workerDirectory(dataDir, 1) }
    )
  })
