// Offers the config files of a backup, or writes them into a directory.
// Invariants: no existing file changes. No name from a backup leads out of the directory.
import { Console, Effect, Result } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { isDeepStrictEqual } from "node:util"
import { createDataFile, createDataFolder, syncFolder } from "../../../base/platform/dataFiles.ts"
import { tryOr } from "../../../base/std/errors.ts"
import { plain } from "../../../base/terminal/render.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import { parseSettings } from "../../../config/parseSettings.ts"
import { valueAt } from "../../../config/SettingsSource.ts"
import { onFile } from "../../../manage/store/storeJob.ts"
import { type ConfigFile, configFilesOf } from "../Manifest.ts"

const setGroupId = 0o2000

const relativePath = ({ is_drop_in, name }: ConfigFile): string =>
  path.join(is_drop_in ? "conf.d" : "", name.replace(/[/\\:\p{Cc}]|^\.|^$/gu, "_"))

/** Returns the file that has the text. The broker reads no file with the added ending. */
const writeBeside = (wanted: string, text: string): string => {
  const folder = path.dirname(wanted)
  for (let taken = 0;; taken++) {
    const file = taken === 0 ? wanted : `${wanted}.restored${taken === 1 ? "" : `-${taken}`}`
    if (tryOr(() => fs.statSync(file).isFile() && fs.readFileSync(file, "utf8") === text, false)) return file
    if (!createDataFile(file, text)) continue
    // The service of the packages reads /etc/emqttd through the group that new files inherit there.
    const { mode, uid } = fs.statSync(folder)
    if ((mode & setGroupId) !== 0 && uid === 0) fs.chmodSync(file, 0o640)
    syncFolder(folder)
    return file
  }
}

export const writeConfig = Effect.fnUntraced(function* (files: ReadonlyArray<ConfigFile>, directory: string) {
  for (const one of files) {
    const wanted = path.join(directory, relativePath(one))
    const file = yield* onFile("write", wanted, () => {
      const folder = path.dirname(wanted)
      createDataFolder(directory)
      createDataFolder(folder)
      if (one.is_drop_in && fs.lstatSync(folder).isSymbolicLink()) throw new Error("conf.d is a symbolic link")
      return writeBeside(wanted, one.text)
    })
    yield* Console.log(
      file === wanted
        ? `${file}: restored`
        : `${wanted} exists and stays as it is. To use the file of the backup, rename ${file} to that name.`
    )
  }
})

/** Returns no line if the node has these files already. */
export const offerLines = (files: ReadonlyArray<ConfigFile>, present: LoadedSettings): ReadonlyArray<string> =>
  files.length === 0 || isDeepStrictEqual(files, configFilesOf(present)) ? [] : [
    `The backup has config files that differ from those here: ${plain(files.map(relativePath).join(", "))}.`,
    `To get them, repeat the command with: --only-config --config-to ${path.dirname(present.file ?? ".")}`
  ]

const valueIn = (files: ReadonlyArray<ConfigFile>, key: ReadonlyArray<string>) =>
  files.map(({ name, text }) => parseSettings(name, text)).filter(Result.isSuccess)
    .map(({ success }) => valueAt(success.tree, key)).findLast((value) => value !== undefined)

/** For a broker that had a schedule, and whose present settings have none. */
export const scheduleLine = (written: ReadonlyArray<ConfigFile>): string =>
  valueIn(written, ["backup", "directory"])
    ? "The scheduled backups go on when the broker reads the config files of the backup."
    : "This broker had scheduled backups. They go on only if you set backup.directory again."

/** With another data directory in its config files, the broker would start without the restored store. */
export const dataDirLines = (files: ReadonlyArray<ConfigFile>, dataDir: string): ReadonlyArray<string> => {
  const named = valueIn(files, ["node", "data_dir"])
  return typeof named !== "string" || path.resolve(named) === path.resolve(dataDir) ? [] : [
    `The config files of the backup set node.data_dir to ${plain(named)}, but this command uses ${dataDir}. ` +
    "Before you start the broker with them, change that setting, or restore to that directory with --data."
  ]
}
