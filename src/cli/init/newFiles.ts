// Writes the files of `emqttd init`.
// Invariants: no existing file changes. If the command fails later, the new files are removed again.
import { Effect, Exit } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import type { Upload } from "../../access/uploads/Upload.ts"
import { filesFolder } from "../../config/guard/filesFolder.ts"
import { createDataFile, createDataFolder } from "../../platform/dataFiles.ts"
import { errorCode } from "../../std/errors.ts"
import { ExitCode, exitWith } from "../../terminal/Exit.ts"
import { fileErrorReason } from "../../terminal/fileErrorReason.ts"

/** `write` returns false if it has left an existing file alone. */
const create = (file: string, write: () => boolean) =>
  Effect.acquireRelease(
    Effect.try(write),
    (isNew, exit) => Effect.sync(() => isNew && Exit.isFailure(exit) && fs.rmSync(file, { force: true }))
  ).pipe(Effect.catch(({ cause }) =>
    errorCode(cause) === "EEXIST"
      ? exitWith(ExitCode.Refused, [`emqttd: ${file} exists already. Move it away, and run the command again.`])
      : exitWith(ExitCode.InputOutput, [`emqttd: cannot write ${file}: ${fileErrorReason(cause)}`])
  ))

export const createFile = (file: string, text: string, { isSecret = false } = {}) =>
  create(file, () => {
    fs.writeFileSync(file, text, { flag: "wx", mode: isSecret ? 0o600 : 0o644, flush: true })
    return true
  })

/** The broker would write it at its start, but `emqttd check` needs it before. It gets the owner of the data directory. */
export const createUploadFile = (dataDir: string, { name, text }: Upload) => {
  const file = path.join(filesFolder(dataDir), name)
  return create(file, () => {
    createDataFolder(filesFolder(dataDir))
    return createDataFile(file, text)
  })
}
