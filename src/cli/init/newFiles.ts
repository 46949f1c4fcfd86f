// Writes the files of `emqttd init`. No existing file changes. If the command fails later, the new files are removed
// again.
import { Effect, Exit } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import type { Upload } from "../../access/uploads/Upload.ts"
import { catalog, defaultSettings, loadSettings } from "../../app/settings/catalog.ts"
import { createDataFile, createDataFolder } from "../../base/platform/dataFiles.ts"
import { errorCode } from "../../base/std/errors.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../base/terminal/fileErrorReason.ts"
import { environmentSource, processEnvironment } from "../../config/environment.ts"
import { filesFolder } from "../../config/guard/filesFolder.ts"
import { filesOf } from "../../config/loadSettings.ts"
import { treeToToml } from "../../config/renderSettings.ts"
import { settingsFiles } from "../../config/settingsFiles.ts"
import { type Assignment, assignmentSource, mergeTrees, valueAt } from "../../config/SettingsSource.ts"
import { sectionOf, settingAt } from "../../config/stored/keys.ts"
import { writtenValue } from "../../config/stored/shownValues.ts"
import { isFileOnly } from "../../config/table.ts"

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

/** The flags that all commands have. */
export interface SharedFlags {
  readonly config: string | undefined
  readonly assignments: ReadonlyArray<Assignment>
}

const heading =
  `# The settings that the broker needs before it can open its store. The store has the others, so the dashboard and
# \`emqttd ctl config set\` can change them. A key in this file wins, and then they cannot change it.

`

const keyOf = (assignment: Assignment): string => assignment.path.join(".")

const belongsInFile = (assignment: Assignment): boolean => {
  const [section, setting] = [sectionOf(catalog, keyOf(assignment)), settingAt(catalog, keyOf(assignment))]
  return section !== undefined && setting !== undefined && isFileOnly(section, setting)
}

const isSecret = (assignment: Assignment): boolean => settingAt(catalog, keyOf(assignment))?.codec.isSecret === true

/** A flag has only text. The file gets numbers and lists. */
const typed = (assignment: Assignment): Assignment => {
  const setting = isSecret(assignment) ? undefined : settingAt(catalog, keyOf(assignment))
  return { ...assignment, value: (setting && writtenValue(setting, assignment.value)) ?? assignment.value }
}

const fileText = (file: string, assignments: ReadonlyArray<Assignment>): string => {
  const { tree } = assignmentSource(assignments.map(typed))
  const given = valueAt(mergeTrees(environmentSource(processEnvironment()).tree, tree), ["node", "data_dir"])
  const dataDir = typeof given === "string" ? given : defaultSettings.node.dataDir
  // A broker whose file is in another folder may be started from anywhere.
  const isHere = path.dirname(path.resolve(file)) === process.cwd()
  return heading + treeToToml(mergeTrees(tree, { node: { data_dir: isHere ? dataDir : path.resolve(dataDir) } }))
}

/**
 * Finds the settings file, or writes a short one. A new file has only settings that cannot be stored, because the
 * dashboard cannot change the keys of a file.
 */
export const prepareSettingsFile = Effect.fnUntraced(function* ({ assignments, config }: SharedFlags) {
  const { files, main } = yield* settingsFiles(config, processEnvironment())
  // A new file in the working directory would hide the files of /etc/emqttd/conf.d.
  const file = main ?? files[0]?.name ?? "emqttd.toml"
  const flags = assignments.filter(belongsInFile)
  const isNew = !fs.existsSync(file)
  if (isNew && /\.ya?ml$/i.test(file)) {
    return yield* exitWith(ExitCode.Usage, [
      `emqttd: ${file}: the command writes TOML. Choose a name that ends with .toml.`
    ])
  }
  if (isNew) yield* createFile(file, fileText(file, flags), { isSecret: flags.some(isSecret) })
  const stored = assignments.filter((assignment) => !belongsInFile(assignment))
  const base = yield* loadSettings({ file: isNew ? file : main, flags })
  const hasFlags = isNew && filesOf(base).length === 1
  return {
    file,
    isNew,
    /** The settings of the file, the environment, and the flags that cannot be stored. */
    base,
    /** The flags that the start needs again. An existing file does not get their values, and conf.d may override them. */
    startFlags: [...config === undefined ? [] : ["--config"], ...hasFlags ? [] : flags.map(({ origin }) => origin)],
    /** The values of the other flags by their keys. */
    given: Object.fromEntries(stored.map((assignment) => [keyOf(assignment), String(assignment.value)]))
  }
})
