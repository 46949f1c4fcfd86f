// A file in the data directory with the id of the revision that this node has applied last. A node that cannot apply a
// later one returns to it after a restart. Commands see from the file that a database has stored settings.
import { Effect } from "effect"
import * as path from "node:path"
import type { Settings } from "../../config/Settings.ts"
import { readDataFile, replaceDataFile } from "../../platform/dataFiles.ts"
import { errorMessage } from "../../platform/errors.ts"

const fileIn = (dataDir: string): string => path.join(dataDir, "settings-revision")

/** Returns undefined if the node has applied none. The file is only a hint, so the same holds if it is unreadable. */
export const readApplied = (dataDir: string): Effect.Effect<string | undefined> =>
  Effect.orElseSucceed(Effect.try(() => readDataFile(fileIn(dataDir))?.trim()), () => undefined)

/** The first worker notes it for the whole node. Its data directory contains those of the others. */
export const hasHadStored = ({ dataDir, worker }: Settings["node"]): Effect.Effect<boolean> =>
  Effect.map(readApplied(worker > 1 ? path.dirname(dataDir) : dataDir), (id) => id !== undefined)

export const writeApplied = (dataDir: string, id: string): Effect.Effect<void> =>
  Effect.catch(
    Effect.try({ try: () => replaceDataFile(fileIn(dataDir), `${id}\n`), catch: errorMessage }),
    (reason) => Effect.logWarning("stored settings: the applied revision cannot be noted", { reason })
  )
