// A file in the data directory with the id of the revision that this node has applied last. A node that cannot apply a
// later one returns to it after a restart. Commands see from the file that a database has stored settings.
// A second file names the HTTP listeners that the revision closes, moves or guards. They wait for the store at a start.
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { readDataFile, replaceDataFile } from "../../../base/platform/dataFiles.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { enabledHttpListeners } from "../../../config/httpListeners.ts"
import type { NamedHttpListener, Settings } from "../../../config/Settings.ts"

const fileIn = (dataDir: string): string => path.join(dataDir, "settings-revision")
const httpFileIn = (dataDir: string): string => path.join(dataDir, "settings-http")

/** The files are only hints, so an unreadable one counts as missing. */
const read = (file: string): Effect.Effect<string | undefined> =>
  Effect.orElseSucceed(Effect.try(() => readDataFile(file)?.trim()), () => undefined)

/** Returns undefined if the node has applied none. */
export const readApplied = (dataDir: string): Effect.Effect<string | undefined> => read(fileIn(dataDir))

export const readDeferredHttp = (dataDir: string): Effect.Effect<ReadonlyArray<string>> =>
  Effect.map(read(httpFileIn(dataDir)), (names) => names ? names.split("\n") : [])

/** The first worker notes it for the whole node. Its data directory contains those of the others. */
export const hasHadStored = ({ dataDir, worker }: Settings["node"]): Effect.Effect<boolean> =>
  Effect.map(readApplied(worker > 1 ? path.dirname(dataDir) : dataDir), (id) => id !== undefined)

const exposureOf = ({ address, allow, certificate, deny, name, port }: NamedHttpListener): string =>
  JSON.stringify([name, address, port, allow, deny, certificate])

/** `base` has no stored settings, and `applied` has those of the revision. */
export const writeApplied = (dataDir: string, id: string, base: Settings, applied: Settings): Effect.Effect<void> => {
  const exposures = new Set(enabledHttpListeners(applied).map(exposureOf))
  const deferred = enabledHttpListeners(base).filter((one) => !exposures.has(exposureOf(one)))
  const write = () => {
    if (deferred.length === 0) fs.rmSync(httpFileIn(dataDir), { force: true })
    else replaceDataFile(httpFileIn(dataDir), deferred.map(({ name }) => `${name}\n`).join(""))
    replaceDataFile(fileIn(dataDir), `${id}\n`)
  }
  return Effect.catch(
    Effect.try({ try: write, catch: errorMessage }),
    (reason) => Effect.logWarning("stored settings: the applied revision cannot be noted", { reason })
  )
}
