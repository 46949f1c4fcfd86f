// Chooses the newest backup in a directory whose pages and rows can all be read, and names each file that it skips.
import { Console, Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { plain } from "../../../base/terminal/render.ts"
import type { Settings } from "../../../config/Settings.ts"
import { onFile } from "../../../manage/store/storeJob.ts"
import { type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import { nodeOfClusterBackup } from "../../../store/migration/backupNames.ts"
import { attempt, openSqliteReader } from "../../../store/sqlite/openReader.ts"
import { checkStore } from "../../../store/transfer/exportStore.ts"
import { openBackup, readManifest, temporaryFile } from "../copy/backupFile.ts"
import { temporaryPath } from "../copy/temporaryPath.ts"
import { nodeInName } from "../schedule/scheduledName.ts"

const refuse = (message: string) => Effect.fail(storeFailure("other", plain(message)))

/** A full disk or a missing permission is no reason to restore older data. */
const orSkip = <A>(file: string, work: Effect.Effect<A, StoreFailure>) =>
  Effect.catch(
    Effect.map(work, (result): ReadonlyArray<A> => [result]),
    (failure) =>
      failure.kind === "full" || failure.kind === "read_only"
        ? Effect.fail(failure)
        : Effect.as(Console.error(plain(`warning: skipped ${path.basename(file)}: ${failure.message}`)), [])
  )

const describe = Effect.fnUntraced(function* (file: string) {
  // SQLite does not tell a missing permission from other errors.
  yield* attempt(file, () => fs.closeSync(fs.openSync(file, "r")))
  const manifest = yield* readManifest(file)
  const at = manifest?.made_at ?? (yield* onFile("read", file, () => fs.statSync(file).mtimeMs))
  const node = manifest?.node ?? nodeOfClusterBackup(path.basename(file))
  return { file, at, manifest, node: node && nodeInName(node) }
})

const verify = Effect.fnUntraced(function* (file: string, copy: string) {
  const backup = yield* openBackup(file)
  if (!backup.isWholeNode) return yield* refuse("it is not the backup of a whole node")
  for (const worker of backup.workers) {
    const { errors: [error] } = yield* Effect.scoped(Effect.gen(function* () {
      yield* temporaryFile(copy)
      yield* attempt(file, () => backup.extract(worker, copy))
      return yield* checkStore(yield* openSqliteReader(copy))
    }))
    if (error !== undefined) return yield* refuse(error)
  }
}, Effect.scoped)

/** A new, empty broker may have written the newest backup, and its clock may be wrong. So the operator has to choose. */
const requireOneSeries = (newestFirst: ReadonlyArray<Effect.Success<ReturnType<typeof describe>>>) => {
  const scheduled = newestFirst.filter(({ manifest }) => manifest?.had_schedule)
  const all = [...new Set(scheduled.map(({ manifest }) => manifest?.series))]
  if (all.length <= 1) return Effect.void
  const lines = all.map((series) => {
    const backups = scheduled.filter(({ manifest }) => manifest?.series === series)
    return `  ${backups[0]?.file} (the newest of ${backups.length})`
  })
  return Effect.fail(storeFailure(
    "other",
    [
      `the directory has backups of ${all.length} installations, and those of a new installation lack your data:`,
      ...lines,
      "Nothing is restored. Repeat the command with the file that you want instead of the directory."
    ].map(plain).join("\n")
  ))
}

export const chooseBackup = Effect.fnUntraced(function* (directory: string, { node: { dataDir, name } }: Settings) {
  const files = (yield* onFile("read", directory, () => fs.readdirSync(directory)))
    .filter((one) => one.endsWith(".sqlite")).map((one) => path.join(directory, one))
  const all = (yield* Effect.forEach(files, (file) => orSkip(file, describe(file)))).flat()
  const nodes = [...new Set(all.flatMap(({ node }) => node ?? []))].sort()
  const own = nodes.length > 1 ? all.filter(({ node }) => node === nodeInName(name)) : all
  if (own.length === 0 && nodes.length > 1) {
    return yield* refuse(`${directory} has backups of the nodes ${nodes.join(", ")}. Choose one with --node-name`)
  }
  own.sort((one, other) => other.at - one.at)
  yield* requireOneSeries(own)
  const copy = yield* temporaryPath(dataDir)
  for (const { file } of own) {
    if ((yield* orSkip(file, verify(file, copy))).length === 0) continue
    yield* Console.log(plain(`The newest good backup${nodes.length > 1 ? ` of ${name}` : ""} is ${file}`))
    return file
  }
  return yield* refuse(`${directory} has no good backup whose name ends in .sqlite. Name a file or another directory`)
}, Effect.scoped)
