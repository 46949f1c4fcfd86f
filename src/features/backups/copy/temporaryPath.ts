// A place for a backup that is only passed on.
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { attempt } from "../../../store/sqlite/openReader.ts"

const prefix = "emqttd-backup-"
/** A process that was killed leaves its directory. No backup takes this long. */
const staleMillis = 86_400_000

const remove = (folder: string): void => fs.rmSync(folder, { recursive: true, force: true })

export const removeStale = (parent: string): void => {
  for (const name of fs.readdirSync(parent).filter((name) => new RegExp(`^${prefix}\\w{6}$`).test(name))) {
    const folder = path.join(parent, name)
    // oxlint-disable-next-line no-restricted-properties -- Files have the time of the system clock.
    if (Date.now() - (fs.lstatSync(folder, { throwIfNoEntry: false })?.mtimeMs ?? 0) > staleMillis) remove(folder)
  }
}

/** Returns a path in a new directory that only this user can read. */
export const temporaryPath = (parent: string) =>
  Effect.acquireRelease(
    attempt(`a temporary file in ${parent}`, () => fs.mkdtempSync(path.join(parent, prefix))),
    (folder) => Effect.sync(() => remove(folder))
  ).pipe(Effect.map((folder) => path.join(folder, "backup.sqlite")))
